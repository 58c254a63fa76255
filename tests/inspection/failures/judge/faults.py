"""Judges the faults and the inputs of a run."""

from __future__ import annotations

import re
from collections import Counter

from bloompy.errors import DeadLetter
from bloompy.runtime.recording.trace_events import shown
from tests.inspection.failures.judge.forms import COUNT, NODE, ROW, TIME, Forms, is_about, masked, number, reads_as, require, seconds
from tests.inspection.failures.judge.record import given_rows
from tests.inspection.failures.judge.steps import has_partition

FAULTS, FRAME_FATES = Forms(), Forms()
NTH = r"(\d+)(?:st|nd|rd|th)"
RESTART = rf"and (stays down(?: until (?:the run ends|{TIME}))?|restarts at once|restarts after {TIME})"

FAULTS.without_claim("…")


def decided(record, kind, *point):
    """Return the values of the schedule's decisions whose point begins like this. A trace does not show some kinds of them."""
    decisions = [decision for decision in record.sim.schedule.decisions if decision.kind == kind]
    return [decision.value for decision in decisions if tuple(record.named(str(part)) for part in decision.at[: len(point)]) == point]


def has_faults(record):
    is_lossy = any(event.text in ("", "lost", "partition") for event in record.of("drop"))
    is_disturbed = any(re.search("partition:|pauses|clock|crashes|disk|slow", event.text) for event in record.of("fault") if not event.rows)
    sent, delivered = (Counter(shown(event.rows) for event in record.of(kind)) for kind in ("send", "deliver"))
    return is_lossy or is_disturbed or record.of("crash", "hold") or delivered - sent


@FAULTS("none: the test fails without faults")
def no_faults(record):
    return not has_faults(record)


@FAULTS("only the faults that the test causes itself")
def own_faults(record):
    return has_faults(record) and not record.sim.schedule.faults


@FAULTS(r"Without (?:this fault|the last of these faults), the run passes\.")
def twin_passes(record):
    return record.twin


@FAULTS(rf"the {NTH} frame from ({NODE}) to ({NODE}) (.*?)(?:: (.*?)(?: and ({COUNT}) more)?)?")
def frame_fault(record, ordinal, source, target, fate, message, others):
    point = source, target, ordinal
    frames = [sent for sent in record.of("send") if tuple(record.named(str(part)) for part in sent.frame_point) == point]
    if not frames:  # The trace leaves out the frames that only a group needs.
        return any(decided(record, kind, *point) for kind in ("drop", "delay", "duplicate", "corrupt", "busy", "split")) and "(" not in (message or "")
    [sent] = frames
    require(sum(map(len, sent.rows.values())) == bool(message) + number(others), "the frame has another number of rows")
    require(not message or record.among(message, sent.node, sent.rows, addressed=False, decimals=6), "the frame has other rows")
    return FRAME_FATES.judge(fate, record, sent, point)


@FRAME_FATES("is lost")
def lost(record, sent, point):
    return record.is_lost(sent)


@FRAME_FATES(rf"arrives a second time, ({TIME}) later(?: \(planned, but (no|only one) copy is delivered\))?")
def duplicated(record, sent, point, gap, fewer):
    times = [event.time for event in record.fate(sent, "deliver")]
    return len(times) == {"no": 0, "only one": 1, None: 2}[fewer] and (fewer or is_about(gap, times[1] - times[0]))


@FRAME_FATES(rf"takes ({TIME}) longer")
def delayed(record, sent, point, extra):
    [extra_s] = require(decided(record, "delay", *point), "it is not delayed")
    return is_about(extra, extra_s) and all(event.time >= sent.time + extra_s for event in record.fate(sent, "deliver"))


@FRAME_FATES(r"is corrupted at byte (\d+)")
def corrupted(record, sent, point, byte):
    return any(int(byte) <= drawn for drawn in decided(record, "corrupt", *point)) and not record.fate(sent, "deliver")


@FRAME_FATES(rf"finds {NODE} busy for up to ({TIME}), and shares a tick with any new input")
def busy(record, sent, point, wait):
    return any(is_about(wait, value) for value in decided(record, "busy", *point))


@FRAME_FATES(rf"just misses ({COUNT}) ticks? of {NODE}")
def split(record, sent, point, count):
    return number(count) in decided(record, "split", *point)


