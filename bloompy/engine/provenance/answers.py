"""The data classes that `why` and `why_not` return, and the formatting of rows and values in them.

A `Why` is an AND/OR graph in which facts and derivations alternate:

- A `Fact` is a row that existed on one node at the end of one tick. Each restart of a node begins a new *incarnation*.
- `Why.derivations[fact]` lists the alternative derivations of the fact. Any one of them is enough (OR).
- A `Derivation` needs all of its `premises`, which are also facts, and all of its `absences`, which are rows that had to be missing (AND).

A fact that came from outside has a derivation without premises. If the search reaches `Why.limit`, the remaining facts get no entry in
`Why.derivations`. The graph has no cycles: within a tick, a row is derived only from rows that appeared earlier than it did.

To draw the graph, make a vertex for each key of `Why.derivations` and for each derivation. The keys are in the order of the search,
so the first is the row that was asked for. Edges lead from a fact to its derivations, and from a derivation to its premises.

    why.root                             the Fact that was asked for
    why.derivations                      {Fact: (Derivation, …)}
    fact.node, .incarnation, .tick, .time, .collection, .row, .columns, .partial, .text, .label, .comment
    derivation.how                       a value of `How`
    derivation.rule, .message            RuleText | None, Message | None
    derivation.premises, .absences       (Fact, …), (Absence, …)
    derivation.bindings                  ((name, value), …) for the rule's variables
    derivation.messages                  (Message, …) that brought the rows which a rule over several nodes read
    derivation.summary                   a description in one line

A `WhyNot` has an `Attempt` for each rule that could have derived the missing row. An attempt lists the rule's clauses as `Step`s.

`derivation_search.py` finds the derivations. Their meaning follows Green, Karvounarakis, Tannen, "Provenance semirings", PODS 2007.
Derivations across ticks and nodes follow Alvaro, Rosen, Hellerstein, "Lineage-driven fault injection", SIGMOD 2015, section 4.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum
from typing import Any, Literal

from attrs import Factory, field, frozen

from bloompy.base.display_names import with_names_in_use
from bloompy.base.human_readable_text import float_text, model_time_text, printable, short_place, time_text
from bloompy.base.markup import row_format, value_format
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.base.stable_repr import stable_repr
from bloompy.base.withheld import WithheldObject
from bloompy.engine.provenance.line_wrapping import wrapped
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.analysis.rule_authors import SERVED
from bloompy.language.ir.program import shown_name

type How = Literal[
    "rule",
    "next",
    "merged",
    "message",
    "received",
    "timer",
    "line",
    "inserted",
    "stayed",
    "restored",
    "given",
    "expired",
    "refreshed",
    "earlier",
    "unrecorded",
]
"""The ways in which a row can come to exist:

- "rule": a `<=` rule derived the row in the same tick.
- "next": a `<+` or `<+-` rule of the previous tick inserted the row.
- "merged": the row's lattice value was merged from several rows.
- "message": the row arrived as a message, and its origin at the sender is known.
- "received": the row arrived as a message, and its origin at the sender is not known.
- "timer": a timer fired.
- "line": somebody typed a line.
- "inserted": a caller inserted the row from outside.
- "stayed": the row was already in its table.
- "restored": the row was loaded from the store.
- "given": the row was there from the start, like the input data of a batch job (a flow).
- "expired": the row expired from a soft table, because nothing refreshed it.
- "refreshed": the row is still in a soft table, because an earlier tick inserted or refreshed it.
- "earlier": the row was inserted before the oldest tick in the node's recording.
- "unrecorded": the row appeared during a period in which the node did not record its rows.
"""


MAX_WAYS = 64
"""If a rule only needs some row of a loop or a test to exist, an answer has at most this many of the ways in which it derives one row.

`inspection/ui/page/common/derivation.js` has the same number.
"""


def at_least(derivations: Sequence[Derivation]) -> str:
    """Return the words to put before a count of a row's derivations, which may be incomplete if there are many."""
    return "at least " if len(derivations) >= MAX_WAYS else ""


