"""`ParamComparison` keeps a member from serving beside others that have other values for the user's params.

Greetings can't carry this comparison, because callers get them before they authenticate. So a member asks the others the question
"params" (`explainer/observer_protocol.py`), which only servers may ask. It sends a checksum of each value, and learns which of them differ.
Nobody can fetch a checksum, and no recording keeps one. A member of release 0.8.0 answers with an error, and isn't compared.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import msgspec

from bloompy.errors import BloomError, ParameterError
from bloompy.program import Bloom, machine_of
from bloompy.program.user_params import user_params
from bloompy.runtime.explainer.observer_protocol import ANSWER, ASK, MESSAGES
from bloompy.runtime.groups.program_version import value_checksum
from bloompy.runtime.transports.client_transport import ClientTransport
from bloompy.runtime.transports.greeting import Greeting
from bloompy.runtime.transports.greeting_probe import greetings_at
from bloompy.runtime.transports.tcp import TcpTransport

if TYPE_CHECKING:
    from bloompy.runtime.node import Node

_GREETING_TIMEOUT_S = 1.0
_ANSWER_TIMEOUT_S = 10.0


class ParamVerdict(msgspec.Struct):
    """A member's answer to the question "params".

    Attributes:
        differing: the params of the question for which it has another value.
        rules: the checksum of its rules, or 0 if it is no member of a `replicated` or `partitioned` group.
        is_deploying: whether it has started during a deploy.
        age_s: how long ago it started.
    """

    differing: list[str]
    rules: int
    is_deploying: bool
    age_s: float


def compared_names(cls: type[Bloom], *, only_private: bool) -> list[str]:
    """Return the names of the user's params that members must share. Each member draws its own value for a start param."""
    return [name for name, declared in user_params(cls).items() if declared.draw is None and (declared.private or not only_private)]


class ParamComparison:
    """Compares a node with the members that run when it starts, and later with each member that connects.

    The second comparison finds the members that have started at the same time, or were cut off. Of two such members, the younger one stops.

    Args:
        node: a node that has not started.
        names: the params to compare.
        members: the addresses of the members, as far as they are known before the start.
        is_member: returns whether a further peer with this address and greeting is a member.
        deploy: whether the operator has said that the values are being changed.
        decisive: the params on which a replicated state depends, so that no deploy can change them.
        rules: as in `ParamVerdict`. A member with other rules runs another version, whose params may differ, too.
    """

    def __init__(
        self,
        node: Node[Any],
        names: Sequence[str],
        members: Collection[str],
        is_member: Callable[[str, Greeting], bool],
        *,
        deploy: bool,
        decisive: Collection[str] = (),
        rules: int = 0,
    ) -> None:
        self._node = node
        values = machine_of(node.program).environment.parameters
        self._checksums = {name: str(value_checksum(values[name])) for name in names}
        self._members = members
        self._is_member = is_member
        self._is_deploying = deploy
        self._decisive = decisive
        self._rules = rules
        self._started_at = time.monotonic()
        self._tasks: dict[str, asyncio.Task[None]] = {}  # the comparisons in flight, by member
        node.about.compare_params = self._verdict_on
        node.before_open.append(self._check_before_start)
        node.before_close.append(self._cancel)

    def _verdict_on(self, checksums: Mapping[str, str]) -> ParamVerdict:
        differing = [name for name, checksum in checksums.items() if self._checksums.get(name, checksum) != checksum]
        return ParamVerdict(differing, self._rules, self._is_deploying, time.monotonic() - self._started_at)

    async def _check_before_start(self) -> None:
        transport = self._node.transport
        if not isinstance(transport, TcpTransport):
            return
        self._credentials = transport.credentials
        running = await greetings_at(self._members, self._credentials, _GREETING_TIMEOUT_S)
        answers = await asyncio.gather(*map(self._ask, running))
        verdicts = {address: verdict for address, verdict in zip(running, answers, strict=True) if verdict is not None}
        # During a deploy, both values are in use, and a member may restart with either. It needs no `deploy` of its own for that.
        is_value_in_use = any(not verdict.differing for verdict in verdicts.values())
        if is_value_in_use and any(verdict.differing for verdict in verdicts.values()):
            self._is_deploying |= any(verdict.is_deploying for verdict in verdicts.values())
        for address in sorted(verdicts):
            self._check(address, verdicts[address], self._is_deploying)
        self._started_at = time.monotonic()
        transport.greeting_listeners.append(self._greeted)

    def _greeted(self, address: str, greeting: Greeting) -> None:
        if address not in self._tasks and (address in self._members or self._is_member(address, greeting)):
            self._tasks[address] = asyncio.get_running_loop().create_task(self._check_while_running(address))

    async def _check_while_running(self, address: str) -> None:
        # The other member measures its age later, so the younger one always finds out that it is. Twins may both stop.
        age_s = time.monotonic() - self._started_at
        verdict = await self._ask(address)
        del self._tasks[address]
        if verdict is not None and age_s <= verdict.age_s and self._node.error is None:
            try:
                self._check(address, verdict, self._is_deploying or verdict.is_deploying)
            except ParameterError as error:
                self._node._fail(error)

    def _cancel(self) -> None:
        transport = self._node.transport
        if isinstance(transport, TcpTransport) and self._greeted in transport.greeting_listeners:
            transport.greeting_listeners.remove(self._greeted)  # A node that stops still connects, to send its last frames.
        while self._tasks:
            _, task = self._tasks.popitem()
            task.cancel()

    async def _ask(self, address: str) -> ParamVerdict | None:
        """Return the verdict of a member, or None if it gives none, or runs other rules."""
        from bloompy.runtime.clients.peer import ProtocolPeer  # imported late, because few nodes need it

        with suppress(BloomError, msgspec.DecodeError):
            async with ProtocolPeer(MESSAGES, ClientTransport([address], secret=self._credentials, is_operator=True)) as peer:
                question = (address, peer.address, 0, "params", tuple(self._checksums.items()))
                reply = await peer.call(ASK, question, reply=ANSWER, timeout_s=_ANSWER_TIMEOUT_S)
            verdict = msgspec.json.decode(reply.answer, type=ParamVerdict)
            return verdict if verdict.rules == self._rules else None
        return None

    def _check(self, address: str, verdict: ParamVerdict, is_deploy: bool) -> None:
        """Raise ParameterError if this node must not serve beside a member with this verdict."""
        if names := ", ".join(name for name in verdict.differing if name in self._decisive):
            hint = "give all members the same value; to change it, add a subclass with a new param"
            raise ParameterError(f"the replica at {address} has another value for {names}, so this one's state would differ", hint=hint)
        if verdict.differing and not is_deploy:
            problem = f"the member at {address} has another value for {', '.join(verdict.differing)}, so the two could answer differently"
            hint = "give all members the same value; to change it, restart each with --deploy (in Python, deploy=True)"
            raise ParameterError(problem, hint=hint)
