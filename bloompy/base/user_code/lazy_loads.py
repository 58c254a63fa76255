"""Finds the code that loads something on first use, and reports when such a load has finished.

    def map(self, offset, line):
        if self.model is None:
            self.model = load("model.bin")

A *lazy load* tests a variable and then assigns it, and in between it calls something, but reads no argument of its function other than
`self`. Its value is thus the same whichever record comes first, unlike that of `if self.header is None: self.header = line`.
"""

from __future__ import annotations

import dis
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from types import CodeType
from typing import NamedTuple

_STORES = ("STORE_ATTR", "STORE_GLOBAL", "STORE_DEREF")
_STORE_OPCODES = frozenset(dis.opmap[name] for name in _STORES)
_MOST_TEST_INSTRUCTIONS = 4
"""A test such as `not hasattr(self, "model")` jumps at most this many instructions after it has named its variable."""
_TOOL_ID = 4
"""One of the two ids of `sys.monitoring` that Python doesn't reserve."""
_TOOL_NAME = "bloompy's lazy loads"


class LazyLoad(NamedTuple):
    """A lazy load in a function.

    Attributes:
        store: the offset of the instruction that assigns the tested variable.
        end: the offset of the first instruction after the load.
        names: all variables and attributes that the load assigns.
    """

    store: int
    end: int
    names: frozenset[str]


def report_lazy_loads(codes: Iterable[CodeType], on_loaded: Callable[[frozenset[str]], None]) -> None:
    """Call `on_loaded` with the assigned names as soon as a lazy load in these functions ends. This replaces any earlier such request.

    The end of the task would be too late, because a value such as `set()` may have collected records by then.
    """
    monitoring = sys.monitoring
    if monitoring.get_tool(_TOOL_ID) == _TOOL_NAME:
        monitoring.free_tool_id(_TOOL_ID)
    loads = {code: of_code for code in codes if (of_code := list(lazy_loads_in(code)))}
    if not loads or monitoring.get_tool(_TOOL_ID) is not None:
        return
    begun: set[tuple[CodeType, LazyLoad]] = set()

    def on_instruction(code: CodeType, offset: int) -> object:
        is_needed_again = False
        for load in loads[code]:
            if offset == load.store:
                begun.add((code, load))
            elif offset == load.end and (code, load) in begun:
                on_loaded(load.names)
            elif offset == load.end:
                is_needed_again = True  # The test has jumped here, so the load is still to come.
        return None if is_needed_again else monitoring.DISABLE

    monitoring.use_tool_id(_TOOL_ID, _TOOL_NAME)
    monitoring.register_callback(_TOOL_ID, monitoring.events.INSTRUCTION, on_instruction)
    for code in loads:
        monitoring.set_local_events(_TOOL_ID, code, monitoring.events.INSTRUCTION)


def lazy_loads_in(code: CodeType) -> Iterator[LazyLoad]:
    """Yield the lazy loads of a function."""
    if _STORE_OPCODES.isdisjoint(code.co_code[::2]):
        return
    instructions = list(dis.get_instructions(code))
    for position, jump in enumerate(instructions):
        if not jump.opname.startswith("POP_JUMP_IF"):
            continue
        test = instructions[max(position - _MOST_TEST_INSTRUCTIONS, 0) : position]
        tested = {instruction.argval for instruction in test if isinstance(instruction.argval, str)}
        *block, end = _until_arguments_matter(code, jump, instructions[position + 1 :])
        if end.opname.startswith("RETURN") and not any(instruction.opname in _STORES for instruction in block):
            # The load may follow an early `return model`.
            *block, end = _until_arguments_matter(code, jump, [later for later in instructions if later.offset >= jump.argval])
        stores = [instruction for instruction in block if instruction.opname in _STORES]
        store = next((instruction for instruction in stores if instruction.argval in tested), None)
        if store and any(instruction.opname.startswith(("CALL", "IMPORT_NAME")) for instruction in block):
            yield LazyLoad(store.offset, end.offset, frozenset(instruction.argval for instruction in stores))


def _until_arguments_matter(code: CodeType, jump: dis.Instruction, following: Sequence[dis.Instruction]) -> Iterator[dis.Instruction]:
    """Yield the instructions after a jump, up to and including the first one that leaves the branch or may depend on an argument."""
    independent = {"self", "cls", *code.co_freevars}
    has_stored = False
    for instruction in following:
        yield instruction
        opname = instruction.opname
        variables = list(instruction.argval) if isinstance(instruction.argval, tuple) else [instruction.argval]
        if opname.startswith(("STORE_FAST", "STORE_DEREF")):
            read = [variables.pop()] if opname.endswith("LOAD_FAST") else []
            independent.update(variables)
        else:
            read = variables if opname.startswith(("LOAD_FAST", "LOAD_DEREF")) and opname != "LOAD_FAST_AND_CLEAR" else []
        # The jump also lands before the store, as it does in `model = model or load()`. The branch then goes on.
        rejoins = has_stored and instruction.offset == jump.jump_target
        jumps_out = (opname == "JUMP_FORWARD" and has_stored) or (opname.startswith("JUMP_BACKWARD") and instruction.argval < jump.offset)
        if rejoins or jumps_out or opname.startswith(("RETURN", "YIELD", "RAISE")) or not independent.issuperset(read):
            return
        has_stored |= opname in _STORES
