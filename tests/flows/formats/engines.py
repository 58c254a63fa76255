"""Reads a data set with the readers of both engines, by rows and by columns, without compiling a flow."""

import pytest

from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.input_file_collections import found
from bloompy_mr.io.file_systems import LocalFiles
from tests.flows.harness import rows_of

pytest.importorskip("pyarrow")
reader_dispatch = pytest.importorskip("bloompy_mr.flows.columns.files.reader_dispatch")


def read_by_rows(data_set, split_bytes=1 << 20):
    return rows_of(data_set, split_bytes=split_bytes)


def read_by_columns(data_set, split_bytes=1 << 20):
    data = found(data_set, data_set.path, b"", split_bytes)
    kinds = reader_dispatch.kinds_of(data.reader, list)
    if not kinds:  # A run then reads by rows, too.
        return read_by_rows(data_set, split_bytes)
    wanted = {i: kinds[i] for i in range(len(data_set.data))}
    rows = []
    for placed in data.splits:
        for _, table in reader_dispatch.tables(data.reader, LocalFiles(), placed.split, wanted, Bad()):
            rows += zip(*(table.values(i, None) for i in wanted), strict=True)
    return rows


ENGINES = (read_by_rows, read_by_columns)
