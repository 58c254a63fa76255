"""Refuses a peer that differs in a param of a rule over several nodes. The rule's result would depend on who computes it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from attrs import evolve

from bloompy.errors import ParameterError
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.analysis.private_data_flow import PrivacyAnalysis, has_private
from bloompy.language.ir.nodes import Parameter, Rule
from bloompy.language.ir.program import places_of
from bloompy.program import Bloom, machine_of
from bloompy.program.class_cache import cached_per_class
from bloompy.runtime.transports.greeting import Greeting
from bloompy.values.hashing import digest

if TYPE_CHECKING:
    from bloompy.runtime.transports.connections.tcp_shared_state import TcpTransportBase

_MOST_PARAMS = 24
"""A greeting has little room, so it names at most this many params."""

REMEDY = "give all nodes the same value, or keep each node's value in a table with an @ column"


def compare_global_params(program: Bloom, transport: TcpTransportBase) -> None:
    """Put checksums of such params into the greeting of a transport that has not started, and compare those of its peers."""
    rules = global_params(type(program))
    values = machine_of(program).environment.parameters
    comparable = [name for name in sorted(rules) if _is_plain(values[name]) and not _is_private(type(program), name)]
    if not comparable:
        return
    # The label of the rule keeps the params of unrelated programs apart.
    names = {_checksum((rules[name].label, name)): name for name in comparable[:_MOST_PARAMS]}
    own_checksums = {key: _checksum(values[name]) for key, name in names.items()}

    def compare(peer: str, greeting: Greeting) -> None:
        for key, checksum in greeting.global_params:
            if key in names and checksum != own_checksums[key]:
                name = names[key]
                difference = f"its param {name} is {values[name]!r:.80} at {program.me} and has another value at {peer}"
                raise ParameterError(f"{rules[name].label} spans several nodes, but {difference}", hint=REMEDY)

    transport.greeting = evolve(transport.greeting, global_params=tuple(own_checksums.items()))
    transport.greeting_checks.append(compare)


@cached_per_class
def global_params(cls: type[Bloom]) -> dict[str, Rule]:
    """Return the params of the global rules that exchange rows with other nodes, each with one such rule."""
    localized = {rule.span for rule in cls.program_ir.rules if "localized" in rule.made}
    if not localized:
        return {}
    from bloompy.stages.localize.rule_placement import is_own  # imported late, because most programs have no such rules

    written = cls.global_ir
    places = {collection.name: 0 for collection in written.collections if collection.form} | places_of(written)
    rules = (rule for rule in written.rules if rule.span in localized and not is_own(rule, written, places))
    return {node.name: rule for rule in rules for node in expressions(rule.query) if isinstance(node, Parameter)}


def _is_plain(value: object) -> bool:
    """Return whether a value has the same checksum in every process. Functions and other objects do not."""
    if isinstance(value, tuple | frozenset):
        return type(value) in (tuple, frozenset) and all(map(_is_plain, value))
    return value is None or type(value) in (str, int, bool, float, bytes)


def _is_private(cls: type[Bloom], name: str) -> bool:
    """Return whether a param can hold a private value. Callers get the greeting before they authenticate, so it must not reveal one."""
    if not has_private(cls.program_ir, cls):
        return False
    location = PrivacyAnalysis(cls.program_ir, cls).parameters.get(name)
    return location is None or bool(location.holds())


def _checksum(value: object) -> int:
    return int.from_bytes(digest(value)[:4])
