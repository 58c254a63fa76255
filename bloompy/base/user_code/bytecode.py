"""Reads the names that a function uses from its bytecode.

Each version of Python has its own instructions. `_operations_of` turns them into a few operations that are the same in all versions.
`tests/base/user_code/test_bytecode.py` compares the results with the syntax trees of many functions.
"""

from __future__ import annotations

import dis
import linecache
import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import pairwise, takewhile
from types import CodeType
from typing import Any, NamedTuple

from bloompy.base.user_code.names import WRITING_METHODS, Import, Names, Origin, Use

_VERB = re.compile("LOAD|STORE|DELETE")
_VARIABLE_OPCODES = frozenset((*dis.haslocal, *dis.hasfree))
_IGNORED_OPNAMES = frozenset({"CACHE", "EXTENDED_ARG", "NOP", "NOT_TAKEN", "PUSH_NULL"})
_KINDS = {
    **dict.fromkeys(("LOAD_GLOBAL", "LOAD_NAME", "LOAD_FROM_DICT_OR_GLOBALS"), "global"),
    **dict.fromkeys(("LOAD_ATTR", "LOAD_SUPER_ATTR"), "attribute"),
    **dict.fromkeys(("LOAD_CONST", "LOAD_SMALL_INT"), "constant"),
    **dict.fromkeys(("STORE_GLOBAL", "DELETE_GLOBAL", "STORE_NAME"), "store global"),
    **dict.fromkeys(("STORE_ATTR", "DELETE_ATTR"), "store attribute"),
}
_COMMON_LITERALS = {repr(value): value for value in (None, True, False, "", -1)}
"""Python 3.15 loads these with the same instruction as some builtins that the source does not name."""
_SET_CALL = re.compile(rb"(frozen)?set\(")
"""Matches the source of a call that makes a set."""
_LOADS = ("global", "variable")
_STORES = ("store global", "store variable")
_LOOKAHEAD = 16
"""How many operations after a name may belong to its call. Longer calls count as calls with unknown arguments."""


class _Operation(NamedTuple):
    """An instruction, or a name with all its attributes.

    Attributes:
        kind: a value of `_KINDS`, "variable", "store variable", "subscript", or else the name of the instruction.
        argument: a path for the kinds in `_LOADS` and for "attribute". Otherwise, the instruction's argument.
    """

    kind: str
    argument: Any = None


@lru_cache(maxsize=4096)
def names_in(code: CodeType) -> Names:
    """Return the names that a function uses, including those in its nested functions, classes and comprehensions."""
    operations = [operation for inner in with_nested(code) for operation in _operations_of(inner)]
    imports = _imports_in(operations)
    type_tests = set(_type_tests_in(operations))
    stored = {argument for kind, argument in operations if kind == "store variable"}
    self_name = code.co_varnames[0] if code.co_argcount else None
    uses = []
    attributes = []
    for position, (kind, path) in enumerate(operations):
        if kind == "attribute":
            attributes += path
        elif kind == "store attribute":
            attributes.append(path)
        elif kind == "MATCH_CLASS":
            attributes += operations[position - 1].argument  # These are the keywords of the pattern.
        elif kind in _LOADS:
            following = operations[position + 1 : position + _LOOKAHEAD]
            if path in (("getattr",), ("hasattr",)) and (attribute := _constant_attribute(following)):
                attributes.append(attribute)
                continue
            name = path[0]
            use = Use("import", path, _constant_arguments(following), position in type_tests)
            uses += [use._replace(imported=imported) for imported in imports.get(name, ())]
            origin = "global" if kind == "global" else _origin_of_variable(name, self_name, code)
            if origin is not None:
                uses.append(use._replace(origin=origin))
            if origin is None or name in stored:
                attributes += path[1:]
    assigned = {argument for kind, argument in operations if kind == "store global"} | stored.intersection(code.co_freevars)
    constants = [argument for kind, argument in operations if kind == "constant" and type(argument) is not CodeType]
    return Names(
        uses=tuple(dict.fromkeys(uses)),
        attributes=tuple(dict.fromkeys(attributes)),
        constants=tuple(constants),
        assigned=tuple(sorted(assigned)),
        updated=() if code.co_name.endswith("init__") else _updated_attributes(operations),  # A constructor only fills a new object.
        calls_type=_calls_type(operations),
    )


