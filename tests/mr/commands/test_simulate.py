"""`bloompy mr simulate`: files of jobs as people save them, the table, JSON and the picture."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path
from xml.etree import ElementTree

import pytest
from attrs import asdict

from bloompy_mr.commands.simulate import _CLUSTER
from bloompy_mr.errors import InputError
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, cdfs, read_jobs
from tests.campaigns.seeds import Seeds
from tests.mr.commands.test_commands import invoke

SVG = "{http://www.w3.org/2000/svg}"
SMALL = ("-q", "--trackers", 1, "--spread", 1, "--heartbeat-s", 10)


@pytest.fixture
def jobs(tmp_path: Path) -> Path:
    """On two slots the second job ends at 50 s if it comes last, and at 20 s if it shares them."""
    (path := tmp_path / "jobs.csv").write_text("submit_s,user,maps,map_s\n0,ann,8,10\n5,<b>&\x1b,1,10\n")
    return path


@pytest.mark.slow
def test_policies_are_compared_in_a_table_in_json_and_in_a_picture(jobs: Path, tmp_path: Path) -> None:
    words = ("simulate", jobs, *SMALL, "--no-speculation", "--versus", "fair")
    assert invoke(*words, "--seeds", 2, "--svg", tmp_path / "p.svg").output.splitlines() == [
        "group     policy                jobs  mean_s  by seed  median_s  p95_s  speculative",
        r"<b>&\x1b  fcfs, no speculation     1      45    45-45        45     45          0 %",
        r"<b>&\x1b  fair                     1      15    15-15        15     15          0 %",
        "ann       fcfs, no speculation     1      40    40-40        40     40          0 %",
        "ann       fair                     1      50    50-50        50     50          0 %",
    ]
    assert r"<b>&\x1b: 1 job" in [one.text for one in ElementTree.parse(tmp_path / "p.svg").iter(f"{SVG}text")]
    data = json.loads(invoke(*words, "--json").stdout)
    assert [one["mean_s"] for one in data["groups"]] == [45, 15, 40, 50]
    assert [(one["job"], one["took_s"]) for one in data["jobs"] if one["policy"] == "fair"] == [(1, 50), (2, 15)]


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_the_docs_have_the_table_and_picture_of_their_command(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The whole command takes two minutes, so the first case simulates only its first policy."""
    monkeypatch.chdir(Path(__file__).parents[3])
    page = Path("docs/scheduling.md").read_text(encoding="utf-8")
    (command,) = re.findall(r"```bash\nbloompy mr (simulate benchmarks/.*?)```", page, re.DOTALL)
    words = [*shlex.split(command.replace("\\\n", "")), "--svg", str(tmp_path / "drawn.svg")]
    for is_whole in seeds.cases([False, True]):
        if is_whole:
            assert f"```text\n{invoke(*words).stdout}```" in page
            assert (tmp_path / "drawn.svg").read_bytes() == Path("docs/policies.svg").read_bytes()
        else:
            table = invoke(*words[: words.index("--versus")], *words[-2:]).stdout.splitlines()
            assert len(table) == 4
            # The other policies have longer names, so the page has wider columns.
            assert {tuple(line.split()) for line in table} <= {tuple(line.split()) for line in page.splitlines()}


def test_a_line_of_the_picture_rises_at_each_duration() -> None:
    root = ElementTree.fromstring(cdfs({"maps": {"a": [40, 10, 10, 20], "empty": []}}).svg)
    ticks = {one.text: float(one.get("x", 0)) for one in root.iter(f"{SVG}text")}
    line = next(one.get("d", "") for one in root.iter(f"{SVG}path") if one.findtext(f"{SVG}title") == "a")
    steps = [(float(x), float(y)) for x, y in re.findall(r"H([\d.]+)V([\d.]+)", line)]
    assert steps == [(pytest.approx(ticks[s], abs=1), 160 * (1 - part)) for s, part in [("10", 0.5), ("20", 0.75), ("40", 1)]]


