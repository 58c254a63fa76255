"""`bloompy explain` for nodes."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from bloompy import Node
from bloompy.commands.commands import main
from bloompy.runtime.recording.program_origin import is_own
from bloompy_mr.policies import make_jobtracker
from tests.runtime.explainer.sample_node import Shop
from tests.runtime.recording.recorded import Stepped
from tests.runtime.waiting import until_sync

SHOP = "tests.runtime.explainer.sample_node:Shop"


def explain(*words: Any, status: int = 0) -> str:
    done = CliRunner().invoke(main, ["explain", *map(str, words)], catch_exceptions=False)
    assert done.exit_code == status, done.output
    return done.stdout if "--json" in words else done.output


@pytest.fixture
def store(tmp_path: Path) -> Path:
    """Of a node that was killed, and then ran again and stopped."""
    for count in (1, 7):
        node = Stepped(Shop("shop"), tmp_path / "shop-db.recording")
        node.machine.deliver("put", ("shop", "client", "tea", count))
        for _ in range(3):
            node.program.tick()
        node.flush()
        node.recorder._ring.close() if count == 1 else node.recorder.close()
    (tmp_path / "shop.db").touch()
    return tmp_path / "shop.db"


def test_a_node_is_explained_from_its_files(store: Path) -> None:
    for place in (store, store.parent, store.with_name("shop-db.recording")):
        lives = json.loads(explain(place, "--json"))
        assert [(one["program"], one["last_tick"], one["end"]) for one in lives] == [("Shop", 3, "was killed"), ("Shop", 3, "stopped")]
    assert "1 to 3" in explain(store)
    assert "put(shop='shop', client='client', name='tea', count=7)" in explain(store, "--program", SHOP, "--why", "stock", "tea")
    assert "s.count = 7" in explain(store, "--why-not", "scarce", "tea")
    assert "stock(name='tea', count=1)" in explain(store, "--why", "scarce", "tea", "--at", lives[0]["until"])
    assert "tea   7" in explain(store, "--table", "stock")
    assert json.loads(explain(store, "--table", "stock", "--at", 1, "--json"))["rows"] == []
    assert json.loads(explain(store, "--at", -0.0, "--json"))["rows"] == [["stock", 1]]
    assert json.loads(explain(store, "--why", "stock", "tea", "--json"))["facts"][0]["row"] == ["tea", 7]


def test_settings_for_other_commands_change_nothing(store: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    before = explain(SHOP), explain(store)
    (store.parent / "settings.toml").write_text('connect = ["127.0.0.1:9", "127.0.0.1:10"]\nprogram = ["other.py:Other"]\n')
    monkeypatch.setenv("BLOOMPY_CONFIG", str(store.parent / "settings.toml"))
    monkeypatch.setenv("BLOOMPY_AT", "127.0.0.1:9")
    assert (explain(SHOP), explain(store)) == before
    assert "give --connect once" in explain("--table", "stock", status=2)


def test_mistakes_are_named(store: Path, tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    for words, status, said in [
        ((), 2, "name a class"),
        ((tmp_path / "empty",), 1, "there is no recording"),
        ((tmp_path / "nothing",), 1, "does not exist"),
        ((SHOP, "--table", "stock"), 2, "these options are for a node"),
        ((store, "--rules"), 2, "are for a class"),
        ((store, "--table", "stock", "--why", "stock", "tea"), 2, "only one of"),
        ((store, "--connect", "127.0.0.1:9"), 2, "give no DIRECTORY"),
        ((store, "--table", "stok"), 1, "did you mean stock?"),
        ((store, "--at", "noon"), 1, "neither a tick nor a time"),
        ((store, "--table", "stock", "--program", "tests.runtime.explainer.test_answers:Impure"), 1, "is not what it was"),
    ]:
        assert said in explain(*words, status=status), words
    Stepped(Shop("other"), tmp_path / "other.recording").recorder.close()
    assert "recordings of 2 nodes" in explain(tmp_path, status=1)


@pytest.mark.slow
def test_a_class_that_a_function_joined_is_found_again(tmp_path: Path) -> None:
    node = Stepped(make_jobtracker("fair", locality_wait_s=3), tmp_path)
    node.program.tick()
    node.recorder.close()
    assert "after tick 1" in explain(tmp_path, "--at", 1)
    origin = node.tape.files()[0].header.origin
    assert not is_own((*origin[:2], (("os", "system"),), (), ()))
    assert not is_own((*origin[:4], (("bloompy.commands.serving.parent_watchdog", "main"),)))


@pytest.mark.slow
def test_a_running_node_is_asked() -> None:
    shop = Shop()
    shop.stock.insert(("tea", 1))
    with Node(shop, "127.0.0.1:0", secret="a secret of the tests") as node:
        until_sync(lambda: len(shop.scarce))
        assert "inserted from outside" in explain("--connect", node.address, "--secret", "a secret of the tests", "--why", "scarce", "tea")
        assert "stock  1" in explain("--connect", node.address, "--secret", "a secret of the tests")