@frozen
class RuleText:
    """The name, source location and text of a rule, for display.

    Attributes:
        label: the rule's method, as "Class.method".
        place: the rule's file and line.
        text: the text of the statement.
        made: the names of the program rewrites that generated the rule, or "" if the user wrote it.
        source: for a generated rule, the user's statement from which it was generated.
        is_ours: whether the rule belongs to one of bloompy's own classes.
        part: the name under which the program's `__parts__` lists the rule's class, or "".
    """

    label: str
    place: str
    text: str
    made: str = ""
    source: str = ""
    is_ours: bool = field(default=False, eq=False, repr=False)
    part: str = field(default="", eq=False, repr=False)

    @property
    def as_written(self) -> RuleText:
        """The user's rule from which this rule was generated. If this rule was not generated, the result is the rule itself."""
        return RuleText(self.label, self.place, self.source, is_ours=self.is_ours, part=self.part) if self.made else self

    @property
    def is_served(self) -> bool:
        """Whether bloompy has added the rule to serve clients."""
        return SERVED in self.made.split(", ")

    @property
    def short_place(self) -> str:
        """The file and line without directories. For a rule in a notebook, it is the line in its cell."""
        return short_place(self.place)


@frozen
class Fact:
    """A row that existed at the end of a tick.

    Attributes:
        node: the address of the node.
        incarnation: 1 for the node's first run, 2 after its first restart, and so on.
        tick: the number of the tick within that incarnation. It is 0 for rows that were restored from a store.
        collection: the name of the collection.
        row: the values of the row.
        time: when the tick ran, in seconds of the node's clock. A simulation uses its own clock instead.
        columns: the names of the columns.
        partial: whether this is an intermediate lattice value, which later merged with others into the final value.
        written_name: the name of the collection in the source, such as "large" for the temporary "method:large".
        comment: the comment of the collection's declaration, or "".
        key: for a row of a table, the values of its key columns. Otherwise it is None.
        words: for a call, or a message between a service and a client, the text that stands for the row. Otherwise it is "".
    """

    node: str
    incarnation: int
    tick: int
    collection: str
    row: PlainRow
    time: float = field(default=0.0, eq=False)
    columns: tuple[str, ...] = field(default=(), eq=False, repr=False)
    partial: bool = False
    written_name: str = field(default="", eq=False, repr=False)
    comment: str = field(default="", eq=False, repr=False)
    key: tuple[Any, ...] | None = field(default=None, eq=False, repr=False)
    words: str = field(default="", eq=False, repr=False)

    @property
    def label(self) -> str:
        """The row as answers show it: `collection(column=value, …)`."""
        return self.words or row_label(self.written_name or self.collection, self.columns, [*map(value_text, self.row)])

    @property
    def text(self) -> str:
        """The row as `collection(values)`, without control characters."""
        return self.words or row_text(self.collection, self.columns, [*map(value_text, self.row)])

    @property
    def where(self) -> str:
        """The tick and the node in words, such as "tick 3 of a"."""
        incarnation = f", incarnation {self.incarnation}" if self.incarnation > 1 else ""
        return f"tick {self.tick} of {self.node}{incarnation}" if self.tick else f"the start of {self.node}{incarnation}"


@frozen
class Absence:
    """A row that a rule looked for and did not find, as in `x not in self.c`. A derivation may depend on such an absence.

    Attributes:
        node, incarnation, tick: where and when the rule looked.
        collection: the collection that it searched. For an `any(…)`, this is the first collection that the subquery scans.
        key: the key that it looked for, or None for an `any(…)`.
        text: the absence in words, such as "no closed(node='b')" or "not self.safe_mode".
        lack: the engine's own record of the lookup, a `FailedLookup`.
        comment: the comment of the collection's declaration, or "".
    """

    node: str
    incarnation: int
    tick: int
    collection: str
    key: Any
    text: str
    lack: Any = field(default=None, eq=False, repr=False)
    comment: str = field(default="", eq=False, repr=False)


@frozen
class Message:
    """A message that arrived.

    Attributes:
        source: the address of the sender.
        target: the address of the receiver.
        frame: the id of the frame (the packet on the network) that carried the message. Duplicates of a frame have the same number.
            It is 0 if it is not known.
        ordinal: the position of the frame among all frames from this sender to this receiver, starting at 1. It is 0 if it is not known.
        sent: when the message was sent, in seconds.
        delivered: when the message arrived, in seconds.
        incarnation: 1 for the sender's first run, 2 after its first restart, and so on.
        tick: the sender's tick in which it sent the message.
        late: the extra delay from fault injection, in seconds.
        one_end: whether only the receiver's recording is available. Then the sender is known, but not when or why it sent the message.
        row: the message as it was sent. The sender may order the columns differently than the receiver. It is None if it is not known.
    """

    source: str
    target: str
    frame: int = 0
    ordinal: int = 0
    sent: float = 0.0
    delivered: float = 0.0
    incarnation: int = 1
    tick: int = 0
    late: float = field(default=0.0, eq=False)
    one_end: bool = False
    row: PlainRow | None = field(default=None, eq=False, repr=False)


