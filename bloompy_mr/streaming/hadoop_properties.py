"""Parses Hadoop's configuration properties, which users set with `-D name=value`.

Many properties have both an old (Hadoop 1) and a new name, and either works. Tasks get all properties as environment variables.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Mapping

from attrs import evolve

from bloompy.base.human_readable_text import closest
from bloompy_mr.errors import JobError
from bloompy_mr.streaming.key_fields import KeyFields, KeyPart, StreamingKeys, parts_of

NAME = "mapreduce.job.name"
MAPS = "mapreduce.job.maps"
REDUCES = "mapreduce.job.reduces"
PARTITIONER = "mapreduce.job.partitioner.class"
COMPARATOR = "mapreduce.job.output.key.comparator.class"
INPUT_FILE = "mapreduce.map.input.file"
INPUTS = "mapreduce.input.fileinputformat.inputdir"
OUTPUT = "mapreduce.output.fileoutputformat.outputdir"
LEAST_SPLIT = "mapreduce.input.fileinputformat.split.minsize"
_PARTITIONED_BY = "mapreduce.partition.keypartitioner.options"
_SORTED_BY = "mapreduce.partition.keycomparator.options"

OLD_NAMES = {
    NAME: "mapred.job.name",
    MAPS: "mapred.map.tasks",
    REDUCES: "mapred.reduce.tasks",
    PARTITIONER: "mapred.partitioner.class",
    COMPARATOR: "mapred.output.key.comparator.class",
    INPUT_FILE: "map.input.file",
    INPUTS: "mapred.input.dir",
    OUTPUT: "mapred.output.dir",
    LEAST_SPLIT: "mapred.min.split.size",
    _PARTITIONED_BY: "mapred.text.key.partitioner.options",
    _SORTED_BY: "mapred.text.key.comparator.options",
    "mapreduce.map.output.key.field.separator": "map.output.key.field.separator",
    "mapreduce.output.textoutputformat.separator": "mapred.textoutputformat.separator",
    "mapreduce.output.fileoutputformat.compress": "mapred.output.compress",
    "mapreduce.input.fileinputformat.split.maxsize": "mapred.max.split.size",
    "mapreduce.map.input.start": "map.input.start",
    "mapreduce.map.input.length": "map.input.length",
    "mapreduce.job.id": "mapred.job.id",
    "mapreduce.task.id": "mapred.tip.id",
    "mapreduce.task.attempt.id": "mapred.task.id",
    "mapreduce.task.ismap": "mapred.task.is.map",
    "mapreduce.task.partition": "mapred.task.partition",
    "mapreduce.task.timeout": "mapred.task.timeout",
    "mapreduce.task.output.dir": "mapred.work.output.dir",
    "mapreduce.job.local.dir": "job.local.dir",
    "mapreduce.job.cache.files": "mapred.cache.files",
    "mapreduce.job.cache.local.files": "mapred.cache.localFiles",
    "mapreduce.job.cache.archives": "mapred.cache.archives",
    "mapreduce.job.cache.local.archives": "mapred.cache.localArchives",
}
"""Maps the current name of a property to its name in Hadoop 1."""
_NEW_NAMES = {old: new for new, old in OLD_NAMES.items()}

SORT_VALUES_DEFAULTS = {PARTITIONER: "KeyFieldBasedPartitioner", _PARTITIONED_BY: "-k1,1", "stream.num.map.output.key.fields": "2"}
"""The properties with which mrjob sorts values: the value becomes a part of the key, but does not choose the reduce task."""

_HADOOP_PREFIXES = ("mapreduce.", "mapred.", "map.", "num.", "yarn.", "dfs.", "fs.", "io.", "hadoop.")
"""The prefixes of Hadoop's own properties. An unused property with one of these prefixes causes a warning."""
_UNSUPPORTED_PREFIXES = (
    "stream.",
    "textinputformat.",
    "mapreduce.fieldsel.",
    "mapreduce.job.output.group.",
    "mapred.output.value.groupfn.",
    "mapred.mapper.class",
    "mapred.combiner.class",
    "mapred.reducer.class",
    "mapreduce.input.pathFilter.",
    "mapred.input.pathFilter.",
)
"""An unused property with one of these prefixes is an error, because ignoring it would change the job's result."""
_HARMLESS = {
    "stream.tmpdir",
    "stream.jobconf.truncate.limit",
    "stream.joindelay.milli",
    "stream.shipped.hadoopstreaming",
    "stream.numinputspecs",
    "stream.map.input.field.separator",  # It follows the key of an input line, which a mapper does not get.
}
"""These properties have such a prefix, but cannot change a result. They cause only a warning."""
_ACCEPTED_VALUES = {
    "stream.map.input": "text",
    "stream.map.output": "text",
    "stream.reduce.input": "text",
    "stream.reduce.output": "text",
    "stream.map.input.ignoreKey": "true",
    "stream.stderr.reporter.prefix": "reporter:",
    "mapreduce.input.fileinputformat.input.dir.recursive": "true",
    "mapred.input.dir.recursive": "true",
}
"""Each of these properties is accepted with one value and without a warning, because bloompy behaves that way anyway."""


