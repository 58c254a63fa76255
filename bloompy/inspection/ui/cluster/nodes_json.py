"""The Structs that describe a cluster to the "Nodes" view of the page.

The scripts in `page/nodes` draw them. Time is divided into numbered intervals of equal length, called moments.
The page shows each server as a column.

Only the page reads this JSON, and the page always has the same version as its server. Nodes, however, may run other versions, so they
answer in a separate format that must not change. `node_answer_conversion.py` converts their answers to these Structs.
"""

from __future__ import annotations

from msgspec import Struct


class Period(Struct, omit_defaults=True, gc=False):
    """A period in seconds.

    `until` is None while it lasts. If the period is a gap in a recording, `why` gives the reason. Otherwise `why` is "".
    """

    since: float | None
    until: float | None
    why: str = ""


class SlowRequest(Struct, omit_defaults=True):
    """A request that a server answered. The page sends these fields back when it asks how the request travelled through the cluster.

    Attributes:
        took_s: how many seconds passed until the server sent the answer.
        text: the request in words, such as "stat /logs".
        key: the request's key columns as JSON, which distinguish it from other requests in the same tick.
            None if the columns are too long, or cannot be encoded as JSON.
        step, at: the number and the time of the tick that received the request.
        answered: the number of the tick that answered it.
        node: the address of the server. None inside a `ServerStatus`, which already has the address.
    """

    took_s: float
    text: str
    key: str | None = None
    step: int | None = None
    at: float | None = None
    answered: int | None = None
    node: str | None = None


class ActivityColumns(Struct):
    """What a server did in some moments. Each list has one entry for each moment, and the moment that changed last comes first.

    A page may get 1,800 moments for each of a hundred servers. With a list for each field, the JSON has the keys only once per server.

    Attributes:
        number: the number of the moment.
        ticks, frames, requests: the number of ticks that the server ran, of frames that it sent, and of requests that it answered.
        cpu_s, disk_s: the seconds that it spent computing, and the seconds that it spent waiting for its disk.
        memory_bytes, data_bytes: the sizes of its process and of its data on disk, or None if it did not report them in that moment.
        took_s: the latencies of some of the requests, or None.
        slowest: the slowest of the requests, or None.
    """

    number: list[int]
    ticks: list[int]
    frames: list[int]
    requests: list[int]
    cpu_s: list[float]
    disk_s: list[float]
    memory_bytes: list[int | None]
    data_bytes: list[int | None]
    took_s: list[list[float] | None]
    slowest: list[SlowRequest | None]


class RecorderStatus(Struct):
    """The state of a server's recorder.

    `records` says whether the server is recording its rows now. If it is not, `why` gives the reason.
    `gaps` lists the latest gaps in the recording.
    """

    records: bool
    why: str
    gaps: list[Period]


class CountedAsGone(Struct):
    """A report that a server is gone.

    `server` is the name of the reporting server. `since` is when it first reported this, or None if that was before the page was opened.
    """

    server: str
    since: float | None


class ServerStatus(Struct, kw_only=True):
    """One server. `ServerHistory` explains the fields that are not listed here.

    Attributes:
        elects: whether its program elects a leader.
        recording: the state of its recorder, or None if it does not report one.
        gone: set if another server counts it as gone.
        downs: the periods in which its process was not running.
        silences: the periods in which it did not answer, though nobody saw its process end.
        leads: the periods in which it was the leader.
        moments: the moments that changed since the revision that the page has.
    """

    id: str
    name: str
    address: str
    identity: str
    kind: str
    elects: bool
    measures: bool
    trouble: str
    gone: CountedAsGone | None
    recording: RecorderStatus | None
    until: int
    version: str
    healthy: bool
    why: str
    downs: list[Period]
    silences: list[Period]
    leads: list[Period]
    moments: ActivityColumns


class SilentAddress(Struct):
    """An `address` that the user named and that has never answered. `why` is "" until the reason is known."""

    address: str
    why: str


class MissingServer(Struct):
    """A server that has been down for `down_s` seconds. It has no column, because another server has its address now."""

    name: str
    kind: str
    down_s: float


class ClusterOverview(Struct, kw_only=True):
    """The answer to "nodes/all".

    Attributes:
        first, last: the numbers of the first and the last moment that the page can show.
        moment_s: the length of a moment in seconds. Moment n begins at n times this length.
        now: the present time, in seconds.
        live: whether the cluster is real. If so, times are Unix times. Otherwise they are seconds of a simulation.
        revision: the version of this data. The page sends it with its next question, and then gets only the moments that changed.
        whole: whether the answer has all moments. If so, the page must discard the moments that it got earlier.
        unseen: the periods without data. Nobody polled the servers then, and they have since forgotten what they did.
        nodes: the servers that have a column.
        silent, missing: the servers that have no column.
    """

    first: int
    last: int
    moment_s: float
    now: float
    live: bool
    revision: int
    whole: bool
    unseen: list[Period]
    nodes: list[ServerStatus]
    silent: list[SilentAddress]
    missing: list[MissingServer]


class LinkTraffic(Struct, gc=False):
    """An entry of "nodes/links": the frames per second that one server sent to another.

    `sender` and `receiver` are server ids, and "" stands for all clients.
    """

    sender: str
    receiver: str
    frames_per_s: float


class StorySpell(Struct):
    """A period in which an alert was active. An alert is active while a collection that the program lists in `__stories__` has rows.

    Attributes:
        at, until: when it began and ended.
        open: whether the period is still going on. If so, `until` is None.
        title: a summary, such as "33 chunks have one copy left".
    """

    at: float
    until: float | None
    open: bool
    title: str


class Story(Struct, kw_only=True):
    """An entry of "nodes/stories", the list "What happened". `EventLogEntry` explains the fields that are not listed here.

    Attributes:
        open: whether the story is still going on. If so, `until` is None.
        text: the sentences below the title.
    """

    id: str
    mark: str
    wrong: bool
    at: float
    until: float | None
    open: bool
    title: str
    text: str
    nodes: list[str]
    spells: list[StorySpell]


class TableSummary(Struct):
    """A table of a server, with its `name` and its `size` in rows.

    `changed_ago_s` is the time since its last change, or None if that is unknown.
    """

    name: str
    size: int
    changed_ago_s: float | None


class TimedRule(Struct):
    """A rule with its running time, from a server that times its rules.

    Attributes:
        label, place, text: the rule's name as "Class.method", its file and line, and the source text of its statement.
        head: the collection that the rule fills.
        runs, seconds: how often the rule ran, and how long that took in all.
    """

    label: str
    place: str
    head: str
    text: str
    runs: int
    seconds: float


class CountedRule(Struct):
    """A rule with the number of new `rows` that it has derived. The other fields are those of `TimedRule`."""

    label: str
    place: str
    head: str
    text: str
    rows: int
