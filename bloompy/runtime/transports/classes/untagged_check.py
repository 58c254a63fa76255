"""Generates, for the type of a column, a quick test that the untagged form keeps its values unchanged.

msgspec's encoder checks no types. Decoding each value again would tell, but takes several times as long as encoding it. The generated
test only compares the class of each part with its declared type. For a class `Put(key: str, value: int)`, it is about this:

    ```
    type(value) is Put and type(value.key) is str and type(value.value) is int
    ```

The test may fail for a value that the form would keep. The caller then decodes that value to find out.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from functools import lru_cache
from types import CodeType
from typing import Any
from uuid import UUID

from msgspec import Struct, inspect

from bloompy.runtime.transports.value_codec import ENCODER
from bloompy.schema import PlainRow
from bloompy.schema.annotations import class_of
from bloompy.values.records import RecordClass, record_class
from bloompy.values.zoned_times import zone_name_if_ambiguous

_EXACT_CLASSES: dict[type, type] = {
    inspect.NoneType: type(None),
    inspect.BoolType: bool,
    inspect.IntType: int,  # The encoder itself raises OverflowError for more than 64 bits.
    inspect.StrType: str,
    inspect.BytesType: bytes,
    inspect.DateType: date,
    inspect.TimeDeltaType: timedelta,
    inspect.DecimalType: Decimal,
    inspect.UUIDType: UUID,
}
"""The types of which every direct instance comes back."""

_CONSTRAINTS = ("gt", "ge", "lt", "le", "multiple_of", "min_length", "max_length", "pattern", "tz")
"""The attributes that a `msgspec.Meta` sets in the description of a type."""


_HARMLESS_BUILTINS = frozenset(
    {"ValueError", "TypeError", "abs", "isinstance", "len", "max", "min", "bytes", "float", "int", "str", "tuple"}
)
"""A method that uses only these names, and the fields of a frozen record, cannot change that record."""

type Packer = Callable[[Sequence[PlainRow]], Sequence[PlainRow]]


def untagged_check(annotation: Any, position: int, otherwise: Packer) -> Packer | None:
    """Return a function that tests the values at one position of some rows. Return None if the type has no untagged form.

    The function returns the rows themselves if all pass, and else what `otherwise` makes of them.
    """
    generator = _CheckGenerator()
    try:
        return generator.packer(inspect.type_info(annotation), position, otherwise)
    except TypeError, NameError, OverflowError, RuntimeError:  # msgspec raises the last two for some enums.
        return None


def needs_tag(record: RecordClass) -> bool:
    """Return whether a class inherits from another class of records. A reader may declare that base, and would take the value for one."""
    if record.is_struct and record.cls.__struct_config__.tag is not None:
        return False  # It names its class itself.
    return any(record_class(base) is not None for base in record.cls.__mro__[1:] if base is not Struct)


@lru_cache(maxsize=256)
def _compiled(source: str) -> CodeType:
    """Compile a test. Many columns have the same source, because it finds their classes in the namespace in which it runs."""
    return compile(source, "<string>", "exec")


class _CheckGenerator:
    """Writes the source of the tests. Only the names of fields come from the user. Its methods raise TypeError for an unfit type."""

    def __init__(self) -> None:
        self._namespace: dict[str, Any] = {}
        self._enclosing: list[inspect.Type] = []

    def _name_for(self, constant: Any) -> str:
        name = f"constant_{len(self._namespace)}"
        self._namespace[name] = constant
        return name

    def _function(self, argument: str, lines: list[str]) -> str:
        name = self._name_for(None)
        exec(_compiled("\n    ".join([f"def {name}({argument}):", *lines])), self._namespace)
        return name

    def packer(self, info: inspect.Type, position: int, otherwise: Packer) -> Packer:
        """Return the function that `untagged_check` describes."""
        lines = [
            "try:",
            "    for row in rows:",
            f"        value = row[{position}]",
            f"        if not ({self._test(info, 'value')}):",
            "            break",
            "    else:",
            "        return rows",
            "except Exception:",  # A field may be missing, or a method of the user may raise. `otherwise` finds out.
            "    pass",
            f"return {self._name_for(otherwise)}(rows)",
        ]
        function: Packer = self._namespace[self._function("rows", lines)]
        return function

    def _loop(self, info: inspect.Type) -> str:
        """Define a function that tests each item of its argument, and return its name."""
        lines = ["for value in items:", f"    if not ({self._test(info, 'value')}):", "        return False", "return True"]
        return self._function("items", lines)

    @property
    def _must_be_exact(self) -> bool:
        """Whether code of the user looks at the decoded part. It could tell a part from an equal one, such as the same instant in UTC."""
        records = [record_class(class_of(getattr(enclosing, "cls", None))) for enclosing in self._enclosing]
        return any(record is not None and (record.has_validators or record.post_init is not None) for record in records)

    def _test(self, info: inspect.Type, value: str) -> str:
        """Return a condition that holds only if the untagged form keeps the result of the expression `value`."""
        if any(info is enclosing for enclosing in self._enclosing):
            raise TypeError("only the tagged form limits how deeply a recursive class nests")
        self._enclosing.append(info)
        test = self._test_of_type(info, value)
        self._enclosing.pop()
        return "False" if any(getattr(info, constraint, None) is not None for constraint in _CONSTRAINTS) else test

    def _is(self, cls: type, value: str) -> str:
        return f"type({value}) is {self._name_for(cls)}"

    def _test_of_type(self, info: inspect.Type, value: str) -> str:
        if type(info) in _EXACT_CLASSES:
            return self._is(_EXACT_CLASSES[type(info)], value)
        match info:
            case inspect.Metadata():
                return self._test(info.type, value)
            case inspect.FloatType():
                return self._is(float, value)
            case inspect.DateTimeType():
                is_kept = f"{value}.tzinfo in {self._name_for((None, UTC))}"
                if not self._must_be_exact:
                    is_kept += f" or {self._name_for(_equals_its_instant)}({value})"
                return f"{self._is(datetime, value)} and ({is_kept})"
            case inspect.TimeType():
                return f"{self._is(time, value)} and {value}.tzinfo in {self._name_for((None, UTC))}"
            case inspect.EnumType():
                # msgspec writes the text or number that a member is, and reads by `value`. An enum's own `__new__` can make them differ.
                is_written_by_value = all(ENCODER.encode(member) == ENCODER.encode(member.value) for member in info.cls)
                return self._is(info.cls, value) if is_written_by_value else "False"
            case inspect.LiteralType():
                return f"(type({value}), {value}) in {self._name_for([(type(literal), literal) for literal in info.values])}"
            case inspect.UnionType():
                return f"({' or '.join(self._test(member, value) for member in info.types)})"
            case inspect.VarTupleType():
                return f"{self._is(tuple, value)} and {self._loop(info.item_type)}({value})"
            case inspect.FrozenSetType():
                return f"{self._is(frozenset, value)} and {self._loop(info.item_type)}({value})"
            case inspect.TupleType():
                return self._tuple_test(tuple, list(info.item_types), value)
            case inspect.NamedTupleType():
                return self._tuple_test(class_of(info.cls), [field.type for field in info.fields], value)
            case inspect.DataclassType() | inspect.StructType():
                return self._record_test(info, value)
        raise TypeError("msgspec cannot bring the values of this type back")

    def _part_test(self, info: inspect.Type, value: str) -> str:
        test = self._test(info, value)
        if info != inspect.FloatType() or self._must_be_exact:
            return test
        # People often write an int into a float field. A small one comes back as the equal float.
        return f"({test} or type({value}) is int and abs({value}) <= {2**53})"

    def _tuple_test(self, cls: type, items: list[inspect.Type], value: str) -> str:
        tests = [self._part_test(item, f"{value}[{position}]") for position, item in enumerate(items)]
        return " and ".join([self._is(cls, value), f"len({value}) == {len(items)}", *tests])

    def _record_test(self, info: inspect.DataclassType | inspect.StructType, value: str) -> str:
        record = record_class(class_of(info.cls))
        if record is None or record.caches_hash:
            raise TypeError("msgspec makes instances that cannot be hashed")
        tests = [self._is(record.cls, value), *(self._part_test(field.type, f"{value}.{field.name}") for field in info.fields)]
        loses_fields = record.is_attrs and any(name.startswith("_") for name in record.names)  # msgspec skips these fields.
        if loses_fields or needs_tag(record) or record.has_own("__eq__") or (record.is_struct and record.post_init is not None):
            return "False"
        if record.post_init is not None and not _only_validates(record):
            tests.append(f"{self._post_init_test(record)}({value})")
        return " and ".join(tests)

    def _post_init_test(self, record: RecordClass) -> str:
        """Define a function that tests whether `post_init`, which the decoder runs again, leaves the fields of a record as they are."""
        set_field = self._name_for(object.__setattr__)
        lines = [
            f"copy = {self._name_for(object.__new__)}({self._name_for(record.cls)})",
            *(f"{set_field}(copy, {name!r}, value.{name})" for name in record.names),
            f"{self._name_for(record.post_init)}(copy)",
            f"return {' and '.join([*(f'copy.{name} == value.{name}' for name in record.names), 'True'])}",
        ]
        return self._function("value", lines)


def _only_validates(record: RecordClass) -> bool:
    """Return True if `post_init` can only look at the fields, and raise. The record has passed it once, so its copy will pass, too."""
    code = getattr(record.post_init, "__code__", None)
    if code is None or code.co_freevars or CodeType in map(type, code.co_consts) or record.cls.__setattr__ is object.__setattr__:
        return False
    is_redefined = not getattr(record.post_init, "__globals__", {}).keys().isdisjoint(code.co_names)
    return not is_redefined and _HARMLESS_BUILTINS.union(record.names).issuperset(code.co_names)


def _equals_its_instant(moment: datetime) -> bool:
    """Return whether a time with a zone equals the time in UTC that the decoder makes of it."""
    return datetime.min.year < moment.year < datetime.max.year and moment.utcoffset() is not None and not zone_name_if_ambiguous(moment)
