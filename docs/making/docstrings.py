"""Docstrings are written as plain text with `code` in backticks; Sphinx reads reStructuredText."""

from __future__ import annotations

import ast
import re
import textwrap
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from docutils import nodes
    from sphinx.application import Sphinx


_CODE = re.compile(r"(`+)(.+?)\1(?!`)")
_SECTION = re.compile(r"[A-Z]\w+( \w+)*:$")
SECTIONS = ("Params", "Inputs", "Outputs", "Interface", "Args", "Attributes", "Raises")
"""What sphinx.ext.napoleon makes of their entries; those below other lines are a list."""
_WITHOUT_ENTRIES = ("Returns:", "Example:")
_ENTRY = re.compile(r" *\*{0,2}\w+(, \*{0,2}\w+)*: ")


def setup(app: Sphinx) -> None:
    """Rewrite each docstring before sphinx.ext.napoleon takes its sections apart."""
    app.connect("autodoc-process-docstring", _rewrite, priority=100)
    app.connect("doctree-read", _with_dashes)


def _with_dashes(app: Sphinx, page: nodes.document) -> None:
    """What Sphinx puts between a name and what it is, as a dash."""
    from docutils import nodes  # tests read docstrings without it

    for text in list(page.findall(nodes.Text)):
        if text.startswith(" -- "):
            text.parent.replace(text, nodes.Text(f" – {text[4:]}"))


def _rewrite(app: Sphinx, what: str, name: str, value: object, options: object, lines: list[str]) -> None:
    if what == "module":
        lines[:] = for_users(lines)
    # The type of an attribute would be read from what stands before a colon in its first line.
    lines[:] = [*(["..", ""] if what in ("attribute", "data", "property") else []), *rest(lines)]


def for_users(lines: list[str]) -> list[str]:
    """The docstring of a module up to "Begin with" or "Where to begin", which tells contributors what to read first."""
    return lines[: next((i for i, line in enumerate(lines) if line.startswith(("Begin with ", "Where to begin"))), len(lines))]


def rest(lines: list[str]) -> list[str]:
    """A docstring as reStructuredText: blocks that are indented after an empty line are code, those right below a line are entries."""
    made: list[str] = []
    level, number, listed = 0, 0, False  # the indentation of the text around, which is that of a section's entries in a section
    while number < len(lines):
        line = lines[number]
        indent = len(line) - len(line.lstrip())
        if line and number and not lines[number - 1] and indent >= level + 4:
            end = next((i for i in range(number, len(lines)) if lines[i] and len(lines[i]) - len(lines[i].lstrip()) < indent), len(lines))
            made += _block(lines[number:end], level)
            number = end
            continue
        if line in _WITHOUT_ENTRIES:
            end = next((i for i in range(number + 1, len(lines)) if lines[i] and not lines[i].startswith(" ")), len(lines))
            made += _section_without_entries(line, lines[number + 1 : end])
            level = 0
            number = end
            continue
        begins = bool(line) and not indent and number + 1 < len(lines) and lines[number + 1].startswith("    ")
        entry = _ENTRY.match(line) if indent and (level or begins or made and not made[-1] or _SECTION.match(lines[number - 1])) else None
        if line:
            level = indent + 4 if entry else indent
            listed = listed if indent else begins and line.removesuffix(":") not in SECTIONS
        if listed and indent:
            made.append(f"{'* ' if entry else '  '}{inline(line.strip())}")
        else:
            start = entry.end() if entry else 0
            text = line[:start] + inline(line[start:])
            made += [text.removesuffix(":"), ""] if listed else [text]
        number += 1
    return made


def _section_without_entries(heading: str, body: list[str]) -> list[str]:
    if heading == "Example:":
        return [heading, "", *_block(body, 0)]
    # We write the field ourselves, because napoleon would mistake the text before a colon for the type of the result.
    return [":returns:", *(f"    {inline(line.strip())}".rstrip() for line in body)]


def _block(lines: list[str], level: int) -> list[str]:
    text = textwrap.dedent("\n".join(lines)).rstrip()
    return textwrap.indent(f".. code-block:: {language(text)}\n\n{textwrap.indent(text, '    ')}\n", " " * level).split("\n")


def language(text: str) -> str:
    """Whether a block is Python, or a text."""
    try:
        program = ast.parse(text)
    except SyntaxError:
        return "text"
    return "text" if [type(getattr(one, "value", None)) for one in program.body] == [ast.Dict] else "python"


def samples(docstring: str) -> list[str]:
    """The Python in a docstring."""
    if "\n\n    " not in docstring:  # as most have none
        return []
    text = "\n".join(rest(docstring.split("\n"))) + "\n"
    found = re.finditer(r"^( *)\.\. code-block:: python\n\n((?:\1    .*\n|\n)+)", text, re.MULTILINE)
    return [textwrap.dedent(one[2]).strip() for one in found]


def inline(text: str) -> str:
    """A line of text: what stands in backticks is code, and nothing else means anything."""
    made, end = "", 0
    for found in _CODE.finditer(text):
        after = text[found.end() : found.end() + 1]
        before = "\\ " if found.start() and re.match(r"\w", text[found.start() - 1]) else ""
        made += _escaped(text[end : found.start()]) + f"{before}``{found[2]}``" + ("\\ " if re.match(r"\w", after) else "")
        end = found.end()
    return made + _escaped(text[end:])


def _escaped(text: str) -> str:
    return re.sub(r"([*|`\\]|_(?!\w))", r"\\\1", text)
