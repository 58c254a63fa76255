"""A worker saves checkpoints. The server orders those of one session by their numbers, and takes any other session for a newer one.

Needs: a checkpoint is late, and the worker restarts and saves another. The late one of its earlier life then overwrites that.
The repair: the server numbers the sessions in ascending order, so it can reject the checkpoints of an older one.
"""

import asyncio
import itertools
import time
from contextlib import suppress
from uuid import uuid4

from bloompy import Bloom, channel, row, rule, table
from bloompy.errors import CallTimeout
from bloompy.sim import Faults


class Wire(Bloom):
    log_in = channel("@server, client, nonce")  # a worker has started
    logged_in = channel("@client, nonce -> session: int")  # its new session
    save = channel("@server, client, session: int, no: int -> taken: float")  # a checkpoint, with the time at which it was taken
    saved = channel("@client, session: int, no: int")  # the server has handled it


class Buggy(Wire):
    __batch__ = "message"

    opened = table("-> session: int", default=0, durable=True)  # the last session that was handed out
    granted = table("client, nonce -> session: int", durable=True)  # the session of each login, so that a retry gets the same
    latest = table("client -> session: int, no: int, taken: float", default=(0, 0, 0.0), durable=True)  # the worker's checkpoint

    def is_newer(self, new, old):
        return new.session != old.session or new.no > old.no

    @rule
    def open_session(self):
        for request in self.log_in:
            if (request.client, request.nonce) in self.granted:
                self.logged_in <~ row(self.granted[request.client, request.nonce])
            else:
                session = self.opened.session + 1
                self.opened <+- (session,)
                self.granted <+ row(request, session=session)
                self.logged_in <~ row(request, session=session)

    @rule
    def keep_checkpoint(self):
        self.latest <+- (row(s) for s in self.save if self.is_newer(s, self.latest[s.client]))
        self.saved <~ (row(s) for s in self.save)


class Repaired(Buggy):
    def is_newer(self, new, old):
        return (new.session, new.no) > (old.session, old.no)


async def call_until_answered(node, name, request, reply):
    while True:
        with suppress(CallTimeout):
            return await node.call(name, request, reply=reply, timeout_s=0.3)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()


def scenario(sim, program):
    confirmed = {}

    async def work(node):
        login = await call_until_answered(node, "log_in", ("server", node.address, uuid4().hex), "logged_in")
        for no in itertools.count():
            taken = time.time()
            await call_until_answered(node, "save", ("server", node.address, login.session, no, taken), "saved")
            confirmed[node.address] = taken
            await asyncio.sleep(0.5)

    def no_confirmed_checkpoint_is_undone():
        return not server.up or all(kept.taken >= confirmed.get(kept.client, 0.0) for kept in server.latest)

    server = sim.add(program, "server")
    for name in ("c1", "c2"):
        sim.add(Wire, name, main=work)
    sim.always(no_confirmed_checkpoint_is_undone)
    sim.run(until=5)
