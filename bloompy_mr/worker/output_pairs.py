"""Validates the pairs that a user's functions yield, and writes them as lines of output.

Unpacking alone would not catch every mistake: a string of two letters, for example, unpacks like a pair.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Any, BinaryIO

from bloompy_mr.errors import DataError
from bloompy_mr.jobs.job import Job, Pair, tab_separated

CHECKED_PAIRS = 1000
"""The number of pairs that are validated at the start of a function's output. Later pairs are not validated.

A mistake such as a missing value normally shows in the very first pair.
"""
# These types are iterable and might unpack into two items, but they are not pairs.
_NON_PAIR_TYPES = (str, bytes, bytearray, set, frozenset, dict)
LINES_AT_ONCE = 4096
"""How many output lines are buffered before they are written."""


def checked_pairs(function: Callable[..., Any], yielded: Iterable[Any]) -> Iterator[Pair]:
    """Yield the items that a user's function produced, and check that the first `CHECKED_PAIRS` of them are pairs.

    Args:
        function: the user's function, which the error message names.
        yielded: the function's return value. A pair may have a third element, which names another output.

    Raises:
        DataError: `yielded` is not iterable, or a checked item is not a pair.
    """
    items = iter(yielding(function, yielded))
    for item in islice(items, CHECKED_PAIRS):
        if isinstance(item, _NON_PAIR_TYPES) or not hasattr(item, "__iter__"):
            raise no_pair(function, item)
        if isinstance(item, tuple) and not 2 <= len(item) <= 3:
            raise no_pair(function, item)
        yield item
    yield from items


def yielding(function: Callable[..., Any], returned: Any) -> Any:
    """Return `returned` if it is iterable. Otherwise raise `DataError`: the user probably wrote `return` instead of `yield`."""
    if hasattr(returned, "__iter__"):
        return returned
    hint = "write `yield key, value` instead of `return`, as often as you like"
    raise DataError(f"{_function_name(function)} returned {returned!r:.200} instead of yielding pairs", hint=hint)


def no_pair(function: Callable[..., Any], item: Any) -> DataError:
    """Return the error for a function that yielded `item` instead of a pair."""
    return DataError(
        f"{_function_name(function)} yielded {item!r:.200}, which is not a pair", hint="yield a key and a value, as in `yield word, 1`"
    )


def _function_name(function: Callable[..., Any]) -> str:
    return getattr(function, "__qualname__", type(function).__name__)


# -- writing pairs


def write_pairs(job: Job, pairs: Iterator[Pair], out: BinaryIO, opened: Callable[[str], BinaryIO] | None = None) -> int:
    """Write each pair as one line in the job's output format. Return the number of lines, including those in named outputs.

    Args:
        pairs: the pairs to write. A pair with a third element goes to the output with that name.
        opened: a function that returns the file of a named output.
    """
    format_line = job.output_format
    writer = _BufferedLineWriter(job, out)
    side_outputs = SideOutputs(job, opened)
    pending_lines = writer.held
    for pair in pairs:
        try:
            try:
                key, value = pair
            except ValueError:
                if side_outputs.takes(pair):
                    continue
                # The third element is None, which stands for the main output.
                key, value, _ = pair  # type: ignore[misc]
            pending_lines.append(format_line(key, value))
        except Exception as error:
            error.add_note(f"pair: {pair!r:.300}")
            raise
        if len(pending_lines) == LINES_AT_ONCE:
            writer.write()
    return writer.write() + side_outputs.write()


class SideOutputs:
    """Buffers and writes the pairs that go to named outputs, as in `yield key, value, "name"`.

    Call `write` at the end, to flush the remaining lines.

    Args:
        opened: a function that returns the file of a named output.
    """

    def __init__(self, job: Job, opened: Callable[[str], BinaryIO] | None) -> None:
        self._job = job
        self._opened = opened
        self._writers: dict[str, _BufferedLineWriter] = {}  # by output name
        self._pending_count = 0  # the buffered lines of all writers together

    def takes(self, item: Any) -> bool:
        """Buffer a `(key, value, name)` triple for its named output, and return True.

        Return False if the name is None. The caller must then treat the triple as an ordinary pair.

        Raises:
            DataError: `item` is not a triple, or its name is invalid.
        """
        # Check the type too, because a string of three letters would unpack like a triple.
        if not isinstance(item, tuple | list) or len(item) != 3 or self._opened is None:
            raise no_pair(self._job.map, item) from None
        key, value, name = item
        if name is None:
            return False
        if not isinstance(name, str) or name not in self._writers:
            self._writers[name] = _BufferedLineWriter(self._job, self._opened(name))
        self._writers[name].held.append(self._job.output_format(key, value))
        self._pending_count += 1
        # The limit applies to all outputs together, because there may be many of them.
        if self._pending_count == LINES_AT_ONCE:
            self.write()
        return True

    def write(self) -> int:
        """Write all buffered lines. Return the total number of lines written so far."""
        self._pending_count = 0
        return sum(writer.write() for writer in self._writers.values())


class _BufferedLineWriter:
    """Writes lines to a file in batches.

    Attributes:
        held: the lines that have not been written yet. Callers append to this list, and then call `write`.
    """

    def __init__(self, job: Job, out: BinaryIO) -> None:
        self._out = out
        # A job's own format may end its lines with a CR, to get CR LF. In the default format, that CR is data, which a reader would drop.
        self._may_end_with_cr = job.output_format is not tab_separated
        self.held = list[str]()
        self._lines_written = 0

    def write(self) -> int:
        """Write the buffered lines. Return the total number of lines written so far.

        Raises:
            DataError: a line contains a line break, so its rest would look like another record.
        """
        if self.held:
            text = "\n".join(self.held) + "\n"
            if text.count("\n") != len(self.held) or "\r" in text:
                self._check_each_line()
            self._out.write(text.encode("utf-8", "surrogatepass"))
            self._lines_written += len(self.held)
            self.held.clear()
        return self._lines_written

    def _check_each_line(self) -> None:
        """Raise DataError for the first buffered line that contains a line break. Hadoop, pandas and `open` take a lone CR for one, too."""
        for line in self.held:
            if "\n" in line or "\r" in (line.removesuffix("\r") if self._may_end_with_cr else line):
                hint = "escape the text, for example with json.dumps(text); to write several lines, yield a pair for each"
                raise DataError(
                    f"the output line {line!r:.200} contains a line break, so a reader would take it for several records", hint=hint
                )
