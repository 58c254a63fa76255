"""List the active clients for the Files view: the writers of open files, and the users who have recently changed something."""

from __future__ import annotations

from heapq import nsmallest
from typing import Any

from bloompy.explainer.page_data import Read
from bloompy_fs.common.session_names import user_of
from bloompy_fs.ui.namespace_tree import NamespaceTree

MAX_LISTED = 40
"""The maximum number of writers, and of users, that the view lists."""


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
        activity = by_user.setdefault(user_of(session), {"by": user_of(session), "clients": 0, "ago_s": now - seen})
        activity["clients"] += 1
        activity["ago_s"] = max(0.0, min(activity["ago_s"], now - seen))
    return nsmallest(MAX_LISTED, by_user.values(), key=lambda activity: (activity["ago_s"], activity["by"]))
