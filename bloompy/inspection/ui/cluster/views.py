"""The "Nodes" view and the views that programs declare, for both real and simulated clusters."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol

from msgspec import to_builtins

from bloompy.errors import BloomError, UsageError
from bloompy.inspection.ui.cluster.node_answer_conversion import convert_explanation, convert_search, convert_tables, convert_view
from bloompy.inspection.ui.cluster.nodes_json import LinkTraffic
from bloompy.inspection.ui.query_params import number


class ClusterSource(Protocol):
    """Provides the data of a cluster. `LiveClusterSource` and `SimulationSource` implement it."""

    def overview(self, after: int) -> dict[str, Any]:
        """Return what has changed since the revision `after`, as the JSON of a `ClusterOverview`."""

    def links(self, moment: int) -> list[LinkTraffic]:
        """Return the traffic on each link at a moment."""

    def stories(self) -> list[dict[str, Any]]:
        """Return the event log as JSON, newest story first."""

    def ask(self, node: str, question: str, params: Mapping[str, str]) -> Any:
        """Return a node's answer to a question, in the format of `bloompy.runtime.observing.introspection`."""

    def view(self, name: str, question: str, params: Mapping[str, str]) -> Any:
        """Return the nodes' answers for a view that their programs declare in `__views__`."""

    def has_view(self, name: str) -> bool:
        """Return whether the program of any node declares this view."""


class NodesView:
    """The "Nodes" view: each node's load and tables, the leaders, and the traffic between nodes.

    It answers these questions. The parameter `node` is an address, and `moment` is the number of a time interval.

    - "all": what has changed since the revision number in `after`.
    - "stories": the event log.
    - "links": the traffic at a `moment`.
    - "node": the tables of a `node` at a `moment`, with some rows of one `table`.
    - "find": the rows that contain a `text`, in a `table` of a `node`.
    - "why": the derivation of the row with a `key`, in a `collection` of a `node`.
    - "why_not": why a `row`, given as text, is missing. Only a real node answers this.

    A real node reports its current state, unless the parameter `past` is set.
    """

    def __init__(self, source: ClusterSource) -> None:
        self._source = source

    def answer(self, question: str, params: Mapping[str, str]) -> Any:
        """Answer a question, such as "all" with {"after": "0"}."""
        if question == "all":
            return self._source.overview(number(params, "after"))
        if question == "stories":
            return self._source.stories()
        if question == "links":
            return to_builtins(self._source.links(number(params, "moment")))
        node = params.get("node", "")
        node_query = {name: value for name, value in params.items() if name != "node"}
        if question in ("why", "why_not"):
            return convert_explanation(self._source.ask(node, question, node_query))
        if question == "find":
            return convert_search(self._source.ask(node, question, node_query))
        if question != "node":
            raise UsageError(f"this view knows no question {question!r:.80}")
        number(params, "moment")  # checked outside the `try`, because a malformed question must raise an error
        try:
            return {"holds": convert_tables(self._source.ask(node, "tables", node_query))}
        except BloomError as error:  # the node may be down, but the page still shows what it knows about it
            return {"holds": None, "error": error.message, "hint": error.hint}


class ProgramView:
    """A view that programs declare in `__views__`. The question "now" returns an entry for each node that provides the view.

    Args:
        source: provides the cluster's data.
        name: the name of the view, such as "files".
    """

    def __init__(self, source: ClusterSource, name: str) -> None:
        self._source = source
        self._name = name

    def answer(self, question: str, params: Mapping[str, str]) -> Any:
        """Answer a question, such as "now" with {"from": "40"}."""
        entries = self._source.view(self._name, question, params)
        # An entry has no "answer" if its node did not respond, or if the question was "moments".
        return [{**entry, "answer": convert_view(entry["answer"])} if "answer" in entry else entry for entry in entries]
