"""The program that `check_log` runs at each member. It knows only the interface `Log`."""

# ruff: noqa: B015
# mypy: disable-error-code="operator"
# fmt: off
from collections.abc import Mapping
from typing import Any

from bloompy import Bloom, agg, interface, module, param, row, rule, table
from bloompy_paxos.rules.log import Log
from bloompy_paxos.snapshots import Snapshots


def user_of(log_class: type[Log], params: Mapping[str, Any]) -> type[Bloom]:
    """Return a program that passes requests to a log with these params, and shows what the log does in each tick."""

    class LogUser(Snapshots, state=("received",)):
        members: tuple[str, ...] = param(())
        log = module(log_class, **params, **({"members": members} if "members" in log_class._declared else {}))

        # A command to propose, if this member leads.
        write = interface.input("session, number, command")
        # A read to ask for, if this member leads.
        read = interface.input("id")
        # The index of the last command so far. It causes no fsync, which could hide that the log lacks one.
        received = table("-> index", default=0, durable=True)
        # The row of `leading` in the last tick.
        leads = table("ballot")
        # The row of `leader` in the last tick.
        follows = table("address")
        # What the log has put out in a tick, and the index before that tick.
        outcome = interface.output("step, received, decrees, readable")

        @rule
        def ask(self) -> None:
            if self.log.leading:
                self.log.propose <= self.write
                self.log.read <= self.read

        @rule
        def receive(self) -> None:
            self.received <+- (agg.max(d.index) for d in self.log.decree)
            if self.log.decree or self.log.readable:
                self.outcome <= row(step=self.step, received=self.received.index, decrees=tuple(tuple(d) for d in self.log.decree),
                                    readable=tuple(r.id for r in self.log.readable))

        @rule
        def remember_the_leader(self) -> None:
            self.leads <+ (new for new in self.log.leading if not self.leads(ballot=new.ballot))
            self.leads <- (old for old in self.leads if not self.log.leading(ballot=old.ballot))
            self.follows <+ (new for new in self.log.leader if not self.follows(address=new.address))
            self.follows <- (old for old in self.follows if not self.log.leader(address=old.address))

    return LogUser
