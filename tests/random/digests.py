"""What a program did in every detail, orders included, one line a program: `python -m tests.random.digests FIRST COUNT FAMILY`."""

from __future__ import annotations

import hashlib
import re
import sys
from collections.abc import Iterator

from bloompy import BloomError, frozendict
from bloompy.engine.rule_codegen.prepared_program import prepared
from bloompy.program import machine_of
from bloompy.values.records import record_class
from tests.random.campaign import case
from tests.random.compiling import compiled


def digests(first: int, count: int, family: str) -> Iterator[str]:
    """A digest of each program's whole run on the default evaluator."""
    for seed in range(first, first + count):
        source, stream = case(seed, family)
        try:
            machine = machine_of(compiled(source.text)("n1", seed=1))
        except BloomError:
            continue
        digest = hashlib.blake2b(lowered_text(machine).encode(), digest_size=8)
        for given in stream:
            for operation, collection, rows in given.operations:
                machine.stage(collection, operation, rows)
            try:
                tick = machine.run(machine.take(given.now))
                told = (dict(tick.sent), dict(tick.inserted), dict(tick.deleted))
            except Exception as error:
                told = (type(error).__name__, str(error), getattr(error, "__notes__", []))
            held = {one.name: machine.rows(one.name) for one in machine.program.collections}
            digest.update(re.sub(r"<bloompy source \d+>", "", _text((told, held))).encode())  # they are numbered as a process reads them
        yield f"{seed} {digest.hexdigest()}"


def lowered_text(machine) -> str:
    """The lowered rules, in order. The disk cache stores functions by their positions, so all processes must agree on these."""
    lowered = prepared(machine.program, frozenset(), False, machine.environment.parameters).lowered
    rules = [rule for component in lowered.components for rule in component.derivations]
    described = [(rule.number, rule.head, rule.overlays, rule.small_inputs, [read.collection for read in rule.references]) for rule in rules]
    return _text([*lowered.relations, *described])


def _text(value: object) -> str:
    """A text that shows orders wherever they can be seen, and sets sorted."""
    match value:
        case dict() | frozendict():
            return "{" + ", ".join(f"{_text(key)}: {_text(one)}" for key, one in value.items()) + "}"
        case list() | tuple():
            return "(" + ", ".join(map(_text, value)) + ")"
        case frozenset() | set():
            return "<" + ", ".join(sorted(map(_text, value))) + ">"
    record = record_class(type(value))
    return repr(value) if record is None else type(value).__name__ + _text(record.compared_values(value))


if __name__ == "__main__":
    print("\n".join(digests(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3])))
