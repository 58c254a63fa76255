"""The programs, jobs and flows that the workloads run."""

from bloompy import Bloom, channel, interface, rule, table
from bloompy_mr import Flow, files
from bloompy_paxos import replicated


class Messages(Bloom):
    put = channel("@to, client, no -> text")
    get = channel("@to, client, no")
    got = channel("@client, no -> text")


class Notes(Messages):
    note = table("no -> text", durable=True)

    @rule
    def keep(self):
        self.note <= ((p.no, p.text) for p in self.put)
        self.got <~ ((p.client, p.no, b"") for p in self.put)
        self.got <~ ((g.client, g.no, self.note[g.no].text) for g in self.get if g.no in self.note)
        self.got <~ ((g.client, g.no, b"") for g in self.get if g.no not in self.note)


OneReplica = replicated(Notes, 1)
ThreeReplicas = replicated(Notes, 3)


class NamedOutput:
    reduces = 0

    def map(self, key, line):
        yield line, 1, "named"


class TwoCopies(Flow):
    given = files("disk/in/**/*.csv", "word ->")
    first = interface.output("word ->")
    second = interface.output("word ->")

    @rule
    def copy(self):
        self.first <= self.given
        self.second <= self.given
