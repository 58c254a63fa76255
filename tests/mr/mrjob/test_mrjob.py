"""Jobs that were written for mrjob. `test_examples.py` compares whole jobs with mrjob itself."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from io import BytesIO
from pathlib import Path
from typing import Any

import pytest

from bloompy_mr import LocalCluster
from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import files_of
from bloompy_mr.mrjob import protocol
from bloompy_mr.mrjob.compat import jobconf_from_dict, jobconf_from_env
from bloompy_mr.mrjob.job import MRJob
from bloompy_mr.mrjob.step import JarStep, MRStep, StepFailedException
from bloompy_mr.mrjob.util import file_ext, to_lines
from tests.mr.common import SECRET, TEXT
from tests.mr.mrjob import real_mrjob

in_mrjob = real_mrjob.in_mrjob


@pytest.fixture
def on_cluster(cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("BLOOMPY_JOBTRACKER", cluster.address)
    monkeypatch.setenv("BLOOMPY_SECRET", SECRET.decode())


def results(job: MRJob) -> tuple[list[tuple[Any, Any]], list[Any]]:
    with job.make_runner() as runner:
        runner.run()
        return list(job.parse_output(runner.cat_output())), runner.counters()


def with_steps(*steps: Any, **attributes: Any) -> type[MRJob]:
    return type("Made", (MRJob,), {"steps": lambda self: list(steps), "__module__": __name__, **attributes})


class Word:
    def __init__(self, text: str) -> None:
        self.text = text


class Ranking(MRJob):
    INTERNAL_PROTOCOL = protocol.PickleProtocol

    def configure_args(self):
        super().configure_args()
        self.add_passthru_arg("--top", type=int)
        self.add_file_arg("--stop")

    def dirs(self):
        return ["library#helpers"]

    def files(self):
        return ["library/stop"]

    def begin(self):
        from helpers.case import folded

        self.folded, self.stop = folded, Path(self.options.stop).read_text().split() + Path("stop").read_text().split()

    def words(self, _, line):
        self.increment_counter("text, all", "lines")
        return [(self.folded(word), 1) for word in line.split() if word not in self.stop]

    def add(self, word, counts):
        yield word, sum(counts)

    def total(self, word, counts):
        yield None, (sum(counts), Word(word))

    def best(self, _, totals):
        self.set_status("ranking")
        for count, word in sorted(totals, key=lambda total: (-total[0], total[1].text))[: self.options.top]:
            yield word.text, count

    def end(self):
        yield jobconf_from_env("my.step"), os.environ["UNIT"]

    def steps(self):
        first = MRStep(mapper_init=self.begin, mapper=self.words, combiner=self.add, reducer=self.total, jobconf={"mapred.reduce.tasks": 2})
        return [first, MRStep(reducer=self.best, reducer_final=self.end, jobconf={"my.step": True})]


@pytest.mark.slow
@pytest.mark.usefixtures("on_cluster")
def test_steps_with_options_files_counters_and_pickled_objects(tmp_path: Path) -> None:
    Path("library").mkdir()
    Path("library/case.py").write_text("folded = str.upper")
    Path("library/stop").write_text("a")
    Path("stop").write_text("is")
    job = Ranking(["--top", "2", "--stop", str(tmp_path / "stop"), "--cmdenv", "UNIT=words"]).sandbox(stdin=BytesIO(TEXT.encode()))
    assert results(job) == ([("ROSE", 600), ("12", 400), ("true", "words")], [{"text; all": {"lines": 800}}, {}])
    assert sorted(os.listdir()) == ["library", "stop"], "the temporary files are gone"


@pytest.mark.slow
@pytest.mark.usefixtures("on_cluster")
def test_commands_and_filters_and_sorted_values() -> None:
    Path("in").write_text("b 2\nskip 1\na 3\nb 1\nb 1\n")
    first = MRStep(mapper_pre_filter="grep -v skip | cat", mapper=lambda _, line: [line.split()], combiner_cmd="uniq", reducer_cmd=["sed", "s/a/c/"])
    second = MRStep(reducer_pre_filter="grep b", reducer=lambda key, values: [(key, "".join(values))], jobconf={"mapreduce.job.reduces": 2})
    assert results(with_steps(first, second, SORT_VALUES=True)(["in"]))[0] == [("b", "12")]


@pytest.mark.slow
@pytest.mark.usefixtures("on_cluster")
def test_whole_files_from_a_file_system_into_a_directory_there(root: str) -> None:
    files = files_of(root, SECRET)
    contents = {f"{root}/raw/in/archive": b"PK\x03\x04\r\n\xff", f"{root}/raw/in/empty": b""}
    for path, content in contents.items():
        with files.create(path) as file:
            file.write(content)
    kind = with_steps(MRStep(mapper_raw=lambda path, uri: [(uri, Path(path).read_bytes())]), OUTPUT_PROTOCOL=protocol.ReprProtocol)
    assert dict(results(kind([f"{root}/raw/in", "-o", f"{root}/raw/out"]))[0]) == contents
    assert sorted(files.names(f"{root}/raw")) == ["in", "out"]


@pytest.mark.slow
@pytest.mark.usefixtures("on_cluster")
def test_a_mapper_runs_for_empty_input_and_the_script_prints_its_output() -> None:
    job = with_steps(MRStep(mapper_final=lambda: [("lines", 0)]))(["-q"]).sandbox()
    job.execute()
    assert job.stdout.getvalue() == b'"lines"\t0\n'


@pytest.mark.slow
@pytest.mark.usefixtures("on_cluster")
def test_a_failed_step_shows_the_code_and_the_record(text: Path) -> None:
    with pytest.raises(StepFailedException, match="step 1 of 1 failed") as raised:
        results(with_steps(MRStep(mapper=lambda _, line: [(line, 1 / len(line))]))(["text"]))
    assert all(part in str(raised.value) for part in ("1 / len(line)", "ZeroDivisionError", "record: None, ''", str(text.resolve())))


@pytest.mark.usefixtures("on_cluster")
def test_a_used_output_directory_is_rejected_before_the_first_step(text: Path, cluster: LocalCluster) -> None:
    Path("out").mkdir()
    Path("out/_SUCCESS").touch()
    before, job = len(cluster.client.jobs()), with_steps(MRStep(mapper_cmd="cat"), MRStep(mapper_cmd="cat"))(["text", "-o", "out"]).sandbox()
    with pytest.raises(SystemExit, match="1"):
        job.execute()
    assert b"already contains output" in job.stderr.getvalue()
    assert len(cluster.client.jobs()) == before


SCRIPT = """
from bloompy_mr.mrjob.job import MRJob

