"""Refuses a job whose functions count or collect from one task to the next. Each worker process would have its own copy of that state."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator
from decimal import Decimal
from inspect import getattr_static
from typing import Any

from bloompy.base.user_code.kept_state import changed_in_place, changed_variables
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy_mr.errors import JobError
from bloompy_mr.jobs.job import Job

_ACCUMULATORS = (int, float, Decimal, set, list, dict, deque, Counter, defaultdict)
"""A changing variable of another type, such as None, is mostly loaded on first use. A dict may be a cache, but we can't tell."""
_ITERATORS: tuple[type, ...] = (type(iter(range(0))), type(iter([])), type(iter(())), enumerate)
"""Each process would begin these from the start. Generators and `itertools` need no check, because they can't be pickled."""


def refuse_shared_state(job: Job, has_several_maps: bool) -> None:
    """Raise JobError if more than one task of the job would use a variable in which a function counts or collects."""
    if job.keeps_state:  # Each task starts with a new copy of such a job.
        return
    mapping = _walk([job.map, job.combine, job.partition])
    reducing = _walk([job.reduce, job.output_format] if job.reduce_tasks else [])
    shared = [name for name in _accumulators(mapping) if has_several_maps or _mentions(reducing, name)]
    shared += _accumulators(reducing) if job.reduce_tasks > 1 else ()
    if shared:
        hint = (
            "use a key or bloompy_mr.count instead, or functools.cache for a cache; "
            "if each task should have its own state, set that up in begin_map or begin_reduce"
        )
        raise JobError(f"job {job.name!r} keeps state in {shared[0]}, but its tasks run in different processes", hint=hint)


def _walk(functions: Iterable[Any]) -> Walk:
    walk = Walk(QUICK_ITEMS)
    for function in functions:
        walk.add(function)
    return walk.run()


def _accumulators(walk: Walk) -> Iterator[str]:
    """Yield the name of each variable or attribute in which the code counts or collects."""
    # A constructor may run in a task, but it fills a new object.
    codes = [function.value.__code__ for function, _ in walk.code if not function.value.__code__.co_name.endswith("init__")]
    attributes = sorted({path[:2] for code in codes for path in changed_in_place(code) if len(path) > 1})
    for name, value in changed_variables(walk):
        if type(value) in _ACCUMULATORS:
            yield name
        for variable, attribute in attributes:
            if variable == name and type(getattr_static(value, attribute, None)) in _ACCUMULATORS:
                yield f"{name}.{attribute}"
    yield from (reached.name for reached in walk.reached if type(reached.value) in _ITERATORS and reached.use and not reached.is_internal)


def _mentions(walk: Walk, name: str) -> bool:
    """Return whether the code names a variable, or an attribute such as `self.total`."""
    return any(names.mentions(name.rpartition(".")[2]) for _, names in walk.code)
