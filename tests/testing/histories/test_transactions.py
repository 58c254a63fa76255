"""Isolation of transactions: each anomaly by its name, and long histories. `test_sweep.py` compares the checker with brute force."""

from __future__ import annotations

from random import Random

import pytest
from attrs import evolve

from bloompy.errors import DoubtfulTest, UsageError
from bloompy.testing.histories import History, HistoryError, Operation
from bloompy.testing.histories.transactions import LEVELS, isolated, write_order_search
from tests.testing.histories.brute_force_isolation import DEFINITIONS
from tests.testing.histories.long_histories import of_database


def history(*transactions, concurrent=True):
    """Committed transactions in shorthand: "ax1 ry12" appends 1 to x and reads y as (1, 2); a leading ! is aborted, ? is unknown.

    "wx1" writes 1 to a register, and "rx1" then reads it.
    """
    return History([parsed(i, text, concurrent, "w" in "".join(transactions)) for i, text in enumerate(transactions)])


def parsed(i, text, concurrent, registers):
    status = {"!": "fail", "?": "info"}.get(text[0], "ok")
    steps = []
    for word in text.lstrip("!?").split():
        digits = tuple(map(int, word[2:]))
        steps.append(({"a": "append"}.get(word[0], word[0]), word[1], digits if word[0] == "r" and not registers else (*digits, None)[0]))
    argument = [(f, k, None if f == "r" else v) for f, k, v in steps]
    start = 0 if concurrent else 10 * i
    return Operation(f"c{i}", "txn", argument, steps if status == "ok" else None, status, start_s=start + i / 100, end_s=start + 5)


