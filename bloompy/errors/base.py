"""The two base classes: `BloomError` for all errors, and `RuleError` for mistakes in a program's class definition."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, ClassVar

if TYPE_CHECKING:  # Commands start without it.
    from bloompy.base.source_span import Span


class BloomError(Exception):
    """The base class for all of bloompy's errors.

    Catch this class to handle any of them. Each kind of error has its own subclass and error code.

    Args:
        message: a description of the problem, which names the collection or value involved.
        hint: a suggestion for fixing the problem, which is shown as a note below the message.
    """

    code: ClassVar[str] = "BLM000"
    message: str
    hint: str | None

    def __init__(self, message: str, *, hint: str | None = None) -> None:
        super().__init__(f"[{self.code}] {message}")
        self._set_message_and_hint(message, hint)

    def _set_message_and_hint(self, message: str, hint: str | None) -> None:
        """Store the message and the hint. The hint also becomes a note, which Python prints below the exception."""
        self.message = message
        self.hint = hint
        if hint:
            self.add_note(f"hint: {hint}")


class RuleError(BloomError, SyntaxError):
    """The base class of all errors in a program's class definition. Each error points to the mistake in your source.

    Python, pytest and editors show that location. The hint says what to write.
    If the class has several mistakes, the error is the first one. Its attribute `others` has the rest, which are shown below it.

    Args:
        message: says what is wrong, and names the collection, value or other thing concerned.
        span: the place of the mistake in the source, if it is known.
        hint: the remedy.
    """

    code = "BLM100"
    span: "Span | None"
    others: "tuple[RuleError, ...]" = ()

    def __init__(self, message: str, span: "Span | None" = None, *, hint: str | None = None) -> None:
        text = f"[{self.code}] {message}"
        # Line 0 means that the place is unknown.
        if span is None or span.line == 0:
            SyntaxError.__init__(self, text)
        else:
            start, end = span.characters()
            # SyntaxError counts columns from 1. If the span has several lines, mark only its first character.
            end_offset = end + 1 if span.end_line == span.line else start + 2
            SyntaxError.__init__(self, text, (span.file, span.line, start + 1, span.text or None, span.line, end_offset))
        self.span = span
        self._set_message_and_hint(message, hint)

    def __str__(self) -> str:
        from bloompy.base.notebook_cells import cell_name, place_text  # Imported late, so that commands start without it.

        # `SyntaxError` would name the made-up file of a notebook's cell.
        if self.filename and self.lineno and cell_name(self.filename):
            return f"{self.msg} ({place_text(self.filename, self.lineno)})"
        return super().__str__()


def all_at_once(errors: Sequence[RuleError]) -> RuleError:
    """Return the first of one or more errors, after adding the rest to its `others` and to its notes.

    Errors with the same span and message count as one. If an error already has `others`, they follow it.
    """
    first = errors[0]
    seen = {(error.span, error.message) for error in (first, *first.others)}
    for group in errors[1:]:
        for error in (group, *group.others):
            if (error.span, error.message) not in seen:
                seen.add((error.span, error.message))
                first.others += (error,)
                first.add_note(further_mistake_text(error))
    return first


def raise_all(errors: Iterable[RuleError]) -> None:
    """Raise the findings of a check for misleading rules all at once, if there are any."""
    if listed := [*errors]:
        raise all_at_once(listed)


def further_mistake_text(error: RuleError) -> str:
    """Return the lines that show one of `RuleError.others`: an empty line, the place, the marked source, the message and the notes."""
    from bloompy.base.notebook_cells import cell_name  # Imported late, so that commands start without it.

    lines = [""]
    span = error.span
    if span is not None and span.line:
        # Editors and terminals turn Python's own form of a place into a link.
        lines.append(str(span) if cell_name(span.file) else f'  File "{span.file}", line {span.line}')
        if source := span.text.strip():
            indentation = span.text.index(source)
            start, end = span.characters()
            start = max(start, indentation)
            lines.append(f"    {source}")
            lines.append(f"    {' ' * (start - indentation)}{'^' * max(1, end - start)}")
    lines.append(f"{type(error).__name__}: {error.msg}")
    shown_separately = set(map(further_mistake_text, error.others))
    lines += [note for note in getattr(error, "__notes__", ()) if note not in shown_separately]
    return "\n".join(lines)
