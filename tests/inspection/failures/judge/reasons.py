"""Judges the section "why". It is a tree, so each check gets the `Subject` of the line above it, and returns one for the lines below."""

from __future__ import annotations

import re
from pkgutil import resolve_name
from typing import NamedTuple

from tests.inspection.failures.judge.final_rows import IDLE_NODE, idle_node
from tests.inspection.failures.judge.forms import COUNT, NODE, TIME, Forms, end_of_brackets, is_about, masked, require
from tests.inspection.failures.judge.record import given_rows

REASONS, FATES = Forms(), Forms()
RULE = r"([\w.]+), [^,:]+:\d+"
BINDINGS = rf"(?: with .*|, from {COUNT} bindings)?"
WHERE = rf"(?:tick (\d+)|the start) of ([^\s,;():]+)(?:, incarnation (\d+))?(?: \(({TIME})\))?"


class Subject(NamedTuple):
    """What the lines below a line speak about.

    Attributes:
        row: the printed row or pattern.
        ticks: the tick that has or lacks it. There are several candidates if the line does not name the incarnation.
        rule_ticks: the tick in which the rule above has run.
    """

    row: str = ""
    ticks: tuple = ()
    rule_ticks: tuple = ()

    @property
    def name(self):
        return self.row.partition("(")[0]

    @property
    def node(self):
        return self.ticks[0].node


def _is_traced(record, node, row):
    """Return whether a text is a row of a declared collection. A trace lacks the rows of temporaries, and the values of queries."""
    name = row.partition("(")[0]
    return ":" not in name and name in record.programs[node].by_name and end_of_brackets(row, len(name)) == len(row)


def _is_absent(record, ticks, row):
    return any(not _is_traced(record, tick.node, row) or not record.has(tick, row) for tick in ticks)


def _is_present(record, ticks, row):
    return any(not _is_traced(record, tick.node, row) or record.has(tick, row) for tick in ticks)


def _by_rule(record, above, label, ticks, operators=None):
    """Return the subject below a line that names a rule, which has run in one of these ticks."""
    ticks = tuple(filter(None, ticks))
    node = require(ticks, "there is no such tick")[0].node
    name = above.name if _is_traced(record, node, above.row) else None
    return record.fills(node, label, name, name and operators) and above._replace(rule_ticks=ticks)


REASONS.without_claim(
    "…",
    rf"… and {COUNT} more",
    rf"… {COUNT} more lines: .*",
    r"… all steps: .*unfold=True.*",
    r"… \(not traced further\)",
    rf"in (?:at least )?{COUNT} other ways",
    rf"and {COUNT} (?:more rules|earlier ones|times? before that)",
)
REASONS(IDLE_NODE)(lambda record, above, node, time: idle_node(record, node, time))


# --- why a row is there


@REASONS(rf"by {RULE}(, in the previous tick)?{BINDINGS}")
def derived(record, above, label, is_deferred):
    if is_deferred:
        return _by_rule(record, above, label, [record.beside(above.ticks[0], -1)], ("<+", "<+-"))
    return _by_rule(record, above, label, above.ticks, ("<=", "="))


@REASONS(rf"merged from \d+ rows(?:, by {RULE})?{BINDINGS}")
def merged(record, above, label):
    ticks = above.ticks[0], record.beside(above.ticks[0], -1)
    return record.collection(above.node, above.name).schema.lattices and above._replace(rule_ticks=ticks)


@REASONS(rf"sent by ({NODE}) in tick (\d+)(?: at ({TIME}), arrived at ({TIME}))?(?: \({TIME} late\))?, {RULE}{BINDINGS}")
def sent_by_rule(record, above, source, step, sent, arrived, label):
    if sent:
        frames = [frame for frame in record.sends(above.row, source) if is_about(sent, frame.time)]
        require(any(is_about(arrived, event.time) for frame in frames for event in record.fate(frame, "deliver")), "there is no such frame")
    ticks = [tick for tick in record.numbered(source, step) if record.among(above.row, source, tick.tick.sent)]
    return _by_rule(record, above, label, ticks, ("<~",))


