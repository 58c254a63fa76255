"""Warns if a NameNode's store is older than the chunks of its DataNodes, as after a restore, and names the files that this has harmed.

An append gives a file's last chunk a new number, so the older store finds that chunk missing, and its successor orphaned.
The NameNode cannot put the orphan in its place. A chunk file does not record all its earlier numbers, nor all truncations since.
So the orphan may belong to another file, or begin with other bytes.
"""

from __future__ import annotations

import logging

from bloompy.base.human_readable_text import printable
from bloompy_fs.hdfs.table_lookups import files_with, path_to
from bloompy_fs.rules.namenode import NameNode

_OUTDATED = "DataNodes have chunks that are newer than this store, and may be the only copy of files; see `bloompy fs orphans`"
_LACKS_CHUNK = (
    "%s lacks a chunk; if it was appended to after the backup, only a newer store can read it; `bloompy fs fsck` lists all such files"
)
_MAX_NAMED_FILES = 100


def warn_if_outdated(program: NameNode, log: logging.Logger) -> None:
    """Log warnings when the NameNode's periodic check finds orphans. Repeat them only if the problem has disappeared in between."""
    has_warned = False
    named_files = set[int]()
    most_missing = 0  # Reading all missing chunks takes long, so the check does that only when there are more than ever.

    def check(_: object) -> None:
        nonlocal has_warned, most_missing
        if not len(program.outdated):
            has_warned = False
            named_files.clear()
            most_missing = 0
            return
        if not has_warned:
            has_warned = True
            log.warning(_OUTDATED)
        # In safe mode, a chunk may only seem missing because its DataNode has not reported yet.
        if len(program.safe_mode) or len(named_files) >= _MAX_NAMED_FILES or len(program.lost) <= most_missing:
            return
        most_missing = len(program.lost)
        fids = {fid for lost in program.lost for fid in files_with(program, lost.chunk)}
        for fid in sorted(fids - named_files)[: _MAX_NAMED_FILES - len(named_files)]:
            named_files.add(fid)
            if path := path_to(program, fid):
                log.warning(_LACKS_CHUNK, printable(path))

    program.sweep.on_insert(check)
