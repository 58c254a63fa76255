"""The command `bloompy count`, which counts the rules of a program and their lines.

Each statement in a `@rule`, `@operation`, `@bootstrap` or `@migration` method is a rule, even if it only assigns a local name.
Each statement in an `@invariant` method is an invariant. Declarations of collections, params and modules are counted separately.
Comments, blank lines, docstrings, `def` lines and decorators do not count. The command parses the files.
It imports a file only if its argument names a class, as in `routes.py:Routes`.
"""

from __future__ import annotations

import ast
import importlib.util
import inspect
import sys
import tokenize
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from attrs import asdict, field, frozen

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.output import json_option, prints_to_stderr, write_json, write_out

if TYPE_CHECKING:  # Importing the language is slow, and only a target that names a class needs it.
    from bloompy.program import Bloom

_RULES = {"rule", "bootstrap", "migration", "operation"}
_DECLARING = {"table", "scratch", "channel", "loopback", "periodic", "expired", "stdio", "interface", "param", "module", "lattice"}


@frozen
class RuleLineCount:
    """The counts for one class or file, or their sum.

    Attributes:
        methods: the number of `@rule`, `@operation`, `@bootstrap` and `@migration` methods.
        rules, lines: the number of statements in these methods, and their lines.
        invariants, invariant_lines: the number of statements in `@invariant` methods, and their lines.
        declarations, declaration_lines: the number of declared collections, params and modules, and their lines.
    """

    methods: int = 0
    rules: int = 0
    lines: int = 0
    invariants: int = 0
    invariant_lines: int = 0
    declarations: int = 0
    declaration_lines: int = 0

    def __add__(self, other: RuleLineCount) -> RuleLineCount:
        return RuleLineCount(*(left + right for left, right in zip(asdict(self).values(), asdict(other).values(), strict=True)))


@frozen
class ClassCount:
    """The counts for the class `name` in `file`."""

    file: str
    name: str
    count: RuleLineCount = field(factory=RuleLineCount)


def count_file(path: Path, shown: str | None = None, without: Iterable[str] = ()) -> list[ClassCount]:
    """Return the counts for each class in a file, in source order. Classes without rules or declarations are left out.

    Args:
        path: the file to read.
        shown: the file's name in the result. By default, it is `path`.
        without: the methods to leave out, as "Class.method".

    Raises:
        SyntaxError: if the file is not valid Python.
    """
    # The parser gets bytes, because the file may declare its own encoding.
    tree = ast.parse(path.read_bytes(), str(path))
    with tokenize.open(path) as text:
        code = _lines_of_code(text)
        left_out = frozenset(without)
    classes = _classes(tree, "")
    counts = [ClassCount(shown or str(path), name, _count_class_body(name, node, code, left_out)) for name, node in classes]
    return [class_count for class_count in counts if class_count.count != RuleLineCount()]


def count_class(program: type[Bloom]) -> list[ClassCount]:
    """Return the counts for a class and its base classes. Overridden methods and the rules of inner modules are left out."""
    from bloompy.program import Bloom

    counts: list[ClassCount] = []
    seen: set[str] = set()
    for cls in program.__mro__:
        if cls is not Bloom and issubclass(cls, Bloom):
            path = Path(str(inspect.getsourcefile(cls)))
            overridden = {f"{cls.__qualname__}.{name}" for name in vars(cls) if name in seen}
            file_counts = count_file(path, _display_path(path), overridden)
            counts += [class_count for class_count in file_counts if class_count.name == cls.__qualname__]
            seen |= set(vars(cls))
    return counts


def _classes(tree: ast.AST, prefix: str) -> Iterator[tuple[str, ast.ClassDef]]:
    """Yield (qualified name, node) for every class in a syntax tree. The names match `__qualname__`."""
    for node in ast.iter_child_nodes(tree):
        if isinstance(node, ast.ClassDef):
            yield prefix + node.name, node
            yield from _classes(node, f"{prefix}{node.name}.")
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            yield from _classes(node, f"{prefix}{node.name}.<locals>.")
        else:
            yield from _classes(node, prefix)