def behaviour_of(code: CodeType) -> tuple[Any, ...]:
    """Return the parts of a code object that determine what it does. File names and line numbers are left out."""
    instructions = code.co_code, code.co_exceptiontable, code.co_consts, code.co_flags
    names = code.co_names, code.co_varnames, code.co_freevars, code.co_cellvars
    return *instructions, *names, code.co_argcount, code.co_posonlyargcount, code.co_kwonlyargcount


def literals_of(code: CodeType) -> list[Any]:
    """Return the literals of one code object. Unlike its `co_consts`, they include the small numbers, which are part of instructions."""
    return [argument for kind, argument in _operations_of(code) if kind == "constant"]


def vocabulary_of(code: CodeType) -> set[tuple[str, Any]]:
    """Return the names, operators, numbers and texts in a function. Unlike its bytecode, these do not depend on Python's patch release."""
    words: set[tuple[str, Any]] = set()
    for inner in with_nested(code):
        words.update(("name", name) for name in inner.co_names)
        for kind, argument in _operations_of(inner):
            if kind in ("BINARY_OP", "COMPARE_OP") or (kind == "constant" and type(argument) in (int, float, str, bytes, slice)):
                words.add((kind, repr(argument)))
    return words


def _origin_of_variable(name: str, self_name: str | None, code: CodeType) -> Origin | None:
    """Return where a variable of a function comes from, or None if only a call gives it a value."""
    if name == self_name:
        return "self"
    return "closure" if name in code.co_freevars else None


def with_nested(code: CodeType) -> Iterator[CodeType]:
    """Yield a code object, and those of all functions, classes and comprehensions inside it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from with_nested(constant)


def _operations_of(code: CodeType) -> list[_Operation]:
    """Return the operations of one code object."""
    operations = [_Operation("start")]
    for instruction in dis.get_instructions(code):
        if instruction.is_jump_target:
            # The value may come from another branch, so an attribute here does not extend the previous path.
            operations.append(_Operation("label"))
        if instruction.opname == "LOAD_SUPER_ATTR":
            # `super()` loads `__class__` and `self`, and makes no call. Bit 1 says that the source names both.
            if not (instruction.arg or 0) & 2:
                del operations[-2:]
            operations.append(_Operation("CALL", 0))
        kind = _KINDS.get(instruction.opname, instruction.opname)
        previous = operations[-1]
        if kind == "attribute" and previous.kind in ("attribute", *_LOADS):
            operations[-1] = _Operation(previous.kind, (*previous.argument, instruction.argval))
        elif kind in ("attribute", "global"):
            operations.append(_Operation(kind, (instruction.argval,)))
        elif instruction.opcode in _VARIABLE_OPCODES:
            operations += _variable_operations(instruction, code)
        elif kind == "BINARY_OP" and instruction.argrepr == "[]":
            operations.append(_Operation("subscript"))
        elif kind == "LOAD_COMMON_CONSTANT" and instruction.argrepr in _COMMON_LITERALS:
            operations.append(_Operation("constant", _COMMON_LITERALS[instruction.argrepr]))
        elif kind not in _IGNORED_OPNAMES:
            operations.append(_Operation(kind, instruction.argval))
    return operations


def _variable_operations(instruction: dis.Instruction, code: CodeType) -> Iterator[_Operation]:
    """Yield what an instruction does with local and nonlocal variables. Some do two things, as `STORE_FAST_LOAD_FAST` does."""
    names = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
    for verb, name in zip(_VERB.findall(instruction.opname), names, strict=False):
        if verb != "LOAD":
            yield _Operation("store variable", name)
        elif "DEREF" not in instruction.opname and name in (*code.co_cellvars, *code.co_freevars):
            # This only hands the cell to a nested function, whose own code shows what happens to the value.
            yield _Operation("cell")
        elif "CLEAR" in instruction.opname:
            yield _Operation("saved during a comprehension")
        else:
            yield _Operation("variable", (name,))


def _imports_in(operations: Sequence[_Operation]) -> dict[str, list[Import]]:
    """Return the imports that bind each name. There can be several, as in the branches of a `try`."""
    imports: dict[str, list[Import]] = {}
    module = ""
    is_from_import = False
    unstored: Import | None = None
    for position, (kind, name) in enumerate(operations):
        if kind == "IMPORT_NAME":
            level, from_list = operations[position - 2 : position]
            module = "." * level.argument + name
            is_from_import = bool(from_list.argument)
            unstored = Import(module, (module.partition(".")[0],))
        elif kind == "IMPORT_FROM":  # `import a.b as c` has this instruction, too.
            unstored = Import(module, (module, name) if is_from_import else (module,))
        elif kind in _STORES and unstored is not None:
            imports.setdefault(name, []).append(unstored)
            unstored = None
    return imports


def _constant_arguments(following: Sequence[_Operation]) -> tuple[Any, ...] | None:
    """Return the constants with which some operations call or index the value before them. Return None if they do anything else."""
    constants = tuple(operation.argument for operation in takewhile(lambda operation: operation.kind == "constant", following))
    match following[len(constants) :]:
        case [("CALL", count), *_] if count == len(constants):
            return constants
        case [("subscript", _), *_] if len(constants) == 1:
            return constants
    return None


def _constant_attribute(following: Sequence[_Operation]) -> str | None:
    """Return the attribute's name if the operations after `getattr` give it as a constant, as in `getattr(x, "name", None)`."""
    match following:
        case [(kind, _), ("constant", str(name)), ("CALL", 2), *_] if kind in _LOADS:
            return name
        case [(kind, _), ("constant", str(name)), (default, _), ("CALL", 3), *_] if kind in _LOADS and default in ("constant", *_LOADS):
            return name
    return None


