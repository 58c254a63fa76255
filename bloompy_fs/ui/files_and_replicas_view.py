"""The Files view of the web page: under-replicated chunks, their files, and the DataNodes with each replica.

`files` computes the JSON for the page from the tables of a NameNode. As in the rules, a "short" chunk is an under-replicated one, and
a "lost" chunk has no live replica. A "short file" has a short chunk. `fid` is the inode number of a file or directory.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from heapq import nsmallest
from itertools import islice
from typing import Any

from attrs import frozen

from bloompy.inspection.ui.derivation_builder import DerivationBuilder
from bloompy.inspection.ui.query_params import number
from bloompy.runtime.explainer.page_data import Read
from bloompy_fs.common.paths import ROOT, name_of, parent_of
from bloompy_fs.common.session_names import user_of
from bloompy_fs.rules.replication import Replication
from bloompy_fs.ui.directory_sizes import sizes
from bloompy_fs.ui.namespace_tree import NamespaceTree
from bloompy_paxos.common.tombstones import EARLIEST_TIME

WINDOW = 40
"""The maximum number of rows in one answer, and of chunks shown for one file."""
MAX_FLAT_NAMES = 2_000
"""A namespace with at most this many names is shown as one flat list of files. A larger one is shown directory by directory."""
MAX_SHORT_FILES = 20
"""In a directory listing, up to this many short files come first.

