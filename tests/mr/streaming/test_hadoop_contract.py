"""A job that was written for Hadoop Streaming or mrjob gives what it gave there, or says why not."""

from __future__ import annotations

import gzip
import os
import sys
import time
from io import StringIO
from pathlib import Path
from typing import Any

import pytest

from bloompy_mr import LocalCluster
from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import files_of
from bloompy_mr.io.input_patterns import paths_matching
from bloompy_mr.jobs import task_context
from bloompy_mr.mrjob import protocol
from bloompy_mr.mrjob.compat import jobconf_from_env
from bloompy_mr.mrjob.job import MRJob
from bloompy_mr.mrjob.step import MRStep
from bloompy_mr.mrjob.step_planner import planned
from bloompy_mr.streaming.external_command import command_of
from bloompy_mr.streaming.hadoop_properties import COMPARATOR, Properties
from bloompy_mr.streaming.key_fields import StreamingKeys, parts_of
from bloompy_mr.streaming.pipe_lines import PipeLineSplitter
from bloompy_mr.streaming.stderr_reports import StderrReporter
from tests.mr.common import SECRET, lines_of
from tests.mr.mrjob import real_mrjob, test_mrjob
from tests.mr.mrjob.test_mrjob import results, with_steps
from tests.mr.streaming import test_streaming
from tests.mr.streaming.test_streaming import Run, succeeded

in_mrjob = real_mrjob.in_mrjob
on_cluster = test_mrjob.on_cluster
streaming = test_streaming.streaming


# -- lines


@pytest.mark.parametrize("chunk_bytes", [1, 2, 3, 100])
@pytest.mark.parametrize(
    ("cr_ends_line", "expected"), [(True, [b"a", b"b", b"c", b"", b"", b"", b"d"]), (False, [b"a", b"b\rc\r", b"", b"\rd"])]
)
def test_line_ends_do_not_depend_on_the_chunks_of_a_pipe(chunk_bytes: int, cr_ends_line: bool, expected: list[bytes]) -> None:
    """The first list is what the LineReader of Hadoop 3.4.2 returns."""
    data = b"a\r\nb\rc\r\r\n\n\rd\r"
    splitter = PipeLineSplitter(cr_ends_line=cr_ends_line)
    chunks = [data[start : start + chunk_bytes] for start in range(0, len(data), chunk_bytes)]
    assert [line for chunk in [*chunks, b""] for line in splitter.add(chunk)] == expected


@pytest.mark.slow
def test_a_reducer_gets_lines_as_in_hadoop_and_writes_nothing_without_input(streaming: Run) -> None:
    Path("in").write_bytes(b"a\rb\r\n")
    mapper = """awk '{ printf "%s\\r\\n%s\\t%d\\r", $0, $0, NR }'"""
    reducer = """awk -F '\\t' '{ printf "%s,%s,%d\\r\\n", $1, $2, NF } END { if (!NR) print "nothing" }'"""
    succeeded(streaming("-input", "in", "-mapper", mapper, "-reducer", reducer, "-numReduceTasks", "3"))
    parts = [sorted(path.read_bytes().splitlines(keepends=True)) for path in sorted(Path("out").glob("part-*"))]
    assert parts == [[b"b,,2\n", b"b,2,2\n"], [], [b"a,,2\n", b"a,1,2\n"]]


@pytest.mark.parametrize("data", [b"working\n", b".", b"10 %\r"])
def test_anything_on_standard_error_is_progress(data: bytes) -> None:
    before = task_context.signs()
    StderrReporter(StringIO()).add(data)
    assert task_context.signs() > before


def test_backslashes_that_hadoop_and_a_shell_both_keep_are_accepted() -> None:
    words = command_of("mapper", r"""grep 'a\.b\\' "c\.d" my\ file""", as_hadoop=True).words
    assert words == ("grep", r"a\.b\\", r"c\.d", "my file")