@FAULTS(rf".*? (?:at|after|between) ({TIME}).* \(planned, but it never begins\)")
def never_begins(record, start):
    return seconds(start) + 0.0005 >= min([record.end_s, *(event.time for event in record.of("fault") if event.text == "the faults end")])


@FAULTS(rf"(messages from|a partition separates) (.*) (?:to|from) (.*?) (?:are lost )?(?:after|between) ({TIME})(?: and ({TIME}))?")
def partition(record, kind, group, other, start, end):
    return has_partition(record, group, other, kind == "messages from", start, end)


def _life_events(record, node, kind, verb):
    """Return the events of one kind at a node. Those of a replica are faults of its group."""
    return [event for event in record.events if (event.kind, event.node) == (kind, node) or event.text.startswith(f"{node} {verb}")]


def _restarts_so(record, node, down, claim):
    restart = next((event for event in _life_events(record, node, "restart", "restarts") if event.no > down.no), None)
    if restart is None or claim in ("stays down", "stays down until the run ends"):
        return restart is None and claim in ("stays down", "stays down until the run ends")
    time = "0 s" if claim == "restarts at once" else re.search(r"[\d.]+ s$", claim)[0]
    return is_about(time, restart.time if "until" in claim else restart.time - down.time)


@FAULTS(rf"({NODE}) crashes (?:after|before|during|in|before it sends) its {NTH} (tick|frame|fsync|step)[a-z ,]*?( \(power loss\)|, loses its disk)? {RESTART}")
def crash(record, node, ordinal, unit, loss, restart):
    def is_at_its_point(down):
        if unit == "tick" and down.kind == "crash":
            return sum(tick.no < down.no for tick in record.of("tick", node=node)) == int(ordinal)
        points = {"tick": ["tick"], "frame": ["send"], "fsync": ["before_sync", "in_sync", "after_sync"], "step": ["io"]}[unit]
        return any(decided(record, "crash", node, point, ordinal) for point in points)

    crashes = [down for down in _life_events(record, node, "crash", "crashes") if all((word in down.text) == (word in (loss or "")) for word in ("power", "disk"))]
    return any(is_at_its_point(down) and _restarts_so(record, node, down, restart) for down in crashes)


@FAULTS(rf"the {NTH} fsync of ({NODE}) fails \((.*)\); \2 stops {RESTART}")
def disk_error(record, ordinal, node, why, restart):
    stops = [down for down in _life_events(record, node, "stop", "stops") if why in down.text]
    return decided(record, "disk", node, ordinal) and any(_restarts_so(record, node, down, restart) for down in stops)


@FAULTS(rf"({NODE}) pauses for ({TIME}) at ({TIME})")
def pause(record, node, length, start):
    is_still = not any(0.001 < tick.time - seconds(start) < seconds(length) - 0.001 for tick in record.of("tick", node=node))
    return is_still and any(event.text == f"{node} pauses for {length}" for event in record.of("fault", time=start))


@FAULTS(rf"the clock of ({NODE}) is ({TIME}) (fast|slow)")
def skew(record, node, amount, direction):
    return any(is_about(amount, value if direction == "fast" else -value) for value in decided(record, "skew", node))


@FAULTS(rf"the clock of ({NODE}) runs ([\d.]+) times as fast")
def drift(record, node, rate):
    return any(abs(value - float(rate)) < 1e-5 for value in decided(record, "drift", node))


@FAULTS(rf"the clock of ({NODE}) jumps at ({TIME}), and then is (?:right|{TIME} (?:fast|slow))(?: and runs [\d.]+ times as fast)?")
def jump(record, node, time):
    return any(event.text.startswith(f"the clock of {node} jumps") for event in record.of("fault", time=time))


@FAULTS(rf"frames from ({NODE}) to ({NODE}) take ({TIME})")
def latency(record, source, target, time):
    return any(is_about(time, value) for value in decided(record, "link", source, target))


@FAULTS(rf"({NODE}) fsyncs between its {NTH} tick and the next one")
def early_fsync(record, node, ordinal):
    return decided(record, "fsync", node, ordinal)


@FAULTS(rf"a bit flips on the disk of ({NODE}) before its {NTH} restart")
def rot(record, node, ordinal):
    return decided(record, "rot", node, str(int(ordinal) + 1))