def test_the_options_have_the_defaults_of_python() -> None:
    assert {name[2:].replace("-", "_"): default for name, default, *_ in _CLUSTER} == asdict(SimulatedCluster())


@pytest.mark.parametrize(("words", "said"), [
    (["--versus", "fiar"], "--versus: 'fiar': there is no policy"),
    (["--versus", "fair --trackers 3"], "No such option"),
    (["--versus", "fair --locality-wait-s 3"], "add, for example, --far-cost"),
    (["--policy", "fcfs", "--policy=fair"], "write --policy fcfs --versus fair"),
    (["--policy", "fair", "--share", "anne=2"], "the user 'anne', who has no job"),
    (["--svg", "nowhere/p.svg"], "the directory nowhere does not exist"),
    (["--svg", "jobs.csv"], "would overwrite the jobs"),
])  # fmt: skip
def test_wrong_options_are_rejected(jobs: Path, words: list[str], said: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(jobs.parent)
    assert said in invoke("simulate", jobs, *words, status=2).output


@pytest.mark.parametrize("data", [
    b"submit_s,user,maps,map_s,reduces,reduce_s\n0,Zo\xc3\xab,1200,1.5,,\n7,bob,2,3,1,4",
    "Jobs of May\r\n\r\nSubmit s;User;Maps;Map s;Reduces;Reduce s\r\n0;Zoë;1.200;1,5;0;0\r\n;;;;;\r\n7;bob;2;3;1;4\r\n".encode("utf-16"),
    '\ufeff"maps","map_s","submit_s","user","note","reduces","reduce_s"\n"1,200",1.5,0," Zoë ","a\nb",0,0\n2.0,3,7,bob,,1,4\n'.encode(),
])  # fmt: skip
def test_jobs_are_read_as_spreadsheets_save_them(data: bytes, tmp_path: Path) -> None:
    (path := tmp_path / "jobs.txt").write_bytes(data)
    assert read_jobs(path) == [
        SimulatedJob(user="Zoë", maps=1200, map_s=1.5), SimulatedJob(submit_s=7, user="bob", maps=2, map_s=3, reduces=1, reduce_s=4)
    ]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(("text", "said"), [
    ("submit_s,maps,map_s\n0,1,1\n\n0,1,2 min\n", "jobs.csv, line 4: map_s is '2 min', but must be a number"),
    ("submit_s,maps,map_s\n0,1,1\n\n0,1.5,2\n", "jobs.csv, line 4: maps is 1.5\nhint: give a whole number of 1 or more"),
    ("submit_s,maps,map_s\n0,1e9,1\n", "line 2: the job has 1,000,000,000 tasks"),
    ("submit_s,maps,map_s\n-1,1,1\n", "line 2: submit_s is -1"),
    ("submit_s,maps,map_s\n0,1\n0,1,1\n", "line 2: has 2 fields, not 3"),
    ("submit_s,maps,map_s,reduces,reduce_s\n0,1,1,2,\n", "line 2: reduce_s is empty"),
    ("submit_s,maps,map_s,reduces\n0,1,1,2\n", "has no column 'reduce_s'"),
    ("submit_s,maps,map_s,usr\n0,1,1,ann\n", "has no column 'user', but 'usr'"),
    ("submit_s,maps,maps,map_s\n0,1,1,2\n", "several columns 'maps'"),
    ("submit_s;maps;map_s\n0;1;1.500\n", "map_s: 1.500 can be read in several ways"),
    ("0,1,1\n", "begin the file with a line such as"),
    ("submit_s,maps,map_s\n", "has no jobs"),
])  # fmt: skip
def test_a_wrong_file_is_rejected_with_its_place(text: str, said: str, tmp_path: Path) -> None:
    (path := tmp_path / "jobs.csv").write_text(text)
    with pytest.raises(InputError, match=re.escape(said)):
        read_jobs(path)
