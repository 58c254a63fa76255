"""Hypothesis draws a module with classes, a column's type, and its values. All three are source text, so a failure is readable."""

from __future__ import annotations

import dataclasses
import enum
import itertools
import sys
import types
from collections.abc import Callable, Mapping
from contextlib import contextmanager
from typing import NamedTuple

import attrs
from hypothesis import strategies as st

HEADER = """\
import builtins
import enum
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, Literal, NamedTuple, Union
from uuid import UUID
from zoneinfo import ZoneInfo

import attrs
import msgspec

from bloompy import frozendict
"""

# The values are few, so that two drawn values often differ only in a class or in one field. Some texts look like values of other types.
LEAVES = {
    "int": ["0", "1", "-7", "2**53 + 1", "2**70"],
    "str": ["'x'", "'y'", "''", "'é\\n'", "'2020-01-01'", "'0.1'", "'P1D'"],
    "float": ["0.5", "1.0", "1", "-0.0", "float('inf')"],
    "bool": ["True", "False"],
    "bytes": ["b'x'", "b''"],
    "date": ["date(2020, 1, 1)", "date.max", "datetime(2020, 1, 1)"],
    "datetime": [
        "datetime(2020, 1, 1)",
        "datetime(2024, 10, 27, 0, 30, tzinfo=UTC)",
        "datetime(2024, 6, 1, tzinfo=ZoneInfo('Europe/Berlin'))",
        "datetime(2024, 10, 27, 2, 30, tzinfo=ZoneInfo('Europe/Berlin'))",
    ],
    "time": ["time(12)", "time(12, tzinfo=UTC)", "time(12, tzinfo=timezone(timedelta(seconds=30)))"],
    "timedelta": ["timedelta(1)", "timedelta(hours=12)", "timedelta(microseconds=-1)"],
    "Decimal": ["Decimal('0.1')", "Decimal('0.10')", "Decimal(1)", "Decimal('1E+30')"],
    "UUID": ["UUID(int=1)", "UUID(int=2)"],
    "Literal['x', 1]": ["'x'", "1"],
    "Any": ["None", "1", "'x'", "(1, ('x', None))", "frozenset({1, 'x'})"],
}
MISFITS = ["None", "2.5", "'x'", "True", "7", "(1, 2)", "frozenset({1})", "date(2020, 1, 1)", "b'x'", "1j"]

UNDECLARED_CLASSES = """\
Entry = NamedTuple("Entry", [("index", int), ("term", float)])
Level = enum.IntEnum("Level", {"ONE": 1})
Word = enum.StrEnum("Word", {"X": "x"})
class Name(str): pass
class Path(tuple): pass"""
UNDECLARED = {
    "int": ["Level.ONE"],
    "str": ["Word.X", "Name('x')"],
    "datetime": ["datetime(2020, 1, 1, fold=1)", "datetime(2020, 1, 1, tzinfo=timezone(timedelta(hours=2), 'east'))"],
    "time": ["time(12, fold=1)"],
    "Any": ["Entry(1, 2)", "(Entry(1, 2), 2**70)", "frozenset({Entry(1, 2)})", "Path('x')", "Level.ONE", "(Word.X,)", "Name('x')", "True"],
}
"""Values that fit a type, but have more to them than it declares."""

ENUMS = [
    ("enum.Enum", "1", "2"),
    ("enum.Enum", "'x'", "'y'"),
    ("enum.Enum", "(1, 'x')", "0.5"),
    ("enum.IntEnum", "1", "2"),
    ("enum.StrEnum", "'x'", "'y'"),
    ("enum.Flag", "1", "2"),
]
OTHER_TEXT = """
    def __new__(cls, value):
        member = str.__new__(cls, value.upper())
        member._value_ = value
        return member"""