@frozen
class Derivation:
    """One way in which a fact was derived. It needs all of its premises and all of its absences.

    Attributes:
        fact: the derived fact.
        how: the kind of derivation, such as "rule", "message" or "inserted". `How` lists all kinds.
        rule: the rule that derived the fact, or None if no rule took part.
        premises: the facts that were used. They are from the same tick for "rule", from an earlier tick for "next" and "stayed",
            and from the sender's tick for "message".
        absences: the rows that had to be absent.
        bindings: the names and values of the rule's variables. For an aggregate, they are from the first binding of the group.
        count: the number of bindings (combinations of rows) that contributed to the fact. An aggregate may have several.
        message: the message that brought the fact, if there was one.
        decisive: for an aggregate such as a minimum, the number of premises that supply the value. They come first in `premises`.
            0 means that all premises are needed.
        messages: for a rule that spans several nodes, the messages that carried the rule's input rows.
        unknown: for a rule that spans several nodes, a description of each remote input row that could not be traced.
        inserted_by: the function and line that inserted or sent the row without a rule, such as "work, worker.py:48". Empty if unknown.
    """

    fact: Fact
    how: How
    rule: RuleText | None = None
    premises: tuple[Fact, ...] = ()
    absences: tuple[Absence, ...] = ()
    bindings: tuple[tuple[str, Any], ...] = field(default=(), eq=False)
    count: int = field(default=1, eq=False)
    message: Message | None = None
    decisive: int = field(default=0, eq=False)
    messages: tuple[Message, ...] = field(default=(), eq=False)
    unknown: tuple[str, ...] = ()
    inserted_by: str = field(default="", eq=False)

    @property
    def summary(self) -> str:
        """A description in one line, such as "by Routes.paths, routes.py:12"."""
        rule_name = f"{self.rule.label}, {self.rule.short_place}" if self.rule is not None else ""
        if self.rule is not None and self.rule.made:
            rule_name += f" ({self.rule.made})"
        match self.how:
            case "rule" if self.unknown:
                return f"by {rule_name}, from {' and '.join(self.unknown)}"
            case "rule":
                return f"by {rule_name}"
            case "next":
                return f"by {rule_name}, in the previous tick"
            case "merged":
                return f"merged from {self.count} rows" + (f", by {rule_name}" if rule_name else "")
            case "message":
                assert self.message is not None
                sent = f"sent by {self.message.source} in tick {self.message.tick}"
                times = f" at {time_text(self.message.sent)}, arrived at {time_text(self.message.delivered)}" if self.message.frame else ""
                delay = f" ({time_text(self.message.late)} late)" if self.message.late else ""
                return sent + times + delay + (f", {rule_name}" if rule_name else "")
            case "received" if self.message is not None and self.message.one_end:
                return f"received from {self.message.source}"
            case "received" if self.message is not None:
                sent = f"sent by {self.message.source} at {time_text(self.message.sent)}"
                if self.inserted_by:
                    return f"{sent}, in {self.inserted_by}"
                return sent if self.fact.words else f"{sent}, not by a rule"
            case "inserted" if self.inserted_by:
                return f"inserted by {self.inserted_by}"
            case "stayed":
                return f"in the table since {self.premises[0].where}"
            case "refreshed":
                return f"last refreshed in {self.premises[0].where}"
            case "expired":
                return "it expired, because nothing refreshed it"
        return _INPUT_SUMMARIES[self.how]


_INPUT_SUMMARIES = {
    "received": "received from outside",
    "timer": "the timer fired",
    "line": "typed",
    "inserted": "inserted from outside",
    "restored": "restored from disk",
    "given": "there from the start",
    "earlier": "older than the recording",
    "unrecorded": "from a time in which the node did not record its rows",
}
"""The summaries for rows that come from outside the rules, by kind of derivation."""