# -- keys


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("", [1, 79, 80, 42, 49, 94, 53]),
        ("-k1,1", [0, 48, 49, 58, 58, 64, 1]),
        ("-k2,2 -k1,1", [0, 48, 49, 58, 35, 93, 95]),
        ("-k2", [0, 0, 0, 0, 55, 96, 52]),
        ("-k1.2,1.4", [0, 0, 0, 48, 78, 67, 78]),
        ("-k1,2.1", [0, 48, 49, 58, 63, 90, 78]),
    ],
)
def test_a_key_goes_to_the_same_reduce_task_as_in_hadoop(options: str, expected: list[int]) -> None:
    """The numbers come from the HashPartitioner and the KeyFieldBasedPartitioner of Hadoop 3.4.2."""
    keys = StreamingKeys(partitioned_by=parts_of(options, "options") if options else ())
    texts = ["", "0", "1", "rose", "Köln\t7", "a long key with many bytes\tx\ty", "ab\tcd\tef"]
    assert [keys.partition(text.encode(), 97) for text in texts] == expected


@pytest.mark.slow
def test_a_missing_number_sorts_before_negative_ones(streaming: Run) -> None:
    Path("in").write_text("a.1\nb\nc.-1\nd.x\n")
    properties = [f"{COMPARATOR}=KeyFieldBasedComparator", "map.output.key.field.separator=.", "mapred.text.key.comparator.options=-k2,2n"]
    succeeded(streaming("-input", "in", *(f"-D{text}" for text in properties)))
    assert lines_of(Path("out")) == ["b", "c.-1", "d.x", "a.1"]


# -- inputs


@pytest.mark.slow
@pytest.mark.parametrize("is_local", [True, False])
def test_globs_match_as_in_hadoop(is_local: bool, tmp_path: Path, request: pytest.FixtureRequest, caplog: pytest.LogCaptureFixture) -> None:
    base = str(tmp_path) if is_local else request.getfixturevalue("root") + "/hadoop-globs"
    files = files_of(base, SECRET)
    for name in ("a1", "b1", "c1", "_meta", "x{y}", "day1/part-00000", "day1/_SUCCESS", "day2/part-00000"):
        files.create(f"{base}/{name}").close()
    files.make_directory(f"{base}/day3")
    expected = {
        "{a,b,missing}1": ["a1", "b1"],
        "{a1,{a,c}?}": ["a1", "c1"],
        "[^a]1": ["b1", "c1"],
        "day*": ["day1", "day2"],
        "*/*": ["day1/part-00000", "day2/part-00000"],
        "{day2/*,a1}": ["day2/part-00000", "a1"],
        "*a*": ["a1", "day1", "day2"],
        "x{y}": ["x{y}"],
        r"x\{*": ["x{y}"],
    }
    matched = {pattern: [path.removeprefix(f"{base}/") for path in paths_matching(f"{base}/{pattern}", SECRET)] for pattern in expected}
    assert matched == expected
    warnings = [message for logger, _, message in caplog.record_tuples if logger == "bloompy_mr.input"]
    assert {message.partition(": skipped")[0] for message in warnings} == {f"{base}/day3", f"{base}/_meta"}


@pytest.mark.slow
def test_several_inputs_and_harmless_options(streaming: Run, tmp_path: Path) -> None:
    for name in ("a", "b", "c", "d"):
        Path(name).write_text(f"{name}\n")
    Path("empty").touch()
    inputs = ["-input", "a", "a", "{b,no},c", f"file:{tmp_path}/d", "empty", "-file", "a", "b"]
    options = ["-libjars", "x.jar", "-mapdebug", "x", "-background", "-jt", "local", "-fs", "local"]
    properties = ["-D", "stream.tmpdir=.", "-D", "stream.map.output=text", "-D", "mapred.input.dir.recursive=true"]
    said = succeeded(streaming(*inputs, *options, *properties, "-mapper", "sh -c 'echo $(cat - b)'"))
    assert lines_of(Path("out")) == ["a b", "a b", "b", "b b", "c b", "d b"]
    ignored = {line.partition(" has no effect")[0] for line in said.splitlines() if "has no effect" in line}
    assert ignored == {"-libjars", "-mapdebug", "-background", "stream.tmpdir"}