"""With this method, a member of a StrEnum is another text than its value."""
EQUAL_ONLY_IN_CLASS = ["def __eq__(self, other): return type(other) is type(self) and self[:] == other[:]", "__hash__ = tuple.__hash__"]
DECORATORS = [
    "@dataclass(frozen=True, kw_only=True)",
    "@dataclass(frozen=True, kw_only=True, slots=True)",
    "@attrs.frozen(kw_only=True)",
    "@attrs.frozen(kw_only=True, slots=False)",
    "@attrs.frozen(kw_only=True, cache_hash=True)",
    "",  # a Struct
]
FROZENDICT_NAMES = ["frozendict", "builtins.frozendict"]
_MODULE_NUMBERS = itertools.count()


class DrawnValue(NamedTuple):
    """An expression, and whether all its fields are sure to fit their annotations. Nothing may refuse such a value."""

    expression: str
    fits: bool


@dataclasses.dataclass(frozen=True, repr=False)
class DrawnColumn:
    """The source of a module, the text of a type in that module, and values of this type."""

    source: str
    type_text: str
    values: tuple[DrawnValue, ...]

    def __repr__(self):
        values = "\n".join(f"{value.expression}{'' if value.fits else '  # may not fit'}" for value in self.values)
        return f"{self.source.removeprefix(HEADER)}\n# The column has the type {self.type_text}, and these values:\n{values}"

    def _repr_pretty_(self, printer, cycle):
        """Hypothesis prints a failing example with this method."""
        printer.text(repr(self))

    @contextmanager
    def loaded(self):
        """Import the module under a new name. Its list `VALUES` has the values."""
        module = types.ModuleType(f"drawn_values_{next(_MODULE_NUMBERS)}")
        sys.modules[module.__name__] = module
        try:
            exec(compile(self.source, module.__name__, "exec", dont_inherit=True), vars(module))
            module.VALUES = [eval(value.expression, vars(module)) for value in self.values]
            yield module
        finally:
            del sys.modules[module.__name__]


@st.composite
def drawn_columns(draw, count=8, with_undeclared=False):
    """Draw a `DrawnColumn` with this many values. Some of them may be equal. `with_undeclared` adds the values of `UNDECLARED`."""
    drawer = _Drawer(draw, with_undeclared)
    column_type = drawer.type(depth=3, kinds=("records", "records", "union", "enum", "named tuple", "mapping", "container", "leaf"))
    values = []
    for _ in range(count):
        drawer.may_misfit = drawer.pick([False, False, False, True])
        drawer.has_misfit = False
        values.append(DrawnValue(column_type.value(), not drawer.has_misfit))
    return DrawnColumn("\n\n".join([HEADER, *drawer.classes]) + "\n", column_type.text, tuple(values))


def contents(value):
    """Return what must survive of a value. Unlike `==`, this also looks at the fields that are not compared."""
    kind = type(value)
    if isinstance(value, enum.Enum):
        return value
    if dataclasses.is_dataclass(kind) or attrs.has(kind):
        fields = attrs.fields(kind) if attrs.has(kind) else dataclasses.fields(kind)
        return kind, tuple(contents(getattr(value, field.name)) for field in fields)
    if hasattr(kind, "__struct_fields__"):
        return kind, tuple(contents(getattr(value, name)) for name in kind.__struct_fields__)
    if isinstance(value, Mapping):
        return kind.__name__, frozenset(map(contents, value.items()))  # Python's frozendict comes back as ours.
    if isinstance(value, frozenset):
        return frozenset(map(contents, value))
    return tuple(map(contents, value)) if isinstance(value, tuple) else value


def appearance(value):
    """Return a text with all that code can see of a value, except the order of a set: its types, its hidden fields and its `repr`."""
    kind = type(value)
    if dataclasses.is_dataclass(kind) or attrs.has(kind):
        fields = attrs.fields(kind) if attrs.has(kind) else dataclasses.fields(kind)
        parts = [appearance(getattr(value, field.name)) for field in fields]
    elif hasattr(kind, "__struct_fields__"):
        parts = [appearance(getattr(value, name)) for name in kind.__struct_fields__]
    elif isinstance(value, Mapping):
        parts = map(appearance, value.items())
    elif isinstance(value, frozenset):
        parts = sorted(map(appearance, value))
    else:
        parts = map(appearance, value) if isinstance(value, tuple) else [repr(value)]
    return f"{kind.__module__}.{kind.__name__}({', '.join(parts)})"