class Properties:
    """The properties of a job, with a getter for each type of value.

    The getters record which properties have been read. Call `remarks` last, to report the properties that were never read.

    Args:
        given: (name, value) pairs. If a name occurs more than once, the last value wins.

    Attributes:
        values: the value of each property. Old names are replaced by the new ones.
    """

    def __init__(self, given: Iterable[tuple[str, str]] = ()) -> None:
        self.values = {current_name(name): value for name, value in given}
        self._read_names = set[str]()

    def text(self, name: str, default: str = "") -> str:
        """Return the value of a property, or `default` if it is not set. Mark the property as read."""
        self._read_names.add(name)
        return self.values.get(name, default)

    def number(self, name: str, default: int, least: int = 1) -> int:
        """Return a property as an integer. Raise JobError if it is not a whole number, or is less than `least`."""
        text = self.text(name, str(default)).strip()
        if not re.fullmatch("[0-9]{1,19}", text) or int(text) < least:
            raise JobError(f"{name} cannot be {text!r}", hint=f"use a whole number, at least {least}")
        return int(text)

    def flag(self, name: str, *, default: bool) -> bool:
        """Return a property as a bool. Raise JobError if it is neither "true" nor "false"."""
        text = self.text(name, str(default)).strip().lower()
        if text not in ("true", "false"):
            raise JobError(f"{name} cannot be {text!r}", hint="use true or false")
        return text == "true"

    def separator(self, name: str, *, may_be_empty: bool = False) -> bytes:
        """Return a property that holds a field separator. The default is a tab. Users may write a tab as a backslash followed by "t"."""
        text = self.text(name, "\t").replace("\\t", "\t")
        if not (text or may_be_empty) or "\n" in text:
            raise JobError(f"{name} cannot be {text!r}", hint="name the characters between the fields of a line")
        return os.fsencode(text)

    def fields(self, kind: str) -> KeyFields:
        """Return how the output lines of a mapper or reducer split into key and value. `kind` is "map" or "reduce"."""
        return KeyFields(self.separator(f"stream.{kind}.output.field.separator"), self.number(f"stream.num.{kind}.output.key.fields", 1))

    def keys(self, sort_values: bool = False) -> StreamingKeys:
        """Return the settings of the shuffle: how the mappers' output lines are split, sorted and partitioned."""
        joint = self.separator("stream.reduce.input.field.separator")
        separator = self.separator("mapreduce.map.output.key.field.separator")
        keys = StreamingKeys(self.fields("map"), joint, separator, self._sorted_by(), self._partitioned_by(), sort_values)
        if keys == StreamingKeys(KeyFields(count=2), partitioned_by=(KeyPart(last=1),), sort_values=True):
            # These are `SORT_VALUES_DEFAULTS`. Sorting the values of each key gives the same order, with far fewer keys.
            return evolve(keys, fields=KeyFields())
        return keys

    def _sorted_by(self) -> tuple[KeyPart, ...]:
        """Return the parts of the key to sort by, or an empty tuple to sort by the whole key."""
        if not self._selects_class(COMPARATOR, "KeyFieldBasedComparator"):
            return ()
        return parts_of(self.text(_SORTED_BY), _SORTED_BY)

    def _partitioned_by(self) -> tuple[KeyPart, ...]:
        """Return the parts of the key that select the reduce task, or an empty tuple to use the whole key."""
        if not self._selects_class(PARTITIONER, "KeyFieldBasedPartitioner", default_class="HashPartitioner"):
            return ()
        if count := self.number("num.key.fields.for.partition", 0, least=0):
            return (KeyPart(last=count),)
        return parts_of(self.text(_PARTITIONED_BY), _PARTITIONED_BY)

    def _selects_class(self, name: str, emulated_class: str, default_class: str = "") -> bool:
        """Return whether the property `name` selects `emulated_class`, a Java class that bloompy imitates.

        The class's Java package is ignored.

        Return False if the property is unset or selects Hadoop's `default_class`. Raise JobError for any other class.
        """
        class_name = self.text(name).rpartition(".")[2]
        if class_name not in ("", default_class, emulated_class):
            raise JobError(f"bloompy cannot run the Java class {self.text(name)}", hint=f"use {emulated_class}, or leave it out")
        return class_name == emulated_class

    def remarks(self) -> Iterator[str]:
        """Yield a warning for each Hadoop property that is set but has no effect. Call this after all other getters.

        Raises:
            JobError: a property is not supported, and ignoring it would change the job's result.
        """
        if self.flag("mapreduce.output.fileoutputformat.compress", default=False):
            yield "mapreduce.output.fileoutputformat.compress has no effect: bloompy does not compress output"
        if _SORTED_BY in self._read_names and "-rn" in self.text(_SORTED_BY).split():
            yield f"{_SORTED_BY} has -rn, which Hadoop ignores; bloompy reads it as -nr"
        for name in sorted(self.values.keys() - self._read_names):
            if self.values[name].lower() == _ACCEPTED_VALUES.get(name):
                continue
            if name.startswith(_UNSUPPORTED_PREFIXES) and name not in _HARMLESS:
                suggestion = closest(name, self._read_names)
                raise JobError(
                    f"bloompy does not support the property {name}", hint="leave it out" + (f", or use {suggestion}" if suggestion else "")
                )
            if name == _SORTED_BY:
                hint = f"add -D {COMPARATOR}=KeyFieldBasedComparator, or leave it out"
                raise JobError(f"{name} has no effect without its comparator", hint=hint)
            if name in (_PARTITIONED_BY, "num.key.fields.for.partition") and PARTITIONER not in self.values:
                hint = "add the partitioner KeyFieldBasedPartitioner, or leave it out"
                raise JobError(f"{name} has no effect without its partitioner", hint=hint)
            if name == "mapreduce.task.timeout":
                yield f"{name} has no effect in bloompy: pass --task-timeout-s to `bloompy mr tasktracker` or `bloompy mr streaming`"
            elif name.startswith(_HADOOP_PREFIXES) or name in _HARMLESS:
                yield f"{name} has no effect in bloompy; tasks only find it in their environment"


def current_name(name: str) -> str:
    """Return the current name of a property, which may be given by its name in Hadoop 1."""
    return _NEW_NAMES.get(name, name)


def names_of(name: str) -> list[str]:
    """Return a list with `name`, followed by the property's old or new alias if it has one."""
    return [name, *filter(None, [OLD_NAMES.get(name) or _NEW_NAMES.get(name)])]


def variable_of(name: str) -> str:
    """Return the name of the environment variable for a property. Everything except letters and digits becomes an underscore."""
    return re.sub("[^A-Za-z0-9]", "_", name)


def variables_of(properties: Mapping[str, object]) -> dict[str, str]:
    """Convert properties to environment variables. A property with an old and a new name is set under both."""
    return {variable_of(alias): str(value) for name, value in properties.items() for alias in names_of(name)}
