"""Keeps a store in which files share chunks from a NameNode that does not expect that. An append could then destroy another file."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from operator import itemgetter
from typing import Any

from bloompy.errors import StoreError
from bloompy_fs.common.paths import path_of_id

_MOST_PATHS = 5


def check_can_share(program: type[Any], tables: Mapping[str, Sequence[Any]], source: object) -> None:
    """Raise StoreError if files share chunks in the tables of the store or backup `source`, but the class is not a `SharingNameNode`."""
    chunks = tables.get("fchunk", ())  # Its rows are (fid, seq, chunk, length).
    if hasattr(program, "__shares_chunks__") or len(set(map(itemgetter(2), chunks))) == len(chunks):
        return
    uses = Counter(map(itemgetter(2), chunks))
    fids = sorted({fid for fid, _, chunk, _ in chunks if uses[chunk] > 1})
    places = {fid: (parent, name) for parent, name, fid, *_ in tables["inode"]}
    paths = ", ".join(path_of_id(fid, places) or "a file that is being deleted" for fid in fids[:_MOST_PATHS])
    raise StoreError(
        f"{source} has files that share chunks, such as {paths}, but {program.__name__} is not a SharingNameNode",
        hint="give --program a subclass of bloompy_fs.SharingNameNode, which may be empty; to do without it, first remove the clones",
    )