@frozen(repr=False)
class Why:
    """An explanation of why a row exists. Print it, or display it in a notebook.

    Attributes:
        root: the row that you asked for.
        derivations: for each row, the different ways in which rules derived it. They contain no cycles.
        limit: the maximum number of rows that the search explains. Rows beyond this limit have no entry in `derivations`.
        unfold: whether text, HTML and pictures show all steps. Otherwise a chain through bloompy's own classes is one line.
    """

    root: Fact
    derivations: Mapping[Fact, tuple[Derivation, ...]] = field(repr=False)
    limit: int = field(default=1_000, repr=False)
    unfold: bool = field(default=False, eq=False)

    @property
    def facts(self) -> tuple[Fact, ...]:
        """All rows in the answer. The row that you asked for is first, and rows that were not explained are last."""
        facts = dict.fromkeys(self.derivations)
        for alternatives in self.derivations.values():
            for derivation in alternatives:
                facts.update(dict.fromkeys(derivation.premises))
        return tuple(facts)

    @property
    def inputs(self) -> tuple[Fact, ...]:
        """The rows that came from outside: inserted, received, typed, restored from a store, or made by a timer."""
        return tuple(
            fact
            for fact, alternatives in self.derivations.items()
            if any(not derivation.premises and derivation.how in _INPUT_SUMMARIES for derivation in alternatives)
        )

    @property
    def messages(self) -> tuple[Message, ...]:
        """All messages that helped to derive the row, in the order in which they arrived."""
        messages = dict.fromkeys(
            message
            for alternatives in self.derivations.values()
            for derivation in alternatives
            for message in (derivation.message, *derivation.messages)
            if message
        )
        return tuple(sorted(messages, key=lambda message: (message.delivered, message.sent, message.source, message.target, message.frame)))

    def with_server_names(self, text: str) -> str:
        """Return a text about this answer, with the name of each server of a simulated cluster in place of its address."""
        return text

    @fitted_to_stdout
    def __str__(self) -> str:
        from bloompy.engine.provenance.answer_rendering import answer_text

        return wrapped(self.with_server_names(answer_text(self)))

    def __repr__(self) -> str:
        return str(self)

    def _repr_html_(self) -> str:
        from bloompy.engine.provenance.answer_rendering import answer_html

        return answer_html(self)


# --- why not ----------------------------------------------------------------------------------------------------


@frozen
class Step:
    """One clause of a rule, and whether it was satisfied in an attempt to derive a missing row.

    Attributes:
        text: the clause as its author wrote it, such as "for l in self.link".
        said: what the clause found or failed to find, with the values.
        met: whether the clause was satisfied.
        line: the clause's line in the source file, or 0 if there is none.
    """

    text: str
    said: str
    met: bool
    line: int = 0


@frozen
class Attempt:
    """A report of how close one rule came to deriving a missing row.

    Attributes:
        rule: the rule that was tried.
        how: when and where the rule had to fire. It is "rule" for the same tick, "next" for the previous tick, or "message" for the sender.
        where: the tick and node on which the rule was tried, in words. It is "" for the tick that was asked about.
        steps: the rule's clauses in order. The last step is the one that failed.
        reached: the fraction of the steps that were satisfied, from 0 to 1. Deriving the right row counts as one more step.
        missing: the missing row that stopped the rule, as a pattern such as "link('a', _, _)". It is "" if something else stopped the rule.
        below: the explanation of why the row in `missing` is absent, or None if the search stopped here.
        is_possible: False if the rule can never derive the row, for example because its head has another constant.
    """

    rule: RuleText
    how: How
    where: str
    steps: tuple[Step, ...]
    reached: float
    missing: str = ""
    below: WhyNot | None = None
    is_possible: bool = field(default=True, eq=False)

    @property
    def title(self) -> str:
        """The name and source location of the rule. If it was tried in another tick or on another node, the title says where."""
        return ", ".join(filter(None, (self.rule.label, self.rule.short_place, self.where)))


@frozen(repr=False)
class WhyNot:
    """An explanation of why a row is missing. Print it, or display it in a notebook.

    Attributes:
        node: the address of the node.
        tick: the number of the tick. The row was missing when this tick ended.
        collection: the name of the collection.
        pattern: the row, or the part of it that you gave.
        reasons: the causes that do not involve a failing rule. For example, the row was deleted, another row has its key, or the message
            was lost.
        attempts: for each rule that could derive the row, how close it came. The closest attempt is first.
        label: the pattern with the names of its columns, as the answer shows it.
        comment: the comment of the collection's declaration, or "".
        unfold: whether text, HTML and pictures show all steps. Otherwise a chain through bloompy's own classes is one line.
        is_event: whether the rows of the collection last for only one tick, as inputs and messages do.
    """

    node: str
    tick: int
    collection: str
    pattern: str
    reasons: tuple[str, ...] = ()
    attempts: tuple[Attempt, ...] = ()
    label: str = field(default=Factory(lambda answer: answer.pattern, takes_self=True), eq=False)
    comment: str = field(default="", eq=False)
    unfold: bool = field(default=False, eq=False)
    is_event: bool = field(default=False, eq=False)

    @property
    def nearest(self) -> Attempt | None:
        """The attempt that came closest to deriving the row, or None if there are no attempts."""
        return self.attempts[0] if self.attempts else None

    def walk(self) -> Iterator[WhyNot]:
        """Yield this answer, and then the nested answers about the missing rows that its rules needed."""
        yield self
        for attempt in self.attempts:
            if attempt.below is not None:
                yield from attempt.below.walk()

    def with_server_names(self, text: str) -> str:
        """Return a text about this answer, with the name of each server of a simulated cluster in place of its address."""
        return text

    @fitted_to_stdout
    def __str__(self) -> str:
        from bloompy.engine.provenance.answer_rendering import answer_text

        return self.with_server_names(answer_text(self))

    def __repr__(self) -> str:
        return str(self)

    def _repr_html_(self) -> str:
        from bloompy.engine.provenance.answer_rendering import answer_html

        return answer_html(self)


