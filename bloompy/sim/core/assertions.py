"""`Assertions`: conditions that a test expects to hold after every tick, or in at least one run."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sized

from bloompy.base.human_readable_text import short_place
from bloompy.errors import UsageError
from bloompy.sim.core.cluster_state import VirtualCluster
from bloompy.sim.vacuity.predicate_validation import check_returns_condition, is_true


class Assertions(VirtualCluster):
    """The methods `always` and `sometimes` of a simulation. `VirtualCluster.ticked` runs the checks that `always` adds."""

    def always(self, check: Callable[[], object], name: str | None = None) -> Callable[[], object]:
        """Register a check that must pass after every tick of every node.

            @sim.always
            def logs_contain_only_greetings():
                return all(row.text == "hello" for node in sim.up for row in node.log)

        If several ticks share one fsync, the check runs once for each of them after that fsync, and sees the rows that the node had at the
        end of that tick.

        Args:
            check: a function that takes no arguments. The run fails if it raises an exception, or returns False or a non-empty collection
                of offending rows. The check passes if it returns True, None or an empty collection.
            name: the name of the check in failure reports. Defaults to the name of the function.

        Returns:
            `check` itself, so that you can use this method as a decorator.

        Raises:
            UsageError: the function ends with a comparison but doesn't return it, or returns a value of an unsupported type.
        """
        check_returns_condition(check)
        name = name or str(getattr(check, "__name__", "the check"))
        self._always.append((name, check))
        self._late_binding.add_predicate("the check of sim.always", check)
        # The audit adds up the checks of one name, so a lambda that has run would hide one that hasn't.
        code = getattr(check, "__code__", None) if name == "<lambda>" else None
        self.audit.always_added(name if code is None else f"the lambda at {short_place(f'{code.co_filename}:{code.co_firstlineno}')}")
        return check

    def sometimes(self, name: str, condition: object = True) -> bool:
        """Declare a condition that must be true in at least one run of the test, and record whether it is true now.

            a.crash()
            sim.sometimes("a node is down", not all(node.up for node in sim))

        The test fails if the condition is never true in any of its runs, which tells you that it doesn't exercise the case that you care
        about. Under pytest, each simulation that the test creates itself counts as a run.

        Args:
            name: the name of the condition in reports.
            condition: the current value of the condition, or a function that computes it.

        Returns:
            whether the condition is true.

        Raises:
            UsageError: the name is missing, or the condition is a generator.
        """
        if callable(name) or isinstance(name, bool | Iterator):
            raise UsageError(f"sim.sometimes got {name!r:.80} as its name", hint="write sim.sometimes(name, condition)")
        # A collection is callable too, but here it stands for "has rows".
        is_function = callable(condition) and not isinstance(condition, Sized)
        reached = is_true(f"the condition of sometimes({name!r})", condition() if is_function else condition)  # type: ignore[operator]
        self.audit.sometimes_asked(name, reached)
        return reached
