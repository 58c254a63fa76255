"""Holds back the requests that need a class of the user's, until the group has adopted that class. `deployed` adds these rules."""

from typing import Any

from bloompy import Bloom, agg, row, rule, scratch, table
from bloompy_paxos.common.class_features import CLASS, class_feature, users_classes
from bloompy_paxos.common.client_channel_schemas import EMPTY_READ
from bloompy_paxos.rules.state import ReplicatedState
from bloompy_paxos.rules.wings.adoption import ADOPTION

ADOPTION_RETRY_S = 1.0
"""After the adoption of a class has failed, the leader waits at least this long before it tries again."""


class Rollout(ReplicatedState):
    """Comes first among the bases of a deployed class, so `super()` leads to the user's methods."""

    # The adoption of a class has failed at the time `since`, as when stored rows break its index. `may_pass` if a write has followed.
    failed_adoption = table("feature: str -> error: str, since: float, may_pass: bool")

    # The leader proposes such a class again in this tick.
    retried_adoption = scratch("feature")
    # A request that this replica would serve in this tick, and a class that the group has not adopted yet.
    before_class = scratch("client, session, number, kind, command, feature")
    # Such a request that the replica does not serve, and the name of the error. With "", the client gets no reply.
    held_for_class = scratch("client, session, number, code")

    def fits(self, kind: str, command: Any) -> bool:
        """Return whether the class or one of its bases accepts a request.

        A replica stops at a decided command that does not fit. But a leader without the user's class may have proposed a command that
        only this class rejects, and the rules of its bases then apply it.
        """
        if super().fits(kind, command):
            return True
        # `ReplicatedState` accepts every command, but no group runs it without a subclass.
        extensions = (cls for cls in users_classes(self.__class__) if ReplicatedState not in cls.__bases__)
        return any(_fits_below(self, cls, kind, command) for cls in extensions)

    def refusal(self, kind: str, command: Any, session: str) -> str:
        """Return the name of the error for a new request, or "". New requests must fit the whole class."""
        return super().refusal(kind, command, session) or ("" if super().fits(kind, command) else "EINVAL")

    def needs_class(self, feature: str, kind: str, command: Any) -> bool:
        """Return whether a feature stands for the class that introduces this request."""
        classes = (cls for cls in users_classes(self.__class__) if class_feature(cls) == feature)
        return any(_fits_from(self, cls, kind, command) and not _fits_below(self, cls, kind, command) for cls in classes)

    @rule
    def waiting_for_classes(self) -> None:
        # A follower only forwards requests, but it answers stale reads itself. A change of members may be what the adoption waits for.
        for p in self.adoption.pending:
            for r in self.request:
                is_served_here = r.kind == "stale" or (r.kind != "member" and self.log.leading)
                if p.feature.startswith(CLASS) and is_served_here and r not in self.answered:
                    self.before_class <= row(r, p)
        for b in self.before_class:
            if (b.kind, b.command) == ("read", EMPTY_READ) or self.refusal(b.kind, b.command, b.session):
                continue
            if self.adoption.awaited(feature=b.feature):
                # Some member lacks the class. The group serves all requests that it knew before.
                if self.needs_class(b.feature, b.kind, b.command):
                    self.held_for_class <= row(b, code="ENOTSUP")
            elif b.feature in self.failed_adoption and b.feature not in self.retried_adoption:
                # The group goes on without the class, so that clients can repair the rows.
                if self.needs_class(b.feature, b.kind, b.command):
                    error = self.failed_adoption[b.feature].error
                    self.held_for_class <= row(b, code=f"the class {b.feature.removeprefix(CLASS)} fails on the stored rows: {error}")
            elif b.kind == "write" or self.needs_class(b.feature, b.kind, b.command):
                # The adoption is in flight, so the client's next try succeeds. A new group thus applies no write without the class.
                self.held_for_class <= row(b, code="")
        self.refused <= (row(h, code=agg.max(h.code)) for h in self.held_for_class)

    @rule
    def retrying_failed_adoptions(self) -> None:
        self.failed_adoption <+- ((d.session.removeprefix(ADOPTION), d.error, self.now, False) for d in self.log.failed_decree
                                  if d.command is None)
        # A retry holds back the writes of its moment. It needs a write in between, so that retries cannot hold back all of them.
        self.failed_adoption <+- (row(f, may_pass=True) for f in self.failed_adoption(may_pass=False) if self.command)
        self.retried_adoption <= (row(f) for b in self.before_class for f in self.failed_adoption(b.feature, may_pass=True)
                                  if self.log.leading and not self.adoption.awaited(feature=f.feature)
                                  and not 0 <= self.now - f.since < ADOPTION_RETRY_S)
        self.log.propose <= ((ADOPTION + r.feature, 0, None) for r in self.retried_adoption)
        self.failed_adoption <- self.retried_adoption


def _fits_from(program: Any, cls: type, kind: str, command: Any) -> bool:
    """Return whether `cls` and the classes after it in the MRO accept a request. `super` binds any kind of method."""
    classes: tuple[Any, ...] = program.__class__.__mro__
    return bool(super(classes[classes.index(cls) - 1], program).fits(kind, command))


def _fits_below(program: Any, cls: type, kind: str, command: Any) -> bool:
    """Return whether the program accepts a request without `cls`. The plain mixins right after `cls` count as a part of it."""
    classes = program.__class__.__mro__
    next_program = next(base for base in classes[classes.index(cls) + 1 :] if issubclass(base, Bloom))
    return _fits_from(program, next_program, kind, command)