def _count_class_body(name: str, node: ast.ClassDef, code: frozenset[int], without: frozenset[str]) -> RuleLineCount:
    """Count one class. `code` holds the numbers of the file's lines of code, and `without` names the methods to skip."""
    counts = RuleLineCount()
    for member in node.body:
        if isinstance(member, ast.FunctionDef) and f"{name}.{member.name}" not in without:
            counts += _count_method(member, code)
        elif isinstance(member, ast.Assign | ast.AnnAssign) and _called_names(member.value) & _DECLARING:
            counts += RuleLineCount(declarations=1, declaration_lines=_count_lines([member], code))
    return counts


def _count_method(node: ast.FunctionDef, code: frozenset[int]) -> RuleLineCount:
    kinds = {name for decorator in node.decorator_list for name in _called_names(decorator)}
    statements = [statement for statement in node.body if not _is_docstring_or_pass(statement)]
    if kinds & _RULES:
        return RuleLineCount(methods=1, rules=_count_statements(statements), lines=_count_lines(statements, code))
    if "invariant" in kinds:
        return RuleLineCount(invariants=_count_statements(statements), invariant_lines=_count_lines(statements, code))
    return RuleLineCount()


def _count_statements(statements: Sequence[ast.stmt]) -> int:
    """Return the number of queries, assignments, checks and replies, including those in blocks."""
    nested = (node for statement in statements for node in ast.walk(statement))
    counted_kinds = ast.Expr | ast.Assign | ast.AnnAssign | ast.AugAssign | ast.Assert | ast.Raise
    return sum((isinstance(node, counted_kinds) and not _is_docstring_or_pass(node)) or _is_reply(node) for node in nested)


def _is_reply(node: ast.AST) -> bool:
    return isinstance(node, ast.Return) and node.value is not None


def _called_names(expression: ast.expr | None) -> set[str]:
    """Return the parts of the dotted name that a decorator or declaration calls: "interface" and "input" for `interface.input(…)`."""
    if isinstance(expression, ast.Call):
        return _called_names(expression.func)
    if isinstance(expression, ast.Attribute):
        return _called_names(expression.value) | {expression.attr}
    return {expression.id} if isinstance(expression, ast.Name) else set()


def _is_docstring_or_pass(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant) or isinstance(statement, ast.Pass)


def _count_lines(statements: Sequence[ast.stmt], code: frozenset[int]) -> int:
    """Return how many of the lines in `code` the statements cover."""
    covered = {line for statement in statements for line in range(statement.lineno, (statement.end_lineno or statement.lineno) + 1)}
    return len(covered & code)


def _lines_of_code(text: Iterable[str]) -> frozenset[int]:
    """Return the numbers, from 1, of the lines that are neither blank nor comments."""
    return frozenset(number for number, line in enumerate(text, 1) if line.strip() and not line.lstrip().startswith("#"))


# --- targets on the command line


def count_target(target: str) -> list[ClassCount]:
    """Return the counts for a target: "module:Class", a module, a package with its subpackages, a file, or a directory.

    Raises:
        click.ClickException: if the target does not exist, or is not valid Python.
    """
    if ":" in target:
        from bloompy.commands.program_loader import load_class

        with prints_to_stderr():
            program = load_class(target)
        return count_class(program)
    path = _target_path(target)
    files = sorted(path.rglob("*.py")) if path.is_dir() else [path]
    try:
        return [class_count for file in files for class_count in count_file(file, _display_path(file))]
    except SyntaxError as error:
        raise click.ClickException(f"{error.filename}, line {error.lineno}: not valid Python: {error.msg}") from None