@REASONS(rf"sent by ({NODE}) at ({TIME}), (?:not by a rule|in .*)")
def sent_by_python(record, above, source, time):
    return any(is_about(time, frame.time) for frame in record.sends(above.row, source))


@REASONS(rf"(in the table since|last refreshed in) {WHERE}")
def stayed(record, above, verb, step, node, incarnation, time):
    ticks = [record.ticks.get((node, int(incarnation or 1), no)) for no in range(int(step or 0), above.ticks[0].step + 1)]
    require(ticks and all(ticks) and record.has(ticks[0], above.row), "it was not there")
    is_deleted = any(record.among(above.row, node, tick.tick.deleted) and not record.has(tick, above.row) for tick in ticks[1:])
    return not is_deleted and above


@REASONS(
    rf"(inserted from outside|inserted by .*?:\d+|the timer fired|received from outside|it expired, because nothing refreshed it)(?:, {WHERE})?"
)
def given(record, above, how, step, node, incarnation, time):
    tick = require(record.ticks.get((node, int(incarnation or 1), int(step))) if step else above.ticks[0], "there is no such tick")
    require(how != "received from outside" or not record.sends(above.row, target=tick.node), "a node has sent it")
    require((how == "the timer fired") == (record.collection(tick.node, above.name).kind == "periodic"), "it is of another kind")
    is_rolled_back = not above.rule_ticks
    return (is_rolled_back or record.among(above.row, tick.node, given_rows(tick))) and above


@REASONS(rf"restored from disk(?:, the start of .*)?{BINDINGS}")
def restored(record, above):
    start = record.beside(above.ticks[0], -above.ticks[0].step)
    earlier = [tick for tick in record.of("tick", node=start.node) if tick.no < start.no]
    return record.has(start, above.row) and above._replace(rule_ticks=tuple(reversed(earlier)))


@REASONS(
    r"(an earlier value, )?through (\w+(?:, \w+)*)(?: and \d+ more)?(?:, depending on .* inputs? \(.*\)|, depending also on .* timer events?|: there is no .*| \(not traced further\))?(?:; older values are not shown)?"
)
def folded(record, above, is_earlier, classes):
    known = {rule.label.rpartition(".")[0] for program in record.programs.values() for rule in program.rules}
    require(all(name in known or known & _classes_of_part(name) for name in classes.split(", ")), "no node has such a class or part")
    require(not is_earlier or record.collection(above.node, above.name).kind == "table", "it is not a table")
    return above


def _classes_of_part(name):
    """Return the classes that one of our servers lists under this name. Most judged programs need none of these slow imports."""
    servers = map(resolve_name, ("bloompy_fs:NameNode", "bloompy_paxos:MultiPaxos", "bloompy_mr:JobTracker"))
    entries = [vars(base).get("__parts__", {}).get(name) for server in servers for base in server.__mro__]
    return {member for members, _ in filter(None, entries) for member in members.split()}


# --- why a row is missing


@REASONS(rf"(.*) is missing in tick (\d+) of ({NODE})")
def missing(record, above, row, step, node):
    ticks = tuple(tick for tick in reversed(record.numbered(node, step)) if _is_absent(record, [tick], row))
    return ticks and Subject(row, ticks, ticks)


@REASONS(rf"(?:closest: )?{RULE}(?:, in (?:(the previous tick)|tick (\d+) of ({NODE})))?")
def attempt(record, above, label, is_deferred, step, node):
    return _by_rule(
        record, above, label, record.numbered(node, step) if step else [record.beside(tick, -bool(is_deferred)) for tick in above.ticks]
    )


@REASONS(rf"({NODE}) nearly (deleted|inserted) (.*) at ({TIME}), by {RULE}")
def near_miss(record, above, node, verb, row, time, label):
    ticks = record.of("tick", node=node, time=time)
    require(any(record.has(tick, row) == (verb == "deleted") for tick in ticks) or "…" in row, "there was nothing to change")
    return _by_rule(record, Subject(row, ticks), label, ticks, ("<-",) if verb == "deleted" else ("<=", "<+", "<+-"))


