"""`bloompy mr streaming`: other programs as mappers and reducers."""

from __future__ import annotations

import gzip
import os
import random
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO
from pathlib import Path

import psutil
import pytest
from click.testing import CliRunner, Result

from bloompy_mr import LocalCluster
from bloompy_mr.commands import mr
from bloompy_mr.errors import CommandFailed, JobError
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import task_context
from bloompy_mr.jobs.fetched_runs import FetchedRuns
from bloompy_mr.jobs.task_progress import TaskProgress
from bloompy_mr.jobs.work_interface import TaskContext
from bloompy_mr.streaming.external_command import command_of
from bloompy_mr.streaming.key_fields import KeyFields, StreamingKeys, parts_of
from bloompy_mr.streaming.map_reduce_tasks import StreamingWork
from bloompy_mr.worker import map_task
from tests.campaigns.seeds import Seeds
from tests.mr.common import MR, SECRET, TEXT, counts_of, lines_of, until

Run = Callable[..., Result]
WORDS = """awk '{ for (i = 1; i <= NF; i++) print $i "\\t1"; print "reporter:counter:Text,lines,1" > "/dev/stderr" }'"""
SUMS = """awk -F '\\t' 'NR > 1 && $1 "" != key { print key "\\t" sum; sum = 0 } { key = $1 ""; sum += $2 } END { if (NR) print key "\\t" sum }'"""


