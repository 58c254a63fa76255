"""Finds the rules by which something that only one replica has can reach the replicated state, or the outcome of a write.

Such a *local cause* is a timer, a message, a read, a local table, or one of `self.me`, `self.now`, `self.step` and `self.rand`.
We follow it through the user's rules. We do not follow it through ours, because they lead a proposal through the log.
"""

from __future__ import annotations

from collections.abc import Iterator, Set

from bloompy import Bloom
from bloompy.base.user_code.ownership import is_our_file
from bloompy.errors import MisleadingRule
from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.analysis.rule_authors import is_written_by_user
from bloompy.language.ir.nodes import Rule, TickValue
from bloompy.language.ir.program import plain_name
from bloompy_paxos.subclassing.request_collections import RequestCollections
from bloompy_paxos.subclassing.served_operations import ServedOperations

_EVENT_WORDS = {
    "periodic": "the timer",
    "channel": "the channel",
    "loopback": "the loopback",
    "expired": "the expiry",
    "stdio": "the input",
}


class LocalCauses:
    """The local causes in one class.

    Args:
        cls: the user's class.
        requests: what its server shows to subclasses.
        state: the replicated tables.
        local: the tables that `local=` names.
    """

    def __init__(self, cls: type[Bloom], requests: RequestCollections, state: Set[str], local: Set[str]) -> None:
        self._program = program = cls.program_ir
        self._requests = requests
        self._rules = [rule for rule in program.rules if is_written_by_user(rule)]
        self._ours = {collection.name for collection in program.collections if is_our_file(collection.span.file)}
        self._served = ServedOperations(cls, self._rules, requests, self._ours)
        self._changes = {*state, *getattr(cls, "__write_hooks__", ()), *self._writing_inputs(state)}
        self._causes = dict(self._sources(local))  # the cause of each collection whose rows differ between replicas
        while spread := {rule.head: cause for rule in self._rules if (cause := self._passed_on(rule))}:
            self._causes |= spread

    def errors(self) -> Iterator[MisleadingRule]:
        """Yield an error for each rule that can make replicas differ."""
        for rule in self._rules:
            if rule.head in self._changes:
                cause = self._cause_in(rule) or self._read_served_by(rule)
                effect = f"this changes replicated state ({rule.head})"
            elif self._decides_writes(rule):
                cause = self._cause_in(rule)
                effect = f"this decides the outcome of a write ({rule.head or 'an invariant'})"
            else:
                continue
            if cause:
                message = f"{effect}, but depends on {cause}, which differs between replicas"
                yield MisleadingRule(message, rule.span, hint=self._remedy(rule, cause))

    def deciding_rules(self) -> Iterator[Rule]:
        """Yield the rules that change the replicated state, or decide the outcome of a write."""
        yield from (rule for rule in self._program.rules if rule.head in self._changes)
        for rule in self.rules_for_writes():
            # An invariant fails the write that breaks it, even if it reads only the state.
            if self._decides_writes(rule) or not (rule.head or self._cause_in(rule)):
                yield rule

    def rules_for_writes(self) -> list[Rule]:
        """Return the user's rules that may apply in the tick of a write. The log's rules only choose the writes and their order."""
        return [rule for rule in self._rules if rule.module.partition(".")[0] != "log" and not self._served.serves_only_reads(rule)]

    def _writing_inputs(self, state: Set[str]) -> set[str]:
        """Return the inputs by which our inner modules change replicated tables, such as `kvs.put`."""
        rules = [rule for rule in self._program.rules if rule.module and is_our_file(rule.span.file)]
        reached = set(state)
        while new := {read.collection for rule in rules if rule.head in reached for read in references(rule, {})} - reached:
            reached |= new
        return {name for name in reached if self._program.by_name[name].kind == "input"}

    def _sources(self, local: Set[str]) -> Iterator[tuple[str, str]]:
        """Yield each collection that is a local cause by itself, with its description."""
        filled = {rule.head for rule in self._program.rules}
        accumulated = {rule.head for rule in self._rules if rule.kind == "rule" and self._served.serves_writes(rule)}
        for collection in self._program.collections:
            name = collection.name
            if collection.kind in _EVENT_WORDS:
                yield name, f"{_EVENT_WORDS[collection.kind]} {name}"
            elif name in local:
                yield name, f"the local table {name}"
            elif name in self._ours:
                if name in self._requests.local:
                    yield name, f"self.{name}"
            elif collection.kind == "input" and name not in filled and "." not in name:
                yield name, f"the input {name}"
            elif collection.kind == "table" and not collection.durable and name in accumulated:
                yield name, f"the table {name} (it is not durable, so a restart empties it)"

    def _passed_on(self, rule: Rule) -> str:
        """Return the cause that a rule gives to a collection of the user's that has none yet, or ""."""
        if not rule.head or rule.head in self._causes or rule.head in self._changes or rule.head in self._ours:
            return ""
        if self._program.by_name[rule.head].kind == "table":
            cause = self._cause_in(rule) or self._read_served_by(rule)
            return cause and f"{cause}, through {rule.head}"
        # A scratch can serve reads and writes alike. Its rows for a read do not concern a write.
        return "" if self._served.serves_only_reads(rule) else self._cause_in(rule)

    def _cause_in(self, rule: Rule) -> str:
        """Return a local cause that a rule reads, or ""."""
        for read in references(rule, {}):
            if read.collection in self._causes:
                return self._causes[read.collection]
            # If a write only looks itself up among the reads, it finds nothing at any replica.
            takes_any_row = read.scanned or read.within or self._program.by_name[read.collection].form
            if (takes_any_row or not self._served.needs_request(rule)) and self._served.has_only_reads(read.collection):
                return f"a read ({plain_name(read.collection)})"
        return next((f"self.{node.name}" for node in expressions(rule.query) if isinstance(node, TickValue)), "")

    def _read_served_by(self, rule: Rule) -> str:
        read = self._served.some_read(rule)
        return read and f"a read (such as {read})"

    def _decides_writes(self, rule: Rule) -> bool:
        if rule.head in self._ours and rule.head in self._requests.outcomes:
            return self._served.serves_writes(rule) or rule.head in self._requests.operations
        return not rule.head and self._served.serves_writes(rule)

    def _remedy(self, rule: Rule, cause: str) -> str:
        if cause.startswith("self.now"):
            remedy = "use the `time` of the write as the clock"
        elif cause.startswith("a read"):
            remedy = f"react only to writes, such as those in {self._requests.all_writes}"
        elif cause.startswith(tuple(_EVENT_WORDS.values())):
            proposals = self._requests.proposals if self._requests.proposals in self._ours else "the log"
            remedy = f"send a write through {proposals}, and make the change when that write is applied"
        else:
            remedy = "use only the write and replicated tables"
        is_own_table = rule.head in self._changes and rule.head not in self._ours
        return f"{remedy}; or name {rule.head} in local=, if each replica may have its own rows" if is_own_table else remedy