@REASONS(r"[✓✗] .*?(?::  (.*))?")
def clause(record, above, finding):
    finding, _, absent = (finding or "").partition(", and there is no ")
    require(not absent or absent.endswith("…") or _is_absent(record, above.rule_ticks, absent), f"there is {absent}")
    if finding.startswith("there is no "):
        return (finding.endswith("…") or _is_absent(record, above.rule_ticks, finding.removeprefix("there is no "))) and above
    names_rows = re.match(r"(there is |false with )?[\w.]+\(", finding)
    return all(_is_present(record, above.rule_ticks, row) for row in (masked(finding)[1] if names_rows else ())) and above


@REASONS(r"this key has (.*?)(?:, merged from all rows with this key)?")
def other_row(record, above, row):
    return _is_present(record, above.ticks, row)


@REASONS(r"(.*) was there (?:in|from tick (\d+) to) tick (\d+)(?:, then (.*))?")
def earlier_row(record, above, row, first, last, removal):
    afterwards = record.numbered(above.node, int(last) + 1)
    if expiry := re.fullmatch(rf"it expired at ({TIME})", removal or ""):
        require(any(is_about(expiry[1], tick.time) for tick in afterwards), "it expired at another time")
    return all(_is_present(record, record.numbered(above.node, step), row) for step in (first or last, last)) and _is_absent(
        record, afterwards, row
    )


@REASONS(r"it appears later, in tick (\d+)")
def later_row(record, above, step):
    return _is_present(record, record.numbered(above.node, step), above.row)


@REASONS(
    r"(?:no rule fills it|it is filled only from outside)(?:, and nobody (ever )?inserted such a row(?: in this tick| since the restart)?)?"
)
def no_rule(record, above, ever):
    ticks = record.of("tick", node=above.node) if ever else ()
    require(not any(record.among(above.row, above.node, given_rows(tick)) for tick in ticks), "somebody has inserted it")
    return not any(rule.head == above.name and rule.operator != "<-" for rule in record.programs[above.node].rules)


@REASONS("the timer did not fire with these values in this tick|no such row expired in this tick")
def not_due(record, above):
    return record.collection(above.node, above.name).kind in ("periodic", "expired")


def _derives_message(record, tick, above):
    """Return whether a tick has derived the missing message for the node that lacks it."""
    address = record.collection(tick.node, above.name).schema.address
    rows = [row for row in tick.tick.sent.get(above.name, ()) if record.named(tick.node if address is None else row[address]) == above.node]
    return record.among(above.row, tick.node, {above.name: rows})


@REASONS("no node had sent such a message to this node yet")
def never_sent(record, above):
    senders = [*record.sends(above.row, target=above.node), *(tick for tick in record.of("tick") if _derives_message(record, tick, above))]
    return not any(event.no < above.ticks[-1].no for event in senders)


@REASONS(rf"({NODE}) sent it to itself in tick (\d+)(?: of incarnation (\d+))?")
def sent_to_itself(record, above, node, step, incarnation):
    incarnations = {int(incarnation)} if incarnation else {tick.incarnation for tick in above.ticks}
    ticks = [tick for tick in record.numbered(node, step) if tick.incarnation in incarnations]
    return node == above.node and any(_derives_message(record, tick, above) for tick in ticks)


@REASONS(rf"tick (\d+) of ({NODE}) produced it at ({TIME}), but \2 went down before sending it, at ({TIME})")
def unsent(record, above, step, node, time, down):
    ticks = [tick for tick in record.numbered(node, step) if is_about(time, tick.time) and _derives_message(record, tick, above)]
    senders = {sent.incarnation for sent in record.sends(above.row, node, above.node)}
    return any(tick.incarnation not in senders for tick in ticks) and record.of("crash", "stop", node=node, time=down)


@REASONS(rf"({NODE}) sent (.*) at ({TIME}), and it (.*)")
def sent_in_vain(record, above, source, row, time, fate):
    return FATES.judge(fate, record, above, [sent for sent in record.sends(row, source) if is_about(time, sent.time)])


