"""The client and the checks that the protocols with a leader and a log have in common."""

from itertools import combinations

from bloompy import Bloom, channel, interface, periodic, row, rule, table
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.histories import linearizable, models

REPLICAS = ("a", "b", "c")
CLIENTS = ("ann", "bob")


class Messages(Bloom):
    request = channel("@to, command")  # A command is (client, id, function, argument).
    reply = channel("@to, id, value")


class Client(Messages):
    """Sends its command to one replica after another until the leader answers."""

    retry = periodic(0.15)
    call = interface.input("id -> function, argument")
    done = interface.output("id -> value")
    pending = table("id -> command")
    guess = table("-> no: int", default=0)

    @rule
    def calling(self):
        for c in self.call:
            command = (self.me, c.id, c.function, c.argument)
            self.pending <+ (c.id, command)
            self.request <~ (REPLICAS[self.guess.no], command)
        if self.retry and self.pending:
            no = (self.guess.no + 1) % len(REPLICAS)
            self.guess <+- (no,)
            self.request <~ ((REPLICAS[no], p.command) for p in self.pending)
        for m in self.reply:
            if m.id in self.pending:
                self.done <= row(m)
                self.pending <- (m.id,)


def answer(log, no):
    """Return the reply to the command at this position, which has the value of the last write up to there."""
    written = [argument for _, _, function, argument in log[: no + 1] if function == "write"]
    return log[no][0], log[no][1], written[-1] if written else 0


def ask(client, number, function, argument):
    return Ask("call", (number, function, argument), "done", lambda done: done.value if function == "read" else None)


def describe_log(model, program, times, timeouts_s=(0.25, 0.25, 0.25)):
    def agree(view):
        logs = [view[name].state.log[: view[name].state.commit] for name in REPLICAS]
        return all(x == y for one, other in combinations(logs, 2) for x, y in zip(one, other, strict=False))

    for name, timeout_s in zip(REPLICAS, timeouts_s, strict=True):
        model.add(program, name, timeout_s=timeout_s)
    for name in CLIENTS:
        model.add(Client, name)
        model.client(name, [("write", lambda n: n), ("read", None)], ask, times=times)
    model.timeouts(eventually_accurate=True)
    model.always("committed logs agree", agree)
    model.every_history("linearizable", lambda history: linearizable(history, models.register(0)))
    model.eventually_always("all are answered", lambda view: not view.all("pending"))
