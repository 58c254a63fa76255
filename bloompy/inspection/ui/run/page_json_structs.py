"""The Structs that describe a run to the page. `RunStory` is the whole answer, and the scripts in `page/run` draw it.

`diagram_builder.py` builds the moments and the arrows, and `view.py` adds the rest.
A fork is a variant of the run, with one fault added or removed. If a Struct has `omit_defaults`, fields with their default value are left
out of the JSON. This keeps saved pages small.
"""

from __future__ import annotations

from msgspec import Struct

from bloompy.engine.provenance.page_json import PageFact, PageRule


class CollectionRow(Struct, omit_defaults=True):
    """A row with its values as text, and the name of its collection. If it has a `label`, the page shows that instead."""

    collection: str
    row: list[str]
    label: str = ""


class Declaration(Struct, omit_defaults=True):
    """What the rows of a collection mean: the names of its `columns`, the positions of those in its `key`, and its `comment`."""

    columns: list[str]
    key: list[int]
    comment: str = ""


class RowChange(Struct, omit_defaults=True):
    """A row that was inserted into a table, or deleted from it.

    Attributes:
        table, row: the row, with its values as text.
        how: "+" for an insertion, "-" for a deletion.
        fact: the row's fact number. The page uses it to ask why the row exists, or why it was deleted. None if no answer is known.
    """

    table: str
    how: str
    row: list[str]
    fact: int | None = None


class Moment(Struct, omit_defaults=True):
    """One step of the diagram: a tick, a crash, a lost message, or the like.

    Attributes:
        kind: usually the kind of a `DiagramMoment`, such as "tick". The kind "gap" stands for moments that are left out.
            For a message that has not arrived by the end of the run, the kind is the message's `fate`.
        node: where it happened, or "".
        time: when it happened, in seconds.
        tick: the number of the node's tick. None for a gap.
        incarnation: how many times the node had started by then.
        event: the number of its event in the trace. None for a gap, and for a message that has not arrived.
        text: what happened, if `kind` alone does not explain it.
        changes: how the moment changed the tables of its node.
        hidden_changes: by node, the changes that the page applies without marking them as new. They come from moments that are left out,
            or from a program that did not record the times of its changes.
        table_sizes: by node and table, the new size of each big table. The page gets only some rows of such a table.
        pause_s: for how many seconds nothing happened before this moment, if that was unusually long.
        omitted_moments: how many moments a gap stands for.
        last_omitted_event: the number of the last event in a gap. The page asks for this event to open the gap.
        error: in an incident, the error with which a tick failed.
        input_rows, input_count: the first input rows of the failed tick, and the total number of its input rows.
    """

    kind: str
    node: str
    time: float
    tick: int | None = None
    incarnation: int = 1
    event: int | None = None
    text: str = ""
    changes: list[RowChange] | None = None
    hidden_changes: dict[str, list[RowChange]] = {}
    table_sizes: dict[str, dict[str, int]] = {}
    pause_s: float | None = None
    omitted_moments: int | None = None
    last_omitted_event: int | None = None
    error: str = ""
    input_rows: list[CollectionRow] | None = None
    input_count: int | None = None


class Arrow(Struct, omit_defaults=True):
    """A frame on its way from one node to another.

    Attributes:
        start, end: the indexes of the two moments that the arrow joins.
        sender, receiver: the two nodes.
        fate: what became of the frame, such as "arrived", "lost", "refused", "held" or "under way".
        frame: the number of the frame in the run.
        ordinal: the number of the frame among those from this sender to this receiver, or 0 if it is unknown.
        rows: the first messages in the frame.
        omitted_rows: how many more messages it has.
        approximate: True if it is unknown how long the frame took.
        reason: the reason for the frame's `fate`, or "" if the frame was simply lost.
        would_add: the rows that the frame would have added, had it arrived. Only a saved page has this field.
            A served page asks for these rows when it needs them.
    """

    start: int
    end: int
    sender: str
    receiver: str
    fate: str
    frame: int
    ordinal: int
    rows: list[CollectionRow]
    omitted_rows: int = 0
    approximate: bool = False
    reason: str = ""
    would_add: list[CollectionRow] | None = None


class Leadership(Struct):
    """From the time `since` until the next entry, these `nodes` consider themselves the leader. The list is empty if no node does."""

    since: float
    nodes: list[str]


class Figure(Struct):
    """A number beside the headline, as text, with its label."""

    label: str
    value: str