@pytest.fixture
def streaming(cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Run:
    """Runs the command on the cluster, in a directory of its own, with the output in `out`."""
    monkeypatch.chdir(tmp_path)
    variables = {"BLOOMPY_JOBTRACKER": cluster.address, "BLOOMPY_SECRET": SECRET.decode()}
    return lambda *given: CliRunner().invoke(mr, ["streaming", "--quiet", "-output", "out", *given], env=variables)


def succeeded(result: Result) -> str:
    assert result.exit_code == 0, result.output
    return result.output


# -- jobs


@pytest.mark.slow
def test_awk_counts_words(streaming: Run, text: Path) -> None:
    Path("more.gz").write_bytes(gzip.compress(TEXT.encode()))
    commands = ["-mapper", WORDS, "-combiner", SUMS, "-reducer", SUMS, "-numReduceTasks", "2"]
    said = succeeded(streaming("-D", "mapred.job.name=words", "-input", "text", "-input", "more.gz", *commands))
    assert counts_of(Path("out")) == Counter(TEXT.split() * 2)
    assert said.startswith("words: 2 maps, 2 reduces")
    assert "Text, lines: 1,600" in said


def test_bytes_pass_unchanged_and_keys_sort_by_them(streaming: Run) -> None:
    lines = [b"\xff\xfe\x00\tx", b"b\ta\x0cb\t\t", b"", b"B", b"\xc3\xa4\t", b"10\t\xe4", b"9", b"a b", b"a\t2"]
    Path("in").write_bytes(b"\xef\xbb\xbfwindows\r\n" + b"\n".join(lines))
    succeeded(streaming("-input", "in", "-mapper", "cat", "-reducer", "sh -c 'cat; exit 2'", "-D", "stream.non.zero.exit.is.failure=false"))
    expected = sorted([*lines, b"windows"], key=lambda line: line.partition(b"\t")[0])
    # As in Hadoop, the reducer gets a tab after a key without a value.
    assert Path("out/part-00000").read_bytes() == b"".join(line + (b"\n" if b"\t" in line else b"\t\n") for line in expected)


@pytest.mark.slow
def test_fields_of_keys_partition_and_sort(streaming: Run) -> None:
    Path("in").write_text("".join(f"{user}.{time}.page.html\n" for time in (9, 100, 20) for user in "abcdefgh"))
    properties = [
        "stream.map.output.field.separator=.", "stream.num.map.output.key.fields=2", "map.output.key.field.separator=.",
        "mapreduce.partition.keypartitioner.options=-k1,1", "mapreduce.partition.keycomparator.options=-k1,1 -k2,2nr",
        "mapreduce.job.output.key.comparator.class=org.apache.hadoop.mapreduce.lib.partition.KeyFieldBasedComparator",
        "mapreduce.job.reduces=2", "mapreduce.output.textoutputformat.separator=,",
    ]  # fmt: skip
    partitioner = ["-partitioner", "org.apache.hadoop.mapred.lib.KeyFieldBasedPartitioner"]
    assert "no effect" not in succeeded(streaming("-input", "in", *partitioner, *(f"-D{one}" for one in properties)))
    parts = [path.read_text().splitlines() for path in sorted(Path("out").glob("part-*"))]
    users = [sorted({line[0] for line in part}) for part in parts]
    assert all(users)
    assert sorted(users[0] + users[1]) == list("abcdefgh")
    assert parts == [[f"{user}.{time},page.html" for user in some for time in (100, 20, 9)] for some in users]


@pytest.mark.slow
def test_a_command_has_its_files_and_variables(streaming: Run, tmp_path: Path) -> None:
    Path("map.sh").write_text('#!/bin/sh\nmkdir "own$(cat)"; echo $(cat alias lib/x) $GREETING $my_setting $map_input_file $mapreduce_task_ismap\n')
    Path("lib").mkdir()
    Path("lib/x").write_text("within")
    Path("side").write_text("beside\n")
    for name in "abcdefghi":  # more files than tasks
        Path(f"{name}.in").write_text(name)
    given = ["-file", "map.sh", "-files", "side#alias,lib", "-cmdenv", "GREETING=a=b", "-D", "my.setting=3", "-D", "mapreduce.map.memory.mb=1"]
    said = succeeded(streaming("-input", "*.in", "-mapper", "map.sh", "-reducer", "NONE", "-combiner", "false", *given))
    assert sorted(lines_of(Path("out"))) == [f"beside within a=b 3 file://{tmp_path.resolve()}/{name}.in true" for name in "abcdefghi"]
    assert "mapreduce.map.memory.mb has no effect" in said
    assert "the combiner `false` does not run" in said


@pytest.mark.slow
def test_a_command_knows_which_attempt_it_is(streaming: Run, cluster: LocalCluster, text: Path) -> None:
    second = "sh -c 'cat > /dev/null; echo $mapreduce_task_attempt_id | grep -v _0$'"  # the first attempt fails
    succeeded(streaming("-input", "text", "-mapper", second, "-numReduceTasks", "0"))
    (line,) = lines_of(Path("out"))
    assert line.startswith(f"attempt_bloompy_{max(job.jobid for job in cluster.client.jobs()):04}_m_000000_")


@pytest.mark.slow
def test_the_error_of_a_job_shows_the_command_its_input_and_what_it_said(streaming: Run, text: Path) -> None:
    result = streaming("-input", "text", "-mapper", "sh -c 'echo no $((6 * 7)) here >&2; exit 3'")
    assert result.exit_code == 1
    assert all(part in result.output for part in ("the mapper `sh -c", "ended with status 3", "no 42 here", str(text.resolve())))
    assert not Path("out").exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("given", "said"),
    [
        (["-maper", "cat"], "-mapper"),
        (["-mapper", "cut -f 1 | sort"], "write sh -c 'cut -f 1 | sort'"),
        (["-mapper", "tr x \\t"], "outside of quotes"),
        (["-mapper", "grep a\\.b"], "Hadoop keeps the backslash"),
        (["-mapper", 'grep "a\\\\b"'], "Hadoop keeps the backslash"),
        (["-D", "stream.map.output=typedbytes"], "does not support the property stream.map.output"),
        (["-D", "mapred.reducer.class=Sum"], "does not support the property mapred.reducer.class"),
        (["-dfs", "host:8020"], "fs://HOST:PORT/PATH"),
        (["-input", "{no,none}*"], "there is no file at '{no,none}*'"),
        (["-mapper", "awk '{"], "check its quotes"),
        (["-mapper", " "], "empty command"),
        (["-reducer", "aggregate"], "Java class"),
        (["-partitioner", "my.Partitioner"], "Java class my.Partitioner"),
        (["-inputformat", "SequenceFileInputFormat"], "does not support -inputformat"),
        (["-archives", "a.zip"], "unpack the archive"),
        (["-D", "stream.num.map.output.key.field=2"], "or use stream.num.map.output.key.fields"),
        (["-D", "mapreduce.job.reduces=two"], "use a whole number"),
        (["-D", "name"], "write -D NAME=VALUE"),
        (["-file", "missing"], "missing cannot be read"),
        (["-input", "hdfs://host/path"], "fs://HOST:PORT/PATH"),
        (["-input", "wide"], "iconv -f utf-16"),
        (["-cmdenv", "A=1 B=2"], "repeat -cmdenv"),
        (["-D", "mapreduce.partition.keycomparator.options=-k1n"], "without its comparator"),
        (["-D", "mapreduce.partition.keypartitioner.options=-k1"], "without its partitioner"),
    ],
)
def test_what_cannot_run_is_rejected_with_a_remedy(streaming: Run, text: Path, given: list[str], said: str) -> None:
    Path("wide").write_text(TEXT, encoding="utf-16")
    result = streaming("-input", "text", *given)
    assert result.exit_code
    assert said in result.output


