"""`Job` holds the functions and settings of a MapReduce job, and `job_of` builds a `Job` from a user's class."""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from attrs import field, fields, frozen

from bloompy.base.signatures import signature_of
from bloompy_mr.data.partition import stable_partition
from bloompy_mr.errors import DataError, JobError
from bloompy_mr.text.encodings import parse_encoding

type Pair = tuple[Any, Any]
type Mapper = Callable[[Any, Any], Iterable[Pair]]
type Reducer = Callable[[Any, Iterator[Any]], Iterable[Pair]]
type Partitioner = Callable[[Any, int], int]
type Moment = Callable[[], Iterable[Pair] | None]
"""A hook that runs at the beginning or end of a task, and may yield pairs."""
type OutputFormat = Callable[[Any, Any], str]

INPUT_FORMATS = ("lines", "files")
_OPTIONAL = ("combine", "reduce", "begin_map", "end_map", "begin_reduce", "end_reduce")


def tab_separated(key: Any, value: Any) -> str:
    """Return the key and the value, separated by a tab, or only the key if the value is None. This is the default output format.

    Readers split a line at its first tab, so a value may contain tabs, and so may a key that is the whole line.

    Raises:
        DataError: the key contains a tab, and has a value.
    """
    if value is None:
        return f"{key}"
    key_text = f"{key}"
    if "\t" in key_text:
        hint = 'replace the tab; if it is meant to separate columns, give the job output_format = "{}\\t{}".format'
        raise DataError(
            f"the key {key_text!r:.200} contains a tab, so a reader of the output would take a part of it for the value", hint=hint
        )
    return f"{key_text}\t{value}"


def _paths(side_files: Any) -> tuple[str, ...]:
    """Convert one path or several paths to a tuple of strings."""
    paths = [side_files] if isinstance(side_files, str | os.PathLike) else side_files
    try:
        return tuple(os.fspath(path) for path in paths)
    except TypeError:
        raise JobError(
            f"side_files must be paths, not {side_files!r:.200}", hint="write, for example, side_files = ['stopwords.txt']"
        ) from None


