"""A model checker for small clusters: it tries every order of messages, and every crash that the model allows.

    model = Model(network="set", atomic=True)
    model.add(Manager, "tm", rms=("rm1", "rm2"))
    …
    result = model.explore()
    result.raise_if_failed()
    assert (result.states, result.complete) == (56, True)

The checker does not use `Simulation`. A step is one tick of one node, a fault, or a step of time.

Where to begin:

- `model.py` is the API with which a test describes the cluster. `properties.py` and `view.py` belong to its properties.
- `exploration.py` starts a search. `exploration_result.py` and `counterexample.py` are what it returns.
- `assumptions.py` says what a model leaves out of real runs.

Each of these folders uses only the earlier ones:

1. `semantics/` says what a model means: its states, and the steps between them.
2. `checks/` evaluates the properties.
3. `reductions/` makes a search smaller.
4. `search/` visits the states.
5. `reports/` explains and repeats a failing run.
"""

from bloompy.checker.counterexample import Counterexample as Counterexample
from bloompy.checker.exploration import Exploration as Exploration
from bloompy.checker.exploration import ModelReplay as ModelReplay
from bloompy.checker.exploration import Progress as Progress
from bloompy.checker.exploration import explore as explore
from bloompy.checker.model import Model as Model
from bloompy.checker.view import NodeView as NodeView
from bloompy.checker.view import View as View
