"""The JSON format in which the web page of `bloompy ui` receives facts and their derivations.

`bloompy/inspection/ui/page/common/derivation.js` draws them.

Facts and rules get numbers, and a derivation refers to its premises and its rule by number. The page uses the same numbers to request more
derivations. Encoders leave out each field that has its default value.

Nodes never send these Structs over the network, because the tool that asks may run another version of bloompy.
They use the format in `wire_json.py` instead.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Iterable, Sequence
from typing import Any

from attrs import define, evolve, field
from msgspec import Struct

from bloompy.engine.provenance.answers import Absence, Derivation, Fact, Message, RuleText, Why, cell_text, row_label

PREMISES = 12
"""The maximum number of premises that the page gets for a derivation.

The same limit applies to its absences (rows that had to be missing).
"""
PAGE_FACTS = 60
"""The number of facts whose derivations are sent to the cluster page. At first, the page shows only a few of them."""


class PageRule(Struct, omit_defaults=True):
    """A rule statement.

    Attributes:
        label: "Class.method".
        place: the file and the line.
        text: the source of the statement.
        local_rules: if the rule spans several nodes, the source texts of the local rules that it was compiled to.
    """

    label: str
    place: str
    text: str
    local_rules: list[str] = []


class PageMessage(Struct, omit_defaults=True):
    """The message that brought a row.

    Attributes:
        sender, receiver: the addresses of the two nodes.
        frame: the number of the frame that carried the message, or 0 if it is unknown.
        sent, arrived: the two times, in seconds.
        tick: the sender's tick that sent the message, or 0 if it is unknown.
        late_s: the delay that an injected fault added, in seconds.
        receiver_only: True if only the receiver's recording is available. That recording names the sender, but does not say when or why
            that node sent the message.
    """

    sender: str
    receiver: str
    frame: int
    sent: float
    arrived: float
    tick: int
    late_s: float = 0.0
    receiver_only: bool = False


class PageMissedMessage(Struct, omit_defaults=True):
    """A message that would have brought a missing row, but was lost or late.

    Attributes:
        channel, row: the message, with its values as text.
        sender, tick: the node that sent it, and the tick in which it was sent.
        fate: "lost", "held", "refused", "late", "under way" or "unread". An unread message arrived, but no tick read it.
        time: the time of the event that `fate` names, in seconds. For a message that is still in flight, this is when it was sent.
        late_s: how many seconds longer a late message took than other messages.
        columns: the names of the channel's columns, if they are known.
    """

    channel: str
    row: list[str]
    sender: str
    tick: int
    fate: str
    time: float
    late_s: float = 0.0
    columns: tuple[str, ...] = ()


class PageAbsence(Struct, omit_defaults=True):
    """A row that had to be missing for a rule to fire.

    Attributes:
        text: the absence in words, such as "no done('lamp')".
        missed_message: the message that would have brought the row, if one is known.
    """

    text: str
    missed_message: PageMissedMessage | None = None


class PageDerivation(Struct, omit_defaults=True):
    """One way in which a fact was derived.

    Attributes:
        how: the kind of derivation, such as "rule", "message" or "inserted". `answers.How` lists them all.
        premises: the numbers of the facts that it uses.
        rule: the number of its rule, if a rule took part.
        message: the message that brought the row, if one did.
        absences: the rows that had to be missing.
        frames: for a rule that spans several nodes, the numbers of the frames that carried the rule's input rows.
        unknown_rows: for a rule that spans several nodes, the text of each remote input row that could not be traced.
        bindings: how many bindings of the rule took part. An aggregate has several.
        omitted_premises: the number of premises that are not listed.
        other_derivations: the number of other ways to derive the fact.
        inserted_by: the function and line that inserted or sent the row without a rule, if they are known.
    """

    how: str
    premises: list[int]
    rule: int | None = None
    message: PageMessage | None = None
    absences: list[PageAbsence] = []
    frames: list[int] = []
    unknown_rows: list[str] = []
    bindings: int = 1
    omitted_premises: int = 0
    other_derivations: int = 0
    inserted_by: str = ""


class PageFact(Struct, omit_defaults=True):
    """A row that a node had at the end of a tick.

    Attributes:
        collection, row: the row, with its values as text.
        node, incarnation, tick, time: where and when the row was there, as in `Fact`. All four are None for a fact that
            `DerivationBuilder` built from a node's current rows.
        derivation: the first derivation of the fact. None if it is unknown, or if the search stopped before this fact.
        label: the row with the names of its columns, or "" if they are unknown.
        comment: the comment of the collection's declaration.
    """

    collection: str
    row: list[str]
    node: str | None = None
    incarnation: int | None = None
    tick: int | None = None
    time: float | None = None
    derivation: PageDerivation | None = None
    label: str = ""
    comment: str = ""


class PageProvenance(Struct, omit_defaults=True):
    """Some facts, with the facts and rules that they were derived from.

    Attributes:
        facts, rules: the facts and the rules, each keyed by its number.
        root: the number of the fact that the page asked about. None if the page knows that number already.
    """

    facts: dict[int, PageFact]
    rules: dict[int, PageRule]
    root: int | None = None


type Derive = Callable[[Fact], Iterable[Derivation]]
type FindMissedMessage = Callable[[Absence], PageMissedMessage | None]


def _no_missed_message(absence: Absence) -> None:
    """Return None, for callers that know nothing about lost messages."""


def _no_local_rules(rule: RuleText) -> Sequence[str]:
    """Return no rules, for callers that do not know how a multi-node rule was rewritten."""
    return ()


def page_provenance(why: Why) -> PageProvenance:
    """Convert a whole answer of `why`. The `root` of the result is the fact that the answer explains."""
    numbering = FactNumbering()
    provenance = numbering.describe([why.root], lambda fact: why.derivations.get(fact, ()), len(why.derivations))
    provenance.root = numbering.number(why.root)
    return provenance


@define
class FactNumbering:
    """Numbers facts and rules, and converts them for the page. A fact or a rule keeps its number for as long as this object lives.

    Args:
        missed_message: finds the message that would have brought an absent row.
        local_rules: takes a rule that spans several nodes, and returns the source texts of the local rules that it was compiled to.
    """

    missed_message: FindMissedMessage = _no_missed_message
    local_rules: Callable[[RuleText], Sequence[str]] = _no_local_rules
    _fact_numbers: dict[Fact, int] = field(factory=dict)
    _facts: list[Fact] = field(factory=list)
    _rule_numbers: dict[RuleText, int] = field(factory=dict)

    def number(self, fact: Fact) -> int:
        """Return the number of a fact. A new fact gets the next number, beginning with 0."""
        number = self._fact_numbers.setdefault(fact, len(self._facts))
        if number == len(self._facts):
            self._facts.append(fact)
        return number

    def fact(self, number: int) -> Fact | None:
        """Return the fact with this number, or None if there is none."""
        return self._facts[number] if 0 <= number < len(self._facts) else None

    def describe(self, roots: Iterable[Fact], derive: Derive, limit: int, known: Container[int] = ()) -> PageProvenance:
        """Convert some facts and all facts that they were derived from, breadth first.

        Args:
            roots: the facts to begin with.
            derive: returns the derivations of a fact. Only the first of them is followed.
            limit: the number of facts that get a derivation. Any further premises are listed without a derivation.
            known: the numbers of the facts that the page already has. They are left out.
        """
        facts: dict[int, PageFact] = {}
        used_rules: dict[int, RuleText] = {}
        waiting = deque(roots)
        while waiting:
            fact = waiting.popleft()
            number = self.number(fact)
            if number in facts or number in known:
                continue
            derivations = tuple(derive(fact)) if len(facts) < limit else ()
            # A fact from a trace lacks its columns and its comment. The equal fact of its derivation has them.
            facts[number] = page_fact(evolve(derivations[0].fact, time=fact.time) if derivations and not fact.written_name else fact)
            if derivations:
                premises = _shown_premises(derivations[0])
                facts[number].derivation = self._describe_first(derivations, premises, used_rules)
                waiting.extend(premises)
        rules = {
            number: PageRule(rule.label, rule.short_place, rule.text, list(self.local_rules(rule))) for number, rule in used_rules.items()
        }
        return PageProvenance(facts, rules)

    def _describe_first(
        self, derivations: tuple[Derivation, ...], premises: tuple[Fact, ...], used_rules: dict[int, RuleText]
    ) -> PageDerivation:
        """Convert a fact's first derivation, and add its rule to `used_rules`. Only the given `premises` are listed."""
        first = derivations[0]
        rule_number = None
        if first.rule is not None:
            rule_number = self._rule_numbers.setdefault(first.rule, len(self._rule_numbers))
            used_rules[rule_number] = first.rule
        return PageDerivation(
            how=first.how,
            premises=[self.number(premise) for premise in premises],
            rule=rule_number,
            message=None if first.message is None else _page_message(first.message),
            absences=[PageAbsence(absence.text, self.missed_message(absence)) for absence in first.absences[:PREMISES]],
            frames=[message.frame for message in first.messages],
            unknown_rows=list(first.unknown),
            bindings=max(1, first.count),
            omitted_premises=len(first.premises) - len(premises),
            other_derivations=len(derivations) - 1,
            inserted_by=first.inserted_by,
        )


def cells(row: Iterable[Any]) -> list[str]:
    """Return each value of a row as one line of text."""
    return [cell_text(value) for value in row]


def page_fact(fact: Fact) -> PageFact:
    """Convert a fact, without a derivation."""
    row = cells(fact.row)
    label = row_label(fact.written_name or fact.collection, fact.columns, row) if fact.columns else ""
    label = fact.words or label
    return PageFact(fact.collection, row, fact.node, fact.incarnation, fact.tick, fact.time, label=label, comment=fact.comment)


def _shown_premises(derivation: Derivation) -> tuple[Fact, ...]:
    """Return the first premises. For an aggregate such as a minimum, these are only the premises that decide its value."""
    return derivation.premises[: min(derivation.decisive or PREMISES, PREMISES)]


def _page_message(message: Message) -> PageMessage:
    page_message = PageMessage(message.source, message.target, message.frame, message.sent, message.delivered, message.tick)
    page_message.receiver_only = message.one_end
    if message.late:  # msgspec omits a float only if it is the default object itself, not if it is another 0.0
        page_message.late_s = message.late
    return page_message