@frozen(kw_only=True)
class Job:
    """The functions and settings of a MapReduce job. You can also write them as the methods and attributes of a class.

    Keys and values can have most types, including your own. `combine` and `reduce` get them as `map` emitted them.

    - None, numbers, text, bytes, dates and times, UUIDs, paths and IP addresses work. So do tuples, lists, dicts, sets, `Counter`, `deque`
      and the like.
    - Dataclasses, named tuples, enums, attrs classes and other objects with `==` work. Their class must exist when you submit
      the job.
    - numpy scalars and arrays work, if numpy is installed wherever reduce tasks run.
    - Objects without `==`, functions, open files, exceptions, classes that a task defines, and numpy records fail.
    - Pairs that go directly to the output can have any type: those of `reduce`, or of `map` in a job without `reduce`.

    Keys must also be sortable:

    - Equal values are one key, such as `1`, `1.0`, `True` and `Decimal(1)`. `reduce` gets one of them. nan is one key for each type, also
      within tuples.
    - Keys of one type come in ascending order, and enums by name. Types come in this order: None, numbers, nan, text, bytes, tuples, dates,
      datetimes, times, timedeltas, frozensets, then other objects, class by class.
    - Frozen dataclasses and attrs classes are sorted by the fields that they compare, unless you write their `==` or `<` yourself.
      Frozen mappings are sorted by their items.
    - Lists, dicts, mutable sets, complex numbers, and other objects without `hash()` or an order by `<` fail.
    - The default `partition` takes None, numbers, text, bytes, dates and times, UUIDs, enums, IP addresses, tuples and frozensets. It also
      takes frozen mappings, and dataclasses and attrs classes that are compared by their fields.
      For other keys, write your own, or use a single reduce task.

    Attributes:
        map: `map(key, value)` yields pairs. With the input format "lines", the value is a line without its line end, and the key is its
            byte offset in the (uncompressed) file. With "files", the key is the path of a file, and the value is its whole text.
        combine: `combine(key, values)` yields pairs with the same key. Each map task can call it any number of times, to shrink its output.
        reduce: `reduce(key, values)` yields pairs. It is called once for each key, in ascending order; `values` is an iterator. Both `map`
            and `reduce` can send a pair to a named output: `yield key, value, "rejected"`.
        begin_map, end_map, begin_reduce, end_reduce: called without arguments at the beginning and at the end of each task. They can yield
            pairs, too. If a job has any of these hooks, each task starts with a new copy of the job, so tasks do not share `self` or
            globals.
        sort_values: whether `reduce` gets the values of a key in ascending order.
        side_files: paths of files that the functions open, local or `fs://host:port/path`. Each task has them in its working directory.
        reduces: the number of reduce tasks. With 0, the output is what `map` yields.
        partition: `partition(key, reduces)` returns the number of the reduce task for a key. It must return equal numbers for equal keys.
        input_format: "lines" or "files".
        encoding: the encoding of input files without a byte-order mark, such as "cp1252". The default is UTF-8. Invalid bytes are an
            error; "utf-8:replace" replaces them by U+FFFD.
        output_format: `output_format(key, value)` returns one line of the output, and a line break in it is an error. The default
            writes the key, a tab and the value, and refuses a tab in that key. If the value is None, the key is the whole line.
        name: the name under which the job is listed.
    """

    map: Mapper
    combine: Reducer | None = None
    reduce: Reducer | None = None
    reduces: int = 1
    partition: Partitioner = stable_partition
    input_format: str = "lines"
    encoding: str | None = None
    output_format: OutputFormat = tab_separated
    begin_map: Moment | None = None
    end_map: Moment | None = None
    begin_reduce: Moment | None = None
    end_reduce: Moment | None = None
    sort_values: bool = False
    side_files: Sequence[str] = field(default=(), converter=_paths)
    name: str = ""

    def __attrs_post_init__(self) -> None:
        for role in ("map", "partition", "output_format", *_OPTIONAL):
            function = getattr(self, role)
            if not callable(function) and (function is not None or role not in _OPTIONAL):
                raise JobError(f"{role} must be a function, not {function!r}")
        if isinstance(self.reduces, bool) or not isinstance(self.reduces, int) or self.reduces < 0:
            raise JobError(f"reduces must be a number of tasks, not {self.reduces!r}", hint="for a job without reduce tasks, write 0")
        if self.reduce is None and self.combine is not None:
            raise JobError("the job has combine, but no reduce", hint="often, the same function can be both")
        if self.reduce is None and (self.begin_reduce or self.end_reduce or self.sort_values):
            raise JobError("begin_reduce, end_reduce and sort_values have no effect without reduce", hint="give the job a reduce function")
        if self.input_format not in INPUT_FORMATS:
            raise JobError(f"there is no input_format {self.input_format!r}", hint=f"use {' or '.join(map(repr, INPUT_FORMATS))}")
        if self.encoding is not None:
            parse_encoding(self.encoding)

    @property
    def functions(self) -> tuple[Any, ...]:
        """All functions of the job, with None for each optional function that it lacks."""
        return self.map, self.combine, self.reduce, self.partition, self.output_format, *self._moments

    @property
    def keeps_state(self) -> bool:
        """Whether the job has a begin or end hook. Its functions may then keep state between records."""
        return any(self._moments)

    @property
    def _moments(self) -> tuple[Any, ...]:
        return self.begin_map, self.end_map, self.begin_reduce, self.end_reduce

    @property
    def reduce_tasks(self) -> int:
        """The number of reduce tasks, which is 0 if the job has no reduce function."""
        return 0 if self.reduce is None else self.reduces


def job_of(written: Any, name: str = "", **changes: Any) -> Job:
    """Build a `Job` from any of the forms in which a user can write a job.

    Args:
        written: a `Job`, a class with `map`, `reduce`, … as methods, an instance of such a class, or a function that returns any of these.
        name: a new name for the job.
        changes: new values for attributes of the job.

    Raises:
        JobError: the job has no `map`, or an attribute is invalid.
    """
    if inspect.isroutine(written):
        return job_of(_made(written), name, **changes)
    if isinstance(written, Job):
        attributes = {attribute.name: getattr(written, attribute.name) for attribute in fields(Job)}
    else:
        instance = _made(written) if inspect.isclass(written) else written
        if hasattr(instance, "program_ir"):
            name = type(instance).__name__
            hint = f"run it with bloompy mr flow FILE.py:{name}, or in Python with {name}().run()"
            raise JobError(f"{name} has rules instead of map and reduce functions", hint=hint)
        if not callable(getattr(instance, "map", None)):
            raise JobError(f"{written!r} has no method map", hint="write `def map(self, key, line): yield key2, value2`, or pass a Job")
        attributes = {}
        for attribute in fields(Job):
            if getattr(instance, attribute.name, None) is not None:
                attributes[attribute.name] = getattr(instance, attribute.name)
        attributes.setdefault("name", type(instance).__name__)
    attributes.update(changes)
    attributes["name"] = name or attributes.get("name") or getattr(attributes["map"], "__module__", "") or "job"
    return Job(**attributes)


def _made(maker: Callable[[], Any]) -> Any:
    """Call a class or function without arguments, and return the result. Raise JobError if it needs arguments."""
    try:
        signature_of(maker).bind()
    except (TypeError, ValueError) as error:
        hint = "call it yourself, and pass what it returns"
        raise JobError(f"{maker.__qualname__} cannot be called without arguments: {error}", hint=hint) from None
    return maker()
