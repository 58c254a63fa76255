"""Lets the handlers of a web application call a random service, and judges what they get. The handlers of one client work at once.

A *rough* run has all faults, slow links, short timeouts and a deploy. A *slow* run has only slow links and large rows. A *calm* run has
neither. In each kind, a client may have an address that is out of date. A run checks that:

- no call ends with the reply to another request;
- a request takes effect once for each answered call, at most once for each other call, and never if it is a dead letter;
- a call is refused only after an equal one has timed out, and then takes no effect;
- without faults, each call that the rules answer gets its reply;
- after the faults, the next call does, unless an earlier reply for its account is missing and the rules may still send it;
- slow links carry each large row about once, and cause no election.
"""

from __future__ import annotations

from collections import Counter
from random import Random

from bloompy.errors import AmbiguousReply, CallTimeout, RequestFailed, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.stages import partitioned
from bloompy_paxos import replicated
from tests.groups.judge.services import AT_ONCE, DEAD_LETTER, NEVER, random_service
from tests.pooled_simulations import POOL

GROUP = "service"
OUTDATED = "service before it grew"
CLIENTS = ("ann", "bob")
FAULTS = Faults(
    drop=0.05, duplicate=0.05, delay=0.2, partitions=2, partition_s=(0.2, 2.5), crashes=3, down_s=(0.0, 1.5), power_loss=0.4,
    pauses=1, pause_s=(0.1, 1.0), spare=CLIENTS,
)  # fmt: skip
PATIENCE_S = 600.0
MAX_COPIES = 1.5
"""The links of a slow run may carry this many bytes for each byte that they must carry."""
CHATTER_BYTES_PER_S = 15_000
"""They may also carry this much for each partition, in heartbeats and the like."""


