"""The base class for users who keep the contents of files under further names."""

from typing import Any

from bloompy.errors import DeclarationError
from bloompy_fs.rules.sharing.kept_files import KeptFiles
from bloompy_fs.rules.sharing.kept_quotas import KeptQuotas


class SharingNameNode(KeptFiles, KeptQuotas):
    """A NameNode whose subclass keeps the contents of files under further names, without copying data: versions, snapshots or a trash.

    Your rules can read two scratches:

    - `endangered(session, reqid, path -> fid, is_dir, parent, name, index, op, user, time)`: if this write succeeds, `path` loses
      contents. `op` is "create", "rename" (also for `put`), "truncate", "rm", or "concat" for a source. `rm -r` has one row, for the
      directory. Empty directories and unfinished uploads have none.
    - `kept_file(session, reqid, path -> target, fid)`: a row of `keep_as` takes effect, and `target` gets this id.

    They can fill two more, for any write of this tick. Do not test `allowed` for these, because they decide whether the write succeeds:

    - `keep_as(session, reqid, path, target)`: `target` gets what `path` has before the write. Its directory must exist, and its name
      must be free, or be in `remove_too`. Each path can have one target.
    - `remove_too(session, reqid, path)`: the write also removes this file or directory, if it exists.

    Neither can change what a built-in operation produces. So `target` cannot be the operation's own path, source or destination.
    `remove_too` cannot have a path that the operation needs, or a directory above it. To give the result of a `concat` a new name,
    send a `rename` afterwards.

    All of that happens together with the write, or the write fails with the reason. A built-in operation then gets EPERM or EDQUOT.
    The NameNode checks no permissions for your paths, and follows no links in them. So do not let a client choose them freely.

    If the write removes or replaces `path`, the file or directory *moves* to `target`, and keeps its id. An open file is closed with its
    committed bytes. A directory loses its quotas, and the files in it stay open, as in a rename.
    Otherwise `target` is a *clone* of a closed file. That takes time for each chunk. A write can create or clone only one file.

    Either way, `target` is an ordinary file with the same owner, mode, times, replication and `per_file` rows. If it leaves a directory
    that may be closed to somebody, it loses the bits of group and others. Grants in its `per_file` rows still apply.
    Quotas and `du` count each name in full.
    A shared chunk gets the highest replication factor of its files, lies in the zones of all, and is freed with the last one.
    It never changes, because an append begins a new chunk.

    The class cannot run in partitions. While files share chunks, the NameNode refuses to start without a `SharingNameNode`.
    So before you retire your class, remove the clones, or go on with an empty subclass.

    Example:
        from bloompy import row, rule
        from bloompy_fs import SharingNameNode
        from bloompy_fs.extending import FILE, OWNER, write

        class Snapshots(SharingNameNode):
            to_snapshot = write(FILE, needs=OWNER)

            @rule
            def take_snapshots(self):
                self.keep_as <= (row(s, target=f"{s.path}@{s.index}") for s in self.to_snapshot)
    """

    __promised__ = "endangered keep_as remove_too kept_file"  # for `help`

    # The target of a kept file, and the other files of a chunk, could lie in another partition.
    NEEDS_ALL_FILES = True

    def __init_subclass__(cls, **options: Any) -> None:
        if cls.ONE_WRITE_PER_TICK is False:
            message = f"{cls.__name__} has ONE_WRITE_PER_TICK = False, but a write that keeps a file needs a tick of its own"
            raise DeclarationError(message, hint="remove ONE_WRITE_PER_TICK from the class")
        super().__init_subclass__(**options)
