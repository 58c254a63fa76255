"""`ExtensibleJobTracker`, the base class for your own features of the JobTracker."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Mapping
from typing import Any, get_origin

import msgspec
from attrs import evolve

from bloompy.errors import UsageError
from bloompy.schema.sendable_types import UNDEFINED_TYPE_HINT
from bloompy.values.type_aliases import spelled_out
from bloompy_mr.jobs.client_protocol import EXTENSION_REQUESTS, REQUESTS
from bloompy_mr.rules.extensible.admission import Admission
from bloompy_mr.rules.extensible.calls import Calls
from bloompy_mr.rules.extensible.late_inputs import LateInputs
from bloompy_mr.rules.extensible.lifecycle import Lifecycle
from bloompy_mr.rules.jobtracker import FcfsJobTracker
from bloompy_mr.supervision.counting_bars import with_counting_bars
from bloompy_mr.supervision.supervisor import Supervised

__all__ = ["ExtensibleJobTracker"]


class ExtensibleJobTracker(FcfsJobTracker, Supervised, Admission, Lifecycle, Calls, LateInputs, stages=[with_counting_bars]):
    """A JobTracker with collections through which your subclass admits, orders, places and ends jobs, and answers its own calls.

        from bloompy import row, rule
        from bloompy_mr import ExtensibleJobTracker

        class Dependencies(ExtensibleJobTracker, values={"after": int}):
            @rule
            def wait_for_the_other_job(self):
                self.postponed <= (row(v) for v in self.job_value(name="after") if v.value in self.active)

    Run the subclass with `program=` or `--program`, which add the policy and the speculation that you choose. The page "Extend the
    systems" lists the collections. A subclass takes these class keywords, and inherits those of all its bases:

    - `values`: the type of each value that a job may carry, by name. The JobTracker rejects a job with any other value.
    - `requests`: the calls of `Client.call` that change tables, each with the type of its argument, or None. Each takes effect once.
    - `queries`: the same for calls that only read.
    - `open_to_users`: the names of the calls that users with their own certificates may make. By default, they may make none.

    Each request that your rules read has a tick of its own. If one of them fails, the request changes nothing, and raises `JobError`.

    Raises:
        UsageError: a keyword is malformed, or two classes declare one name differently. Python raises it when you define the class.
    """

    # `help` of a subclass shows these members first.
    __promised__ = """
        arrival arrival_value job job_value late_input_writer active finished job_end over retired attempt live progress attempt_end
        ended tracker idle client_call rejection postponed priority_of barred barred_for second_attempt job_to_kill attempt_to_kill
        call_result call_error
    """

    __kind__ = "JobTracker"
    __requests__ = REQUESTS | EXTENSION_REQUESTS
    __admission__ = evolve(FcfsJobTracker.__admission__, channels=tuple(__requests__))

    def __init_subclass__(
        cls,
        *,
        values: Mapping[str, Any] = {},
        requests: Mapping[str, Any] = {},
        queries: Mapping[str, Any] = {},
        open_to_users: Collection[str] = (),
        **options: Any,
    ) -> None:
        cls.__job_values__ = _with_inherited(cls, "__job_values__", "values", values)
        cls.__own_requests__ = _with_inherited(cls, "__own_requests__", "requests", requests)
        cls.__own_queries__ = _with_inherited(cls, "__own_queries__", "queries", queries)
        for name in sorted(cls.__own_requests__.keys() & cls.__own_queries__.keys()):
            raise UsageError(f"{cls.__name__} has {name!r} as a request and as a query", hint="rename one of them")
        opened = {open_to_users} if isinstance(open_to_users, str) else set(open_to_users)
        for name in sorted(opened - {*cls.__own_requests__, *cls.__own_queries__}):
            raise UsageError(f"{cls.__name__} opens {name!r} to users, but has no such call", hint="declare it in requests= or queries=")
        cls.__open_calls__ = frozenset(opened.union(*(getattr(base, "__open_calls__", ()) for base in cls.__bases__)))
        super().__init_subclass__(**options)

    @classmethod
    def __single_rows__(cls) -> tuple[str, ...]:
        """Return the collections with at most one request in a tick. The compiler warns of no lost update in a loop over them."""
        return ("client_call", "arrival", "arrival_value")

    @classmethod
    def __handed_requests__(cls) -> tuple[str, ...]:
        """Return the scratches whose rows count as requests, so that a missing row makes the request fail."""
        return cls.__single_rows__()


def _with_inherited(cls: type, attribute: str, keyword: str, declared: Mapping[str, Any]) -> dict[str, Any]:
    """Check the types in a class keyword, and return them with those that the bases have in `attribute`."""
    if not isinstance(declared, Mapping) or not all(isinstance(name, str) for name in declared):
        raise UsageError(f"{cls.__name__} has {keyword}={declared!r:.200}", hint=f'give a type for each name: {keyword}={{"name": str}}')
    types = {name: _checked_type(f"{name!r} in {keyword}= of {cls.__name__}", annotation) for name, annotation in declared.items()}
    for base in cls.__bases__:
        for name, annotation in getattr(base, attribute, {}).items():
            if types.setdefault(name, annotation) != annotation:
                message = f"{cls.__name__} has two types for {name!r} in {keyword}=: {types[name]} and {annotation}"
                raise UsageError(message, hint="rename one of them")
    return types


def _checked_type(place: str, annotation: Any) -> Any:
    """Return a type without aliases. Raise UsageError unless the JobTracker can build hashable values of it from plain data."""
    try:
        annotation = spelled_out(annotation)
    except NameError as error:
        raise UsageError(f"{place} has a type that cannot be used: {error}", hint=UNDEFINED_TYPE_HINT) from None
    hint = "give a type such as float, tuple[str, int] or a frozen data class"
    if not (annotation is None or callable(annotation) or get_origin(annotation)):
        raise UsageError(f"{place} is {annotation!r:.200}, which is not a type", hint=hint)
    if isinstance(annotation, type) and not issubclass(annotation, Hashable) and annotation not in (list, set, dict):
        raise UsageError(f"{place} is {annotation.__name__}, which is not frozen, so no row can hold it", hint=hint)
    try:
        msgspec.msgpack.Decoder(annotation)
    except (TypeError, NameError) as error:
        raise UsageError(f"{place} has a type that cannot be sent: {error}", hint=hint) from None
    return annotation
