"""Each pair of a job is one line of its output, which splits into the same key and value again. Any other pair is refused."""

import io
from itertools import product

import pytest

from bloompy_mr import Job
from bloompy_mr.errors import DataError
from bloompy_mr.examples import grep
from bloompy_mr.mrjob.protocol import BytesProtocol, TextProtocol, TextValueProtocol
from bloompy_mr.worker.output_pairs import write_pairs
from tests.mr.common import lines_of

TEXTS = ["ann", "", " ", '"', "a\tb", "\t", "a\nb", "end\n", "a\rb", "end\r", "a\r\nb", "a\N{LINE SEPARATOR}b", "a\\nb"]


def copy(key, line):
    yield line, 1


def written(job, pairs, name=None):
    """Return the text of the main output, or of the output `name`."""
    outputs = {None: io.BytesIO(), "named": io.BytesIO()}
    write_pairs(job, iter([(*pair, name) for pair in pairs]), outputs[None], outputs.get)
    return outputs[name].getvalue().decode()


def lines_in(text):
    """Split a text as `open` does, which ends a line at LF, CR LF and CR."""
    return [line.removesuffix("\n") for line in io.StringIO(text, newline=None)]


@pytest.mark.parametrize("name", [None, "named"])
def test_a_pair_is_read_back_or_refused(name):
    for key, value in product([*TEXTS, ("a\tb\n", 1), 5], [*TEXTS, ["a\nb"], None]):
        pairs = [("first", None), (key, value), ("last", 1)]
        line = str(key) if value is None else f"{key}\t{value}"
        keeps_key = value is None or line.split("\t")[0] == str(key)
        if keeps_key and lines_in(f"{line}\n") == [line]:
            assert lines_in(written(Job(map=copy), pairs, name)) == ["first", line, "last\t1"]
        else:
            with pytest.raises(DataError, match="contains a line break" if keeps_key else "contains a tab"):
                written(Job(map=copy), pairs, name)


@pytest.mark.parametrize("ending", ["", "\r"])
def test_a_format_of_ones_own_may_have_tabs_and_cr_lf_but_no_further_line(ending):
    job = Job(map=copy, output_format=lambda key, value: f"{key},{value}{ending}")
    for key in TEXTS:
        if "\n" in key or "\r" in key:
            with pytest.raises(DataError, match="contains a line break"):
                written(job, [(key, 1)])
        else:
            assert written(job, [(key, 1)]) == f"{key},1{ending}\n"


def test_grep_reports_lines_with_tabs_and_carriage_returns():
    assert written(grep.make("a"), [("a\tb", 2), ("a\rb", 1)]) == "a\tb\t2\na\\rb\t1\n"


def test_the_raw_pairs_of_mrjob_refuse_a_newline():
    for protocol, convert in ((TextProtocol(), str), (BytesProtocol(), str.encode)):
        for key, value in (("a\nb", "1"), ("a", "1\nb")):
            with pytest.raises(DataError, match="contains a line break"):
                protocol.write(convert(key), convert(value))
        assert protocol.write(convert("a\tb"), convert("1")) == b"a\tb\t1"  # A key can have several fields in Hadoop.
    assert TextValueProtocol().write(None, "a\nb") == b"a\nb"


@pytest.mark.slow
def test_the_format_from_the_hint_keeps_tabs_in_keys(cluster, tmp_path):
    with pytest.raises(DataError) as refused:
        written(Job(map=copy), [("a\tb", 1)])

    class Columns:
        output_format = eval(refused.value.hint.partition("output_format = ")[2])

        def map(self, offset, line):
            yield line, 1

    (tmp_path / "in.tsv").write_text("a\tb\n")
    cluster.client.run(Columns, str(tmp_path / "in.tsv"), str(tmp_path / "out"))
    assert lines_of(tmp_path / "out") == ["a\tb\t1"]
