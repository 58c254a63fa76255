"""Computes the state with which the NameNodes of a restored file system begin.

A restore takes the namespace from a backup, while the DataNodes keep their current chunks. So the state must change in two ways.

First, the file system gets a new cluster id, so that its DataNodes and the old NameNodes ignore each other.
The new id begins with the original id. A DataNode can therefore switch between restores of its own file system.
It cannot switch to an unrelated file system, whose NameNodes would delete the DataNode's chunks.

Second, the DataNodes have chunks that were created after the backup, and a chunk's id is the number of the command that created it.
So the new NameNodes skip a large range of numbers, and record that range in the table `gap`. No number is then used twice.
A chunk whose number is in a gap is not deleted, but kept as an orphan (see `rules/wings/histories.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bloompy.schema import PlainRow
from bloompy_fs.common.operations import WRITING
from bloompy_fs.common.paths import ROOT
from bloompy_fs.common.restored_cluster_ids import restored_id
from bloompy_fs.placement import home_of, index_of, is_given
from bloompy_paxos.backups.snapshot_data_types import Backup, Tables

_MIN_LEAP = 2**40
"""A restore skips at least this many numbers, and at most twice as many."""


def cluster_of(tables: Tables) -> str:
    """Return the cluster id in the tables of a NameNode, or ""."""
    return next((str(name) for (name,) in tables.get("cluster", ())), "")


def number_in(tables: Tables, name: str) -> int:
    """Return the number in a table of one row and one column, or 0."""
    return next((int(number) for (number,) in tables.get(name, ())), 0)


def open_files(tables: Tables) -> int:
    """Return how many files were open for writing when the backup was made."""
    # The first column of `lease` and of `unfinished` is the file's id.
    return len({row[0] for name in ("lease", "unfinished") for row in tables.get(name, ())})


def open_paths(tables: Tables) -> list[str]:
    """Return the paths of the files that were open for writing when the backup was made. Leave out those that had no name yet."""
    fids = {fid for fid, *_ in tables.get("lease", ())} - {fid for (fid,) in tables.get("unfinished", ())}
    entries = {fid: (parent, name) for parent, name, fid, is_dir, *_ in tables.get("inode", ()) if is_dir or fid in fids}
    paths = []
    for fid in fids:
        path = ""
        ancestor = fid
        while ancestor != ROOT and ancestor in entries:
            ancestor, name = entries[ancestor]
            path = f"/{name}{path}"
        if ancestor == ROOT:  # Otherwise the file is in a directory that is being removed.
            paths.append(path)
    return sorted(paths)


def successor_tables(
    backup: Backup, group: str, partition: int = 0, partitions: int = 1, borrowed: Mapping[int, int] | None = None
) -> tuple[dict[str, Sequence[PlainRow]], int]:
    """Return the initial tables of the restored NameNodes, and the number of commands that their log counts as applied.

    Args:
        backup: the state of the old file system.
        group: the name of the new group, in hexadecimal digits. It determines the new cluster id and the size of the gap.
        partition, partitions: which partition has this state, and how many there are.
        borrowed: the lengths of this partition's chunks that belong to files of other partitions.
    """
    tables = backup.tables
    skipped = number_in(backup.tables, "skipped")
    # `reached` is the last number that the backup has used. A command's number is its index in the log plus the skipped numbers.
    reached = max(number_in(tables, "reached"), backup.origin.index + skipped)
    # A gap holds the numbers n with after < n <= upto.
    gaps = sorted((after, upto) for after, upto in tables.get("gap", ()))
    last_decided = _number_before(reached, backup.origin.undecided_commands, gaps)
    distance = _MIN_LEAP + int(group, 16) % _MIN_LEAP

    def is_undecided(chunk: int) -> bool:
        return home_of(chunk, partitions) == partition and index_of(chunk, partitions) > last_decided

    # The backup may end with commands that were not yet decided. The old NameNodes may have decided other commands in their place, and
    # given the same numbers to other chunks. A committed chunk is safe, because the commit proves that its writer got the number.
    # An uncommitted chunk is dropped if its number comes from an undecided command. Otherwise lease recovery could fill its file with the
    # bytes of another file. The rows of `fchunk` are (fid, seq, chunk, length), and the rows of `reserved` are (chunk, fid).
    chunks = [row for row in tables.get("fchunk", ()) if not (row[3] == WRITING and is_undecided(row[2]))]
    reserved = [row for row in tables.get("reserved", ()) if not is_undecided(row[0])]

    # A chunk that was open at the time of the backup may have been committed since. If the restored file drops that chunk,
    # the chunk must be kept as an orphan, not deleted as garbage. Only chunks in gaps are kept in this way, so each open chunk gets a gap
    # that holds just its number.
    gaps = [(after, upto) for after, upto in gaps if after < last_decided]
    open_chunks = {chunk for _, _, chunk, length in chunks if length == WRITING} | {chunk for chunk, _ in reserved}
    open_chunks |= {chunk for chunk, length in (borrowed or {}).items() if length == WRITING}
    open_indexes = {index_of(chunk, partitions) for chunk in open_chunks if home_of(chunk, partitions) == partition}
    open_indexes |= {index for index, *_ in tables.get("waiting", ())}
    earlier_gaps = tuple(gaps)
    gaps += [(index - 1, index) for index in open_indexes if index <= last_decided and is_given(index, earlier_gaps, reached)]
    changed: Tables = {
        "cluster": [(restored_id(cluster_of(tables), group),)],
        "fchunk": chunks,
        "reserved": reserved,
        "gap": [*gaps, (last_decided, reached + distance)],
        "reached": [(reached + distance,)],
        "skipped": [(skipped + distance,)],
    }
    return {**tables, **changed}, reached - skipped


def _number_before(reached: int, commands: int, gaps: Sequence[tuple[int, int]]) -> int:
    """Return the last number that was used before the latest `commands` commands. Count back from `reached`, and skip the sorted gaps."""
    for after, upto in reversed(gaps):
        if reached - commands >= upto:
            break
        commands -= reached - upto
        reached = after
    return reached - commands
