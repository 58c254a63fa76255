"""Pure functions for `rules/wings/redirects.py`: the state of a walk along a path, and the walks that a request needs."""

from __future__ import annotations

from typing import Any, NamedTuple

from bloompy_fs.common.extension_checks import RULE_FAILED, failure_words
from bloompy_fs.common.operation_catalog import OperationCatalog
from bloompy_fs.common.operations import EVERYWHERE
from bloompy_fs.common.paths import LINKS_PROBE, ROOT, join, lineage, name_of, parent_of, path_fault
from bloompy_fs.common.pinned_writes import UNPINNED
from bloompy_fs.common.upload_names import final_path, temporary_path, upload_token

REDIRECT_LIMIT = 40
"""One path may take this many redirects, as in Linux."""
ADDED_NAMES_LIMIT = 1_000
"""Their targets may have this many names together. That bounds the work of a tick."""
MISSING = -1
"""Stands in for the id of a name that does not exist."""
DOTS = (".", "..")


class Walk(NamedTuple):
    """How far the NameNode has followed a path."""

    names: tuple[str, ...]
    """The names that are still ahead."""
    follows_file: bool
    """Whether a file at the end of the path may be redirected. If not, the request means that file itself."""
    directory: str = "/"
    """The real path of the directory that the walk has reached."""
    fids: tuple[int, ...] = (ROOT,)
    """The ids of the directories from the root down to that one."""
    moves: int = 0
    """How many states came before this one."""
    redirects: int = 0
    """How many redirects the walk has taken."""
    added_names: int = 0
    """How many names their targets had."""
    is_end_redirected: bool = False
    """Whether one of them has replaced the last name of the path."""
    searched: frozenset[str] = frozenset()
    """The directories in which the walk has taken a redirect or a dot. They need not lie above its end."""
    error: tuple[str, ...] = ()
    """The errno name and the message, if the walk has failed. It then has no names left."""


class Resolution(NamedTuple):
    """A request with its real paths. With an `error`, it keeps the paths that the client has sent."""

    path: str
    args: tuple[Any, ...]
    searched: frozenset[str]
    error: tuple[str, ...]


def _names_in(path: str) -> tuple[str, ...]:
    return tuple(name for name in path.split("/") if name)


def entered(walk: Walk, fid: int) -> Walk:
    """Return a walk after its next name, which is the directory `fid`."""
    return walk._replace(names=walk.names[1:], directory=join(walk.directory, walk.names[0]), fids=(*walk.fids, fid), moves=walk.moves + 1)


def after_dots(walk: Walk) -> Walk:
    """Return a walk after its next name, which is "." or ".."."""
    moved = walk._replace(names=walk.names[1:], searched=walk.searched | {walk.directory}, moves=walk.moves + 1)
    if walk.names[0] == "." or walk.directory == "/":
        return moved
    return moved._replace(directory=parent_of(walk.directory), fids=walk.fids[:-1])


def redirected(walk: Walk, target: object) -> Walk:
    """Return a walk whose next name is replaced by the target that a user's rule has given."""
    moved = walk._replace(names=(), searched=walk.searched | {walk.directory}, moves=walk.moves + 1, redirects=walk.redirects + 1)
    if not isinstance(target, str) or not target:
        # All replicas store these words, so they must not have a `repr`, which may differ between processes.
        given = "an empty target" if isinstance(target, str) else f"a target of type {type(target).__name__}"
        words = f"`redirect` has {given} for {join(walk.directory, walk.names[0])}; give an absolute or a relative path"
        return moved._replace(error=(RULE_FAILED, failure_words(words)))
    # A target that ends with a slash must be a directory.
    names = _names_in(f"{target}." if target.endswith("/") else target)
    moved = moved._replace(added_names=walk.added_names + len(names), is_end_redirected=walk.is_end_redirected or len(walk.names) == 1)
    if moved.redirects > REDIRECT_LIMIT or moved.added_names > ADDED_NAMES_LIMIT:
        words = f"the path leads through more than {REDIRECT_LIMIT} links, or {ADDED_NAMES_LIMIT} names in links; look for a loop"
        return moved._replace(error=("ELOOP", words))
    if code := max(path_fault(f"/{name}") if name not in DOTS else "" for name in names):
        return moved._replace(error=(code, "the path leads through a link whose target has an invalid or too long name"))
    moved = moved._replace(names=names + walk.names[1:])
    return moved._replace(directory="/", fids=(ROOT,)) if target.startswith("/") else moved


