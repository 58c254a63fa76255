"""`Assertions`: conditions that a test expects to hold after every tick, or in at least one run."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sized

from bloompy.base.user_code.predicate_calls import calls_predicate
from bloompy.errors import UsageError
from bloompy.sim.core.cluster_state import VirtualCluster
from bloompy.sim.vacuity.predicate_validation import check_returns_condition, is_true


class Assertions(VirtualCluster):
    """The methods `always` and `sometimes` of a simulation. `VirtualCluster.ticked` runs the checks that `always` adds."""

    def always(self, check: Callable[[], object], name: str | None = None) -> Callable[[], object]:
        """Check a condition after every tick of any node.

        Ticks that share an fsync are checked after that fsync, one by one. The function sees the rows that the node had after each.

        Args:
            check: a function without arguments. The run fails if the function returns False or rows, or raises an error.
                The run continues if the function returns True, None or no rows.
            name: the name in the report. By default, the name of the function.

        Returns:
            `check`, so that you can use this method as a decorator.

        Raises:
            UsageError: the function ends in a comparison without `return`, or returns a value of another type.
        """
        check_returns_condition(check)
        name = name or str(getattr(check, "__name__", "the check"))
        self._always.append((name, check))
        self.audit.always_added(name)
        return check

    @calls_predicate
    def sometimes(self, name: str, condition: object = True) -> bool:
        """Note that a run reached an interesting state. A test with `random_faults` fails if none of its runs reached the state.

        Args:
            name: the name of the state.
            condition: whether the run is in this state now. You can also give a function that returns this truth value.

        Returns:
            whether the run is in this state.

        Raises:
            UsageError: the name is missing, or the condition is a generator.
        """
        if callable(name) or isinstance(name, bool | Iterator):
            raise UsageError(f"sim.sometimes got {name!r:.80} as its name", hint="write sim.sometimes(name, condition)")
        # A collection is callable too, but here it stands for "has rows".
        is_function = callable(condition) and not isinstance(condition, Sized)
        reached = is_true(f"the condition of sometimes({name!r})", condition() if is_function else condition)  # type: ignore[operator]
        # Adding False still creates the entry. A search over many runs can then list the states that no run reached.
        self.reached[name] += reached
        return reached