@REASONS(rf"(.*) from ({NODE}) would have added it, but (.*)")
def missed_message(record, above, row, source, fate):
    return FATES.judge(fate, record, above, record.sends(row, source))


@REASONS(rf"no (.*?)(?:: ([\w.]+\(.*\)) from ({NODE}) (.*))?")
def absence(record, above, row, message, source, fate):
    return _is_absent(record, above.rule_ticks, row) and (not message or missed_message(record, above, message, source, fate))


@REASONS(rf"((?:not |all\(|nothing for |.* not in ).*?)(?:: ([\w.]+\(.*\)) from ({NODE}) (.*))?")
def quoted_absence(record, above, condition, message, source, fate):
    """The judge runs no conditions. It can only check one that says that a whole collection is empty."""
    if whole := re.fullmatch(r"not self\.([\w.]+)", condition):
        require(_is_absent(record, above.rule_ticks, f"{whole[1]}(…)"), "it has rows")
    return not message or missed_message(record, above, message, source, fate)


@FATES(rf"(was lost|was held back|was rejected as corrupted|arrived corrupted) at ({TIME})(?:: .*)?")
def stopped(record, above, frames, verb, time):
    kind = {"was lost": "drop", "was held back": "hold"}.get(verb, "refuse")
    ends = [(sent, event) for sent in frames for event in record.fate(sent, kind) if is_about(time, event.time)]
    return any(all(arrival.no > event.no for arrival in record.fate(sent, "deliver")) for sent, event in ends)


@FATES(
    rf"(?:no tick has read it since it )?arrived (?:only )?at ({TIME})(?: \({TIME} late\)|, in tick \d+(?: of incarnation \d+)?|, but no tick read it| at {NODE})?"
)
def arrived(record, above, frames, time):
    return any(is_about(time, event.time) for sent in frames for event in record.fate(sent, "deliver"))


@FATES(rf"was still in flight(?:, sent at ({TIME}))?")
def in_flight(record, above, frames, time):
    return any(
        record.is_in_flight(sent, tick.time) and (not time or is_about(time, sent.time)) for sent in frames for tick in above.rule_ticks
    )


# --- a row of the tree. This form comes last, because other lines begin with a row too.

_INLINE = "inserted|the timer|received|restored|sent by|it expired"


@REASONS(rf"(.*?[)\]}}] = .*?|[\w.:]+\(.*?\))( \(intermediate value\))?(?:, {WHERE})?(?: \(above\)|: ((?:{_INLINE}).*))?")
def fact(record, above, row, is_partial, step, node, incarnation, time, reason):
    place = node, int(incarnation or 1), int(step or 0)
    if node and place not in record.ticks and not above.ticks:  # Only the tick that has failed is not in the trace.
        before = record.ticks.get((*place[:2], place[2] - 1))
        return before and is_about(time, record.end_s) and Subject(row, (before,))
    [tick] = ticks = (require(record.ticks.get(place), "there is no such tick"),) if node else require(above.ticks[:1], "unknown form")
    require(not time or is_about(time, tick.time), "the tick has another time")
    require(
        is_partial or _is_present(record, ticks, row) or (tick.step and record.among(row, tick.node, tick.tick.sent)),
        "the row is not there",
    )
    subject = Subject(row, ticks, ticks)
    return (not reason or REASONS.judge(reason, record, subject)) and subject


class ReasonTree:
    """Judges the lines of the section from top to bottom."""

    def __init__(self, record):
        self._record = record
        self._is_why_not = False
        self._open = []  # the depth and the subject of each line that may get further lines below it. A false line has the subject None.

    def judge(self, line):
        text = line.lstrip(" │├└")
        depth = len(line) - len(text)
        self._open = [entry for entry in self._open if entry[0] < depth]
        above = self._open[-1][1] if self._open else Subject()
        if line.startswith("    │ ") and self._is_why_not:  # the source text of a rule
            return
        if not self._open:
            self._is_why_not = " is missing in " in text
        self._open.append((depth, None))
        if above is not None:
            subject = REASONS.judge(text.removeprefix("or "), self._record, above)
            self._open[-1] = depth, subject if isinstance(subject, Subject) else above