def checked_pin(walk: Walk, pin: int, next_fid: int) -> Walk:
    """Return a finished walk, with an error unless it has reached the id `pin`. `next_fid` is the id of its remaining name."""
    if pin in (UNPINNED, next_fid if walk.names else walk.fids[-1]):
        return walk
    return walk._replace(names=(), error=("ESTALE", "it was replaced after it was listed, so it was not changed; try again"))


def _end_of(walk: Walk) -> str:
    """Return the path at which a finished walk has arrived."""
    # Dots remain only after a name that is not a directory. Any valid name in their place gives the right error, ENOENT or ENOTDIR.
    rest = "/".join("..." if name in DOTS else name for name in walk.names)
    return join(walk.directory, rest) if rest else walk.directory


def lease_in(catalog: OperationCatalog, op: str, args: tuple[Any, ...]) -> int:
    """Return the lease that a writer's request names, whether or not the leader has added its arguments yet."""
    names = catalog.operations[op].names
    return int(args[names.index("lease") - len(names)])


def first_walks(catalog: OperationCatalog, op: str, path: str, args: tuple[Any, ...], open_path: str) -> list[Walk]:
    """Return a new walk for each path of a request, in the order in which `resolution` takes them.

    `open_path` is the real path of the file that the request's writer has open, or "".
    """
    operation = catalog.operations[op]
    if operation.at == EVERYWHERE or (op, path) == ("stat", LINKS_PROBE):
        paths = [("/", False)]
    elif open_path:
        paths = [(open_path, False)]
    elif op == "begin" and upload_token(path):
        # An upload begins beside the file that it will replace, so the permissions, quotas and zones of that directory apply.
        paths = [(final_path(path), True)]
    else:
        is_about_name = op in catalog.naming or op in catalog.making
        paths = [(path, not is_about_name or (op == "create" and catalog.argument("replace", op, args)))]
    if op == "rename":
        target, into, replace = args[:3]
        # An upload writes through a link, whereas any other rename replaces the link.
        paths.append((target, replace and bool(open_path)))
        if into:
            paths += [(target, True), (join(target, name_of(path)), False)]
    elif op == "concat":
        paths += [(source, True) for source in args[0]]
    else:
        paths += [(args[place], True) for place in operation.path_places]
    return [Walk(_names_in(start), follows_file) for start, follows_file in paths]


def resolution(catalog: OperationCatalog, op: str, path: str, args: tuple[Any, ...], ends: tuple[tuple[int, Walk], ...]) -> Resolution:
    """Put the ends of a request's finished walks in the place of its paths. `ends` has them in order, each with its number."""
    walks = [walk for _, walk in ends]
    searched = frozenset(over for walk in walks for directory in walk.searched for over in lineage(directory))
    if op == "rename" and args[1]:
        source, target, directory, inside = walks
        walks = [source, target] if directory.names or directory.error else [source, directory, inside]
    real_path, *others = map(_end_of, walks)
    if catalog.operations[op].at == EVERYWHERE:
        real_path = path
    elif op == "begin" and (token := upload_token(path)):
        real_path = temporary_path(real_path, token) if walks[0].redirects else path

    errors = [walk.error for walk in walks if walk.error]
    if searched and any(map(path_fault, (real_path, *others))):
        errors.append(("ENAMETOOLONG", "the path leads through a link to a path that is too long"))
    if op == "concat" and len({*others}) < len(others):
        errors.append(("EINVAL", "two of the sources lead to the same file"))
    if op in catalog.making and not walks[0].follows_file and walks[0].is_end_redirected and len(walks[0].names) > 1:
        # After ENOENT, clients would create the parent of the path that they have sent, and try again for ever.
        errors.append(("EEXIST", "the name leads to a path whose directory does not exist"))
    if errors:
        return Resolution(path, args, searched, errors[0])
    return Resolution(real_path, _with_paths(catalog, op, real_path, args, others), searched, ())


def _with_paths(catalog: OperationCatalog, op: str, path: str, args: tuple[Any, ...], others: list[str]) -> tuple[Any, ...]:
    """Return the arguments of a request for the real `path`, with `others` in the place of their paths."""
    if op == "concat":
        return tuple(others), *args[1:]
    if op == "rename" and len(others) == 2:
        directory, inside = others
        # The name within the directory may be redirected, too. Then only an exact target can express the move.
        keeps_name = path == "/" or inside == join(directory, name_of(path))
        return directory if keeps_name else inside, keeps_name, *args[2:]
    by_place = dict(zip(catalog.operations[op].path_places, others, strict=True))
    return tuple(by_place.get(place, value) for place, value in enumerate(args))