# --- values -----------------------------------------------------------------------------------------------------

_MAX_VALUE_LENGTH = 120
"""The text of a value is cut off after this many characters."""


_DECLARED_NAME = re.compile(r"[\w.:·]+('.*)?")  # A stage may add a suffix after an apostrophe.
_UNNAMED_COLUMN = re.compile(r"_\d+")


def row_label(name: str, columns: Sequence[str], values: Sequence[str]) -> str:
    """Return a row with the names of its columns, such as `link(to='a', cost=2)`, given the texts of its values. "_" is an unknown value.

    `name` is the collection's written name. If it is the source of a value, the row is shown as `len(…) = 3 for k='a'`.
    """
    is_value = not _DECLARED_NAME.fullmatch(name) or name.startswith("self.")
    if len(columns) != len(values) or not (is_value or any(map(_UNNAMED_COLUMN.fullmatch, columns))):
        return row_format.row_text(name, columns, values, show=str)
    # The compiler numbers those columns of a temporary that its author has not named.
    cells = [value if _UNNAMED_COLUMN.fullmatch(column) else f"{column}={value}" for column, value in zip(columns, values, strict=True)]
    if not is_value:
        return row_format.row_text(name, (), cells, show=str)
    if name.startswith("the "):
        return f"{name.removeprefix('the ')} = ({', '.join(cells)})"
    key = ", ".join(cells[:-1])
    if values[-1] == "_":
        return f"row for {name}{key and ' with '}{key}"
    return f"{name} = {values[-1]}{key and ' for '}{key}"


def row_text(collection: str, columns: Sequence[str], values: Sequence[str]) -> str:
    """Return a row without the names of its columns, such as `link('a', 2)`, given the texts of its values.

    If a rule uses a value such as `len(…)`, the compiler generates a collection that holds the value in its last column.
    A row of such a collection is shown as `len(…) = 3 for k='a'`.
    """
    name = shown_name(collection)
    if name == collection or not columns:
        return f"{name}({', '.join(values)})"
    key = ", ".join(f"{column}={value}" for column, value in zip(columns[:-1], values, strict=False))
    text = name
    if values[-1] != "_":
        text += f" = {values[-1]}"
    if key:
        text += f" for {key}"
    return text


def value_text(value: Any) -> str:
    """Return a value as one short line without control characters. The items of a set are sorted, so the text is always the same."""
    if isinstance(value, frozenset):
        text = f"{{{', '.join(sorted(map(value_text, value)))}}}"
    elif type(value) is tuple:
        text = f"({', '.join(map(value_text, value))}{',' if len(value) == 1 else ''})"
    elif model_time := model_time_text(value):
        text = model_time
    elif type(value) is float:
        text = float_text(value)
    elif isinstance(value, Enum):
        text = value_format.value_text(value)
    else:
        try:
            text = with_names_in_use(stable_repr(value))
        except Exception as error:  # A broken user-defined `__repr__` must not prevent the answer.
            text = f"<{type(value).__name__}: {type(error).__name__} in repr>"
    return printable(text if len(text) <= _MAX_VALUE_LENGTH else text[:_MAX_VALUE_LENGTH] + "…")


def cell_text(value: Any) -> str:
    """Return a value's text for a table cell. This is like `value_text`, but a string has no quotes unless it is empty."""
    if type(value) not in (str, WithheldObject) or not value:
        return value_text(value)
    value = with_names_in_use(value)
    return printable(value if len(value) <= _MAX_VALUE_LENGTH else value[:_MAX_VALUE_LENGTH] + "…")
