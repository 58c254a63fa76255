"""A file system in plain Python, one request at a time: what the NameNode's rules must amount to."""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from typing import Any

from attrs import define, field

SUPERUSER = "superuser"
READ, WRITE, EXECUTE = 4, 2, 1


@define
class File:
    """A file, or a directory if it has entries."""

    entries: dict[str, File] | None
    replication: int = 0
    chunks: list[list[int]] = field(factory=list)
    lease: int = 0
    holder: str = ""
    owner: str = SUPERUSER
    group: str = "supergroup"
    permission: int = 0o755
    modified: float = 0.0
    quota: tuple[int, int] = (-1, -1)


class Fault(Exception):
    """The request failed with the name of an errno."""


class Model:
    """Names and chunks; ids are those that the NameNode gave, told by the caller."""

    def __init__(self) -> None:
        self.root = File({})
        self.now, self.has_quotas = 0.0, False
        self.user, self.groups = SUPERUSER, ()

    def find(self, path: str) -> File:
        """The file at a path."""
        here = self.root
        for name in path.split("/")[1:] if path != "/" else ():
            if here.entries is None:
                raise Fault("ENOTDIR")
            if name not in here.entries:
                raise Fault("ENOENT")
            here = here.entries[name]
        return here

    def parent(self, path: str) -> tuple[dict[str, File], str]:
        """The entries of the directory above, and the last name."""
        above, _, name = path.rpartition("/")
        directory = self.find(above or "/")
        if directory.entries is None:
            raise Fault("ENOTDIR")
        return directory.entries, name

    def file(self, path: str, access: int = 0) -> File:
        """A file that is no directory, to which the user has access."""
        found = self.find(path)
        if found.entries is not None:
            raise Fault("EISDIR")
        self._may(found, access)
        return found

    def outcome(
        self, op: str, path: str, args: tuple[Any, ...], new_id: int = 0, answer: Any = (), by: tuple[str, tuple[str, ...]] = (SUPERUSER, ())
    ) -> tuple[str, Any]:
        """Carry out one request; returns what the NameNode should answer, as far as `shown` shows it.

        Args:
            new_id: the number of what is made.
            answer: of the NameNode. For `append` it says whether there are DataNodes that can go on in the last chunk: that is not known here.
            by: the user who asks, and his groups.
        """
        self.user, self.groups = by
        try:
            return "", self._apply(op, path, args, new_id, op == "append" and len(answer) > 1 and answer[1] > 0)
        except Fault as fault:
            return str(fault), None

    def _apply(self, op: str, path: str, args: tuple[Any, ...], new_id: int, goes_on: bool) -> Any:
        self._pass_to(path)
        limited = [(file, usage(file)) for file in below(self.root) if file.quota != (-1, -1)] if self.has_quotas else []
        before = deepcopy(self.root) if limited else self.root
        more = {"goes_on": goes_on} if op == "append" else {}
        more |= {"new_id": new_id} if op in ("create", "mkdir", "addchunk", "append") else {}
        result = getattr(self, op)(path, *args, **more)
        for file, used in limited:
            # A new chunk needs at least a byte.
            now = (usage(file)[0], usage(file)[1] + (op == "addchunk" and any(one is self.find(path) for one in below(file))))
            if any(quota >= 0 and more > max(quota, had) for quota, more, had in zip(file.quota, now, used, strict=True)):
                self.root = before
                raise Fault("EDQUOT")
        return result

    # -- who may do what

    def _may(self, file: File, access: int) -> None:
        """Be allowed something by the bits of a file."""
        shift = 6 if self.user == file.owner else 3 if file.group in self.groups else 0
        if self.user != SUPERUSER and (file.permission >> shift) & access != access:
            raise Fault("EACCES")

    def _pass_to(self, path: str) -> None:
        """Go through all directories above a path, as far as they are there."""
        here = self.root
        for name in path.split("/")[1:] if path != "/" else ():
            if here.entries is None:
                return
            self._may(here, EXECUTE)
            if name not in here.entries:
                return
            here = here.entries[name]

    def _may_rename_in(self, path: str) -> None:
        """Change the names of the directory above a path, and take out what is there."""
        directory = self._there(path.rpartition("/")[0] or "/")
        if directory is None:
            return
        self._may(directory, WRITE)
        if there := self._there(path):
            self._check_sticky_bit(directory, there)

    def _check_sticky_bit(self, directory: File, entry: File) -> None:
        if directory.permission & 0o1000 and self.user not in (SUPERUSER, directory.owner, entry.owner):
            raise Fault("EACCES")

    def _may_empty(self, file: File) -> None:
        """Take everything out of a directory, and of those in it."""
        if file.entries:
            self._may(file, READ | WRITE | EXECUTE)
            for inner in file.entries.values():
                self._check_sticky_bit(file, inner)
                self._may_empty(inner)

    def _of_owner(self, path: str) -> File:
        file = self.find(path)
        if self.user not in (SUPERUSER, file.owner):
            raise Fault("EPERM")
        return file

    def chmod(self, path: str, permission: int) -> Any:
        self._of_owner(path).permission = permission

    def chown(self, path: str, owner: str, group: str) -> Any:
        found = self._of_owner(path)
        if self.user != SUPERUSER and (owner not in ("", self.user) or group not in ("", *self.groups)):
            raise Fault("EPERM")
        found.owner, found.group = owner or found.owner, group or found.group

    def utime(self, path: str, modified: float, accessed: float) -> Any:
        found = self.find(path)
        self._may(found, WRITE)
        found.modified = modified if modified >= 0 else found.modified

    # -- how much there is

    def quota(self, path: str, names: int, space: int) -> Any:
        directory = self.find(path)
        if directory.entries is None:
            raise Fault("ENOTDIR")
        directory.quota = (directory.quota[0] if names == -2 else names, directory.quota[1] if space == -2 else space)
        self.has_quotas = True

    def summary(self, path: str) -> Any:
        found = self.find(path)
        self._may_look_into(found)
        files = [file for file in below(found) if file.entries is None]
        names, space = usage(found)
        return (names - len(files), len(files), sum(map(size, files)), space, *found.quota, 0)

    def _may_look_into(self, file: File) -> None:
        if file.entries:
            self._may(file, READ | EXECUTE)
            for inner in file.entries.values():
                self._may_look_into(inner)

    # -- names

    def create(self, path: str, replication: int, permission: int = -1, chunk_size: int = 0, lease: bool = False, lease_no: int = 0,
               replace: bool = False, *, new_id: int) -> Any:
        number = (lease_no or new_id) if lease else 0
        self._make(path, File(None, replication, permission=0o644 if permission < 0 else permission, lease=number, holder=self.user), replace)

    def mkdir(self, path: str, permission: int = 0o755, *, new_id: int) -> Any:
        self._make(path, File({}, permission=permission))

    def setrep(self, path: str, replication: int) -> Any:
        self.file(path, WRITE).replication = replication

    def _names_changed(self, path: str) -> None:
        """In the directory above a path."""
        self.find(path.rpartition("/")[0] or "/").modified = self.now

    def _make(self, path: str, made: File, replace: bool = False) -> None:
        if path == "/":
            raise Fault("EEXIST")
        entries, name = self.parent(path)
        if name in entries and entries[name].entries is not None:
            raise Fault("EEXIST")
        self._may(self.find(path.rpartition("/")[0] or "/"), WRITE)
        if name in entries and not replace:
            raise Fault("EEXIST")
        if name in entries:
            self._may(entries[name], WRITE)
        entries[name] = made
        made.owner, made.modified, made.group = self.user, self.now, self.find(path.rpartition("/")[0] or "/").group
        self._names_changed(path)

    def rm(self, path: str, recursive: bool) -> Any:
        found = self.find(path)
        if path == "/":
            raise Fault("EBUSY")
        self._may_rename_in(path)
        if recursive:
            self._may_empty(found)
        if found.entries and not recursive:
            raise Fault("ENOTEMPTY")
        entries, name = self.parent(path)
        del entries[name]
        self._names_changed(path)

    def rename(self, path: str, target: str, into: bool, replace: bool) -> Any:
        if into and self._is_directory(target):
            target = ("" if target == "/" else target) + "/" + path.rpartition("/")[2]
        self._pass_to(target)
        moved = self.find(path)
        if path == "/":
            raise Fault("EBUSY")
        entries, name = self.parent(path)
        self._may_rename_in(path)
        self._may_rename_in(target)
        if target.startswith(path + "/"):
            raise Fault("EINVAL")
        if target == path:
            return
        goal, goal_name = self.parent(target) if target != "/" else ({"": self.root}, "")
        there = goal.get(goal_name)
        if there is not None and not (replace and (there.entries is None) == (moved.entries is None)):
            raise Fault("EEXIST")
        if there is not None and there.entries:
            raise Fault("ENOTEMPTY")
        self._names_changed(path)
        self._names_changed(target)
        del entries[name]
        goal[goal_name] = moved

    def _is_directory(self, path: str) -> bool:
        try:
            return self.find(path).entries is not None
        except Fault:
            return False

    # -- writers

    def _written(self, path: str, lease: int) -> File:
        """A file, for who has this lease; others may write to it, or learn nothing."""
        file = self.file(path)
        if not (lease and lease == file.lease and file.holder == self.user):
            self._may(file, WRITE)
        if lease != file.lease:
            raise Fault("EBADF" if lease else "ETXTBSY")
        return file

    def _alone(self, path: str) -> File:
        """A file that nobody has a lease for."""
        if self.file(path, WRITE).lease:
            raise Fault("ETXTBSY")
        return self.file(path)

    def addchunk(self, path: str, host: str, excluded: tuple[str, ...], lease: int = 0, *, new_id: int) -> Any:
        file = self._written(path, lease)
        last = max((row[2] for row in file.chunks), default=-1)
        file.chunks = [row for row in file.chunks if row[2] >= 0]
        file.chunks.append([new_id, -1, last + 1])

    def commit(self, path: str, chunk: int, length: int, stored: tuple[str, ...], lease: int = 0, ends: bool = False) -> Any:
        file = self._written(path, lease)
        row = self._chunk(path, chunk)
        continued = next((one for one in file.chunks if row[2] < 0 and one[2] == ~row[2]), row)
        if not self._fits(file, row, continued, length, lease):
            raise Fault("EINVAL")
        continued[:2] = chunk, length
        file.chunks = [one for one in file.chunks if one is not row or one is continued]
        file.modified = self.now
        if ends:
            self._close(file)

    @staticmethod
    def _fits(file: File, row: list[int], continued: list[int], length: int, lease: int) -> bool:
        if row[1] == -1:
            return length >= continued[1]
        grows = lease and length > row[1] and row[2] == max(one[2] for one in file.chunks)
        return length == row[1] or bool(grows and not any(one[2] < 0 for one in file.chunks))

    def abandon(self, path: str, chunk: int, lease: int = 0) -> Any:
        file = self._written(path, lease)
        row = self._chunk(path, chunk)
        if row[1] != -1:
            raise Fault("EINVAL")
        file.chunks.remove(row)

    def append(self, path: str, host: str, excluded: tuple[str, ...], lease: int = 0, *, new_id: int, goes_on: bool) -> Any:
        file = self._written(path, lease) if lease else self._alone(path)
        self._close(file)
        file.lease, file.holder = lease or new_id, file.holder if lease else self.user
        if not goes_on:
            return file.lease, -1, -1, 0, size(file)
        base, length, seq = max(file.chunks, key=lambda row: row[2])
        file.chunks.append([new_id, -1, ~seq])
        return file.lease, new_id, base, length, size(file) - length

    def _close(self, file: File) -> None:
        file.lease = 0
        file.chunks = [row for row in file.chunks if row[1] != -1]

    def close(self, path: str, lease: int) -> Any:
        self._close(self._written(path, lease))

    def recover(self, path: str) -> Any:
        self._close(self.file(path, WRITE))

    def tend(self, path: str, lease: int = 0) -> Any:
        self._written(path, lease)

    def truncate(self, path: str, length: int) -> Any:
        file = self._alone(path)
        if length > size(file):
            raise Fault("EINVAL")
        for row in sorted(file.chunks, key=lambda row: row[2]):
            if row[1] != -1:
                row[1], length = min(row[1], length), length - min(row[1], length)
        file.chunks, file.modified = [row for row in file.chunks if row[1]], self.now

    def concat(self, path: str, sources: tuple[str, ...]) -> Any:
        for source in sources:
            self._pass_to(source)
        goal, found = self.file(path, WRITE), [self._there(source) for source in sources]
        for source, file in zip(sources, found, strict=True):
            self._may_rename_in(source)
            if file:
                self._may(file, READ)
        if any(file and file.lease for file in (goal, *found)):
            raise Fault("ETXTBSY")
        if path in sources:
            raise Fault("EINVAL")
        if None in found:
            raise Fault("ENOENT")
        for file in [self.file(source) for source in sources]:
            last = max((row[2] for row in goal.chunks), default=-1)
            rows = sorted((row for row in file.chunks if row[1] != -1), key=lambda row: row[2])
            goal.chunks += [[chunk, length, last + 1 + turn] for turn, (chunk, length, _) in enumerate(rows)]
        for source in sources:
            entries, name = self.parent(source)
            del entries[name]
            self._names_changed(source)
        goal.modified = self.now

    def _there(self, path: str) -> File | None:
        try:
            return self.find(path)
        except Fault:
            return None

    def _chunk(self, path: str, chunk: int) -> list[int]:
        for row in self.file(path).chunks:
            if row[0] == chunk:
                return row
        raise Fault("EINVAL")

    def ls(self, path: str, after: str, limit: int) -> Any:
        directory = self.find(path)
        if directory.entries is None:
            raise Fault("ENOTDIR")
        self._may(directory, READ | EXECUTE)
        found = [(name, *told(file)) for name, file in sorted(directory.entries.items())]
        return [one for one in found if one[0] > after][:limit]

    def stat(self, path: str) -> Any:
        found = self.find(path)
        return (*told(found), len(found.entries or ()))

    def exists(self, path: str) -> Any:
        try:
            self.find(path)
        except Fault:
            return False
        return True

    def access(self, path: str, actions: str) -> Any:
        self._may(self.find(path), sum({"r": READ, "w": WRITE, "x": EXECUTE}[action] for action in actions))

    def chunks(self, path: str, first: int, limit: int) -> Any:
        return [(seq, chunk, length) for chunk, length, seq in in_order(self.file(path, READ)) if length != -1 and seq >= first][:limit]

    def times(self) -> dict[str, float]:
        """When what is at every path was changed."""
        return {path: self.find(path).modified for path in self.tree()}

    def tree(self) -> dict[str, Any]:
        """Every path with what is known of it."""
        found: dict[str, Any] = {}

        def walk(path: str, file: File) -> None:
            found[path or "/"] = (file.entries is not None, file.replication, tuple((chunk, length) for chunk, length, _ in in_order(file)))
            for name, inner in (file.entries or {}).items():
                walk(f"{path}/{name}", inner)

        walk("", self.root)
        return found