ANOMALIES = {
    "G0": (history("ax1 ay1", "ax2 ay2", "rx12 ry21"), "read uncommitted"),
    "G1a": (history("!ax1", "rx1"), "read committed"),
    "G1b": (history("ax1 ax2", "rx1", "rx12"), "read committed"),
    "G1c": (history("ax1 ry1", "ay1 rx1"), "read committed"),
    "dirty update": (history("!ax1", "ax2", "rx12"), "read uncommitted"),
    "phantom": (history("ax1", "rx17"), "read uncommitted"),
    "duplicate elements": (history("ax1", "rx11"), "read uncommitted"),
    "incompatible order": (history("ax1", "ax2", "rx12", "rx21"), "read uncommitted"),
    "internal": (history("ax1 rx"), "read uncommitted"),
    "future read": (history("rx1 ax1"), "read uncommitted"),
    "non-repeatable read": (history("ax1", "rx rx1"), "snapshot isolation"),
    "lost update": (history("rx ax1", "rx ax2", "rx12"), "snapshot isolation"),
    "G-single": (history("ax1 ay1", "rx1 ry", "ry1"), "snapshot isolation"),
    "G-nonadjacent": (history("ax1", "ay1", "rx1 ry", "rx ry1"), "snapshot isolation"),
    "G2-item": (history("rx ry ax1", "rx ry ay1", "rx1 ry1"), "serializable"),
    "G-single-realtime": (history("ax1", "rx", concurrent=False), "strong snapshot isolation"),
    "G1c-realtime": (history("rx1", "ax1", concurrent=False), "strong snapshot isolation"),
    "G0-realtime": (history("ax1", "ax2", "rx21", concurrent=False), "strong snapshot isolation"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", ANOMALIES)
def test_each_anomaly_is_found_by_its_name(name):
    given, level = ANOMALIES[name]
    found = isolated(given, level)
    assert name in found.kinds
    levels = list(LEVELS)
    for weaker in levels[: levels.index(level)]:
        assert name not in isolated(given, weaker).kinds
        assert name not in LEVELS[weaker]
    assert level not in found.levels


@pytest.mark.parametrize(("read", "kind"), [("rx21", "incompatible order"), ("rx2", "incompatible order"), ("rx132", "G0")])
def test_what_one_transaction_appended_is_read_together_and_in_its_order(read, kind):
    assert kind in isolated(history("ax1 ax2", "ax3", read), "read uncommitted").kinds
    assert isolated(history("ax1 ax2", "ax3", "rx123"), "serializable")


def test_write_skew_is_snapshot_isolated_and_not_serializable():
    snapshot_isolated = DEFINITIONS["snapshot isolation"]
    assert not snapshot_isolated(ANOMALIES["G-nonadjacent"][0])
    skew, _ = ANOMALIES["G2-item"]
    assert snapshot_isolated(skew)
    found = isolated(skew, "snapshot isolation")
    assert found
    assert [violation.kind for violation in found.permitted] == ["G2-item"]
    assert isolated(skew, "serializable").valid is False


def test_the_order_of_one_process_counts_in_strong_sessions():
    operations = history("ax1", "rx", concurrent=False).map(lambda each: evolve(each, process="c"))
    assert isolated(operations, "serializable").require(allow="no effects")
    assert isolated(operations, "strong session serializable").kinds == ("G-single-process",)


def test_a_cycle_that_a_weaker_name_covers_does_not_hide_a_stronger_one():
    # T1 and T2 are a write skew, allowed by snapshot isolation; that T1 was over before T2 began is not.
    skewed = history("rx ry ax1", "rx ry ay1", concurrent=False)
    found = isolated(skewed, "strong snapshot isolation")
    assert "G-single-realtime" in found.kinds


def test_an_unknown_transaction_counts_if_it_was_read():
    assert isolated(history("?ax1", "rx1"), "strict serializable")
    found = isolated(history("?ax1 ay1", "rx1 ry", "ry1"), "serializable")
    assert found.kinds == ("G-single",)
    assert isolated(history("?ax1 ay1", "rx ry"), "strict serializable").require(allow="no effects")


def test_a_cycle_is_told_in_words():
    found = isolated(ANOMALIES["G-single"][0])
    assert str(found) == (
        "not serializable (3 transactions)\n"
        "- G-single: T1 comes before T2, since T2 read 1, which T1 appended to 'x' (wr); but T2 comes before T1, since T2 read 'y' as () "
        "before T1 appended 1 (rw). T1 is c0: txn (('append', 'x', 1), ('append', 'y', 1)) -> (('append', 'x', 1), ('append', 'y', "
        "1)); T2 is c1: txn (('r', 'x', None), ('r', 'y', None)) -> (('r', 'x', (1,)), ('r', 'y', ()))"
    )


@pytest.mark.parametrize(
    ("kind", "level", "transactions"),
    [
        ("G1a", "serializable", ["!wx1", "rx1"]),
        ("G1b", "serializable", ["wx1 wx2", "rx1"]),
        ("phantom", "serializable", ["wx1", "rx7"]),
        ("internal", "serializable", ["wx1", "wx3 rx1"]),
        ("G-single", "serializable", ["wx1 wy1", "rx1 ry"]),
        ("G2-item", "serializable", ["rx ry wx1", "rx ry wy1"]),
        ("lost update", "snapshot isolation", ["rx wx1", "rx wx2"]),
        ("future read", "read uncommitted", ["rx2 wx1", "rx1 wx2"]),
        ("cyclic versions", "snapshot isolation", ["wx1 wy1", "wx2 wy2", "rx1 ry2"]),
    ],
)
def test_anomalies_of_registers(kind, level, transactions):
    assert kind in isolated(history(*transactions), level, objects="registers").kinds
    assert isolated(history("rx ry wx1", "rx ry wy1"), "snapshot isolation", objects="registers").require(allow="no effects")


def test_a_stale_read_of_a_register_is_explained_for_both_orders_of_the_writes():
    found = isolated(history("wx1", "wx2", "rx1", concurrent=False), "strict serializable", objects="registers")
    assert str(found).startswith(
        "not strict serializable (3 transactions)\n"
        "- cyclic versions: neither order of the writes of 1 and 2 to 'x' is possible. If T1 wrote first, then T3 comes before T2, since "
        "T3 read 'x' as 1 before T2 wrote 2 (rw); but T2 comes before T3, since T2 ended at 15 s, before T3 began at 20.02 s (realtime). "
        "If T2 wrote first, then T2 comes before T1, since T2 wrote 2 to 'x' before T1 wrote 1 (ww); but T1 comes before T2, since "
    )
    assert set(LEVELS) - set(found.levels) == {"strong snapshot isolation", "strict serializable"}


def test_a_search_that_reaches_its_limit_is_unknown(monkeypatch):
    monkeypatch.setattr(write_order_search, "_BASE_STEPS", 0)
    monkeypatch.setattr(write_order_search, "_STEPS_PER_TRANSACTION", 0)
    found = isolated(history("wx1", "wx2", "rx1", concurrent=False), objects="registers")
    assert found.verdict == "unknown whether serializable"
    assert found.levels == ("read uncommitted", "read committed")


@pytest.mark.parametrize("outcome", "!?")
def test_an_append_that_was_read_and_rolled_back_is_only_a_dirty_read(outcome):
    assert isolated(history(f"{outcome}ax1", "rx1", "ax2", "rx2")).levels == ("read uncommitted",)


def test_a_client_that_begins_at_the_time_of_its_last_reply_keeps_its_order():
    write, read = history("ax1", "rx")
    touching = History([evolve(write, invoked=-1), evolve(read, process=write.process, start_s=write.end_s, end_s=9)])
    assert isolated(touching, "strong session serializable").kinds == ("G-single-process",)


DATABASES = {"strict serializable": {}, "serializable": {"lag": 20}, "snapshot isolation": {"snapshots": True}}


@pytest.mark.slow
@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("objects", ["lists", "registers"])
@pytest.mark.parametrize("level", DATABASES)
def test_long_histories_of_a_right_database_pass(level, objects, seeds):
    for seed in seeds:
        assert isolated(of_database(1000, objects, keys=[60, 15][seed % 2], seed=seed, **DATABASES[level]), level, objects=objects)


@pytest.mark.slow
@pytest.mark.campaign(size=10)
@pytest.mark.parametrize("level", ["serializable", "snapshot isolation"])
def test_the_search_recovers_from_wrong_guesses(level, seeds):
    """These levels ignore real time, but the guesses rely on it. So a shuffled history is still right, and needs much backtracking."""
    for seed in seeds:
        operations = list(of_database(60, "registers", keys=6, seed=seed, **DATABASES[level]))
        Random(seed).shuffle(operations)
        assert isolated(History(evolve(each, invoked=2 * i, completed=2 * i + 1) for i, each in enumerate(operations)), level, objects="registers")


def test_what_is_no_transaction_is_refused():
    with pytest.raises(HistoryError, match="is not a transaction"):
        isolated(History([Operation("a", "read", None, 1, end_s=1)]))
    with pytest.raises(HistoryError, match="there is no step 'w'"):
        isolated(history("wx1"))
    with pytest.raises(HistoryError, match="1 was written to 'x' twice"):
        isolated(history("ax1", "ax1"))
    for unknown_value in ("wx", "?wx"):
        with pytest.raises(HistoryError, match="does not say which value it writes"):
            isolated(history(unknown_value), objects="registers")
    with pytest.raises(HistoryError, match="began before c: txn"):
        isolated(history("ax1", "rx1").map(lambda each: evolve(each, process="c")))
    with pytest.raises(UsageError, match="there is no isolation level 'serialisable'"):
        isolated(History(), "serialisable")


def test_appends_that_no_read_shows_are_counted_and_a_list_without_a_read_fails():
    assert isolated(history("ax1", "rx1", "ax2")).require().checked.endswith("; no read shows 1 of the appends.")
    unread = isolated(history("ax1 ay1", "ax2 ay2", "rx12"))
    with pytest.raises(DoubtfulTest, match="no transaction read the list 'y'"):
        assert unread
    assert unread.require(allow="no effects")
