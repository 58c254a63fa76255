"""The output of a simulated cluster has names for servers and labels for random ids, and questions accept both."""

from __future__ import annotations

import html
import re

import pytest

from bloompy.base.display_names import DisplayNames
from bloompy.engine.provenance.answers import value_text
from bloompy.errors import BloomError, UsageError
from bloompy.sim import Simulation
from bloompy.testing import run_once
from bloompy_fs import AsyncClient, LocalCluster
from bloompy_fs.boom import BoomNameNode

USERS_HASH = "0123456789abcdef" * 2


def raw_values(text):
    """Return the simulated addresses and the long words of hex digits in a text, except the user's hash and what a cut leaves of it."""
    found = re.findall(r"127\.\d+\.\d+\.\d+:\d+|(?=\d*[a-f])[0-9a-f]{12,}", html.unescape(text))
    return {value for value in found if value not in USERS_HASH}


def whole_text(error):
    return "\n".join([str(error), repr(error), *getattr(error, "__notes__", ())])


@pytest.fixture(scope="module")
def sim():
    """Two clients have each created a directory, and one has uploaded a file."""
    sim = Simulation()
    with LocalCluster(1, program=BoomNameNode, sim=sim) as cluster, cluster.client(replication=1) as ann, cluster.client() as ben:
        ann.mkdir(f"/{USERS_HASH}")
        ben.mkdir("/namenode")
        ann.put(b"text", "/f")
    return sim


@pytest.mark.slow
def test_only_the_users_hash_is_shown_in_full(sim):
    answer = sim.why("namenode", "file", (..., ..., USERS_HASH, ..., ..., ..., ...))
    picture = sim.picture(limit=500)
    for text in (str(answer), answer._repr_html_(), str(sim.trace), picture.svg(), picture.text(400, note_lines=None), sim._repr_html_()):
        assert "session#" in text
        assert not raw_values(text)
    assert USERS_HASH in str(answer)


@pytest.mark.slow
def test_each_shown_row_can_be_asked_about(sim):
    """The question is the printed row, with quotes around its labels. The answer must be about the row that the trace has."""
    ticks = [event.tick for event in sim.trace if event.tick and event.node == sim["namenode"].address]
    asked = set()
    for name in ("request", "to_mkdir", "file", "hb_chunk", "heartbeat"):
        rows = [row for tick in ticks for row in tick.inserted.get(name, ())]
        for row in rows[-4:]:
            shown = re.sub(r"(?<=[ (])[a-z]+#\d+", r"'\g<0>'", sim.trace.names.text(repr(tuple(row))))
            assert not raw_values(shown)
            assert sim.why("namenode", name, eval(shown)).root.row == tuple(row)
            asked.add(name)
    assert len(asked) >= 4


def test_labels_differ_and_lead_to_the_full_values(sim):
    requests = [row for event in sim.trace for row in event.rows.get("request", ())]
    sessions = {row[2] for row in requests}
    labels = set(re.findall(r"session#\d+", str(sim.trace)))
    assert len(sessions) >= 2
    assert {sim.full_value(label) for label in labels} == sessions
    assert len(labels) == len(sessions)
    assert sim.full_value("namenode") == sim["namenode"].address
    for unknown in ("session#99", "nobody", 1):
        with pytest.raises(UsageError):
            sim.full_value(unknown)


@pytest.mark.parametrize("question", [("namenod", "file", 1), ("clients", "file", 1), ("namenode", "file", 999), ("namenode", "fil", 1)])
def test_the_errors_of_questions_have_names(sim, question):
    with pytest.raises(BloomError) as caught:
        sim.why(*question)
    assert not raw_values(whole_text(caught.value))


def test_the_errors_of_nodes_and_clients_have_names():
    sim = Simulation()

    async def list_root():
        async with AsyncClient(cluster.namenode, cluster.secret, timeout_s=0.2) as client:
            with pytest.raises(TimeoutError) as caught:
                await client.ls("/")
            errors.append(caught.value)

    errors = []
    with LocalCluster(1, program=BoomNameNode, sim=sim) as cluster, cluster.client(timeout_s=0.2) as client:
        node = sim["namenode"]
        node.crash()
        for call in (lambda: node.file, node.crash, lambda: client.ls("/")):
            with pytest.raises((BloomError, OSError)) as caught:
                call()
            errors.append(caught.value)
        sim.run_until(sim.spawn(list_root).done)
    assert len(errors) == 4
    for error in errors:
        assert "namenode" in str(error)
        assert not raw_values(whole_text(error))


@pytest.mark.slow
def test_a_report_has_labels_and_keeps_the_users_hash():
    def test(sim):
        with LocalCluster(1, program=BoomNameNode, sim=sim) as cluster, cluster.client() as client:
            client.mkdir(f"/{USERS_HASH}")
            assert len(sim["namenode"].file) == 1

    report = run_once(test)._repr_html_()
    assert "session#" in report
    assert USERS_HASH in report
    assert not raw_values(report)


def test_only_whole_known_ids_get_labels():
    first, second = "a" * 31 + "1", "a" * 31 + "2"
    names = DisplayNames()
    for value in (first, second, first):
        names.add_id("session", value)
    unchanged = [first + "0", "0" + first, first[:-1], USERS_HASH, "session#1"]
    assert names.text(repr([first, second, f"/.{first}.part", *unchanged])) == f"[session#1, session#2, '/.session#1.part', {repr(unchanged)[1:]}"
    with names.in_use():
        assert value_text(["x" * 100, second]).endswith("session#2]")
    assert value_text(second) == repr(second)
