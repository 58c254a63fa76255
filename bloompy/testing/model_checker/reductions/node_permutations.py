"""Renames interchangeable nodes, and checks that a renaming leaves the description of a model as it is."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import zip_longest
from typing import Any

from bloompy.errors import UsageError
from bloompy.testing.model_checker.description.model import ModelDescription, ModelNode
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput, TimerFiring
from bloompy.values.frozen_mappings import FROZENDICTS, frozendict, is_frozen_mapping
from bloompy.values.records import record_class


def renamed(value: Any, new_names: Mapping[str, Any]) -> Any:
    """Return a value in which each text is replaced by its new name, also inside tuples and frozensets."""
    if isinstance(value, str):
        return new_names.get(value, value)
    if isinstance(value, tuple):
        return tuple([renamed(item, new_names) for item in value])
    if isinstance(value, frozenset):
        return frozenset([renamed(item, new_names) for item in value])
    return value


def _as_tuples(value: Any) -> Any:
    """Replace the records and frozen mappings in a value by tuples of their class and their content, in which `renamed` finds names."""
    if isinstance(value, tuple):
        return tuple(map(_as_tuples, value))
    if isinstance(value, frozenset):
        return frozenset(map(_as_tuples, value))
    if is_frozen_mapping(type(value)):
        return frozendict if type(value) in FROZENDICTS else type(value), frozenset(map(_as_tuples, value.items()))
    record = record_class(type(value))
    if record is not None and record.is_compared_by_fields:
        return type(value), *map(_as_tuples, record.compared_values(value))
    return value


class NodePermutation:
    """One way to rename interchangeable nodes.

    Args:
        model: the model.
        targets: the new number of each renamed node, by its old number.

    Attributes:
        targets: the new number of every node, by its old number.
        new_addresses: the new address of each renamed node, by its old address.
    """

    def __init__(self, model: ModelDescription, targets: Mapping[int, int]) -> None:
        self.targets = [targets.get(number, number) for number in range(len(model.members))]
        self.new_addresses = {model.members[node].address: model.members[target].address for node, target in targets.items()}

    def rename_value(self, value: Any) -> Any:
        """Return a value with all addresses renamed."""
        return renamed(value, self.new_addresses)

    def turns_into(self, value: Any, other: Any) -> bool:
        """Return whether renaming all addresses in a value gives another value. This also looks into records and frozen mappings."""
        return bool(self.rename_value(_as_tuples(value)) == _as_tuples(other))


def check_preserves_model(model: ModelDescription, permutation: NodePermutation) -> None:
    """Raise UsageError if a permutation changes what may happen to the nodes: their inputs, timers, starts or crashes."""
    for node, target in enumerate(permutation.targets):
        if node == target:
            _check_inputs_name_no_renamed_node(model.members[node], permutation)
        else:
            _check_interchangeable(model.members[node], model.members[target], permutation)
    for crashes in model.crashes:
        if {permutation.targets[node] for node in crashes.nodes} != crashes.nodes:
            raise UsageError(
                "a call to crash() names only some of the interchangeable nodes",
                hint="name either all of them or none of them in each call",
            )


def _check_inputs_name_no_renamed_node(member: ModelNode, permutation: NodePermutation) -> None:
    """Raise UsageError if an input of `member` mentions a renamed node. `member` is a node that the permutation does not rename."""
    for stimulus in member.inputs:
        if isinstance(stimulus, ExternalInput) and permutation.rename_value(stimulus.rows) != stimulus.rows:
            raise UsageError(
                f"the input {stimulus} of {member.address} names an interchangeable node, and so tells it apart from the others",
                hint="name none of these nodes in an input of another node, or do not call them interchangeable",
            )


def _check_interchangeable(source: ModelNode, target: ModelNode, permutation: NodePermutation) -> None:
    """Raise UsageError unless two nodes have the same class, inputs, timers and start options.

    The permutation renames `source` to `target`.
    """

    def mismatch(difference: str, hint: str) -> UsageError:
        return UsageError(f"{source.address} and {target.address} are not interchangeable: {difference}", hint=hint)

    if any(isinstance(stimulus, ClientOperation) for stimulus in (*source.inputs, *target.inputs)):
        raise mismatch("a history tells clients apart", "name only nodes that are not clients")
    source_class = source.program_class
    target_class = target.program_class
    if source_class is not target_class:
        raise mismatch(f"one runs {source_class.__name__} and the other {target_class.__name__}", "name only nodes of one class")
    if source.late != target.late:
        raise mismatch("only one of them starts late", "name both in starts_late, or neither")
    if source.restarts != target.restarts:
        raise mismatch("only one of them may restart", "name both in one call of crash, or neither")
    for source_input, target_input in zip_longest(source.inputs, target.inputs):
        if _are_mirrored(source_input, target_input, permutation):
            continue
        source_text = _describe(source_input)
        target_text = _describe(target_input)
        conditions_differ = (
            isinstance(source_input, ExternalInput) and isinstance(target_input, ExternalInput) and source_input.when != target_input.when
        )
        if source_text == target_text and conditions_differ:
            raise mismatch(f"each has its own function as when= of {source_text}", "define the function once, and give it to both")
        difference = f"{source.address} has {source_text} where {target.address} has {target_text}"
        raise mismatch(difference, "give both the same inputs and timers, in the same order, with their names exchanged in the rows")


def _are_mirrored(
    source: ExternalInput | TimerFiring | None, target: ExternalInput | TimerFiring | None, permutation: NodePermutation
) -> bool:
    """Return whether two inputs or timers are the same, once the permutation has renamed the addresses in the rows of `source`."""
    if source is None or target is None or (source.collection, source.times) != (target.collection, target.times):
        return False
    if isinstance(source, TimerFiring) or isinstance(target, TimerFiring):
        return isinstance(source, TimerFiring) and isinstance(target, TimerFiring)
    if (source.operation, source.when) != (target.operation, target.when):
        return False
    # A text inside a record may equal an address by chance, so it need not be exchanged. The search then tests whether it matters.
    return permutation.rename_value(source.rows) == target.rows or permutation.turns_into(source.rows, target.rows)


def _describe(stimulus: ExternalInput | TimerFiring | None) -> str:
    """Return the text for an input or timer in an error message. None means that the node has fewer inputs than the other node."""
    if stimulus is None:
        return "nothing"
    times = "" if stimulus.times == 1 else f" with times={stimulus.times}"
    return f"the {stimulus}{times}" if isinstance(stimulus, TimerFiring) else f"the input {stimulus}{times}"
