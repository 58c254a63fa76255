"""A consumer reconnects to its queue, and acknowledges an old delivery on the new connection. There the same tag means another message.

Needs: the broker restarts, or drops the connection after a timeout, while the consumer works on a message. The new connection has used
that message's tag for another message by the time the consumer finishes.
The repair: an acknowledgement counts only on the connection of its delivery.
Source: Bunny issue 142, https://github.com/ruby-amqp/bunny/issues/142, reports old tags that the new channel does not know. RabbitMQ's
Java client acknowledged too much after a recovery, https://github.com/rabbitmq/rabbitmq-java-client/issues/395
"""

from bloompy import Bloom, agg, channel, interface, param, periodic, rule, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    hello = channel("@to")  # the consumer's heartbeat, which opens a connection if there is none
    deliver = channel("@to, connection: int, tag: int, item: int")  # each connection counts its tags from 1
    ack = channel("@to, connection: int, tag: int")  # the broker may delete the message with this tag
    beat = periodic(0.2)


class Broker(Wire):
    timeout_s = param(0.6)
    publish = interface.input("item: int")  # a producer adds a message
    published = table("item: int", durable=True)  # the broker has accepted this message; only for the test
    queue = table("item: int", durable=True)  # nobody has acknowledged this message
    opened = table("-> count: int", default=0, durable=True)  # how many connections there have been
    connection = table("no: int -> heard: float")  # the open connection, if there is one
    delivered = table("connection: int, tag: int -> item: int")  # the message that a tag stands for

    @rule
    def connect(self):
        self.opened <+- (self.opened.count + 1 for _ in self.hello if not self.connection)
        self.connection <+- ((self.opened.count + 1, self.now) for _ in self.hello if not self.connection)
        self.connection <+- ((c.no, self.now) for _ in self.hello for c in self.connection)
        self.connection <- (c for _ in self.beat for c in self.connection if self.now - c.heard > self.timeout_s)

    @rule
    def serve(self):
        self.published <+ self.publish
        self.queue <+ self.publish
        self.delivered <+ ((c.no, len(self.delivered(connection=c.no)) + 1, agg.min(q.item))
                           for c in self.connection for q in self.queue if not self.delivered(connection=c.no, item=q.item))
        self.deliver <~ (("consumer", d.connection, d.tag, d.item) for _ in self.beat for d in self.delivered
                         if d.connection in self.connection and d.item in self.queue)
        self.queue <- (d.item for a in self.ack for d in self.delivered(connection=a.connection, tag=a.tag)
                       if a.connection in self.connection)


class Repaired(Wire):
    work_s = param(0.5)
    working = table("connection: int, tag: int -> item: int, since: float")  # a delivery that the consumer works on
    processed = table("item: int", durable=True)  # the consumer has finished this message

    @rule
    def work(self):
        self.hello <~ (("broker",) for _ in self.beat)
        self.working <+ ((d.connection, d.tag, d.item, self.now) for d in self.deliver if (d.connection, d.tag) not in self.working)
        finished = (w for _ in self.beat for w in self.working if self.now - w.since > self.work_s)
        self.processed <= (w.item for w in finished)

    @rule
    def acknowledge(self):
        finished = (w for _ in self.beat for w in self.working if w.item in self.processed)
        self.ack <~ (("broker", w.connection, w.tag) for w in finished)
        self.working <- finished


class Buggy(Repaired):
    latest = table("-> connection: int", default=0)  # the connection that the consumer uses

    @rule
    def acknowledge(self):
        self.latest <+- (agg.max(d.connection) for d in self.deliver if d.connection > self.latest.connection)
        finished = (w for _ in self.beat for w in self.working if w.item in self.processed)
        self.ack <~ (("broker", self.latest.connection, w.tag) for w in finished)
        self.working <- finished


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjQwMdCJjlYqSCwqySzJzM9T0ok2iNWJNtQz0zHSM9SJVkoqys9OLVICiikl5-cVl-aCOWmJOcWpsUAAAJqwFPo"


def scenario(sim, program):
    broker, consumer = sim.add(Broker, "broker"), sim.add(program, "consumer")

    def dropped_messages():
        if not (broker.up and consumer.up):
            return []
        return sorted(set(broker.published) - set(broker.queue) - set(consumer.processed))

    sim.always(dropped_messages, name="a message stays in the queue until it is processed")
    for number in spread(sim, 20, 6):
        if broker.up:
            broker.publish.insert(number)
    sim.run(for_s=1)
