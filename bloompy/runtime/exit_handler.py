"""Stops the nodes that are still running in background threads when the interpreter exits.

Such a thread is a daemon, so that a script which forgets `stop` still ends. But Python simply abandons a daemon thread, and the rows that
the script has inserted would never reach the store.
"""

from __future__ import annotations

import atexit
import logging
import os
import sys
import traceback
from typing import TYPE_CHECKING

from bloompy.base import os_compat

if TYPE_CHECKING:
    from bloompy.runtime.node_lifecycle import NodeLifecycle

_running: dict[NodeLifecycle, None] = {}
"""The nodes that have a thread of their own, in the order in which they started."""
os_compat.after_fork_in_child(_running.clear)  # The child has none of these threads.


def stop_at_exit(node: NodeLifecycle) -> None:
    """Stop this node when the interpreter exits, unless `forget` is called first."""
    _running[node] = None
    # Handlers run in reverse order. Ours must come before those that delete what the node uses, such as a temporary directory.
    atexit.unregister(_stop_all)
    atexit.register(_stop_all)


def forget(node: NodeLifecycle) -> None:
    """Note that a node has stopped, and has no error left to report."""
    _running.pop(node, None)


def _stop_all() -> None:
    """Stop the nodes as nested `with` blocks would. If one of them fails, so does the process."""
    has_failed = False
    for node in reversed([*_running]):
        try:
            node.stop()
        except Exception:
            traceback.print_exc()
            has_failed = True
    if has_failed:
        # Python ignores the exceptions of exit handlers, including SystemExit, so this is the only way to change the status.
        logging.shutdown()
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(1)