@pytest.mark.slow
def test_a_job_runs_on_this_machine_without_a_cluster(text: Path) -> None:
    command = [*MR, "streaming", "-input", text, "-output", text.parent / "out", "-mapper", WORDS, "-reducer", SUMS]
    subprocess.run(command, check=True, capture_output=True)
    assert counts_of(text.parent / "out") == Counter(TEXT.split())


# -- commands


def run(text: str, lines: list[bytes]) -> list[bytes]:
    return list(command_of("mapper", text)(iter(lines)))


def test_no_pipe_waits_for_another(capsys: pytest.CaptureFixture[str]) -> None:
    lines = [b"x" * 300_000, *[b"y" * 100] * 3000]
    assert run("sh -c 'head -c 200000 /dev/zero >&2; cat; printf last'", lines) == [*lines, b"last"]
    assert len(capsys.readouterr().err) == 200_001


@pytest.mark.slow
@pytest.mark.parametrize("lines", [1, 100_000])
@pytest.mark.parametrize("text", ["true", "sh -c 'exec <&- >&- 2>&-; sleep 0.05'"])
def test_a_command_that_leaves_input_unread_fails(text: str, lines: int) -> None:
    with pytest.raises(CommandFailed, match="ended before it had read all its input"):
        run(text, [b"line"] * lines)
    assert run(text, []) == []


