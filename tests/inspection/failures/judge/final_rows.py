"""Judges the rows that the nodes have when a run ends."""

from __future__ import annotations

import re
from collections import Counter

from bloompy.base.markup.row_format import row_text
from tests.inspection.failures.judge.forms import COUNT, NODE, ROW, ROWS, TIME, Forms, is_about, listed, masked, number, reads_as, require

WRONG_ROWS, FINAL_STATE = Forms(), Forms()
NODES = rf"{NODE}(?: and {NODE})*"
IDLE_NODE = rf"({NODE}) (?:is paused until {TIME}: it )?has not ticked since ({TIME}), and its next tick deletes this row"


def _rows_in(text, name=""):
    line, rows = masked(text, name)
    require(re.fullmatch(ROWS, line), "unknown form")
    return listed(line, rows)


def _has(record, node, row):
    """Return whether a node has a row at the end. After a crash, only a durable row can be there, on the disk."""
    collection = require(record.collection(node, row.partition("(")[0]), "there is no such collection")
    ticks = require(record.last_ticks(node), f"{node} has no tick")
    has_crashed = any(crash.no > ticks[-1].no and crash.time < record.end_s for crash in record.of("crash", node=node))
    return (collection.durable or not has_crashed) and any(record.has(tick, row) for tick in ticks)


def _lacks(record, node, row):
    """Return whether a node lacks a row at the end. A row without its middle may look like another one."""
    return "…" in row or any(not record.has(tick, row) for tick in record.last_ticks(node)) or _differs_in_last_digits(record, node, row)


def _differs_in_last_digits(record, node, row):
    """A row that is printed with all its digits, as 0.3, is not the one that rounds to it. The report must then show that one too."""
    name = row.partition("(")[0]
    twins = [own for own in record.rows(record.last_ticks(node)[-1], name) if record.shows(row, node, name, own)]
    floats = [repr(value) for own in twins for value in own if type(value) is float]
    return any(digits not in row and digits in record.report for digits in floats)


@WRONG_ROWS(rf"({NODES}) ha(?:s|ve) (.*); ({NODES}) do(?:es)? not")
def nodes_differ(record, holders, text, others):
    rows, _ = _rows_in(text)
    return all(_has(record, node, row) for node in holders.split(" and ") for row in rows) and all(
        _lacks(record, node, row) for node in others.split(" and ") for row in rows
    )


@WRONG_ROWS(r"compared with the run with one fewer fault, (.*)")
def twin_differs(record, text):
    twin = require(record.twin, "there is no passing run")
    line, rows = masked(text)
    difference = rf"({NODE}) (has|lacks) ({ROWS})"
    require(re.fullmatch(rf"{difference}(, {difference})*", line), "unknown form")
    for node, verb, part in re.findall(difference, line):
        tick = [tick for tick in twin.of("tick", node=node) if tick.time <= record.end_s][-1]
        for row in listed(part, rows)[0]:
            require((_has if verb == "has" else _lacks)(record, node, row), f"that is not so for {row}")
            require("…" in row or twin.has(tick, row) == (verb == "lacks"), f"the other run is the same for {row}")
    return True


@WRONG_ROWS(r"(?:the test read|at the end,) (.*)")
def contents(record, text):
    for part in text.split("; "):
        place, _, values = part.partition(": ")
        node = require([node for node in record.programs if place.startswith(f"{node}.")], "there is no such node")[-1]
        name = place.removeprefix(f"{node}.")
        rows, count = ([], 0) if values == "empty" else _rows_in(values, name)
        require(count in [len(record.rows(tick, name)) for tick in record.last_ticks(node)], f"{place} has another size")
        require(all(_has(record, node, row) for row in rows), f"{place} has other rows")
    return True


@WRONG_ROWS(rf".*\): {IDLE_NODE}")
def idle_node(record, node, time):
    return is_about(time, record.of("tick", node=node)[-1].time)


@WRONG_ROWS(rf"({NODE}) (has|had|lacks|fails on|gave the last output:) (.*)")
def holding(record, node, verb, text):
    rows, _ = _rows_in(text)
    if verb == "fails on":
        _, name, row = record.error.letter
        return record.shows(rows[0], node, name, row)
    if verb in ("has", "lacks"):
        return all((_has if verb == "has" else _lacks)(record, node, row) for row in rows)
    ticks = record.of("tick")
    if verb != "had":
        ticks = [tick for tick in ticks if any(record.collection(tick.node, name).kind == "output" for name in tick.tick.inserted)]
        ticks = [tick for tick in ticks if tick.time == ticks[-1].time]
    return all(any(tick.node == node and record.among(row, node, tick.tick.inserted) for tick in ticks) for row in rows)


@WRONG_ROWS(r"(.+)")
def error_line(record, text):
    """The remaining lines quote the error or its notes, with places that lack their folders."""
    errors = [error for error in (record.error, record.error.__cause__) if error is not None]
    texts = [text for error in errors for text in (f"{type(error).__name__}: {error}".removesuffix(": "), *getattr(error, "__notes__", ()))]
    lines = [record.named(line) for text in texts for line in text.splitlines()]
    return require(any(reads_as(text, form) for line in lines for form in (line, re.sub(r"\S*[/\\](?=\w+\.py:)", "", line))), "unknown form")


@FINAL_STATE(r"(in flight|may still arrive): (.*)")
def messages(record, kind, text):
    line, rows = masked(text)
    require(re.fullmatch(rf"((\d+ × )?{ROW}(, |$)|{COUNT} more of [\w.]+(, |$))+", line), "unknown form")
    # The copy that a model keeps in flight has no event until it arrives.
    may_have_copies = kind == "may still arrive" or "another copy" in record.report
    # If the last step has failed, the state is the one before it.
    time = record.end_s - 0.001 * record.has_failed_step
    frames = [sent for sent in record.of("send") if may_have_copies or record.is_in_flight(sent, time)]
    real = Counter(row_text(name, record.collection(sent.node, name).schema.names, row) for sent in frames for name, sent_rows in sent.rows.items() for row in sent_rows)
    copies = [1 if may_have_copies else number(count) or 1 for count in re.findall(rf"(?:(\d+) × )?{ROW}", line)]
    return all(real[row] >= count for row, count in zip(rows, copies, strict=True))


@FINAL_STATE(rf"({NODE})(?: \((down|not started)\))?: (.*)")
def node_rows(record, node, status, text):
    line, rows = masked(text)
    require(re.fullmatch(rf"no rows|({ROW}(, |$)|{COUNT} more of [\w.]+(, |$))+", line), "unknown form")
    lives = record.of("start", "restart", "crash", node=node)
    if status:
        is_down = bool(lives) and lives[-1].kind == "crash"
        is_right = record.has_failed_step or (is_down if status == "down" else not lives)
        return is_right and all(record.collection(node, row.partition("(")[0]).durable for row in rows)
    sizes = Counter(row.partition("(")[0] for row in rows) + Counter({name: number(n) for n, name in re.findall(rf"({COUNT}) more of ([\w.]+)", line)})
    names = {*sizes, *(table.name for table in record.programs[node].collections if table.kind == "table")}
    for tick in record.last_ticks(node)[0 if record.has_failed_step else -1 :]:
        real = {name: record.rows(tick, name) for name in names}
        if all(len(real[name]) == sizes[name] for name in names) and all(record.among(row, node, real, decimals=6) for row in rows):
            return True
    return False