class CallRun:
    """One service, and the clients that call it."""

    def __init__(self, service, seed):
        self.random = random = Random(f"calls {seed}")
        self.service = service
        self.kind = random.choice(["rough", "rough", "rough", "calm", "slow"])
        self.partitions = random.choice([1, 2])
        self.versions = [replicated(version, keep=random.choice([2, 1_000]) if self.kind == "rough" else 1_000) for version in service.versions]
        if self.partitions > 1:
            self.versions = [partitioned(version, by="request.account") for version in self.versions]
        self.counts = Counter({self.kind: 1})
        self.calls = Counter()  # by (account, token)
        self.answered = Counter()
        self.dead_letters = set()
        self.unanswered = set()  # (client, account)
        self.timed_out = set()  # requests
        self.needed_bytes = 0
        self.tasks = []
        self.deploy = None
        faults = FAULTS if self.kind == "rough" else None
        self.sim = Simulation(seed, faults=faults, trace=False, dead_letters="allow", allow="undeliverable", pool=POOL)

    def start(self):
        sim = self.sim
        self.group = sim.add(self.versions[0], GROUP)
        self.clients = [sim.add(self.service.wire, name) for name in CLIENTS]
        self.addresses = dict.fromkeys(CLIENTS, GROUP)
        if self.partitions > 1 and self.random.random() < 0.6:
            sim.layouts[OUTDATED] = sim.layouts[GROUP][:1]
            self.addresses["ann"] = OUTDATED
            self.counts["outdated addresses"] += 1
        nodes = [node.address for node in (*self.group.members, *self.clients)]
        self.links = [sim.link(source, destination) for source in nodes for destination in nodes if source != destination]
        if self.kind == "slow" or (self.kind == "rough" and self.random.random() < 0.3):
            bytes_per_s = self.random.choice([100_000, 500_000])
            for link in self.links:
                link.bytes_per_s = bytes_per_s
        sim.run(for_s=1.0)

    async def call(self, client, account, token, way, payload="", timeout_s=PATIENCE_S):
        """Make one call. Return its error, or None."""
        columns = {"server": self.addresses[client.address], "client": client.address, "account": account, "no": 0}
        # The bulk data may be in the reply instead.
        is_download = way == AT_ONCE and self.random.random() < 0.4
        columns |= {"token": token, "way": way, "payload": "" if is_download else payload, "size": len(payload) * is_download}
        request = tuple(columns[name] for name in self.service.wire.program_ir.schemas["request"].names)
        self.calls[account, token] += 1
        # The data goes between the client and the leader, and in an entry to two followers.
        self.needed_bytes += 3 * len(payload)
        if way == DEAD_LETTER:
            self.dead_letters.add((account, token))
        try:
            reply = await client.call("request", request, reply="reply", timeout_s=timeout_s)
        except CallTimeout as error:
            self.counts[type(error).__name__] += 1
            self.unanswered.add((client.address, account))
            if not isinstance(error, RequestFailed):
                self.timed_out.add(request)
            return error
        except UsageError as error:
            if request not in self.timed_out:
                raise AssertionError(f"a call is refused although no equal one has timed out: {error}") from error
            self.calls[account, token] -= 1
            return error
        assert reply.echo == token, f"the call with the token {token} has got the reply {reply}"
        self.answered[account, token] += 1
        self.counts["answered"] += 1
        return None

    async def handle(self, client, handler):
        """Make some calls, one after the other."""
        random = self.random
        for number in range(2 if self.kind == "slow" else 6):
            account = random.randrange(3)
            way = random.choice(self.service.ways)
            # Now and then, several handlers send the very same request.
            token = f"{client.address} {way}" if random.random() < 0.2 else f"{client.address} {way} {handler} {number}"
            payload = ""
            if self.kind != "slow" and random.random() < 0.15:
                way = random.choice([NEVER, DEAD_LETTER]) if self.kind == "rough" else DEAD_LETTER
                token += f" {way}"
            elif self.kind != "calm" and random.random() < (0.4 if self.kind == "slow" else 0.03):
                token += f" large {handler} {number}"
                payload = token.ljust(random.choice([50_000, 400_000, 1_500_000] if self.kind == "slow" else [50_000]))
            timeout_s = random.choice([0.003, 0.1, 0.5, 1.5, 12.0]) if self.kind == "rough" else PATIENCE_S
            error = await self.call(client, account, token, way, payload, timeout_s)
            assert error is None or self.kind == "rough" or way == DEAD_LETTER, f"a call fails without any fault: {error}"
            await self.sim.sleep(random.choice([0.0, 0.0, 0.05, 0.5]))

    async def call_after_faults(self, client, account):
        """Nobody has used the account 4, so at least that call must get its reply."""
        is_reply_missing = (client.address, account) in self.unanswered and self.service.ways != (AT_ONCE,)
        error = await self.call(
            client, account, f"{client.address} last", self.service.ways[0], timeout_s=30 if is_reply_missing else PATIENCE_S
        )
        assert error is None or (is_reply_missing and isinstance(error, AmbiguousReply)), (
            f"a call fails after all faults have ended: {error}"
        )

    def is_done(self):
        return all(task.done() for task in self.tasks) and (self.deploy is None or self.deploy.done())

    def play(self):
        sim = self.sim
        terms = self.terms() if self.kind == "slow" else None
        began = sim.now
        tasks = self.tasks
        tasks += [sim.spawn(self.handle, client, handler) for client in self.clients for handler in range(self.random.randint(1, 4))]
        if self.random.random() < 0.3:  # A user clicks three times.
            tasks += [sim.spawn(self.call, self.clients[1], 3, "clicks", self.service.ways[0]) for _ in range(3)]
        if self.kind == "rough" and self.random.random() < 0.5:
            sim.run(for_s=self.random.choice([0.0, 0.3, 1.0]))
            self.deploy = self.group.deploy(self.versions[1], every_s=0.5)
        if self.kind == "slow":
            sim.run_until(lambda: self.is_done() or self.surplus_bytes(began) > 0, 10 * PATIENCE_S)
            assert self.surplus_bytes(began) <= 0, f"the links carry {self.surplus_bytes(began):,.0f} bytes too many"
            assert self.terms() == terms, "slow links have caused an election"
        sim.run_until(self.is_done, 10 * PATIENCE_S)
        sim.calm()
        tasks += [sim.spawn(self.call_after_faults, client, account) for client in self.clients for account in (0, 1, 2, 4)]
        sim.run_until(self.is_done, 10 * PATIENCE_S)
        sim.run(for_s=1.0)

    def terms(self):
        return [member._host.replica.state.progress.term for member in self.group.members]

    def surplus_bytes(self, began):
        allowed_bytes = MAX_COPIES * self.needed_bytes + CHATTER_BYTES_PER_S * self.partitions * (self.sim.now - began + 10)
        return sum(link.sent_bytes for link in self.links) - allowed_bytes

    def check_effects(self):
        effects = {(account, token): times for account, token, times in self.group.effect}
        for request, calls in self.calls.items():
            least, most = (0, 0) if request in self.dead_letters else (self.answered[request], calls)
            times = effects.get(request, 0)
            assert least <= times <= most, f"{request} has taken effect {times} times, in {calls} calls with {self.answered[request]} replies"


def judge_calls(seeds):
    """Run the service of each seed, and check the run. Return counts of what the runs have covered."""
    counts = Counter()
    for seed in seeds:
        service = random_service(seed)
        run = CallRun(service, seed)
        try:
            run.start()
            run.play()
            run.check_effects()
        except AssertionError as error:
            raise AssertionError(f"seed {seed}: {error}\n{service.text}") from error
        finally:
            for task in run.tasks:  # Only a run that has failed has any left.
                task.cancel()
            run.sim.close()
        counts.update(run.counts, programs=1)
    return counts