class RunHeadline(Struct, kw_only=True):
    """The headline of the page, and the sentence below it.

    Attributes:
        failure: the start of the headline, which names what failed. "" if nothing failed.
        text: the rest of the headline.
        place: the file and line of the failure, or "".
        emphasis: the start of the sentence, in bold. It usually names the faults that led to the failure.
        detail: the rest of the sentence.
        figures: the numbers beside the headline.
    """

    failure: str = ""
    text: str = ""
    place: str = ""
    emphasis: str = ""
    detail: str = ""
    figures: list[Figure] = []


class MissingRow(Struct):
    """A row whose absence made the run fail: the `node` that lacks it, the row as `text`, and the answer of `why_not`."""

    node: str
    text: str
    why_not: str


class FrameOnLink(Struct):
    """Identifies a frame by its sender, its receiver, and its sequence number on that link. `Arrow` has the same three fields."""

    sender: str
    receiver: str
    ordinal: int


class UndoFork(Struct):
    """A fork that repeats the run without one of its faults.

    Attributes:
        name: the name that the page uses to request the fork.
        button: the text of its button.
        frame: the frame that the fault hit, if it hit one.
    """

    name: str
    button: str
    frame: FrameOnLink | None


class RecordingGap(Struct):
    """A period in which a server's rows were not recorded, and the reason. `until` is None if the period lasts to the end."""

    since: float
    until: float | None
    why: str


class Refusal(Struct):
    """A sentence that says why the page cannot explain rows, and a hint that says what would help."""

    text: str
    hint: str | None


class RunStory(Struct, omit_defaults=True, kw_only=True):
    """The answer to "run/story": everything that the page needs to draw a run.

    Attributes:
        nodes: the nodes, in the order of their columns.
        moments, arrows: the diagram.
        programs: for each distinct program, the collections whose rows the page may show, by name.
        program_by_node: the position of each node's program in `programs`.
        leaders: each change of the leader, oldest first.
        title: the run in a few words.
        headline: the text at the top of the page.
        replay_text: the text that a reader needs to repeat the run, such as a replay token, or "".
        unrecorded: True if the program kept no provenance, so the page cannot explain any row.
        wrong_facts: the numbers of the facts that made the run fail.
        wrong_lines, change_lines: the lines of a test's report that say which rows are wrong, and which changes led there.
        missing_rows: the rows whose absence made it fail.
        stale_notes: an explanation for each stale row, by the number of its fact. A row is stale if it exists only because its node has not
            ticked for a while.
        facts, rules: the facts and rules, by number. A saved page has the derivations here. A served page has only the wrong facts, and
            asks for the rest.
        unexplained_count: the number of inserted rows that have no derivation in a saved page.
        undo_forks: for each fault, the fork without it.
        forks: whether the server can run forks. In a saved page, this is instead a dict from the name of each saved fork to its key.
        version: changes whenever the run advances. None in a saved page.
        recording_gaps: the periods without a recording, by node. Only an incident (a recording of a real cluster) sets this field.
        unexplained_nodes: why the rows of a node cannot be explained, by node. Only an incident sets this field.
        opening_event: the number of the event at which the page opens. Only an incident sets this field.
        counts_steps: True if the run has no clock, so that all its times are the numbers of steps.

    `ControlledRunView` adds the key "controls" to the JSON, with a `ControlState`.
    """

    nodes: list[str]
    moments: list[Moment]
    arrows: list[Arrow]
    programs: list[dict[str, Declaration]]
    program_by_node: dict[str, int]
    leaders: list[Leadership]
    title: str
    headline: RunHeadline
    replay_text: str = ""
    unrecorded: bool = False
    wrong_facts: list[int]
    wrong_lines: list[str] = []
    change_lines: list[str] = []
    missing_rows: list[MissingRow]
    stale_notes: dict[int, str]
    facts: dict[int, PageFact]
    rules: dict[int, PageRule]
    unexplained_count: int = 0
    undo_forks: list[UndoFork]
    forks: bool | dict[str, str]
    version: str | None = None
    counts_steps: bool = False
    recording_gaps: dict[str, list[RecordingGap]] | None = None
    unexplained_nodes: dict[str, Refusal] = {}
    opening_event: int | None = None


class ControlState(Struct, omit_defaults=True):
    """What the buttons of a running simulation or program can do now.

    Attributes:
        orders: the names of the commands that the server accepts, such as "step".
        holds_messages: whether the network holds messages until the user delivers or drops them.
        isolated_nodes: the nodes that are cut off from all others.
        cut_links: the other links that are cut, each as its two nodes.
    """

    orders: list[str]
    holds_messages: bool = False
    isolated_nodes: list[str] = []
    cut_links: list[list[str]] = []
