"""The rules of a DataNode: heartbeats, block reports, and the orders of NameNodes. `heartbeats.py` has the NameNode's side.

The rules never touch the disk. The *data plane*, which is plain Python, lists the chunks on disk in `local`.
If it deletes a chunk or cannot find one, it inserts that chunk into `vanished`. The rules report both collections to every NameNode.

Reports. The DataNode reports only changes, and repeats each report until the NameNode acknowledges it.
A NameNode gives the DataNode a *registration* on first contact, and a new one after either side restarts.
An acknowledgement is valid for only one registration, so after a new registration the DataNode reports all chunks again.

Silent NameNodes. The DataNode forgets a NameNode that has not answered for `forget_s`, and drops all pending reports for that NameNode. The
DataNode then presents itself to that NameNode as a new incarnation, as though it had restarted. So if the NameNode returns, it registers
the DataNode again, and gets a full report.

Groups. The NameNodes of a group are replicas of each other, and tell the DataNode about new members.
A ballot identifies one term of a group's leader. The DataNode obeys only the highest ballot that it has seen from each group.
Once the DataNode has reported all deletions that earlier leaders ordered, it confirms the new ballot in its heartbeats (`settled`).
Only then may the leader trust its count of replicas, and delete surplus ones.
"""

from bloompy import agg, channel, interface, param, periodic, row, rule, scratch, table
from bloompy.declarations.params import start_param
from bloompy.machine import current_machine
from bloompy_fs.common.open_chunk_queries import PipelineMessages
from bloompy_fs.placement import DEFAULT_RACK
from bloompy_fs.protocol import Reporting


