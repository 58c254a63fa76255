"""Show the rules that bloompy generates from yours.

A *stage* is a compiler pass that rewrites rules. For example, one stage turns a rule over several nodes into local rules that send
messages.

On the command line, write `bloompy explain --rules module:Class`.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from typing import Any

from attrs import frozen

from bloompy.base.human_readable_text import counted, did_you_mean, printable, short_place
from bloompy.base.markup import html_markup
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.errors import UsageError
from bloompy.language.analysis.rule_authors import is_served
from bloompy.language.compiler.quoting.one_line_source import rule_source_text
from bloompy.language.ir.nodes import Program, Rule
from bloompy.language.ir.printer import rule_text
from bloompy.language.ir.program import suggestible


@frozen
class Statement:
    """A rule as you wrote it.

    Attributes:
        label: "Class.method".
        place: the file and line, if known.
        text: the source of the rule.
        made: the source of each rule that stages generated from this one.
        module: the dotted name of the inner module that has the rule. Empty for the program itself.
        stands: whether bloompy still evaluates the rule as you wrote it, perhaps in addition to the generated rules.
    """

    label: str
    place: str
    text: str
    made: tuple[str, ...] = ()
    module: str = ""
    stands: bool = True

    @property
    def became(self) -> str:
        """The heading that is printed above the generated rules."""
        return "and, made of it" if self.stands else "became"


@frozen
class Became:
    """All rules of a program. Print them, or display them in a notebook.

    Attributes:
        program: the name of the program.
        statements: the rules in program order. The rules of inner modules come last.
    """

    program: str
    statements: tuple[Statement, ...]

    @fitted_to_stdout
    def __str__(self) -> str:
        return "\n".join(printable(line) for line in self._lines())

    def __repr__(self) -> str:
        return str(self)

    @property
    def summary(self) -> str:
        """One line that says how many rules the program has, and how many of them were replaced by generated rules."""
        replaced = [statement for statement in self.statements if not statement.stands]
        generated_count = sum(len(statement.made) for statement in replaced)
        suffix = f"; {len(replaced)} of them became {counted(generated_count, 'rule')}" if replaced else ""
        return f"{self.program}: {counted(len(self.statements), 'rule')}{suffix}"

    def _lines(self) -> Iterator[str]:
        """Yield the lines of the text form: the summary, and then each rule with the rules generated from it."""
        yield self.summary
        for module, statements in groupby(self.statements, lambda statement: statement.module):
            if module:
                yield from ("", f"self.{module}")
            for statement in statements:
                yield from ("", _title(statement))
                yield from (f"  {line}" for line in statement.text.splitlines())
                if statement.made:
                    yield f"  {statement.became}"
                    yield from (f"    {text}" for text in statement.made)

    def _repr_html_(self) -> str:
        parts = [html_markup.bold_paragraph(self.summary)]
        for module, statements in groupby(self.statements, lambda statement: statement.module):
            shown = "".join(_html(statement) for statement in statements)
            parts.append(html_markup.folded(f"self.{module}", shown) if module else shown)
        return html_markup.framed(*parts)


def became(program: type[Any] | Program, part: str | None = None) -> Became:
    """Show the rules of a program, each with the rules that stages generated from it.

        print(became(Routes))

    Args:
        program: a Bloom class, or its IR.
        part: selects the rules to show. Name the collection that they fill, a rule ("Class.method", or just "method"), or an inner module.

    Raises:
        UsageError: the program has no such part.
    """
    ir: Program = program if isinstance(program, Program) else program.program_ir
    statements = tuple(sorted(_statements(ir, part), key=lambda statement: bool(statement.module)))
    if part is not None and not statements:
        names = [*ir.suggestible_names, *suggestible(rule.label.rpartition(".")[2] for rule in ir.rules)]
        raise UsageError(f"{ir.name} has no rules for {part!r}", hint=did_you_mean(part, names, "name a collection or a rule method"))
    return Became(ir.name, statements)


def _statements(program: Program, part: str | None) -> Iterator[Statement]:
    """Yield a `Statement` for each written rule, and for each new rule that a stage added. `part` filters them as in `became`."""
    original = program.written
    generated_texts: dict[Any, list[str]] = {}
    for rule in program.rules:
        if rule.made:
            generated_texts.setdefault(_origin(rule), []).append(rule_text(rule, program))
    still_evaluated = {_origin(rule) for rule in program.rules if not rule.made}
    written_by_user = {_origin(rule) for rule in original.rules if not rule.made}
    for rule in original.rules:
        # Skip implicit rules, and generated rules that are already listed under the rule that they came from.
        if rule.statement < 0 or rule.made and _origin(rule) in written_by_user or (part is None and is_served(rule)):
            continue
        if part is None or part in (rule.head, rule.label, rule.label.rpartition(".")[2], rule.module):
            place = short_place(str(rule.span)) if rule.span.line else ""
            texts = () if rule.made else tuple(dict.fromkeys(generated_texts.get(_origin(rule), ())))
            stands = bool(rule.made) or _origin(rule) in still_evaluated
            yield Statement(rule.label, place, rule_source_text(rule, original), texts, rule.module, stands)


def _origin(rule: Rule) -> Any:
    """Return a key that identifies a rule in the source. All rules generated from that rule have the same key."""
    return rule.label, rule.module, rule.span


def _title(statement: Statement) -> str:
    return f"{statement.label}, {statement.place}" if statement.place else statement.label


def _html(statement: Statement) -> str:
    """Return the HTML of one rule, with its generated rules in a collapsed section."""
    shown = html_markup.rule(statement.text, _title(statement))
    if not statement.made:
        return shown
    return shown + html_markup.folded(
        f"{statement.became} {counted(len(statement.made), 'rule')}", "".join(map(html_markup.rule, statement.made))
    )
