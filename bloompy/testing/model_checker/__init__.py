"""A model checker for small clusters: it tries every order of messages, and every crash that the model allows.

    model = Model(network="set", atomic=True)
    model.add(Manager, "tm", rms=("rm1", "rm2"))
    …
    result = model.explore()
    result.raise_if_failed()
    assert (result.states, result.complete) == (56, True)

The checker does not use `Simulation`. A step is one tick of one node, a fault, or a step of time.

Where to begin:

- `model.py` has the public class.
- `exploration.py` starts a search, and `exploration_result.py` is what it returns. `exploration_status.py` is what it says after Ctrl-C.
- `deferred_search.py` finds the states that a lazy proof has skipped, if a program asks the result for them.
- `first_search.py` searches the model as it was written. If a goal fails in a loop of timeouts, `early_timeouts.py` tries accurate ones.

Each of these folders uses only the earlier ones:

1. `description/` collects what a test says about the cluster.
2. `semantics/` says what that means: the states, and the steps between them.
3. `checks/` evaluates the properties.
4. `reductions/` makes a search smaller by symmetry.
5. `search/` visits the states.
6. `reports/` explains and repeats a failing run.
"""

from bloompy.testing.model_checker.description.view import NodeView, View
from bloompy.testing.model_checker.exploration import explore
from bloompy.testing.model_checker.exploration_result import Exploration
from bloompy.testing.model_checker.model import Model
from bloompy.testing.model_checker.reports.counterexample import Counterexample
from bloompy.testing.model_checker.reports.replay_result import ModelReplay
from bloompy.testing.model_checker.search.model_search import Progress

__all__ = ["Counterexample", "Exploration", "Model", "ModelReplay", "NodeView", "Progress", "View", "explore"]