def told(file: File) -> tuple[Any, ...]:
    """What `stat` and `ls` say."""
    return (file.entries is not None, size(file), file.replication, file.owner, file.group, file.permission)


def shown(op: str, result: Any) -> Any:
    """The part of an answer that the model knows."""
    if op == "ls":
        return [(name, *told[:3], *told[4:7]) for name, _, *told in result[-1]]
    if op == "stat":
        _, *told, children, _ = result
        return (*told[:3], *told[4:7], children)
    if op == "summary":
        return result
    if op == "exists":
        return result[0]
    if op == "append":
        lease, chunk, _, *rest = result
        return (lease, chunk, *rest)
    if op == "chunks":
        return [(seq, chunk, length) for seq, chunk, length, _ in result[-1]]
    return None


def below(file: File) -> Iterator[File]:
    """A file or directory, and all that is in it."""
    yield file
    for inner in (file.entries or {}).values():
        yield from below(inner)


def usage(file: File) -> tuple[int, int]:
    """Names, and bytes on all disks."""
    found = list(below(file))
    return len(found), sum(size(one) * one.replication for one in found if one.entries is None)


def size(file: File) -> int:
    """Bytes in committed chunks."""
    return sum(length for _, length, _ in file.chunks if length != -1)


def in_order(file: File) -> list[list[int]]:
    """Its chunks as they follow each other; first is what waits to take the place of another."""
    return sorted(file.chunks, key=lambda row: row[2])