class _Type(NamedTuple):
    """The text of a type, and a function that draws an expression of it."""

    text: str
    value: Callable[[], str]


class _Field(NamedTuple):
    """The lines of a field in its class, and how the constructor takes it."""

    lines: list[str]
    keyword: str
    type: _Type
    is_optional: bool = False
    may_misfit: bool = True


class _Drawer:
    """Draws types, and collects the source of their classes."""

    def __init__(self, draw, with_undeclared):
        self._with_undeclared = with_undeclared
        self._draw = draw
        self._numbers = itertools.count()
        # All named tuples of a module compare alike. Otherwise `a == b` could differ from `b == a`.
        self._tuple_methods = self.pick([[], [], EQUAL_ONLY_IN_CLASS])
        self.classes = [UNDECLARED_CLASSES] if with_undeclared else []
        self.may_misfit = False
        self.has_misfit = False

    def pick(self, options):
        return options[self._draw(st.integers(0, len(options) - 1))]

    def _name(self, stem):
        return f"{stem}{next(self._numbers)}"

    def type(self, depth, kinds=("leaf", "leaf", "leaf", "leaf", "records", "union", "enum", "named tuple", "mapping", "container")):
        kind = self.pick(kinds) if depth else "leaf"
        drawn = getattr(self, f"_{kind.replace(' ', '_')}")(depth - 1)
        return _Type(self._maybe_alias(drawn.text), drawn.value)

    def _maybe_alias(self, text):
        name = self._name("Alias")
        match self.pick(["none", "none", "plain", "generic"]):
            case "plain":
                self.classes.append(f"type {name} = {text}")
                return name
            case "generic":
                self.classes.append(f"type {name}[T] = T")
                return f"{name}[{text}]"
        return text

    def _frozendict(self):
        return self.pick(FROZENDICT_NAMES) if sys.version_info >= (3, 15) else "frozendict"

    def _leaf(self, depth):
        if self._with_undeclared and self.pick([True, False]):
            text = self.pick(["Any", *UNDECLARED])
            return _Type(text, lambda: self.pick([*UNDECLARED[text], *LEAVES[text]]))
        text = self.pick(["int", "str", "int", "str", *LEAVES])
        return _Type(text, lambda: self.pick(LEAVES[text]))

    def _one_of(self, text, options):
        return _Type(text, lambda: self.pick(options).value())

    def _union(self, depth):
        options = [self.type(depth, ("leaf", "records", "enum", "named tuple", "container")) for _ in range(self.pick([2, 1]))]
        if len(options) == 1 or self.pick([False, True]):
            options.append(_Type("None", lambda: "None"))
        return self._one_of(f"Union[{', '.join(option.text for option in options)}]", options)

    def _some(self, draw_item):
        return "".join(f"{draw_item()}, " for _ in range(self.pick([1, 0, 2])))

    def _container(self, depth):
        item = self.type(depth)
        match self.pick(["tuple", "frozenset", "pair"]):
            case "tuple":
                return _Type(f"tuple[{item.text}, ...]", lambda: f"({self._some(item.value)})")
            case "frozenset":
                return _Type(f"frozenset[{item.text}]", lambda: f"frozenset([{self._some(item.value)}])")
        second = self.type(depth)
        return _Type(f"tuple[{item.text}, {second.text}]", lambda: f"({item.value()}, {second.value()})")

    def _mapping(self, depth):
        key = self.type(depth)
        item = self.type(depth)

        def pair():
            return f"({key.value()}, {item.value()})"

        return _Type(f"{self._frozendict()}[{key.text}, {item.text}]", lambda: f"{self._frozendict()}([{self._some(pair)}])")

    def _enum(self, depth):
        name = self._name("Kind")
        base, first, second = self.pick(ENUMS)
        self.classes.append(f"class {name}({base}):\n    A = {first}\n    B = {second}")
        if base == "enum.StrEnum" and self.pick([False, True]):
            self.classes[-1] += OTHER_TEXT
        combined = [f"({name}.A | {name}.B)", f"{name}(0)"] if base == "enum.Flag" else []
        return _Type(name, lambda: self.pick([f"{name}.A", f"{name}.B", *combined]))

    def _named_tuple(self, depth):
        name = self._name("Pair")
        first = self.type(depth)
        second = self.type(depth)
        fields = [_Field([f"a: {first.text}"], "a", first), _Field([f"b: {second.text} = None"], "b", second, is_optional=True)]
        fields[-1].lines.extend(self._tuple_methods)
        return self._define(name, f"class {name}(NamedTuple):", [], fields)

    def _records(self, depth):
        """Draw a family of classes. The type is their base class, or their union."""
        decorator = self.pick(DECORATORS)
        options = "" if decorator else ", frozen=True, kw_only=True"
        root = self._name("Base")
        family = {}  # the type and all fields of each class, by name
        has_plain_root = bool(decorator) and self.pick([False, False, False, True])
        if has_plain_root:
            self.classes.append(f"class {root}:\n    pass")
        for number in range(self.pick([1, 3, 2])):
            name = self._name("Record") if number or has_plain_root else root
            base = self.pick([root, *family]) if name != root else "object" if decorator else "msgspec.Struct"
            inherited = family[base][1] if base in family else []
            own_count = self.pick([0, 1] if number else [1, 2, 3, 0])
            own = [self._field("abcdefgh"[len(inherited) + place], decorator, root, depth) for place in range(own_count)]
            family[name] = self._define(name, f"{decorator}\nclass {name}({base}{options}):", inherited, own), inherited + own
        return self._one_of(self.pick([root, " | ".join(family)]), [member for member, _ in family.values()])

    def _field(self, name, decorator, root, depth):
        is_attrs = "attrs" in decorator
        special = ["private", "private default", "not compared", "converted", "recursive", "shown"] if decorator else []
        form = self.pick(["plain", "plain", "plain", "plain", "default", "None", *special])
        if form == "converted":
            number = _Type("int", lambda: self.pick(["0", "1", "5"]))
            doubling = [f"{name}: int", "def __post_init__(self):", f"    object.__setattr__(self, '{name}', 2 * self.{name})"]
            lines = [f"{name}: int = attrs.field(converter=lambda n: 2 * n, validator=attrs.validators.ge(0))"] if is_attrs else doubling
            return _Field(lines, name, number, may_misfit=False)
        if form == "shown":  # A second field follows from this one, and tells it from an equal value.
            leaf = self.pick(["float", "datetime", "Decimal"])
            lines = [
                f"{name}: {leaf}",
                f"{name}_text: str = ''",
                f"def {'__attrs_post_init__' if is_attrs else '__post_init__'}(self):",
                f"    object.__setattr__(self, '{name}_text', str(self.{name}))",
            ]
            return _Field(lines, name, _Type(leaf, lambda: self.pick(LEAVES[leaf])))
        if form == "recursive":
            quote = self.pick(["'", ""])
            return _Field([f"{name}: {quote}{root} | None{quote} = None"], name, _Type("itself", lambda: "None"), is_optional=True)
        field_type = self.type(depth)
        attribute = f"_{name}" if form.startswith("private") else name
        line = f"{attribute}: {field_type.text}"
        if form.endswith("default"):
            line += f" = {field_type.value()}"
        elif form == "None":
            line += " = None"
        elif form == "not compared":
            line += " = attrs.field(eq=False)" if is_attrs else " = field(compare=False)"
        return _Field([line], name if is_attrs else attribute, field_type, is_optional=form.endswith(("default", "None")))

    def _define(self, name, head, inherited, own):
        self.classes.append("\n    ".join([head, *([line for field in own for line in field.lines] or ["pass"])]))

        def instance(may_nest=True):
            arguments = []
            for field in (*inherited, *own):
                if field.is_optional and self.pick([True, False]):
                    continue
                if self.may_misfit and field.may_misfit and self.pick([True, False]):
                    self.has_misfit = True
                    value = self.pick(MISFITS)
                else:
                    value = instance(may_nest=False) if field.type.text == "itself" and may_nest else field.type.value()
                arguments.append(f"{field.keyword}={value}")
            return f"{name}({', '.join(arguments)})"

        return _Type(name, instance)
