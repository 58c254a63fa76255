"""`StreamingInput` lists and cuts the input of a streaming job, as Hadoop does."""

from __future__ import annotations

import re

from attrs import evolve

from bloompy_fs.common.globs import name_matcher
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import InputError
from bloompy_mr.io.file_systems import BlockLocation
from bloompy_mr.io.input_patterns import paths_matching, without_braces
from bloompy_mr.io.job_input import JobInput
from bloompy_mr.io.splits import LEAST_BYTES, SPLIT_SLACK, InputFile, PlacedSplit, files_in, input_errors, tasks_of
from bloompy_mr.text.file_format_detection import TextFormat, form_of_bytes

HADOOP_BLOCK_BYTES = 128 << 20
"""The default size of a block in HDFS. Asking for fewer map tasks does not make a split longer than this."""


class StreamingInput(JobInput, frozen=True, tag="streaming"):
    """The input of a streaming job.

    Attributes:
        is_text: whether these are the user's text files. Whole files and the output of an earlier step may hold any bytes.
        least_split_bytes: the length below which a file is not split.
        maps: the number of map tasks that the user asked for, or 0.
    """

    is_text: bool = True
    least_split_bytes: int = 0
    maps: int = 0

    def tasks(self, secret: FsSecret, slots: int) -> list[PlacedSplit]:
        """List the files, and return a split for each map task. Raise JobError if an input has no files, or one cannot be read."""
        examine = form_of_bytes if self.is_text else lambda *_: TextFormat()
        files = list[InputFile]()
        first_patterns = dict[str, str]()
        for pattern in self.patterns:
            with input_errors(pattern):
                paths = paths_matching(pattern, secret)
            for file in files_in(paths, secret, self.whole_files, self.encoding, examine):
                files.append(file)
                # Hadoop and mrjob would count the file twice, which is surely meant only if the user has repeated an input exactly.
                if (first := first_patterns.setdefault(file.path, pattern)) != pattern:
                    hint = "narrow one of them; to read a file twice, repeat its input exactly"
                    raise InputError(f"{file.path} is part of two inputs, {first} and {pattern}", hint=hint)
        # A mapper that skips a header relies on getting whole files. In Hadoop, users ask for few maps or long splits to ensure that.
        share_bytes = min(sum(map(_size, files)) // self.maps, HADOOP_BLOCK_BYTES) if self.maps else 0
        least_bytes = max(self.least_split_bytes, share_bytes)
        # This also gives each empty file a split, because a mapper may write output without reading anything.
        files = [_as_one_split(file) if _size(file) <= least_bytes * SPLIT_SLACK else file for file in files]
        if least_bytes > min(self.split_bytes, LEAST_BYTES):
            return tasks_of(files, 0, least_bytes)
        return tasks_of(files, slots, self.split_bytes)

    def _escaped(self, path: str) -> str:
        return re.sub(r"[{}]", r"\\\g<0>", super()._escaped(path))

    def _alternatives(self, pattern: str) -> list[str]:
        return list(without_braces(pattern))

    def _matches(self, name: str, part: str) -> bool:
        return name_matcher(part)(name)


def _size(file: InputFile) -> int:
    return sum(block.length for block in file.blocks)


def _as_one_split(file: InputFile) -> InputFile:
    """Return the description of a file that makes a single task read all of it."""
    hosts = file.blocks[0].hosts if file.blocks else ()
    return evolve(file, blocks=(BlockLocation(0, _size(file), hosts),), whole=True)