def _target_path(target: str) -> Path:
    """Return the file or directory of a target, which is a path or a module name. The module is not imported."""
    if target.endswith(".py") or "/" in target or target and Path(target).is_dir():
        if not Path(target).exists():
            raise click.ClickException(f"there is no file {target}")
        return Path(target)
    top, *submodules = target.split(".")
    spec = importlib.util.find_spec(top) if top else None
    if spec is None or spec.origin is None:
        raise click.ClickException(f"there is no module {target!r}; give a module, a file, a directory, or module:Class")
    place = Path(spec.origin).parent.joinpath(*submodules) if spec.submodule_search_locations else Path(spec.origin)
    path = place if place.is_dir() or not submodules else place.with_suffix(".py")
    if not path.exists():
        raise click.ClickException(f"there is no module {target!r}: {path} does not exist")
    return path


def _display_path(path: Path) -> str:
    """Return a file's path relative to the working directory, or else to an entry of `sys.path`, if possible."""
    for base in (Path.cwd(), *(Path(entry).absolute() for entry in sys.path)):
        if path.absolute().is_relative_to(base):
            return str(path.absolute().relative_to(base))
    return str(path)


# --- the command


@click.command(cls=ConfigurableCommand)
@click.argument("targets", type=click.Path(), metavar="TARGET…", nargs=-1, required=True)
@json_option
def count(targets: tuple[str, ...], as_json: bool) -> None:
    """Count the rules and lines of a program, by file and class.

    TARGET is a file, a directory, a module, a package (bloompy_paxos), or a class with its base classes
    (bloompy_paxos.multipaxos:MultiPaxos). A class that appears in several targets is counted only once.

    Each statement in a rule method counts as one rule. Comments, blank lines, docstrings and `def` lines aren't counted.
    """
    counts = merged(class_count for target in targets for class_count in count_target(target))
    if not counts:
        raise click.ClickException(f"no rules in {', '.join(targets)}")
    if as_json:
        write_json(_json_data(counts))
    else:
        write_out("\n".join(_table(counts)))


def merged(counts: Iterable[ClassCount]) -> list[ClassCount]:
    """Remove duplicate classes. If a class was counted several times, keep the count with the most rules and invariants."""
    by_class: dict[tuple[str, str], ClassCount] = {}
    for current in counts:
        best = by_class.setdefault((current.file, current.name), current)
        if current.count.rules + current.count.invariants > best.count.rules + best.count.invariants:
            by_class[current.file, current.name] = current
    return list(by_class.values())


def total(counts: Iterable[ClassCount]) -> RuleLineCount:
    """Return the sum of the counts."""
    return sum((class_count.count for class_count in counts), RuleLineCount())


def _json_data(counts: Sequence[ClassCount]) -> dict[str, Any]:
    classes = [{"file": class_count.file, "class": class_count.name, **asdict(class_count.count)} for class_count in counts]
    return {"classes": classes, "total": asdict(total(counts))}


_HEADINGS = ("methods", "rules", "lines", "invariants", "lines", "declarations", "lines")


def _table(counts: Sequence[ClassCount]) -> Iterator[str]:
    rows = list(_rows(counts))
    width = max(len(name) for name, _ in rows)
    yield " ".join([" " * width, *_HEADINGS])
    for name, counted in rows:
        numbers = zip(asdict(counted).values(), _HEADINGS, strict=True)
        cells = [f"{number:,}".rjust(len(heading)) if number else " " * len(heading) for number, heading in numbers]
        yield " ".join([name.ljust(width), *cells]).rstrip()


def _rows(counts: Sequence[ClassCount]) -> Iterator[tuple[str, RuleLineCount]]:
    """Yield the rows of the table: one for each class, a subtotal for each file with several classes, and the total."""
    for file in dict.fromkeys(class_count.file for class_count in counts):
        in_file = [class_count for class_count in counts if class_count.file == file]
        if len(in_file) == 1:
            yield f"{file}:{in_file[0].name}", in_file[0].count
        else:
            yield file, total(in_file)
            yield from ((f"  {class_count.name}", class_count.count) for class_count in in_file)
    yield "total", total(counts)
