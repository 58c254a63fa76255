"""`ParamChecksums`, by which replicas find out in their greetings which of the user's params differ."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Mapping, Sequence, Set
from enum import Enum
from pathlib import PurePath
from types import BuiltinFunctionType, FunctionType

from bloompy.errors import UsageError
from bloompy.program import Bloom, machine_of
from bloompy.program.user_params import user_params
from bloompy.values.hashing import stable_hash
from bloompy_paxos.common.param_features import param_feature

_HASHES = 2**16
"""A param may be a password without being private, so a greeting shows only a short hash of its value."""
_MOST_SINGLES = 12
"""A greeting has little room. So only this many params have a checksum of their own, and the others share one or two."""


class ParamChecksums:
    """The checksums of one replica.

    Args:
        program: the replica's program.
        decisive: the params on which its replicated state depends.

    Attributes:
        numbers: the checksums. The upper half of each stands for the names of params, and the lower half for their values.
        features: for each decisive param that replicas compare, the feature that records its value (`common/param_features.py`).
    """

    def __init__(self, program: Bloom, decisive: Set[str] = frozenset()) -> None:
        values = machine_of(program).environment.parameters
        names = sorted(_public_params(type(program)), key=lambda name: (name not in decisive, name))
        singles = [(name,) for name in names[:_MOST_SINGLES]]
        # A decisive param shares no checksum with a free one, because only the free one may differ.
        shared = [tuple(name for name in names[_MOST_SINGLES:] if (name in decisive) == wanted) for wanted in (True, False)]
        self._groups = [group for group in (*singles, *shared) if group]
        self.numbers = tuple(
            stable_hash(group) % _HASHES * _HASHES + _hash_of([values[name] for name in group]) % _HASHES for group in self._groups
        )
        self.features = {name: param_feature(name, _hash_of(values[name])) for name in names if name in decisive}

    def differing(self, numbers: Sequence[float], *, decisive: bool = False) -> list[str]:
        """Return the free or the `decisive` params for which a peer with these checksums has other values, unless it lacks them."""
        known = {number // _HASHES for number in numbers}
        pairs = zip(self._groups, self.numbers, strict=True)
        groups = (group for group, number in pairs if number // _HASHES in known and number not in numbers)
        return [" or ".join(group) for group in groups if (group[0] in self.features) == decisive]

    def shared_features(self, numbers: Sequence[float]) -> tuple[str, ...]:
        """Return the `features` of the params for which a peer with these checksums has the same values."""
        pairs = zip(self._groups, self.numbers, strict=True)
        return tuple(self.features[name] for group, number in pairs if number in numbers for name in group if name in self.features)


def _public_params(cls: type[Bloom]) -> list[str]:
    """Return the names of the params for a greeting. Callers get it before they authenticate, so `ParamComparison` has the private ones."""
    return [name for name, declared in user_params(cls).items() if not declared.private]


def _hash_of(value: object) -> int:
    """Return a hash that is the same in all processes. Logs record it, so it must never change.

    Unlike a column, a param can hold any object. Of some, only the class counts.
    """
    if isinstance(value, Mapping | Set):
        items = value.items() if isinstance(value, Mapping) else value
        return stable_hash(tuple(sorted(map(_hash_of, items))))
    if isinstance(value, list | tuple):
        return stable_hash(tuple(map(_hash_of, value)))
    if isinstance(value, type | FunctionType | BuiltinFunctionType):
        return stable_hash(value.__qualname__)
    if isinstance(value, re.Pattern):
        return stable_hash((value.pattern, value.flags))
    if isinstance(value, PurePath | range | Enum):
        return stable_hash(str(value))
    if dataclasses.is_dataclass(value):
        return _hash_of([getattr(value, field.name) for field in dataclasses.fields(value) if field.compare])
    try:
        return stable_hash(value)
    except UsageError:
        return stable_hash(type(value).__qualname__)