If there are more, the listing instead begins with the directory entries that contain short files.
"""
MAX_SHORT_CHUNKS = 500
"""The view looks up the files of at most this many short chunks. The loss of one DataNode can make a million chunks short."""

MAX_LISTED = 40
"""The maximum number of writers, and of users, that the view lists."""


def files(read: Read, given: Mapping[str, str]) -> dict[str, Any]:
    """Return the data of the Files view.

    Args:
        read: returns the rows of a collection of the NameNode, by key.
        given: the query parameters. "brief" asks only for the totals and the DataNodes. "in" is the directory to list, and "from" is
            the number of rows to skip. "file" and "chunk" name the file and the chunk that the user has selected.
            Directory sizes are added up in parts, one part per request, and "part" is the number of the part.

    Returns:
        a dict with the totals and the DataNodes (see `_figures`). Without "brief", it also has these keys:

        - "in", "from", "total": the directory, the number of skipped rows, and the number of all rows.
        - "rows": short files first, then other files or directories. `_FileDescriber.file` describes a file. A directory is
          {path, few}, where "few" counts the short chunks below it.
        - "directories": the names of all subdirectories, if "rows" is a flat list of files. Otherwise "rows" has them, and this is empty.
        - "partly": whether there are more short chunks than the view has looked up.
        - "file", "why": the selected file, and why the selected chunk is short; each may be None.
        - "sizes", "writers", "clients": the sizes of the subdirectories, the open files, and the recently active users.
    """
    read = cache(read)  # each read is expensive when the page shows an earlier moment of a simulation
    view = _figures(read)
    if "brief" in given:
        return view
    tree = NamespaceTree(read)
    at_risk = _files_at_risk(read)
    describer = _FileDescriber(read, tree, at_risk, {node["id"]: i for i, node in enumerate(view["nodes"])})

    directory = given.get("in", "/")
    directory_fid, is_directory = tree.find(directory) or (ROOT, False)
    if not is_directory:  # the path is missing or is a file, so show the root instead
        directory = "/"
        directory_fid = ROOT
    first = number(given, "from")
    window = _window(tree, at_risk, directory, first)
    if first and not window.rows:  # files were removed meanwhile, so go back to the first row
        first = 0
        window = _window(tree, at_risk, directory, 0)
    rows = [
        {"path": path, "few": window.under_replicated[path]} if is_dir else describer.file(fid, path) for path, fid, is_dir in window.rows
    ]

    selected = tree.find(given["file"]) if given.get("file") else None
    view |= {"in": directory, "from": first, "total": window.total, "rows": rows, "partly": view["short"] > MAX_SHORT_CHUNKS}
    view["directories"] = tree.inside(directory_fid)[0] if _is_flat(tree) else []
    view["file"] = None
    if selected:
        selected_fid, selected_is_dir = selected
        if not selected_is_dir:
            view["file"] = describer.file(selected_fid, given["file"])
    subdirectories = (name_of(path) for path, _, is_dir in window.rows if is_dir)
    view["sizes"] = sizes(read, directory_fid, number(given, "part"), subdirectories)
    view |= {"writers": writers(read, tree), "clients": clients(read, view["time"])}
    chunk = _selected_chunk(read, given, view)
    view["why"] = why_short(read, chunk) if chunk is not None else None
    return view


def _selected_chunk(read: Read, given: Mapping[str, str], view: Mapping[str, Any]) -> int | None:
    """Return the number of the chunk to explain, or None.

    That is the chunk in the query. By default it is the first short chunk of the selected file, or of the first file with chunks.
    """
    if given.get("chunk"):
        return number(given, "chunk")
    file = view["file"] or next((row for row in view["rows"] if row.get("shown")), None)
    short = read("short")
    return next((chunk for chunk, *_ in file["shown"] if chunk in short), None) if file else None


def _figures(read: Read) -> dict[str, Any]:
    """Return the totals of the file system, such as the number of short chunks, and under "nodes" its live and dead DataNodes."""

    def only(collection: str) -> int:
        """Return the number in a collection that has at most one row, or 0 if it is empty."""
        return next((int(row[0]) for row in read(collection).values()), 0)

    heard = read("heard")  # live DataNodes: (node, seen, free, used, ballot)
    located = read("located")  # (node, data, host, rack, web)
    silent = read("silent")  # dead DataNodes
    retiring = read("retiring")  # DataNodes being decommissioned
    free_to_go = read("free_to_go")  # retiring DataNodes that can be stopped
    needed = read("needed")  # (node, number of chunks for which the node is still needed)
    nodes: list[dict[str, Any]] = []
    for node, address, _, host, *_ in read("datanode").values():
        if node not in heard:
            continue
        _, _, free, used, *_ = heard[node]
        entry = {"id": node, "address": address, "host": host, "rack": located[node][3], "free": free, "used": used, "up": True}
        if node in retiring:
            entry |= {"leaves": True, "left": node in free_to_go, "needed": needed[node][1] if node in needed else 0}
        nodes.append(entry)
    now = max((seen for _, seen, *_ in heard.values()), default=0.0)  # the newest heartbeat stands in for the NameNode's clock
    nodes += [
        {"id": node, "address": address, "host": host, "rack": rack, "up": False, "silent_s": max(0.0, now - seen)}
        for node, address, host, seen, rack in silent.values()
    ]
    return {
        "time": now,
        "leads": bool(read("leads")),
        "safe": bool(read("safe_mode")),
        "readonly": bool(read("readonly")),
        "writing": len(read("open_file")),
        "moving": len(read("moving")),
        "files": sum(entries - directories for _, entries, directories in read("children").values()) - len(read("unfinished")),
        "chunks": only("chunk_count"),
        "short": len(read("short")),
        "lost": only("missing_count"),
        "orphans": only("orphan_count"),
        "copying": sum(row[1] for row in read("inflight_count").values()),
        "needs": _datanodes_needed(read, sum(node not in retiring for node in heard)),
        "nodes": sorted(nodes, key=lambda node: (node["address"], node["id"])),
    }


def _datanodes_needed(read: Read, available: int) -> int:
    """Return how many more DataNodes the cluster needs for re-replication.

    A DataNode holds at most one replica of a chunk. So repair is stuck if every DataNode already has all short chunks.

    `available` counts the live DataNodes that are not being decommissioned. Return 0 if some short chunk can be copied now.
    """
    lost = read("lost")
    short = [(copies, wanted) for chunk, copies, wanted in islice(read("short").values(), MAX_SHORT_CHUNKS) if chunk not in lost]
    return 0 if any(copies < available for copies, _ in short) else max((wanted - available for _, wanted in short), default=0)


@frozen
class _FilesAtRisk:
    """The files that have short chunks. All attributes are keyed by `fid`.

    Attributes:
        under_replicated: the number of short chunks of each file.
        missing: how many of these have no live replica.
        chunks: the sequence numbers of the short chunks within the file.
    """

    under_replicated: Counter[int]
    missing: Counter[int]
    chunks: Mapping[int, list[int]]


def _files_at_risk(read: Read) -> _FilesAtRisk:
    """Group the first `MAX_SHORT_CHUNKS` short chunks by file. Skip unfinished files, which do not have their names yet."""
    owner = read("owner")
    lost = read("lost")
    unfinished = read("unfinished")
    few = Counter[int]()
    none = Counter[int]()
    chunks = dict[int, list[int]]()
    for chunk, *_ in islice(read("short").values(), MAX_SHORT_CHUNKS):
        _, fid, seq, _ = owner[chunk]
        if fid in unfinished:
            continue
        few[fid] += 1
        none[fid] += chunk in lost
        chunks.setdefault(fid, []).append(seq)
    return _FilesAtRisk(few, none, chunks)


@frozen
class _DirectoryWindow:
    """One page of a directory listing, with at most `WINDOW` rows.

    Attributes:
        rows: (path, fid, is_dir) of each row on the page.
        total: the number of rows on all pages.
        under_replicated: for the path of each entry of the directory, the number of short chunks at or below that path.
    """

    rows: Sequence[tuple[str, int, bool]]
    total: int
    under_replicated: Counter[str]


def _is_flat(tree: NamespaceTree) -> bool:
    """Return whether the namespace is small enough to list all files below a directory."""
    return len(tree.inode) <= MAX_FLAT_NAMES


def _window(tree: NamespaceTree, at_risk: _FilesAtRisk, directory: str, first: int) -> _DirectoryWindow:
    """Return the page of a directory's listing that begins at the row `first`.

    Short files come first, the worst at the top. In a small namespace, all other files below the directory follow. In a large one, only
    the directory's own entries follow, with subdirectories before files.
    """

    def worst_first(row: tuple[str, int, bool]) -> tuple[int, int, str]:
        path, fid, _ = row
        return -at_risk.missing[fid], -at_risk.under_replicated[fid], path

    prefix = directory if directory == "/" else directory + "/"
    short = [(path, fid, False) for fid in at_risk.under_replicated if (path := tree.path(fid)).startswith(prefix)]
    short.sort(key=worst_first)
    few = Counter[str]()
    for path, fid, _ in short:
        entry_name = path[len(prefix) :].partition("/")[0]
        few[prefix + entry_name] += at_risk.under_replicated[fid]

    if _is_flat(tree):
        rest = sorted(
            (path, fid, False)
            for fid in tree.files()
            if fid not in at_risk.under_replicated and (path := tree.path(fid)).startswith(prefix)
        )
        return _DirectoryWindow([*short, *rest][first : first + WINDOW], len(short) + len(rest), few)

    parent, _ = tree.find(directory) or (ROOT, True)
    if len(short) > MAX_SHORT_FILES:  # too many to list one by one, so list the entries that contain them
        short = [(path, *tree.child(parent, name_of(path))) for path, _ in few.most_common()]
    directory_names, file_names = tree.inside(parent)
    already_listed = {name_of(path) for path, *_ in short if parent_of(path) == directory}
    directory_names = [name for name in directory_names if name not in already_listed]
    file_names = [name for name in file_names if name not in already_listed]
    # Select only the names up to the end of the page. Sorting a hundred thousand names to show forty would take too long.
    count = max(0, first + WINDOW - len(short))
    names = nsmallest(count, directory_names)
    names += nsmallest(count - len(names), file_names)
    rest = [(prefix + name, *tree.child(parent, name)) for name in names]
    return _DirectoryWindow([*short, *rest][first : first + WINDOW], len(short) + len(directory_names) + len(file_names), few)


@frozen
class _FileDescriber:
    """Describes a file for the page, with the DataNodes that hold its chunks.

    Attributes:
        at_risk: the short chunks of each file.
        node_indexes: the index of each DataNode in the view's list "nodes", by name.
    """

    read: Read
    tree: NamespaceTree
    at_risk: _FilesAtRisk
    node_indexes: Mapping[str, int]

    def file(self, fid: int, path: str) -> dict[str, Any]:
        """Return {path, fid, size, copies, chunks, few, none, shown} for a file.

        "copies" is the target number of replicas. "chunks", "few" and "none" count all, short and lost chunks. "shown" describes at most
        `WINDOW` chunks, and prefers the short ones.
        """
        chunks = self.read("fchunk")  # rows are (fid, seq, chunk, length)
        last = self.read("last_seq").get(fid)  # (fid, seq) of the file's last chunk
        short = self.at_risk.chunks.get(fid, [])
        all_seqs = [seq for seq in range(last[1] + 1) if (fid, seq) in chunks] if last else []
        shown = sorted({*short[:WINDOW], *all_seqs[: max(0, WINDOW - len(short))]})
        return {
            "path": path,
            "fid": fid,
            "size": self.read("fsize").get(fid, (fid, 0))[1],
            "copies": self.copies(fid, [chunks[fid, seq][2] for seq in shown]),
            "chunks": len(all_seqs),
            "few": self.at_risk.under_replicated[fid],
            "none": self.at_risk.missing[fid],
            "shown": [self.chunk(chunks[fid, seq], seq in short) for seq in shown],
        }

    def copies(self, fid: int, chunks: Sequence[int]) -> int:
        """Return the target number of replicas of a file's chunks. That is the file's replication, unless the NameNode caps it."""
        wanted = self.read("wanted")
        return min((wanted[chunk][1] for chunk in chunks if chunk in wanted), default=self.tree.replication(fid))

    def chunk(self, row: Sequence[Any], is_short: bool) -> list[Any]:
        """Return [chunk, length, DataNodes with a replica, DataNodes receiving one] for a row of `fchunk`.

        Each DataNode is given as its index from `node_indexes`.
        """
        _, _, chunk, length = row
        holders = self.read("holders").get(chunk)
        holder_indexes = [self.node_indexes[node] for node, *_ in holders[1] if node in self.read("datanode")] if holders else []
        return [chunk, length, sorted(holder_indexes), sorted(self.copied_to(chunk)) if is_short else []]

    def copied_to(self, chunk: int) -> Iterator[int]:
        """Yield the index of each DataNode that is receiving a replica of this chunk, and has not reported it yet."""
        in_flight = self.read("inflight")
        reported = self.read("hb_chunk")
        return (i for node, i in self.node_indexes.items() if (chunk, node) in in_flight and (node, chunk) not in reported)


def writers(read: Read, tree: NamespaceTree) -> list[dict[str, Any]]:
    """Return up to `MAX_LISTED` open files, sorted by path, each as {path, by, absent}.

    "by" is the user who holds the lease; "" is the superuser. "absent" says that the writer has not responded for so long that another
    client may take over the file.
    """
    leases = read("lease")  # rows are (fid, number, holder), where the holder is a session
    recoverable = read("recoverable")

    def describe(path: str, fid: int) -> dict[str, Any]:
        return {"path": path, "by": user_of(leases[fid][2]) if fid in leases else "", "absent": fid in recoverable}

    open_files = ((path, int(fid)) for fid in read("open_file") if (path := tree.path(int(fid))))
    return [describe(path, fid) for path, fid in nsmallest(MAX_LISTED, open_files)]


def clients(read: Read, now: float) -> list[dict[str, Any]]:
    """Return the users who have recently changed something, most recent first, each as {by, clients, ago_s}.

    "by" is the user; "" is the superuser. "clients" counts the user's sessions, and "ago_s" is the time since the latest change.
    """
    by_user: dict[str, dict[str, Any]] = {}
    for session, _, seen in read("session").values():
        if seen < EARLIEST_TIME:
            continue
        activity = by_user.setdefault(user_of(session), {"by": user_of(session), "clients": 0, "ago_s": now - seen})
        activity["clients"] += 1
        activity["ago_s"] = max(0.0, min(activity["ago_s"], now - seen))
    return nsmallest(MAX_LISTED, by_user.values(), key=lambda activity: (activity["ago_s"], activity["by"]))


def why_short(read: Read, chunk: int) -> dict[str, Any] | None:
    """Return the derivation of a chunk's row in `short`, or None if the chunk has enough replicas.

    The derivation is rebuilt from the NameNode's current rows, so it needs no recorded provenance.
    """
    short = read("short").get(chunk)
    if short is None:
        return None
    derivation = DerivationBuilder(Replication)
    # Each `add` takes a collection, one of its rows, and the rows from which a rule derived that row.
    owner = read("owner")[chunk]
    fid = owner[1]
    wanted_inputs = [derivation.add("owner", owner), derivation.add("by_id", read("by_id")[fid])]
    inputs = [derivation.add("wanted", read("wanted")[chunk], wanted_inputs)]
    holders = read("holders").get(chunk)  # (chunk, holders), where each holder begins with the name of its DataNode
    holds = [derivation.add("hold", (chunk, *holder)) for holder in holders[1]] if holders else []
    if holds:
        inputs.append(derivation.add("copies", read("copies")[chunk], holds))
    if holders and (leaving_replicas := read("leaving_replicas").get(chunk)):
        draining = [derivation.add(cause, (node,)) for cause in ("retiring", "failing") for node, *_ in holders[1] if node in read(cause)]
        inputs.append(derivation.add("leaving_replicas", leaving_replicas, draining))
    absent_rows = () if holds else (f"no copies(chunk={chunk}, n=_)",)
    return derivation.as_json(derivation.add("short", short, inputs, absent_rows))
