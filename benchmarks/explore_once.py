"""Explores one model and prints the result as JSON. `benchmarks/model_checkers.py` measures this script as a whole process.

    python -m benchmarks.explore_once '{"model": "paxos", "size": 2, "numpy": false, "options": {}}'

The options are the arguments of `Model.explore`. The script imports only what a user's script for the same model would import.
It also runs with the bloompy of commit 681e0285.
"""

import json
import sys
import time
from importlib import import_module

SIZED_MODELS = {
    "two_phase": ("two_phase", "two_phase", {}),
    "paxos": ("paxos", "paxos", {}),
    "lamport_mutex": ("lamport_mutex", "mutex", {}),
    "lamport_mutex_with_crash": ("lamport_mutex", "mutex_with_crash", {}),
    "token_ring": ("token_ring", "token_ring", {}),
    "failure_detector": ("failure_detector", "failure_detector", {}),
    "cache_coherence": ("cache_coherence", "cache_coherence", {"interchangeable": False}),
    "interchangeable_caches": ("cache_coherence", "cache_coherence", {"interchangeable": True}),
    "replicated_register": ("replicated_register", "register", {}),
    "go_back_n": ("go_back_n", "go_back_n", {}),
    "reliable_broadcast": ("reliable_broadcast", "reliable_broadcast", {}),
}
"""For each model that has a size: its module, the function that builds it, and the further arguments of that function."""


def build_model(name: str, size: int | None):
    """Import and return one of the models in `tests/checker/models`. The models of Raft have no size."""
    if name in SIZED_MODELS:
        module, function, arguments = SIZED_MODELS[name]
        return getattr(import_module(f"tests.checker.models.{module}"), function)(size, **arguments)

    from docs.bugs.raft_members import Repaired, Server
    from tests.checker.models.raft import raft, raft_open

    if name == "repaired_raft":
        return raft(Repaired)
    if name == "broken_raft":
        return raft(Server)
    if name == "broken_raft_open":
        return raft_open(Server)
    raise SystemExit(f"There is no model {name!r}. Choose {', '.join(SIZED_MODELS)}, repaired_raft, broken_raft or broken_raft_open.")


def main() -> None:
    request = json.loads(sys.argv[1])
    if not request["numpy"]:
        sys.modules["numpy"] = None  # Now `import numpy` fails, as it does where numpy is not installed.
    model = build_model(request["model"], request["size"])
    began_s = time.process_time()
    result = model.explore(**request["options"])
    search_s = time.process_time() - began_s
    report = {
        "states": result.states,
        "proved": result.ok,
        "failed": result.counterexample is not None,
        "search_s": search_s,
        "bloompy": sys.modules["bloompy"].__file__,
    }
    print(json.dumps(report))


if __name__ == "__main__":
    main()
