"""The report that `Flow.run` returns: the steps of the run, the skipped records, and the slow steps."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial

from attrs import define, field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.base.notebook_cells import html_if_long, print_as_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.language.ir.program import plain_name
from bloompy_mr.flows.formats.reader import Bad

COSTLY_BYTES = 32 << 20
"""The report points out a step that has read at least this much by rows."""
WITH_EARLY = "joins large inputs in a run with partial results"
SLOW_FUNCTIONS = "calls slow functions, which only processes can run on several cores"
LITTLE_INPUT = "has too little input for columns on a cluster"

_REMEDIES = {
    WITH_EARLY: "If you do not need them, leave out early=",
    "pyarrow is not installed": "Install it",
    "joins by values of different types": "Declare the same type on both sides, or convert one of them",
    "keeps state": "If that is a cache, use functools.cache instead",
    "changes its argument": "Let the function change a copy",
    "its groups need more than": "Group by fewer values, or filter the rows first",
    "ranks more than": "Rank fewer rows or columns, or find the best ones with agg.top",
    "may repeat a key": "If no record is there twice, declare the data set without an arrow",
    "has failed by columns": "Look at the error of that job, and check that all TaskTrackers have pyarrow",
    "met rows": "Filter such rows out with an earlier condition, or clean the input",
    "increments a counter": "Count with agg.count() instead",
}
"""What the user can do, by a part of the reason why a step went by rows. The first entry that fits counts."""
_GENERAL_REMEDY = 'Use only what docs/flows.md lists under "Rules by columns"'


def root(name: str) -> str:
    """Return the name of the user's collection for an internal name. That is the text before the first `'`.

    It is empty for a collection that the user doesn't know, such as the engine's checks, whose names begin with `·`.
    """
    return "" if name.startswith("·") else name.partition("'")[0]


def filled(names: Iterable[str]) -> list[str]:
    """Return the user's names for these collections, each name once. Purely internal collections are left out."""
    return [*dict.fromkeys(plain_name(user_name) for name in names if (user_name := root(name)))]


@frozen
class Ran:
    """One step of a run.

    Attributes:
        fills: the collections that the step filled.
        reads: the number of bytes that the step read from each input collection.
        rows: the size of each filled collection: in bytes if `by_job` is true, otherwise in rows.
        by_job: True if a job ran the step, and False if it ran in the process that called `run()`.
        maps, reduces: the numbers of map and reduce tasks.
        seconds: how long the step took.
        counters: the counters, summed over all tasks.
        reused: whether the result came from an earlier run.
        slowest: the reduce task that ran longest after the last map ended, as (collection, task number in that collection, seconds).
        by_columns: whether the columnar engine ran the whole step.
        why_by_rows: what kept it from that, such as "joins without an equality", or "".
        in_python: the expressions that Python has computed in a step by columns.
    """

    fills: tuple[str, ...]
    reads: Mapping[str, int]
    rows: Mapping[str, int]
    by_job: bool
    seconds: float
    maps: int = 0
    reduces: int = 0
    counters: Mapping[str, int] = field(factory=dict)
    reused: bool = False
    slowest: tuple[str, int, float] | None = None
    by_columns: bool = False
    why_by_rows: str = ""
    in_python: tuple[str, ...] = ()

    def __str__(self) -> str:
        where = f"{counted(self.maps, 'map')}, {counted(self.reduces, 'reduce')}" if self.by_job else "here"
        return f"{', '.join(filled(self.fills))}: {'reused' if self.reused else where}, {self.seconds:.1f} s"


@define
class Run:
    """The report of a run.

    Attributes:
        steps: the steps, in order.
        bad: the skipped records of each data set: `.count` is their number, `.first` has some examples.
        seconds: how long the run took.
    """

    steps: list[Ran] = field(factory=list)
    bad: dict[str, Bad] = field(factory=dict)
    seconds: float = 0.0
    progress: Callable[[str, float], object] | None = field(default=None, repr=False)

    @fitted_to_stdout
    def __str__(self) -> str:
        skipped = [f"{name}: {counted(bad.count, 'bad record')} skipped" for name, bad in self.bad.items() if bad.count]
        return "\n".join([*map(str, self.steps), *skipped, *self.advice, f"{self.seconds:.1f} s"])

    _repr_pretty_ = print_as_text
    _repr_html_ = html_if_long

    @property
    def advice(self) -> list[str]:
        """One remark for each reason why much input went by rows, with the time that this took, and a remedy."""
        steps_by_reason: dict[str, list[Ran]] = {}
        for step in self.steps:
            if step.why_by_rows not in ("", SLOW_FUNCTIONS) and not step.reused:
                steps_by_reason.setdefault(step.why_by_rows, []).append(step)
        remarks = []
        for reason, steps in steps_by_reason.items():
            if max(sum(step.reads.values()) for step in steps) >= COSTLY_BYTES:
                # The first jobs of a join only divide its inputs, and have their names. The last one fills the user's collection.
                names = ", ".join(filled(steps[-1].fills))
                cause = reason if reason.startswith("pyarrow") else f"a rule {reason}"
                remedy = next((remedy for part, remedy in _REMEDIES.items() if part in reason), _GENERAL_REMEDY)
                seconds = sum(step.seconds for step in steps)
                remarks.append(f"{names}: {seconds:.1f} s by rows, which is much slower than by columns, because {cause}. {remedy}.")
        return remarks

    def telling(self, fills: Iterable[str]) -> Callable[[float], object]:
        """Return a callback that reports the progress of the next step, from 0 to 1.

        Args:
            fills: the collections that the step fills.
        """
        name = f"step {len(self.steps) + 1}, {', '.join(filled(fills))}"
        return partial(self.progress, name) if self.progress is not None else lambda _: None

    def skipped(self, name: str, bad: Bad, share: float) -> None:
        """Add the bad records of a data set to the report. A data set that is read several times counts once.

        Raises:
            InputError: the fraction of bad records exceeds `share`.
        """
        if name not in self.bad:
            bad.check(name, share)
            self.bad[name] = bad