def _type_tests_in(operations: Sequence[_Operation]) -> Iterator[int]:
    """Yield the positions of the classes in `case A():`, `super(A, self)`, `type(x) is A` and `isinstance(x, A | B)`, also in a tuple."""
    for position, operation in enumerate(operations):
        if operation.kind == "MATCH_CLASS":
            yield position - 2
        elif operation == ("global", ("super",)):
            yield position + 1
        elif operation.kind == "IS_OP":
            yield position - 1
        elif operation == ("global", ("isinstance",)):
            stack_size = 0
            for offset, (kind, argument) in enumerate(operations[position + 1 : position + _LOOKAHEAD], 1):
                if kind in _LOADS:
                    stack_size += 1
                elif kind in ("BUILD_TUPLE", "BINARY_OP"):
                    stack_size -= argument - 1 if kind == "BUILD_TUPLE" else 1
                else:
                    if (kind, argument, stack_size) == ("CALL", 2, 2):
                        yield from range(position + 2, position + offset)
                    break


def is_membership_test(code: CodeType, offset: int) -> bool:
    """Return whether the instruction at an offset is `in` or `not in`."""
    return dis.opname[code.co_code[offset]] == "CONTAINS_OP"


def builds_set(code: CodeType, offset: int) -> bool:
    """Return whether the instruction at an offset puts values into a new set. A call of `set` is recognized only by its source."""
    instruction = [instruction for instruction in dis.get_instructions(code) if instruction.offset <= offset][-1]
    if instruction.opname in ("BUILD_SET", "SET_ADD", "SET_UPDATE"):
        return True
    place = instruction.positions
    if "CALL" not in instruction.opname or place is None or place.lineno is None:
        return False
    line = linecache.getline(code.co_filename, place.lineno)
    return _SET_CALL.match(line.encode()[place.col_offset :]) is not None


def _calls_type(operations: Sequence[_Operation]) -> bool:
    """Return whether the code does more with `type(x)` or `x.__class__` than to compare it, or to read an attribute."""
    for position, operation in enumerate(operations):
        match operations[position : position + 5] if operation.kind in _LOADS else ():
            case [("global", ("type",)), _, ("CALL", 1), *following] | [("variable", (_, *_, "__class__")), *following]:
                kinds = [operation.kind for operation in following[:2]]
                if kinds[:1] != ["attribute"] and {"IS_OP", "COMPARE_OP", "CONTAINS_OP"}.isdisjoint(kinds):
                    return True
    return False


def _updated_attributes(operations: Sequence[_Operation]) -> tuple[str, ...]:
    """Return the attributes that the code both reads and assigns, or on which it calls one of the `WRITING_METHODS`."""
    paths = [path if kind == "attribute" else path[1:] for kind, path in operations if kind in ("attribute", *_LOADS)]
    read = {name for path in paths for name in path}
    assigned = {name for kind, name in operations if kind == "store attribute"}
    filled = {name for path in paths for name, method in pairwise(path) if method in WRITING_METHODS}
    return tuple(sorted(read & assigned | filled))


def is_at_raise(code: CodeType, offset: int) -> bool:
    """Return whether the instruction at an offset, such as the last one in a traceback, belongs to a `raise` or a failing `assert`."""
    return dis.opname[code.co_code[offset]] == "RAISE_VARARGS"
