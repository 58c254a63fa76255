"""A state machine with mistakes, other editions of it, and a group whose clients can send many requests at once."""

from itertools import count

from bloompy import rule, scratch, table
from bloompy.sim import Simulation
from bloompy_paxos import ReplicatedState, SimulatedGroup
from bloompy_paxos.protocol import Service

ERROR = "ZeroDivisionError"


class Shares(ReplicatedState, state=("share",)):
    """A request is (name, place, n). With n = 0, it raises an error in that place."""

    share = table("request: int -> name: str, place: str, n: int", durable=True)
    inverse = scratch("request -> n")

    def divided(self, command, place):
        return 100 // command[2] if command[1] == place else 1

    def fits(self, kind, command):
        return kind == "member" or bool(self.divided(command, "fits"))

    def answer_to(self, command, result):
        return result and self.divided(command, "answer_to") and result

    @rule
    def sharing(self):
        self.share <+ ((c.request, name, place, n) for c in self.command for name, place, n in [c.command])
        self.inverse <= ((s.request, self.divided((s.name, s.place, s.n), "view")) for s in self.share)
        self.result <= ((c.request, self.divided(c.command, "rule")) for c in self.command)
        self.result <= ((q.request, self.divided(q.command, "rule")) for q in self.query)


class Mended(Shares):
    def divided(self, command, place):
        return super().divided(command, place) if command[2] else -1


class StillWrong(Shares):
    RELEASE = 2


class Inbox(Service):
    answer = table("session, code, result", durable=True)

    @rule
    def keeping(self):
        self.answer <= ((r.session, r.code, r.result) for r in self.reply)


class Group(SimulatedGroup):
    def __init__(self, program=Shares, sim=None, **options):
        super().__init__(program, sim=sim or Simulation(dead_letters="allow"), clients=("ann",), **options)
        self.inbox = self.sim.add(Inbox, "inbox")
        self.requests = {}
        self._names = map("s{}".format, count())

    def send(self, n, place="rule", kind="write", to=None):
        """Send a request in a session of its own, and return its name."""
        name = next(self._names)
        self.requests[name] = ("inbox", name, 1, 1, kind, (name, place, n))
        self.inbox.send("request", ((to or self.elect()).address, *self.requests[name]))
        return name

    def outcome(self, name):
        """Return the result or the kind of error. All answers to one request must be equal."""
        [outcome] = {a.code.partition(":")[0] or a.result for a in self.inbox.answer if a.session == name} or [None]
        return outcome

    def followers(self):
        leader = self.elect()
        return [node for node in self.replicas if node is not leader]

    def retry(self):
        for request in self.requests.values():
            for node in self.replicas:
                self.inbox.send("request", (node.address, *request))
        self.sim.run(for_s=0.2)

    def is_settled(self):
        """Return whether all is answered, and each running replica has the successful writes once, and no others."""
        running = [node for node in self.replicas if node.up]
        written = sorted(name for name, request in self.requests.items() if request[4] == "write" and type(self.outcome(name)) is int)
        are_equal = len({node.log.applied[()] for node in running}) == 1
        return are_equal and all(map(self.outcome, self.requests)) and all(sorted(s.name for s in node.share) == written for node in running)

    def outcomes(self):
        """Retry until the group has settled, and then once more."""
        for _ in range(200):
            was_settled = self.is_settled()
            self.retry()
            if was_settled and self.is_settled():
                return [*map(self.outcome, self.requests)]
        raise AssertionError(f"the group does not settle: {[*map(self.outcome, self.requests)]}")