@pytest.mark.slow
@pytest.mark.parametrize("setting", ["mapred.map.tasks=1", "mapred.min.split.size=9223372036854775807"])
def test_a_mapper_can_ask_for_whole_files(streaming: Run, setting: str) -> None:
    Path("in").write_text(("x" * 999 + "\n") * 3000)
    succeeded(streaming("-input", "in", "-D", setting, "-mapper", "awk 'END { print NR }'"))
    assert lines_of(Path("out")) == ["3000"]


# -- the environment


@pytest.mark.slow
def test_a_command_finds_its_directories_in_variables(streaming: Run, tmp_path: Path) -> None:
    Path("in").write_text("x\n")
    script = "test -d $mapreduce_task_output_dir -a -w $job_local_dir && cat - $mapred_cache_localFiles; echo $mapred_output_dir $mapred_input_dir"
    succeeded(streaming("-input", "in", "-file", "in", "-mapper", f"sh -c '{script} $mapreduce_job_maps'", "-reducer", "NONE"))
    assert lines_of(Path("out")) == ["x", "x", f"file://{tmp_path}/out file://{tmp_path}/in 1"]


@pytest.mark.slow
def test_each_task_has_its_own_pwd_and_tmpdir(streaming: Run) -> None:
    """The mapper is not a shell, which would correct PWD by itself."""
    Path("a").write_text("a\n")
    Path("b").write_text("b\n")
    script = "import os; input(); print(os.path.samefile(os.environ['PWD'], '.'), os.listdir(os.environ['TMPDIR']), os.environ['TMPDIR'])"
    succeeded(streaming("-input", "a", "b", "-D", "mapred.max.split.size=2", "-mapper", f'{sys.executable} -S -c "{script}"'))
    first, second = lines_of(Path("out"))
    assert first.startswith("True [] /")
    assert second.startswith("True [] /")
    assert first != second


@pytest.mark.slow
def test_a_file_in_the_output_directory_of_a_task_is_not_lost_in_silence(streaming: Run, text: Path) -> None:
    result = streaming("-input", "text", "-mapper", "sh -c 'cat > ${mapreduce_task_output_dir:?}/extra'")
    assert result.exit_code == 1
    assert "wrote extra to mapreduce.task.output.dir" in result.output


def test_an_output_separator_may_be_empty_and_a_flag_that_hadoop_ignores_is_named() -> None:
    properties = Properties([(COMPARATOR, "KeyFieldBasedComparator"), ("mapred.text.key.comparator.options", "-rn"), ("joint", "")])
    properties.keys()
    assert properties.separator("joint", may_be_empty=True) == b""
    assert ["-rn, which Hadoop ignores" in remark for remark in properties.remarks()] == [True]


# -- mrjob


@pytest.mark.slow
@pytest.mark.usefixtures("on_cluster")
@pytest.mark.parametrize(
    ("jobconf", "expected"),
    [
        ({"stream.num.map.output.key.fields": 2}, [1, 10, 2, 3]),
        ({"stream.num.map.output.key.fields": 3}, [1, 10, 2, 3]),
        ({COMPARATOR: "KeyFieldBasedComparator", "mapred.text.key.comparator.options": "-k1,1 -k2,2nr"}, [10, 3, 2, 1]),
    ],
)
def test_sort_values_keeps_a_key_together_with_the_jobs_own_properties(jobconf: dict[str, Any], expected: list[int]) -> None:
    step = MRStep(mapper=lambda _, line: [(key, int(line)) for key in "ab"], reducer=lambda key, values: [(key, list(values))])
    job = with_steps(step, SORT_VALUES=True, JOBCONF={"mapreduce.job.reduces": 3, **jobconf})([])
    assert sorted(results(job.sandbox(stdin=[b"2", b"10", b"3", b"1"]))[0]) == [("a", expected), ("b", expected)]


def test_a_step_overrides_a_property_under_either_name() -> None:
    kind = with_steps(MRStep(reducer=print, jobconf={"mapreduce.job.reduces": 3}), JOBCONF={"mapreduce.job.reduces": 1})
    assert planned(kind(["-D", "mapred.reduce.tasks=2"]))[0].work.reduces == 3


