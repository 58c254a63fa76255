"""Finds rules that compute with a column that has no type, and whose texts stand for numbers, truth values or dates.

In a CSV file, such a column holds texts, so `if o.paid` is true for "False", "100" + "19" is "10019", and "9" is above "10".
A rule may copy these texts, compare them for equality, convert them, and treat them as texts explicitly, as in `o.zip[:2]`.
We refuse every other use. That includes passing them to a function of the user, since we can't tell what it expects.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bloompy.engine.rows.tick_types import Environment
from bloompy.language.ir import nodes
from bloompy.language.ir.printer import expression_text
from bloompy_mr.flows.formats.apparent_types import MAX_MISSING, ApparentType, apparent_type
from bloompy_mr.flows.mismatched_comparisons import Mismatch, Sample
from bloompy_mr.flows.text_tracing import Source, Use, computations_with_texts


def find_untyped_uses(program: nodes.Program, data_sets: Iterable[str], environment: Environment, sample: Sample) -> Iterator[Mismatch]:
    """Yield the first expression that computes with each such column.

    Args:
        data_sets: the collections whose rows come from files.
        environment: the values of the names that the rules use.
        sample: returns the first values of a column in these files. It is only called for columns that a rule computes with.
    """
    apparent = dict[Source, ApparentType | None]()
    reported = set[Source]()

    def misread(use: Use, sources: Iterable[Source]) -> tuple[Source, ApparentType] | None:
        for source in sorted(sources):
            if source not in apparent:
                apparent[source] = apparent_type(sample(*source))
            if (kind := apparent[source]) and _goes_wrong(use, kind):
                return source, kind
        return None

    for use, rule, node, operands in computations_with_texts(program, data_sets, environment):
        found = [misread(use, sources) for sources in operands]
        for source, kind in filter(None, found) if all(found) else ():
            if source not in reported:
                reported.add(source)
                collection, position = source
                name = program.schemas[collection].columns[position].name
                problem = _problem(use, f"{collection}.{name}", kind)
                yield Mismatch(node.span, f"{expression_text(node, rule, program)} {problem}", _remedy(name, kind))


def _goes_wrong(use: Use, kind: ApparentType) -> bool:
    """Return whether a use of these texts gives another result than their meaning would."""
    if kind.meaning == "dates":
        return use == "order"
    return use != "order" or kind.meaning != "truth values"  # In each pair of words, such as "no" and "yes", the false one sorts first.


def _problem(use: Use, column: str, kind: ApparentType) -> str:
    if kind.meaning == "values":
        return f"computes with {column}, which has no type, and no value in its first {MAX_MISSING:,} records"
    values = f"the {kind.meaning} in {column}"
    match use:
        case "order":
            example = "'31.01.2026' would be above '01.02.2026'" if kind.meaning == "dates" else "'9' would be above '10'"
            return f"orders {values} as texts, so {example}"
        case "truth":
            return f"tests {values} as texts, so even '0' and 'False' would be true"
        case "arithmetic":
            return f"computes with {values} as texts, for which '1' + '2' is '12'"
        case "call":
            return f"passes {values} to a function as texts, for which '1' == 1 is false"


def _remedy(name: str, kind: ApparentType) -> str:
    if kind.declared:
        return f'in files(…), declare the column as "{name}: {kind.declared}", or as "{name}: str" if you mean texts'
    if kind.meaning == "values":
        return f'in files(…), declare the type of the column, such as "{name}: int | None" or "{name}: str"'
    return f'in files(…), declare the column as "{name}: str", and convert its texts in your rule'