@FAULTS(r"the test needs (\d+) of its (\d+) operations \(left out: (.*)\)")
def operations(record, needed, total, left_out):
    return int(total) - int(needed) == len(decided(record, "skip")) and all(decided(record, "skip", no) for no in left_out.split(", "))


@FAULTS(r"Among the test's random choices, (.*), and all others return their smallest value\.")
def draws(record, text):
    claims = re.findall(r"draw (\d+) returns (-?\d+)", text)
    return claims and all(decided(record, "draw", no) == [int(value)] for no, value in claims)


@FAULTS(rf"Note: (?:({NODE}) was (down|paused)|a partition had not ended) when the test checked\. If you expect .*")
def early_check(record, node, state):
    if state == "down":
        return not record.sim[node].up
    if state == "paused":
        return record.sim[node]._host.paused_until(record.end_s) is not None
    return any(cut.start <= record.end_s and (cut.end is None or record.end_s < cut.end) for cut in record.partitions)


def _real_inputs(record):
    """Return the calls, the rows of `node.send`, and the inserted rows that no call has brought. Each is (node, time, its text, its row by collection)."""
    inputs = [(record.named(sent.node), sent.time, "", {sent.channel: [sent.row]}) for sent in record.sim.notes.sent_by_python]
    for event in record.of("operation", "tick"):
        if event.kind == "operation":
            if re.fullmatch(ROW, masked(event.text)[0]):
                inputs.append((event.node, event.time, event.label, {}))
            continue
        for name, rows in given_rows(event).items():
            collection = record.collection(event.node, name)
            is_built_in = record.sim.machines is not None and "tests" not in collection.span.file.replace("\\", "/").split("/")
            if collection.kind not in ("channel", "loopback", "periodic", "expired") and name != "dead_letter" and not is_built_in:
                for row in rows:
                    _add_input(record, inputs, event.node, event.time, name, row)
    if isinstance(record.error, DeadLetter):
        node, name, row = record.error.letter
        if record.collection(node, name).kind in ("input", "table"):
            _add_input(record, inputs, node, record.end_s, name, row)
    return inputs


def _add_input(record, inputs, node, time, name, row):
    calls = [rows for caller, _, text, rows in inputs if caller == node and not rows and record.shows(text, node, name, row, decimals=6)]
    if calls:
        calls[0][name] = [row]
    else:
        inputs.append((node, time, "", {name: [row]}))


@FAULTS(rf"({COUNT}) inputs?: (.*?)(?: and ({COUNT}) more)?")
def inputs(record, count, text, others):
    left = _real_inputs(record)
    requests = sum(map(number, re.findall(rf"\n  ({COUNT}) operations?[:,]", record.report)))
    require(number(count) + requests == len(left), f"there are {len(left)}")
    for printed, nodes, time in re.findall(rf"(.*?) at ({NODE}) \(({TIME})\)(?:, |$)", text):
        for node in [nodes] if nodes in record.programs else nodes.split("/"):
            there = [given for given in left if given[0] == node and is_about(time, given[1])]
            matching = [given for given in there if reads_as(printed, given[2]) or record.among(printed, node, given[3])]
            left.remove(require(matching, f"{printed} is not an input")[0])
    return len(left) == number(others) + requests


@FAULTS(rf"({COUNT}) operations?(?:, including these ({COUNT}))?: (.*)")
def listed_operations(record, count, listed_count, text):
    """The trace has each operation as a call. Only the test knows its function, so the judge checks the times and the result."""
    events = record.of("operation")
    beginnings = [event for event in events if re.fullmatch(ROW, masked(event.text)[0])]
    require(number(count) == len(beginnings), f"there are {len(beginnings)}")
    ending = rf"gets no answer|(?:is refused|gets the error \w+|gets (.*?)) at ({TIME})"
    sentences = re.findall(rf"({NODE}) calls .*? at ({TIME}) and (?:{ending})", text)
    for client, start, result, end in sentences:
        call = require([event for event in beginnings if event.node == client and is_about(start, event.time)], "no such call")[0]
        beginnings.remove(call)
        replies = [event for event in events if event.node == client and event.text.startswith(f"{call.text} -> (")]
        require(is_about(end, require(replies, "it has no reply")[0].time) if end else not replies, f"the call at {start} ends otherwise")
        require(result in ("", "None") or result.rstrip("…") in replies[0].label.partition(" -> ")[2], f"{result} is not in the reply")
    return len(sentences) == number(listed_count or count)
