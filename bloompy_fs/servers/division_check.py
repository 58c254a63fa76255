"""Refuses the store or the backup of a partition if it has files that the NameNode's class would look for on another partition."""

from __future__ import annotations

from bloompy_fs.common.division import misplaced_words, placement_by
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.common.paths import path_of_id
from bloompy_fs.rules.namenode import NameNode
from bloompy_fs.servers.errors import WrongStore
from bloompy_paxos.backups.snapshot_data_types import Tables

_REMEDY = (
    "use the --program and the --set with which these files were written; "
    "to give a directory to another partition, first move its files to another directory"
)


def check_division(namenode: NameNode, tables: Tables, source: str) -> None:
    """Raise WrongStore if a file in the tables of a partition belongs elsewhere. `namenode` need not run; `source` names the tables."""
    inodes = tables.get("inode", ())
    directories = {fid: (parent, name) for parent, name, fid, is_dir, *_ in inodes if is_dir}
    for fid in sorted({parent for parent, _, _, is_dir, *_ in inodes if not is_dir}):
        path = path_of_id(fid, directories)
        if not path and catalog_of(type(namenode)).divides:
            continue  # Nobody looks for the files of a removed directory. Only the plain class has an invariant about them.
        partition, problem = placement_by(namenode.partition_for_files_in, path, fid, len(namenode.partitions))
        if partition != namenode.partition:
            words = problem or misplaced_words(path or "a directory that is being removed", namenode.partition, partition)
            raise WrongStore(f"{source} was divided in another way: {words}", hint=_REMEDY)