class DataNode(Reporting, PipelineMessages):
    """The rules of a DataNode: it sends heartbeats, reports changed chunks, and passes on the orders of the NameNode.

    Params:
        namenodes: addresses of the NameNodes, in groups. Each group works as one NameNode.
        node: the permanent name of this DataNode. incarnation: a number that grows with each start.
            The DataNode also adds one each time it forgets a NameNode. The number at the next start must be higher than any number reached
            in this way. By default, a `Node` takes the time in nanoseconds.
        data: address of the data port. web: "host:port" of its HTTP server, or "".
        host: name of the machine, used to place chunks near readers and writers. rack: the rack of the machine, such as "/hall1/rack3".
        disk: identifies its disk, which several DataNodes may share.
        heartbeat_s: seconds between heartbeats. report_rows: how many chunks to report with one heartbeat.
        forget_s: forget a NameNode that has not responded for this time.

    The data plane, which is the Python code that stores the chunks, carries out each `order`, and then inserts it into `done`. It answers
    `to_measure` with `measured`, and `to_recover` with `recovered`.
    """

    # `bloompy ui` lists a subclass among the DataNodes, too.
    __kind__ = "DataNode"

    # The docstring explains these params.
    namenodes: tuple[tuple[str, ...], ...] = param(())
    node = param("")
    incarnation = start_param(0, lambda start: current_machine().start_number())
    data = param("")
    host = param("")
    rack = param(DEFAULT_RACK)
    web = param("")
    disk = param("")
    heartbeat_s = param(3.0)
    report_rows = param(2_000)
    forget_s = param(60.0)
    # The timer for heartbeats.
    timer = periodic(heartbeat_s)

    # The NameNode `nn` sends the addresses of the members of its group.
    fellows = channel("@address: str, nn: str, members: tuple")

    # -- what the data plane tells the rules

    # This DataNode has a replica of this chunk on disk. `state` is "ok" or "corrupt".
    local = table("chunk: int -> length: int, state: str")
    # The data plane has deleted this chunk, or could not find it.
    vanished = interface.input("chunk: int")
    # The free and used bytes of the disk.
    usage = table("-> free: int, used: int", default=(0, 0))
    # Why the DataNode cannot write to its disk, or "".
    disk_fault = table("-> why: str", default="")
    # A row here makes the DataNode send a heartbeat at once, without waiting for the timer. Both the data plane and the rules insert rows.
    nudge = scratch("why: str")
    # The data plane has finished this order, with or without success.
    done = interface.input("kind: str, chunk: int, target: str")

    # -- the NameNodes, and what each of them knows

    # A NameNode that was learned from `fellows`. `group` is the position of its group in `namenodes`.
    added = table("nn: str -> group: int")
    # A NameNode that this DataNode hears of for the first time in this tick.
    new = scratch("nn -> group")
    # Each known NameNode, whether configured or added.
    namenode = scratch("nn -> group")
    # A known NameNode, with the incarnation number that this DataNode sends to it.
    peer = scratch("nn -> group, incarnation")
    # A NameNode has registered this DataNode. It last acknowledged the heartbeat `no`, at the time `seen`.
    member = table("nn: str -> registration: str, no: int, seen: float")
    # `member` without the columns `no` and `seen`, which change with each heartbeat.
    registered = scratch("nn -> registration")
    # How many times this DataNode has forgotten a NameNode.
    lapses = table("nn: str -> n: int", default=0)
    # A NameNode that is forgotten in this tick.
    lapsed = scratch("nn")
    # The id of the cluster that this DataNode belongs to; "" until it first registers.
    cluster = table("-> id: str", default="")
    # A NameNode has acknowledged this length and state of a chunk, under this registration.
    acked = table("nn: str, chunk: int -> registration: str, length: int, state: str")
    # The latest report about a chunk, which the NameNode has not acknowledged yet. `no` is the number of the tick that first sent it.
    said = table("nn: str, chunk: int -> no: int, length: int, state: str")
    # A NameNode must still be told that this chunk has vanished.
    gone = table("nn: str, chunk: int")

    # -- orders

    # The highest ballot that this DataNode has seen from a group.
    leader = table("group: int -> ballot: tuple", default=())
    # An order for the data plane. `kind` is "copy", "delete" or "verify". For a copy, `target` is the data port of the receiver.
    order = scratch("kind, chunk, target")
    # An order that the data plane has not finished yet.
    doing = table("kind: str, chunk: int, target: str")
    # The ballot that the heartbeats to this NameNode confirm.
    settled = table("nn: str -> ballot: tuple", default=())

    # The columns of these four collections are those of the channels in `PipelineMessages`.
    # A NameNode asks how many bytes of an open chunk readers may see.
    to_measure = scratch("nn, chunk, probe")
    # The data plane's answer to `to_measure`.
    measured = interface.input("nn: str, chunk: int, probe: str, length: int, is_intact: bool")
    # A NameNode asks to stop the writer of an open chunk, and to keep its bytes under the id `generation`.
    to_recover = scratch("nn, chunk, generation")
    # The data plane's answer to `to_recover`.
    recovered = interface.input("nn: str, generation: int, length: int, is_intact: bool")

    # -- heartbeats and reports of this tick

    # The DataNode sends heartbeats and reports in this tick. `no` is the number of the tick.
    beat = scratch("no")
    # A NameNode acknowledges a heartbeat of the current incarnation.
    greeting = scratch("nn, no, registration -> cluster, ballot")
    # The newest `greeting` of a NameNode in this tick. There is no row if an even newer `greeting` arrived in an earlier tick.
    welcome = scratch("nn -> registration, no, cluster")
    # A NameNode acknowledges the latest report about a chunk.
    accepted = scratch("nn, chunk -> registration, length, state")
    # A NameNode may not know this length and state of a chunk. `state` may also be "gone".
    unreported = scratch("nn, chunk -> length, state")
    # The unreported chunks, ranked for each NameNode. Only the first `report_rows` are sent.
    report_batch = scratch("nn, chunk -> length, state, turn")

    @rule
    def peers(self) -> None:
        # The DataNode talks to the configured NameNodes, and to those that it has learned of since.
        self.namenode <= ((nn, group) for group, nns in enumerate(self.namenodes) for nn in nns)
        self.namenode <= self.added
        # Each time the DataNode forgets a NameNode, it adds one to the incarnation number for that NameNode.
        self.peer <= (row(n, incarnation=self.incarnation + self.lapses[n].n) for n in self.namenode)
        # A new member joins the group of the NameNode that named it, and gets a heartbeat at once.
        self.new <= ((member, agg.min(n.group)) for f in self.fellows for n in self.namenode(f)
                     for member in f.members if member not in self.namenode)
        self.added <+ self.new
        self.nudge <+ (("added",) for n in self.new)

    @rule
    def heartbeats(self) -> None:
        # Send a heartbeat to every NameNode, when the timer fires or there is news. The rack and the disk are sent in separate messages.
        self.beat <= ((self.step,) for t in self.timer)
        self.beat <= ((self.step,) for n in self.nudge)
        for b in self.beat:
            for p in self.peer:
                self.heartbeat <~ row(b, p, node=self.node, address=self.me, data=self.data, host=self.host, cluster=self.cluster.id,
                                      free=0 if self.disk_fault.why else self.usage.free, used=self.usage.used,
                                      ballot=self.settled[p].ballot)
                self.place <~ row(b, p, node=self.node, rack=self.rack, web=self.web)
                self.mount <~ row(b, p, node=self.node, disk=self.disk)
            # A failed disk also has no free space in the heartbeat, so a NameNode of an earlier release places nothing here either.
            self.disk_failure <~ (row(b, p, f, node=self.node) for f in self.disk_fault if f.why for p in self.peer)

    @rule
    def joining(self) -> None:
        # Ignore acknowledgements for another DataNode or an earlier incarnation. Also ignore rejections, which have no registration.
        self.greeting <= (row(h) for h in self.heartbeat_ack if h.node == self.node and h.registration
                          and self.peer(h, incarnation=h.incarnation))
        # Acknowledgements may arrive out of order. Only the newest sets the registration.
        self.welcome <= (row(g) for g in self.greeting
                         if (g.no, g.registration) == max((o.no, o.registration) for o in self.greeting(nn=g.nn))
                         and not any(m.no > g.no for m in self.member(g)))
        self.member <+- (row(w, seen=self.now) for w in self.welcome)
        # `member` changes with each heartbeat. The rules that scan all chunks read `registered` instead, so that a heartbeat does not make
        # them run again.
        self.registered <= (row(m) for m in self.member)
        # The first NameNode that answers decides which cluster this DataNode belongs to.
        self.cluster <+ (agg.choose(w.cluster) for w in self.welcome if not self.cluster)
        # After a new registration, begin the full report at once.
        self.nudge <+ (("registered",) for w in self.welcome if not self.member(w, registration=w.registration))

    @rule
    def lapsing(self) -> None:
        # Forget a NameNode that has been silent for `forget_s`. Otherwise reports for a NameNode that is gone would pile up forever.
        self.lapsed <= (row(m) for t in self.timer for m in self.member if t.time - m.seen > self.forget_s and m not in self.welcome)
        self.lapses <+- (row(x, n=self.lapses[x].n + 1) for x in self.lapsed)
        self.member <- self.lapsed
        self.settled <- self.lapsed
        for x in self.lapsed:
            self.acked <- (a for a in self.acked(nn=x.nn))
            self.said <- (s for s in self.said(nn=x.nn))
            self.gone <- (g for g in self.gone(nn=x.nn))

    @rule
    def obeying(self) -> None:
        # Track the highest ballot of each group.
        self.leader <+- (row(p, ballot=agg.max(g.ballot)) for g in self.greeting for p in self.peer(g) if g.ballot > self.leader[p].ballot)
        # Accept an order only if its NameNode has registered this DataNode, and its ballot is not outdated. Ignore a repeated order
        # that is still being carried out.
        self.order <= (row(c) for c in self.command for p in self.peer(c)
                       if c in self.member and c.ballot >= self.leader[p].ballot and c not in self.doing)
        self.doing <+ self.order
        self.doing <- self.done
        # Confirm the ballot once no deletion is running, and the NameNode has acknowledged all deleted and corrupt replicas.
        # From then on, no order of an earlier leader can make the NameNode count too many replicas.
        self.settled <+- (row(p, x) for b in self.beat for p in self.peer for x in self.leader(p)
                          if p in self.member and p not in self.lapsed and not self.doing(kind="delete")
                          and not any(u.state != "ok" for u in self.unreported(nn=p.nn)))

    @rule
    def open_chunks(self) -> None:
        # Pass questions about open chunks to the data plane, and send its answers back.
        self.to_measure <= (row(r) for r in self.length_request if r.nn in self.member)
        self.length_reply <~ (row(m, node=self.node) for m in self.measured)
        # A recovery request needs no ballot. The NameNodes have already agreed on the recovery in their log, so the request is valid even
        # if it comes from a former leader.
        self.to_recover <= (row(r) for r in self.recovery_request if r.nn in self.member)
        self.recovery_reply <~ (row(r, node=self.node) for r in self.recovered)

    @rule
    def reports(self) -> None:
        # Report a vanished chunk even if it was never reported as present. A NameNode may know of it from a writer's commit.
        self.gone <= (row(m, v) for v in self.vanished for m in self.registered)
        # A chunk on disk needs a report unless the NameNode has acknowledged its present state. It also needs a report while an earlier
        # report is unacknowledged, because the earlier report may have described another state.
        self.unreported <= (row(m, x) for x in self.local for m in self.registered if (m.nn, x.chunk) in self.said
                        or not self.acked((m.nn, x.chunk), registration=m.registration, length=x.length, state=x.state))
        # A chunk that is not on disk is reported as gone in two cases: the NameNode has acknowledged it earlier, or it is in `gone`.
        self.unreported <= (row(a, length=0, state="gone") for a in self.acked
                        if a not in self.local and self.registered(a, registration=a.registration))
        self.unreported <= (row(g, length=0, state="gone") for g in self.gone if g in self.registered and g not in self.local)
        # With each heartbeat, send at most `report_rows` reports to each NameNode.
        self.report_batch <= (row(u, turn=agg.rank(u.chunk, per=(u.nn,))) for b in self.beat for u in self.unreported)
        now = (s for s in self.report_batch if s.turn < self.report_rows)
        self.report <~ (row(s, p, node=self.node, no=self.step, address=self.me, registration=self.registered[s].registration)
                        for s in now for p in self.peer(s))
        # Remember each report until it is acknowledged. If a report is resent, `said` keeps the number of the first copy, so an
        # acknowledgement of any copy counts.
        self.said <+- (row(s, no=self.step) for s in now if s not in self.lapsed and not self.said(s, length=s.length, state=s.state))

    @rule
    def acknowledgements(self) -> None:
        # An acknowledgement counts only if it matches the latest report, and is not older than that report.
        # An older acknowledgement proves nothing, because the NameNode may have received a different report since.
        self.accepted <= (row(r) for r in self.report_ack if r.node == self.node and self.member(r, registration=r.registration)
                          and any(s.no <= r.no for s in self.said(r, length=r.length, state=r.state)))
        # Record what the NameNode now knows. Once it knows that a chunk is gone, no row about that chunk is left.
        for a in self.accepted:
            self.said <- row(a)
            if a.state != "gone" and a not in self.lapsed:
                self.acked <+- a
            if a.state == "gone":
                self.acked <- row(a)
                self.gone <- row(a)
        # A chunk that is on disk again must not be reported as gone.
        self.gone <- (g for g in self.gone if g in self.local)
        # If more chunks wait for their report, send the next batch at once.
        self.nudge <+ (("more",) for a in self.accepted if any(u not in self.accepted for u in self.unreported(nn=a.nn)))
