"""What the corpus of wrong programs is made of: subjects, which are right, and mutants of them, each with one rule edited."""

from __future__ import annotations

import importlib
import warnings
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from attrs import frozen

from bloompy import exec_source
from bloompy.errors import SimulationError
from bloompy.sim import Faults, Simulation
from tests.misleading import misleading_rules_accepted

Test = Callable[[Any, Simulation], object]
"""Given the programs (a namespace with the classes of the subject's modules) and a simulation: makes nodes, runs it, raises if a property
is broken, with the name of the property in the message."""


@frozen(kw_only=True)
class Subject:
    """A right protocol and a test of it.

    Attributes:
        name: as in the table.
        modules: files that hold it, in the order of their imports; mutants edit their text.
        test: of the cluster, its properties named in what it raises.
        faults: the mix under which it must hold.
        runs: most runs of a row; None for as many as fit. A test that chooses what goes wrong needs one, and no rare orders of frames.
    """

    name: str
    modules: tuple[str, ...]
    test: Test
    faults: Faults = Faults.mix()
    runs: int | None = None


@frozen(kw_only=True)
class Mutant:
    """A subject with an edit.

    Attributes:
        name: what was done wrong, in a few words.
        subject: of which.
        edits: pairs of old and new text; each old text stands exactly once in the subject's modules. Without edits, the subject itself.
        breaks: properties, of which a counterexample breaks one, as its message has it; empty if none is expected.
        faults: in place of the subject's.
        why: for a mutant that is expected to be harmless, why it is.
        easy: it is found in a few runs, so that the quick tests may ask for it.
    """

    name: str
    subject: Subject
    edits: tuple[tuple[str, str], ...] = ()
    breaks: tuple[str, ...] = ()
    faults: Faults | None = None
    why: str = ""
    easy: bool = False

    @property
    def title(self) -> str:
        """The subject and the name, as the table shows them. No two rows have the same title."""
        return f"{self.subject.name}: {self.name}"

    @property
    def expected(self) -> bool:
        """Whether a counterexample is."""
        return bool(self.breaks)

    @property
    def diff(self) -> str:
        """The edit as lines taken out and put in."""
        lines = []
        for old, new in self.edits:
            lines += [f"- {line.strip()}" for line in old.splitlines()] + [f"+ {line.strip()}" for line in new.splitlines()]
        return "\n".join(lines)

    def texts(self) -> dict[str, str]:
        """The texts of the subject's modules, edited.

        Raises:
            AssertionError: for an edit whose old text does not stand exactly once in them.
        """
        texts = {name: _text_of(name) for name in self.subject.modules}
        for old, new in self.edits:
            places = [name for name, text in texts.items() for _ in range(text.count(old))]
            assert len(places) == 1, f"{self.subject.name}, {self.name}: {old!r} stands {len(places)} times"
            assert old != new, f"{self.subject.name}, {self.name}: no edit"
            texts[places[0]] = texts[places[0]].replace(old, new)
        return texts

    def programs(self) -> Any:
        """The classes of these modules."""
        texts = self.texts()
        sources = []
        for name, text in texts.items():
            # What the modules take from one another is in the namespace already, edited.
            kept = [line for line in text.splitlines(keepends=True) if not line.startswith(tuple(f"from {one} import " for one in texts))]
            # An unedited module has the same file name in all mutants, so that they share the generated code of its rules.
            file = f"<{name}, right>" if text == _text_of(name) else f"<{name}, mutant: {self.name}>"
            sources.append((file, "".join(kept)))
        namespace = _namespace_after(tuple(sources))
        for program in (value for value in namespace.values() if isinstance(value, type) and value.__module__ == namespace["__name__"]):
            unedited = [base for base in program.__mro__ if base.__module__ in texts]
            assert not unedited, f"{program.__name__} inherits from the unedited {unedited[0]}; the subject lacks a module in between"
        return SimpleNamespace(**namespace)

    def test(self) -> Callable[[Simulation], object]:
        """The subject's test with these programs."""
        programs = self.programs()
        return lambda sim: self.subject.test(programs, sim)


def _text_of(module: str) -> str:
    return Path(str(importlib.import_module(module).__file__)).read_text(encoding="utf-8")


@lru_cache(maxsize=64)
def _namespace_after(sources: tuple[tuple[str, str], ...]) -> dict[str, Any]:
    """Run pairs of a file name and a text in turn, and return their globals. Mutants share the modules before their first edit."""
    if not sources:
        return {"__name__": "mutant"}
    file, text = sources[-1]
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.filterwarnings("ignore", ".*Give yours another name")  # A copy of our class counts as a class of the user.
        return exec_source(text, dict(_namespace_after(sources[:-1])), file)


def right(subject: Subject) -> Mutant:
    """The row of the subject itself."""
    return Mutant(name="(right)", subject=subject)


def assert_within(sim: Simulation, condition: Callable[[], object], limit_s: float, name: str) -> None:
    """Run until a condition holds; an AssertionError with the property's name if it does not within the limit."""
    try:
        sim.run_until(condition, limit_s)
    except SimulationError:
        raise AssertionError(f"{name}: not within {limit_s:g} s") from None
