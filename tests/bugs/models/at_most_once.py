"""At-most-once remote procedure calls (Birrell and Nelson, 1984).

A client has one call outstanding, numbers its calls, and resends a call until it has the result. The server keeps the number
and the result of the last call of each client, and answers a repeat from there. The procedure adds one to a counter.

The bug: the server takes every call whose number differs from the last one for new. A lower number is an old call.

The run: call 1 is slow, so the client resends it, and gets its result. It makes call 2, which the server executes. Then the
first copy of call 1 arrives, and the server executes it again.
"""
from bloompy import Bloom, channel, interface, periodic, rule, table

OPTIONS = {}
CLIENTS = ("ann", "bob")


class Buggy(Bloom):
    __batch__ = "message"

    invoke = interface.input("now")                         # the application calls; ignored while a call is outstanding
    request = channel("@to, client, no")                    # the client's call with this number
    result = channel("@to, no, value")                      # what that call returned
    retry = periodic(0.25)                                  # time to resend the outstanding call
    latest = table("-> no, waiting", default=(0, False), durable=True)      # client: its last call, and if it is outstanding
    last = table("client -> no, value", default=(0, 0), durable=True)       # server: a client's last call, and its result
    counter = table("-> value", default=0, durable=True)    # server: how often the procedure has run

    def is_new(self, no, last_no):
        return no != last_no

    @rule
    def client(self):
        for _ in self.invoke:
            if not self.latest.waiting:
                self.latest <+- (self.latest.no + 1, True)
                self.request <~ ("server", self.me, self.latest.no + 1)
        self.request <~ (("server", self.me, self.latest.no) for _ in self.retry if self.latest.waiting)
        for r in self.result:
            if r.no == self.latest.no:
                self.latest <+- (r.no, False)

    @rule
    def server(self):
        for r in self.request:
            if self.is_new(r.no, self.last[r.client].no):
                self.counter <+- (self.counter.value + 1,)
                self.last <+- (r.client, r.no, self.counter.value + 1)
                self.result <~ (r.client, r.no, self.counter.value + 1)
            elif r.no == self.last[r.client].no:
                self.result <~ (r.client, r.no, self.last[r.client].value)


class Repaired(Buggy):
    def is_new(self, no, last_no):
        return no > last_no


def describe(model, program):
    model.add(program, "server")
    for name in CLIENTS:
        model.add(program, name)
        model.input(name, "invoke", (True,), times=2, optional=True)
    model.timeouts()
    model.eventually_always("each call has run once",
                            lambda view: view["server"].counter.value == sum(view[name].latest.no for name in CLIENTS))
