"""Measures rule coverage for `pytest --bloompy-coverage`: which rules derived a row in any test, and which never did.

`RuleCoverage` patches `Bloom.__init__`, so that every new instance records its rule firings in one shared `Profile`.
Without `--bloompy-coverage`, nothing is patched.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from bloompy import Bloom
from bloompy.base.human_readable_text import counted
from bloompy.engine.explain.profile import Profile
from bloompy.engine.incremental import evaluator
from bloompy.language.analysis.repeated_statements import round_remarks
from bloompy.language.analysis.rule_authors import is_served
from bloompy.language.ir.nodes import Rule

type Place = tuple[str, int, int, str, int, str]
"""Where a rule is written: file, line, column, label ("Class.method"), number of the statement in its method, and source text."""

type Data = dict[str, list[list[Any]]]
"""Coverage data: the `Place` of every rule under "rules", and the `Place` of each rule that fired under "fired".

Each `Place` is stored as a list, so that pytest-xdist can send it between processes.
"""


class RuleCoverage:
    """Records which rules fire in the instances that are created between `begin` and `end`."""

    def __init__(self) -> None:
        self._profile = Profile()
        self._places: dict[tuple[object, ...], Place] = {}  # All rules seen so far, by `_identity`.
        self._programs: set[int] = set()  # The ids of the programs whose rules are in `_places`.
        self._undo: list[Callable[[], None]] = []  # Each function removes the patches of one call of `begin`.

    def begin(self) -> None:
        """Make every new instance of a program record its rule firings in the shared profile."""
        original_init = Bloom.__init__
        original_profile = evaluator._profile

        @functools.wraps(original_init)
        def profiling_init(program: Bloom, *arguments: Any, **options: Any) -> None:
            self._add_rules(type(program))
            original_init(program, *arguments, **{**options, "profile": True})

        def undo() -> None:
            Bloom.__init__ = original_init  # type: ignore[method-assign]
            evaluator._profile = original_profile

        Bloom.__init__ = profiling_init  # type: ignore[assignment,method-assign]
        evaluator._profile = lambda: self._profile
        self._undo.append(undo)

    def end(self) -> None:
        """Remove the patches of `begin`."""
        while self._undo:
            self._undo.pop()()

    def data(self) -> Data:
        """Return the coverage so far."""
        fired = self._profile.fired()
        fired_places = [place for identity, place in self._places.items() if identity in fired]
        return {"rules": [list(place) for place in self._places.values()], "fired": [list(place) for place in fired_places]}

    def _add_rules(self, program: type[Bloom]) -> None:
        """Add the rules of a program to `_places`.

        Leave out invariants, generated rules, and statements that only give a name to an expression.
        """
        if id(program.program_ir) in self._programs:
            return
        self._programs.add(id(program.program_ir))
        remarks = round_remarks(program.program_ir)
        for rule in program.program_ir.rules:
            if rule.kind != "invariant" and rule.statement >= 0 and not is_served(rule) and not program.program_ir.by_name[rule.head].form:
                self._places.setdefault(_identity(rule), _place(rule, remarks.get((rule.label, rule.statement), "")))


def merged(coverages: Iterable[Mapping[str, list[list[Any]]]]) -> Data:
    """Merge the coverage of several processes. A rule has fired if it fired in any of the processes."""
    rules: dict[Place, None] = {}
    fired: dict[Place, None] = {}
    for coverage in coverages:
        rules.update((_as_place(place), None) for place in coverage["rules"])
        fired.update((_as_place(place), None) for place in coverage["fired"])
    return {"rules": [list(place) for place in rules], "fired": [list(place) for place in fired]}


def summary(data: Mapping[str, list[list[Any]]], root: Path) -> Iterator[str]:
    """Yield a line for each class, followed by a line for each of its rules that never fired. Paths are relative to `root`."""
    fired = {_as_place(place) for place in data["fired"]}
    by_class: dict[tuple[str, str], list[Place]] = {}
    for place in sorted(map(_as_place, data["rules"])):
        file, _, _, label, _, _ = place
        class_name = label.rpartition(".")[0]
        by_class.setdefault((file, class_name), []).append(place)
    if not by_class:
        yield "no program was made"
    for (file, name), places in sorted(by_class.items()):
        unfired = [place for place in places if place not in fired]
        yield f"{name} ({_relative(file, root)}): {len(places) - len(unfired)} of {counted(len(places), 'rule')} fired"
        for _, line, _, label, _, text in unfired:
            yield f"  {_relative(file, root)}:{line}: {label}: {text}"


def _identity(rule: Rule) -> tuple[object, ...]:
    """Return the key under which `Profile.fired` lists a rule. It is the same in every program and module that includes the rule."""
    span = rule.query.span
    return rule.label, rule.statement, span.file, span.line, span.column


def _place(rule: Rule, remark: str) -> Place:
    span = rule.span
    return span.file, span.line, span.column, rule.label, rule.statement, f"{span.text.strip()} ({remark})" if remark else span.text.strip()


def _as_place(place: Iterable[Any]) -> Place:
    """Turn a place from `Data`, where it is a list, back into a tuple."""
    file, line, column, label, statement, text = place
    return str(file), int(line), int(column), str(label), int(statement), str(text)


def _relative(file: str, root: Path) -> str:
    path = Path(file)
    return str(path.relative_to(root)) if path.is_relative_to(root) else file
