"""Explores one model and prints the result as JSON. `benchmarks/model_checkers.py` measures this script as a whole process.

    python -m benchmarks.explore_once '{"model": "paxos", "size": 2, "numpy": false}'

The script imports only what a user's script for the same model would import.
"""

import json
import sys
import time
from importlib import import_module

MODELS = {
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
"""For each model: its module, the function that builds it, and the further arguments of that function."""


def build_model(name: str, size: int):
    """Import and return one of the models in `tests/testing/model_checker/models`."""
    module, function, arguments = MODELS[name]
    return getattr(import_module(f"tests.testing.model_checker.models.{module}"), function)(size, **arguments)


def main() -> None:
    request = json.loads(sys.argv[1])
    if not request["numpy"]:
        sys.modules["numpy"] = None  # Now `import numpy` fails, as it does where numpy is not installed.
    model = build_model(request["model"], request["size"])
    model.pins_states = True  # All contestants must count the same states.
    began_s = time.process_time()
    result = model.explore()
    search_s = time.process_time() - began_s
    report = {
        "states": result.states,
        "proved": result.ok,
        "failed": result.counterexample is not None,
        "search_s": search_s,
    }
    print(json.dumps(report))


if __name__ == "__main__":
    main()