@pytest.mark.parametrize(
    ("text", "said"),
    [("missing", "install missing"), ("plain", "#!/bin/sh"), ("windows", "not CR LF"), ("grep x", "nothing matches"), ("sh -c 'kill $$'", "signal 15")],
)
def test_a_command_that_fails_says_why(text: str, said: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name, content in (("plain", b"cat\n"), ("windows", b"#!/bin/sh\r\ncat\r\n")):
        Path(name).write_bytes(content)
        Path(name).chmod(0o755)
    with pytest.raises(CommandFailed) as raised:
        run(text, [b"a"])
    assert said in f"{raised.value} {raised.value.hint}"


def test_a_command_reports_counters_and_its_status(capsys: pytest.CaptureFixture[str]) -> None:
    task_context.forget()
    reports = [b"reporter:counter:a,b,2", b"reporter:counter:a,b,-5", b"reporter:status:half", b"reporter:counter:a,1", b"other"]
    assert run("sh -c 'cat >&2'", reports) == []
    assert task_context.taken() == {"a, b": -3}
    status, wrong, other = capsys.readouterr().err.splitlines()
    assert (status, other) == ("status: half", "other")
    assert "not understood" in wrong


def is_gone(pid: int) -> bool:
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_the_children_of_a_command_end_when_its_task_fails() -> None:
    lines = command_of("mapper", "sh -c 'sleep 1000 & echo $!; wait'")(iter([]))
    child = int(next(lines))
    assert not is_gone(child)
    lines.close()
    until(lambda: is_gone(child))


def test_the_children_of_a_command_end_when_its_task_is_killed(streaming: Run, cluster: LocalCluster, text: Path) -> None:
    noted = text.with_name("child")
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(streaming, "-input", "text", "-mapper", f"sh -c 'sleep 1000 & echo $! >> {noted}; wait'")
        until(lambda: noted.exists() and noted.read_text())
        cluster.client.kill(max(job.jobid for job in cluster.client.jobs()))
        assert "KILLED" in result.result().output
    until(lambda: all(is_gone(int(pid)) for pid in noted.read_text().split()))


# -- keys


@pytest.mark.slow
@pytest.mark.campaign(size=1)
@pytest.mark.skipif(not shutil.which("sort") or sys.platform != "linux", reason="needs GNU sort")
@pytest.mark.parametrize("options", ["-k2,2", "-k2,2n", "-k2,2nr -k1,1r", "-k2r", "-k1.2,1.3 -k3n", "-k3,3r -k2.2", "-k1.2,1.6r", "-k1,2.5r"])
def test_keys_sort_as_with_sort(options: str, seeds: Seeds) -> None:
    words = [b"abc", b"abcd", b"ab\0", b"\xffab", b"-12", b"1.50", b"010", b"-.25", b"9" * 25, b"-0.0", b"3xy"]
    keys = StreamingKeys(separator=b":", sorted_by=parts_of(options, "options"))
    for seed in seeds:
        draw = random.Random(f"{options} {seed}")
        lines = [b":".join(draw.choices(words, k=3)) for _ in range(300)]
        peer = subprocess.run(["sort", "-t:", *options.split()], input=b"\n".join(lines), env={**os.environ, "LC_ALL": "C"}, capture_output=True)
        assert list(keys.in_order(lines)) == peer.stdout.split(b"\n")[:-1]


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "-k1,1nr -k2,2r"])
def test_lines_keep_their_order_when_map_tasks_spill(options: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "environ", {})
    monkeypatch.setattr(map_task, "BUFFERED_VALUES", 100)
    spills, spill = [], map_task.MapOutputBuffer.spill
    monkeypatch.setattr(map_task.MapOutputBuffer, "spill", lambda self: spills.append(spill(self)))
    draw = random.Random(1)
    lines = [b"%d.5\t%c\t%0200d" % (draw.randrange(-20, 20), draw.choice(b"ab"), draw.randrange(99)) for _ in range(3000)]
    size = (tmp_path / "in").write_bytes(b"\n".join(lines))
    keys = StreamingKeys(KeyFields(count=2), sorted_by=parts_of(options, "options") if options else (), sort_values=True)
    work, shuffled, out = StreamingWork(name="sort", keys=keys), FetchedRuns(tmp_path), BytesIO()
    for number, split in enumerate([Split(str(tmp_path / "in"), 0, size - 999), Split(str(tmp_path / "in"), size - 999, 999)]):
        work.map(split, tmp_path / f"map-{number}", TaskContext(number, 1, tmp_path / f"task-{number}", TaskProgress()))
        shuffled.add_local(tmp_path / f"map-{number}", 0)
    work.reduce(shuffled, out, TaskContext(0, 1, tmp_path / "reduce", TaskProgress()))
    assert len(spills) > 1
    assert out.getvalue().splitlines() == list(keys.in_order(lines))


def test_flags_without_a_field_hold_for_the_fields_that_have_none() -> None:
    assert [part.flags for part in parts_of("-n -k1,1r -k2 -r", "options")] == ["r", "nr"]
    assert list(StreamingKeys(sorted_by=parts_of("-nr", "options")).in_order([b"9", b"10", b"x"])) == [b"10", b"9", b"x"]


@pytest.mark.parametrize("options", ["-k0", "-k2,1", "-k1,1f", "k1", "-k1.0"])
def test_wrong_options_of_keys_are_rejected(options: str) -> None:
    with pytest.raises(JobError, match="the.property cannot be"):
        parts_of(options, "the.property")


@pytest.mark.slow
def test_a_line_with_too_few_fields_is_all_key() -> None:
    split = [KeyFields(b"::", 2).split(line, b"\t") for line in (b"a", b"a::b", b"a::b::", b"a::b::c::d")]
    assert split == [(b"a", b""), (b"a::b", b""), (b"a::b", b"\t"), (b"a::b", b"\tc::d")]
