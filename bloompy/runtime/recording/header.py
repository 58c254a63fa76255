"""The header of a recording file. It names the node, and describes the program well enough to read the rows without the program."""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Callable, Mapping
from operator import itemgetter
from typing import Any, NamedTuple

import attrs

from bloompy.base.version import version
from bloompy.language.ir.program import Program
from bloompy.program import Bloom, machine_of
from bloompy.program.services import service_requests
from bloompy.program.start_params import unset_start_params
from bloompy.runtime.recording.program_origin import Origin, own_origin
from bloompy.runtime.recording.rule_sources import RecordedRuleText, sources_of
from bloompy.schema import Key, PlainRow


class CollectionShape(NamedTuple):
    """The part of a collection's declaration that a reader of its rows needs.

    Attributes:
        kind: the kind of collection, such as "table" or "channel".
        columns: the names of the columns.
        keys: the positions of the key columns.
        address: the position of the `@` column, or None.
    """

    kind: str
    columns: tuple[str, ...]
    keys: tuple[int, ...]
    address: int | None

    def key_of(self, row: PlainRow) -> Key:
        """Return the key of a row, as `Schema.key_of` does: a single value for one key column, and otherwise a tuple."""
        return row[self.keys[0]] if len(self.keys) == 1 else tuple([row[position] for position in self.keys])

    @property
    def key_getter(self) -> Callable[[PlainRow], Key]:
        """A function that does the same as `key_of` in a tenth of the time. Use it for many rows."""
        return itemgetter(*self.keys) if self.keys else self.key_of


def shapes_of(program: Program) -> dict[str, CollectionShape]:
    """Return the shapes of a program's collections, by name."""
    return {
        collection.name: CollectionShape(collection.kind, collection.schema.names, collection.schema.key_indexes, collection.schema.address)
        for collection in program.collections
    }


@attrs.frozen(kw_only=True)
class RecordingHeader:
    """Describes a recording file: its node, the node's program, and the tick after which the file begins.

    Attributes:
        address: the node's address.
        group: the address of the node's group, which its rules see as `self.me`. It is "" for a single node.
        name: the node's name, or "".
        began: the time of day at which the node started. It differs after each restart.
        module, program: the module and the name of the program's class.
        source: the path of that module's file, or "".
        parameters: the params of the instance, without the params of inner modules.
        shapes: the collections, by name.
        rules: the text of the program's rules. A reader shows and compares this text, and never runs it.
        version: the version of bloompy, or "".
        origin: the parts from which to rebuild the class (see `own_origin`). It is empty unless the class was created at run time from
            bloompy's own classes, or a server has generated it from the user's class.
        declared: the class attributes `__kind__`, `__leader__`, `__leading__` and `__requests__`, by their names without underscores.
            The value for "requests" is JSON.
        offset_s: the time of day minus the monotonic clock, when the file began. Add it to a recorded time to get a time of day.
        step: the last tick before the file. The file's checkpoint is a copy of the tables after that tick.
        given: the collections that had received rows from outside, and not from a rule, before the file began.
            A replay needs this set, because it affects which rows the rules send: see "Standing and transient" in `docs/meaning.md`.
        leads: whether the node was the leader when the file began. A reader cannot derive this, because leadership is usually in a view,
            and views are not recorded.
        left_out: the reason why the file has only times and no rows, or "" if it has rows.
        private: the params and columns whose values are replaced by keyed hashes, wholly or in part. A column is "collection.column".
    """

    address: str
    group: str = ""
    name: str = ""
    began: float
    module: str
    program: str
    source: str
    parameters: Mapping[str, Any]
    shapes: Mapping[str, CollectionShape]
    rules: tuple[RecordedRuleText, ...] = attrs.field(default=(), repr=False)
    version: str = ""
    origin: Origin = ()
    declared: Mapping[str, str] = attrs.Factory(dict)
    offset_s: float = 0.0
    step: int = 0
    given: frozenset[str] = frozenset()
    leads: bool = False
    left_out: str = ""
    private: tuple[str, ...] = ()

    @classmethod
    def of(cls, program: Bloom, name: str = "") -> RecordingHeader:
        """Return the header for a node that starts now with this instance."""
        machine = machine_of(program)
        drawn = unset_start_params(program)  # All other params of inner modules follow from the class and its own params.
        program_class = type(program)
        source = getattr(sys.modules.get(program_class.__module__), "__file__", None)
        return cls(
            address=machine.member,
            group=machine.me if machine.me != machine.member else "",
            name=name,
            began=time.time(),
            module=program_class.__module__,
            program=program_class.__qualname__,
            source=os.path.abspath(source) if source else "",
            parameters={name: value for name, value in machine.environment.parameters.items() if "." not in name or name in drawn},
            shapes=shapes_of(machine.program),
            rules=sources_of(program_class),
            version=version(),
            origin=own_origin(program_class),
            declared=_declared_attributes(program_class),
        )

    @property
    def life(self) -> tuple[str, float]:
        """The pair `(address, began)`. It identifies one run of a node, from its start to its stop."""
        return self.address, self.began

    def plain(self) -> dict[str, Any]:
        """Convert the header to built-in types, for `values.dumps`."""
        shapes = {name: tuple(shape) for name, shape in self.shapes.items()}
        return attrs.asdict(self, recurse=False) | {"shapes": shapes, "rules": [*map(tuple, self.rules)]}

    @classmethod
    def from_plain(cls, plain: Mapping[str, Any]) -> RecordingHeader:
        """Rebuild a header from the result of `plain`. Fields that a later version added are ignored."""
        fields = {name: value for name, value in plain.items() if name in attrs.fields_dict(cls)}
        fields["shapes"] = {name: CollectionShape(*shape) for name, shape in plain["shapes"].items()}
        fields["rules"] = tuple(RecordedRuleText(*rule) for rule in plain.get("rules", ()))
        return cls(**fields)


def _declared_attributes(program_class: type[Bloom]) -> dict[str, str]:
    """Return the value for `RecordingHeader.declared`. Attributes that are missing or have a wrong type are left out."""
    declared = {}
    for name in ("kind", "leader", "leading"):
        value = getattr(program_class, f"__{name}__", None)
        if isinstance(value, str):
            declared[name] = value
    own = getattr(program_class, "__requests__", None)
    # The node itself reports an invalid `__requests__`.
    if requests := {**(own if isinstance(own, Mapping) else {}), **service_requests(program_class.program_ir)}:
        declared["requests"] = json.dumps(requests, skipkeys=True, default=repr)
    return declared