class Streams(MRJob):
    OUTPUT_PROTOCOL = protocol.RawValueProtocol

    def mapper_raw(self, path, uri):
        import sent_module

        sys.stderr.write("reporter:counter:by,text,1\n")
        sys.stderr.write(b"reporter:counter:by,bytes,2\n")
        print("reporter:counter:by", "print", 3, sep=",", file=sys.stderr)
        print("reporter:counter:by,original,5", file=sys.__stderr__)  # A module may hold this stream since it was imported.
        self.stderr.write(b"reporter:counter:by,job,4")
        print("for the log")
        yield None, uri
        self.stdout.write(b"written\n")
        yield None, f"{sent_module.NAME} {time.localtime(0).tm_hour} {jobconf_from_env('stream.num.map.output.key.fields', 'unset')}"
        yield None, str(os.environ["PATH"].split(os.pathsep).index("/first") == 0 < os.environ["PATH"].count(os.pathsep))


@pytest.mark.slow
@pytest.mark.usefixtures("on_cluster")
def test_python_methods_have_the_streams_and_variables_of_mrjob(tmp_path: Path, cluster: LocalCluster) -> None:
    Path("in").touch()
    Path("library").mkdir()
    Path("library/sent_module.py").write_text("NAME = 'sent'")
    variables = [f"--cmdenv={text}" for text in ("PYTHONPATH=library", "TZ=EAST-3", "PATH=/first")]
    pairs, counters = results(Streams(["in", "--dirs", "library", *variables]))
    assert [value for _, value in pairs] == [f"{tmp_path.resolve()}/in\n", "written\n", "sent 3 unset\n", "True\n"]
    assert counters == [{"by": {"text": 1, "bytes": 2, "print": 3, "job": 4, "original": 5}}]
    logs = str(list(cluster.client.logs(max(job.jobid for job in cluster.client.jobs()))))
    assert "what a task prints goes to its log" in logs
    assert "for the log" in logs


def test_a_mapper_alone_reads_compressed_files_and_inputs_between_options(tmp_path: Path) -> None:
    (tmp_path / "a.gz").write_bytes(gzip.compress(b"a\n"))
    job = with_steps(MRStep(mapper=lambda _, line: [(line, 1)]))([str(tmp_path / "a.gz"), "--mapper", "-"]).sandbox(stdin=[b"b", b"c"])
    job.execute()
    assert job.stdout.getvalue() == b'"a"\t1\n"b"\t1\n"c"\t1\n'


def test_a_wrong_command_line_is_a_value_error_with_the_status_of_argparse() -> None:
    with pytest.raises(ValueError, match="unrecognized arguments: --nothing") as raised:
        MRJob(["--nothing"])
    assert isinstance(raised.value, SystemExit)
    assert raised.value.code == 2


@pytest.mark.slow
@real_mrjob.needs_mrjob
def test_every_option_of_mrjob_is_known(in_mrjob: real_mrjob.Evaluate) -> None:
    theirs = in_mrjob("set(mrjob.job.MRJob([]).arg_parser._option_string_actions)")
    assert theirs - MRJob([]).arg_parser._option_string_actions.keys() == set()


@pytest.mark.slow
@real_mrjob.needs_mrjob
@pytest.mark.parametrize("name", ["TextProtocol", "TextValueProtocol", "BytesProtocol", "BytesValueProtocol"])
def test_plain_protocols_read_lines_as_those_of_mrjob(name: str, in_mrjob: real_mrjob.Evaluate) -> None:
    ours = getattr(protocol, name)()
    lines = [b"", b"\t", b"key", b"key\t", b"a\tb\tc", b"\xc3\xb6\t\xc3\xb6", b"\xc3\xb6\t\xf6", b"\xf6\t\xc3\xb6"]
    assert list(map(ours.read, lines)) == in_mrjob(f"list(map(mrjob.protocol.{name}().read, lines))", lines=lines)


def test_a_method_that_tasks_would_not_call_is_rejected() -> None:
    with pytest.raises(JobError, match="overrides run_reducer"):
        with_steps(MRStep(reducer=print), run_reducer=print)([]).make_runner()