class Count(MRJob):
    def mapper(self, _, line):
        for word in line.split():
            yield word, 1

    def reducer(self, word, counts):
        yield word, sum(counts)

if __name__ == "__main__":
    Count.run()
"""


@pytest.mark.slow
def test_a_script_runs_on_this_machine_from_standard_input(tmp_path: Path) -> None:
    (tmp_path / "count.py").write_text(SCRIPT)
    variables = {**os.environ, "TMPDIR": str(tmp_path)}
    done = subprocess.run([sys.executable, tmp_path / "count.py"], input=TEXT.encode(), env=variables, capture_output=True, check=True)
    assert dict(MRJob([]).parse_output([done.stdout])) == Counter(TEXT.split())
    assert os.listdir(tmp_path) == ["count.py"]


# -- without a cluster


def test_settings_without_effect_are_reported(caplog: pytest.LogCaptureFixture) -> None:
    kind = with_steps(MRStep(mapper_cmd="cat"), LIBJARS=["a.jar"], HADOOP_OUTPUT_FORMAT="my.Format", JOBCONF={"mapreduce.map.memory.mb": 1})
    kind(["-r", "emr", "--region", "here", "--pool-clusters", "--no-conf"]).make_runner()
    said = ["-r emr", "--region", "--pool-clusters", "HADOOP_OUTPUT_FORMAT", "LIBJARS", "mapreduce.map.memory.mb"]
    assert [message.partition(" has no effect")[0] for message in caplog.messages] == said


@pytest.mark.parametrize(
    ("kind", "said"),
    [
        (MRJob, "has no steps"),
        (with_steps(object()), "is a builtins.object"),
        (with_steps(MRStep(mapper_cmd="cat"), MRStep(mapper_raw=print)), "step 2 of Made has mapper_raw"),
        (with_steps(MRStep(mapper_cmd="cat | cat")), "no shell runs it"),
        (with_steps(MRStep(mapper_cmd="cat"), ARCHIVES=["a.zip"]), "has ARCHIVES"),
        (with_steps(MRStep(mapper_cmd="cat"), FILES="a"), "must be a list"),
        (with_steps(MRStep(mapper_cmd="cat"), HADOOP_INPUT_FORMAT="my.Format"), "cannot run my.Format"),
        (with_steps(MRStep(mapper_cmd="cat"), PARTITIONER="my.Partitioner"), "Java class my.Partitioner"),
        (with_steps(MRStep(reducer=print, jobconf={"mapred.reduce.tasks": 0})), "has a reducer, but"),
        (type("Sparkling", (MRJob,), {"spark": print}), "is a Spark job"),
        (type("Java", (MRJob,), {"steps": lambda self: [JarStep("a.jar")]}), "cannot run a JarStep"),
    ],
)
def test_what_cannot_run_is_rejected(kind: type[MRJob], said: str) -> None:
    with pytest.raises(JobError, match=said):
        kind([]).make_runner()


def test_an_option_that_cannot_work_is_rejected(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        MRJob(["--setup", "make"])
    assert "bloompy does not support --setup: install" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("parts", "said"),
    [({}, "empty"), ({"maper": print}, "did you mean mapper"), ({"mapper": "cat"}, "a function"), ({"reducer_cmd": "cat", "reducer_init": print}, "both")],
)
def test_a_wrong_step_is_rejected(parts: dict[str, Any], said: str) -> None:
    with pytest.raises((TypeError, ValueError), match=said):
        MRStep(**parts)


def test_a_part_of_a_step_runs_alone() -> None:
    class Count(MRJob):
        def reducer(self, word, counts):
            self.increment_counter("a", "b")
            yield word, sum(counts)

    job = Count(["--reducer"]).sandbox(stdin=[b'["a"]\t1\r\n', b'["a"]\t2\n', b"null\t5"])
    job.execute()
    assert (job.stdout.getvalue(), job.stderr.getvalue()) == (b'["a"]\t3\nnull\t5\n', b"reporter:counter:a,b,1\n" * 2)
    assert list(job.reduce_pairs([("a", 1), ("a", 1)])) == [("a", 2)]


@pytest.mark.parametrize(("yielded", "said"), [("ab", "not a pair"), ((1, 2, 3), "not a pair"), ((1, {2}), "JSONProtocol cannot write the key 1")])
def test_what_a_mapper_cannot_yield_is_named(yielded: Any, said: str) -> None:
    with pytest.raises(Exception, match=said):
        with_steps(MRStep(mapper=lambda *_: [yielded]))([]).sandbox(stdin=[b"line\n"]).run_mapper()


VALUES = {"JSON": [None, 0, -1, 10, True, 1.5, "ä\t\n", [1, {"a": []}]], "Text": ["ä", ""], "Bytes": [b"\xff", b""]}
VALUES["Repr"] = VALUES["Pickle"] = [*VALUES["JSON"], (1, b"\\\xff\n"), {1, 2}]


@pytest.mark.slow
@real_mrjob.needs_mrjob
@pytest.mark.parametrize("name", [f"{kind}{value}Protocol" for kind in VALUES for value in ("", "Value")])
def test_a_protocol_writes_and_reads_as_that_of_mrjob(name: str, in_mrjob: real_mrjob.Evaluate) -> None:
    ours = getattr(protocol, name)()
    for value in VALUES[name.removesuffix("Protocol").removesuffix("Value")]:
        line = ours.write(value, value)
        their_pair = in_mrjob(f"mrjob.protocol.{name}().read(line)", line=line)
        their_line = in_mrjob(f"mrjob.protocol.{name}().write(value, value)", value=value)
        assert ours.read(line) == their_pair == ours.read(their_line) == (None if "Value" in name else value, value)


@pytest.mark.slow
def test_small_functions() -> None:
    assert list(to_lines([b"a", b"b\nc\n\nd", b"", b"e"])) == [b"ab\n", b"c\n", b"\n", b"d", b"e"]
    assert [file_ext(name) for name in ("a.txt.gz", ".hidden", "plain")] == [".txt.gz", "", ""]
    assert jobconf_from_dict({"map.input.file": "a"}, "mapreduce.map.input.file") == "a"
    assert protocol.RawValueProtocol().read(b"K\xf6ln") == (None, "Köln")
