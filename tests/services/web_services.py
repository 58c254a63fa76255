"""Services for the tests of web calls and of `bloompy call`."""

from bloompy import Bloom, module, operation, private, rule, table
from bloompy.stages import partitioned
from bloompy_paxos import replicated


class Closed(Exception):
    pass


class Notes(Bloom):
    note = table("name: str -> text: str | None", public=True)

    @operation
    def write(self, name: str, text: str | None = "empty") -> None:
        self.note <+- (name, text)


class Desk(Bloom):
    """Counts, and lets callers wait for a bell."""

    __web_calls__ = True

    total = table("name: str -> value: int", default=0, public=True)
    queue = table("who: str", public=True)
    notes = module(Notes)

    @operation
    def add(self, name: str, amount: int = 1) -> int:
        """Add to a total.

        The result is the new total.
        """
        if amount == 0:
            raise Closed("add something")
        self.total <+- (name, self.total[name].value + amount)
        return self.total[name].value + amount

    @operation
    def count(self) -> int:
        return len(self.total)

    @operation
    def unlock(self, pin: int = private(), word: str = private(default="")) -> int:
        return {"sesame": 1}[word] + pin

    @operation
    def ring(self) -> int:
        return len(self.wait.waiting)

    @operation(waits=True)
    def wait(self, who: str) -> str:
        self.queue <+ (who,)

    @rule
    def wake(self):
        for _ in self.ring:
            for w in self.wait.waiting:
                self.wait.reply <~ (w.call, w.who)

    @operation
    def waiters(self) -> int:
        return len(self.wait.waiting)


class Totals(Bloom):
    __web_calls__ = True

    total = table("name: str -> value: int", default=0, durable=True, public=True)

    @operation
    def add(self, name: str) -> int:
        self.total <+- (name, self.total[name].value + 1)
        return self.total[name].value + 1


Group = replicated(Totals)
Partitions = partitioned(Totals, by="add.name", partitions=2)
