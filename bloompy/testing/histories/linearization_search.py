"""Searches for a linearization of one object's operations: an order that respects real time, and that the model accepts.

The search walks through *steps*. A step is the moment at which a successful (`ok`) operation completes.
The operation must have taken effect by then. The search keeps *configurations*, which are triples `(at, state, done)`:

- `at` is the index of the next step. All operations that completed before that step have taken effect.
- `done` is a bit set of the other operations that have taken effect. Its low bits stand for the `ok` operations in flight, and its high
  bits for the `info` operations, whose outcome is unknown.
- `state` is the model's state after all these operations. States are represented by numbers.

From a configuration, any operation in flight may take effect next. Once the operation of step `at` has taken effect, the configuration
advances to the next step. The history is linearizable if a configuration passes the last step.
If the search runs out of configurations first, the history is not linearizable.

These rules keep the search small:

- Each configuration is visited once. `done` forgets completed operations, so different orders often lead to the same configuration.
- An *observer* is an operation that never changes the state. It takes effect as soon as its result matches the state.
  Applying it early cannot block any other operation.
- Of two interchangeable operations, the one that completes first takes effect first.
- An `info` operation may take effect at any step after its invocation, or never. Suppose configuration A has used only a subset of the
  `info` operations that B has used. If the two are otherwise equal, A can do everything that B can.
  The search keeps only such minimal configurations, and tries them first.
- The search applies an `info` operation only if that matters to another operation, called a *beneficiary*.
  It matters if the beneficiary becomes possible, or leads to a different state.
- The configuration at the furthest step is expanded first. So a correct history needs little backtracking.

Sources: J. Wing, C. Gong, "Testing and Verifying Concurrent Objects", JPDC 1993; G. Lowe, "Testing for Linearizability", CCPE 2017
(just-in-time linearization, caching of configurations).
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain

from attrs import frozen

from bloompy.testing.histories.linearization_preprocessing import CompletionStep, steps_of
from bloompy.testing.histories.memoized_model import IMPOSSIBLE, MemoizedModel
from bloompy.testing.histories.models import Model
from bloompy.testing.histories.operation import Operation
from bloompy.testing.histories.search_budget import SearchBudget

_ANY = -1
"""A bit set with all bits. If an operation has this set as its beneficiaries, the search always tries the operation."""

_MAX_STATES = 10_000
"""`states_at` gives up after this many pairs of (state, used `info` operations)."""
_MAX_CHARACTERS = 1_000_000
"""`states_at` also gives up once the texts of the states are this long."""

_MAX_BENEFICIARIES = 4
"""`_beneficiaries` stops once it has found this many operations, and returns `_ANY`."""

_MOVE_BYTES = 150
"""The memory of one cached move."""


@frozen
class LinearizationOutcome:
    """The result of a search.

    Attributes:
        valid: whether the operations are linearizable, or None if the budget ran out.
        steps: the number of steps, which is the number of `ok` operations.
        furthest: how many steps the best configuration has passed.
        order: if `valid`, the operations in the order in which they took effect.
        configurations: how many configurations the search has created.
        stuck: the operation of the first step that no configuration has passed, or None if all steps were passed.
    """

    valid: bool | None
    steps: int
    furthest: int
    order: tuple[Operation, ...]
    configurations: int
    stuck: Operation | None


class LinearizationSearch:
    """The search for one object. Call `run`, and call it again with more budget if it did not decide.

    Args:
        operations: the operations on the object, in the order in which they began.
        model: what a correct object does.
    """

    def __init__(self, operations: Sequence[Operation], model: Model) -> None:
        self._model = MemoizedModel(model)
        steps = steps_of(operations, self._model)
        self._steps = steps.steps
        # The `info` operations that may change the state. Their bits in `done` begin at bit `_width`.
        self._infos = steps.infos
        self._width = steps.width
        # The `info` operations whose effect depends on the state. They can be beneficiaries of another `info` operation.
        self._state_dependent_infos = [move for move in self._infos if not model.overwrites(move.operation)]
        # The mask for the bits of the `ok` operations in `done`.
        self._ok_mask = (1 << self._width) - 1
        # The cached results of `_fitting_at` and `_moves_at`, by step and then by state.
        self._fitting: list[dict[int, int]] = [{} for _ in self._steps]
        self._moves: list[dict[int, tuple[tuple[int, int, int, int], ...]]] = [{} for _ in self._steps]
        # The known configurations, if there are no `info` operations.
        self._seen: set[tuple[int, int, int]] = set()
        # If there are `info` operations: the minimal sets of used `info` operations, by (at, state, bits of the `ok` operations).
        self._minimal_infos: dict[tuple[int, int, int], list[int]] = {}
        # All configurations. A "node" is an index into this list.
        self._nodes: list[tuple[int, int, int]] = []
        # For each node: the node that it came from, and the bit of the operation that took effect. The first node has (-1, 0).
        self._parents: list[tuple[int, int]] = []
        # Stacks of the nodes that wait to be expanded, by step and then by the number of used `info` operations.
        self._frontier: list[list[list[int]]] = [[] for _ in range(len(self._steps) + 1)]
        self._top = 0  # No waiting node is beyond this step.
        self._furthest = 0  # The furthest step that any configuration has reached.
        self._final_node = 0  # The node that passed the last step, once there is one.
        self._add(0, 0, 0, -1, 0)

    def run(self, budget: SearchBudget) -> LinearizationOutcome:
        """Search until a configuration passes the last step, none is left, or the budget is spent. A later call continues the search."""
        while portion := budget.portion():
            spent_before, bytes_before = self._spent, self._model.held_bytes
            valid = self._expand_until(spent_before + portion, bytes_before + budget.free_bytes)
            budget.configurations -= self._spent - spent_before
            budget.free_bytes -= self._model.held_bytes - bytes_before
            if valid is not None:
                return self._outcome(valid)
        return self._outcome(None)

    @property
    def _spent(self) -> int:
        """The configurations so far, including those that stand for the slow steps of a model."""
        return len(self._nodes) + self._model.spent

    def _expand_until(self, max_spent: int, max_bytes: int) -> bool | None:
        """Expand configurations until one of the limits. Return whether the operations are linearizable, or None at a limit."""
        while self._spent < max_spent and self._model.held_bytes < max_bytes:
            node = self._pop_node()
            if node is None:
                return False
            at, state, done = self._nodes[node]
            self._top = at
            if at == len(self._steps):
                self._final_node = node
                return True
            moves = self._moves[at].get(state)
            for bit, next_state, prerequisites, beneficiaries in self._moves_at(at, state) if moves is None else moves:
                # The operation must be unused, its prerequisites must be done, and one of its beneficiaries must still be waiting.
                if not done & bit and done & prerequisites == prerequisites and beneficiaries & ~done:
                    self._add(at, next_state, done | bit, node, bit)
        return None

    def _pop_node(self) -> int | None:
        """Remove and return the next node to expand, or None if none is left.

        The furthest step comes first. Within a step, the fewest used `info` operations come first, and then the newest node.
        """
        for at in range(self._top, -1, -1):
            for stack in self._frontier[at]:
                if stack:
                    return stack.pop()
            self._frontier[at].clear()
        return None

    def _add(self, at: int, state: int, done: int, parent: int, bit: int) -> None:
        """Advance a configuration as far as possible, and queue it if it is new.

        The configuration is the result of applying the operation with the bit `bit` to node `parent`.
        """
        at, done = self._advance(at, state, done)
        if not self._is_new(at, state, done):
            return
        stacks = self._frontier[at]
        info_count = (done >> self._width).bit_count()
        while len(stacks) <= info_count:
            stacks.append([])
        stacks[info_count].append(len(self._nodes))
        self._nodes.append((at, state, done))
        self._parents.append((parent, bit))
        self._model.held_bytes += done.bit_length() // 4  # The bits of many `info` operations add up, here and in `_minimal_infos`.
        self._top = max(self._top, at)
        self._furthest = max(self._furthest, at)

    def _advance(self, at: int, state: int, done: int) -> tuple[int, int]:
        """Advance a configuration without changing its state, and return the new `at` and `done`.

        Every observer whose result matches `state` takes effect. The configuration passes each step whose operation has taken effect.
        """
        while at < len(self._steps):
            fitting = self._fitting[at].get(state)
            if fitting is None:
                fitting = self._fitting[at][state] = self._fitting_at(at, state)
            done |= fitting
            bit = self._steps[at].bit
            if not done & bit:
                break
            # The operation has completed, so a later operation may reuse its bit.
            done &= ~bit
            at += 1
        return at, done

    def _is_new(self, at: int, state: int, done: int) -> bool:
        """Record a configuration, and return whether it is worth expanding.

        It is not worth expanding if we already know the same configuration. Nor is it worth expanding if a known configuration has used
        only a subset of its `info` operations, and is otherwise equal.
        """
        if not self._infos:
            count_before = len(self._seen)
            self._seen.add((at, state, done))
            return len(self._seen) > count_before
        used_infos = done >> self._width
        minimal_sets = self._minimal_infos.setdefault((at, state, done & self._ok_mask), [])
        if any(other & used_infos == other for other in minimal_sets):
            return False
        # Drop the supersets of the new set, because they are no longer minimal.
        minimal_sets[:] = [other for other in minimal_sets if other & used_infos != used_infos]
        minimal_sets.append(used_infos)
        return True

    def _fitting_at(self, at: int, state: int) -> int:
        """Return the bits of the observers in flight at step `at` whose results fit `state`."""
        return sum(move.bit for move in self._steps[at].observers if self._model.observe(state, move.kind))

    def _moves_at(self, at: int, state: int) -> tuple[tuple[int, int, int, int], ...]:
        """Compute and cache the operations that can take effect at step `at` in `state`. Observers are not included.

        Each move is a tuple (bit, next state, prerequisites, beneficiaries). The prerequisites are the bits of the interchangeable
        operations that must take effect earlier. The beneficiaries are the bits of the operations to which the move makes a difference.

        The search uses a stack, so it tries the last move first. That is the `ok` operation which completes soonest.
        """
        step = self._steps[at]
        moves = []
        beneficiaries: dict[int, int] = {}
        for move in self._infos[: step.infos]:
            next_state = self._model.step(state, move.kind)
            if next_state not in (IMPOSSIBLE, state):
                if next_state not in beneficiaries:
                    beneficiaries[next_state] = self._beneficiaries(step, state, next_state)
                if others := beneficiaries[next_state] & ~move.bit:
                    moves.append((move.bit, next_state, move.first, others))
        for move in step.changers:
            next_state = self._model.step(state, move.kind)
            if next_state != IMPOSSIBLE:
                moves.append((move.bit, next_state, move.first, _ANY))
        self._model.held_bytes += _MOVE_BYTES * len(moves)
        self._moves[at][state] = tuple(moves)
        return self._moves[at][state]

    def _beneficiaries(self, step: CompletionStep, state: int, next_state: int) -> int:
        """Return the bits of the operations that would gain if an `info` operation changed `state` to `next_state` at this step.

        An operation gains if it is possible in `next_state` but not in `state`. It also gains if it is possible in both, but leads to
        different states.
        """
        beneficiaries = 0
        count = 0
        # The `info` operations with this bit or a higher one have not begun yet.
        first_future_bit = 1 << self._width + step.infos
        for move in chain(step.observers, step.changers, self._state_dependent_infos):
            if move.bit < first_future_bit and self._model.gains(state, next_state, move.kind):
                beneficiaries |= move.bit
                count += 1
                if count == _MAX_BENEFICIARIES:
                    return _ANY
        return beneficiaries

    def states_at_the_end(self, budget: SearchBudget) -> tuple[str, ...] | None:
        """Search exhaustively, and return all states that are possible after the last step, as text.

        Return None if the budget runs out, or if there are too many states.
        """
        # `run` stops at each configuration that passes the last step. Continue until no configuration is left.
        while (outcome := self.run(budget)).valid:
            pass
        return None if outcome.valid is None else self.states_at(len(self._steps), budget)

    def states_at(self, at: int, budget: SearchBudget) -> tuple[str, ...] | None:
        """Return all states that are possible just before step `at`, as text, or None if there are too many.

        Call this only after the search has run out of configurations. The search skips `info` operations that have no beneficiaries.
        They can still change the state, so this method applies them.
        """
        infos = self._infos if at == len(self._steps) else self._infos[: self._steps[at].infos]
        todo = [(state, done >> self._width) for step_index, state, done in self._nodes if step_index == at]
        seen = dict.fromkeys(todo)
        max_bytes = self._model.held_bytes + budget.free_bytes
        max_spent = self._model.spent + max(budget.configurations, 0)
        for state, used in todo:
            for move in infos:
                next_state = self._model.step(state, move.kind)
                bit = move.bit >> self._width
                reached = (next_state, used | bit)
                if not used & bit and next_state not in (IMPOSSIBLE, state) and reached not in seen:
                    seen[reached] = None
                    todo.append(reached)
            if len(seen) > _MAX_STATES or self._model.held_bytes > max_bytes or self._model.spent > max_spent:
                return None
        texts = []
        characters = 0
        for state in dict.fromkeys(state for state, _ in seen):
            if characters > _MAX_CHARACTERS:
                return None
            texts.append(self._model.show(state))
            characters += len(texts[-1])
        return tuple(texts)

    def _outcome(self, valid: bool | None) -> LinearizationOutcome:
        """Build the outcome of the search so far, with the verdict `valid`."""
        at = self._furthest
        stuck = self._steps[at].operation if at < len(self._steps) else None
        order = self._order(self._final_node) if valid else ()
        return LinearizationOutcome(valid, len(self._steps), at, order, self._spent, stuck)

    def _order(self, node: int) -> tuple[Operation, ...]:
        """Return the operations in the order in which they took effect on the path to `node`."""
        path: list[tuple[int, int]] = []
        while node >= 0:
            parent, bit = self._parents[node]
            path.append((node, bit))
            node = parent
        order: list[Operation] = []
        at = 0
        done = 0
        for node, bit in reversed(path):
            if bit:
                order.append(self._operation(at, bit))
                done |= bit
            end, state, _ = self._nodes[node]
            at, done = self._replay_observers(at, end, state, done, order)
        return tuple(order)

    def _replay_observers(self, at: int, end: int, state: int, done: int, order: list[Operation]) -> tuple[int, int]:
        """Repeat what `_advance` did between the steps `at` and `end`, and append the observers that took effect to `order`.

        The search does not record observers, so they must be found again. Return the new `at` and `done`.
        """
        while at < len(self._steps):
            for move in self._steps[at].observers:
                if not done & move.bit and self._model.observe(state, move.kind):
                    order.append(move.operation)
                    done |= move.bit
            if at == end:
                break
            done &= ~self._steps[at].bit
            at += 1
        return at, done

    def _operation(self, at: int, bit: int) -> Operation:
        """Return the operation that `bit` stands for at step `at`."""
        if bit > self._ok_mask:
            return self._infos[bit.bit_length() - 1 - self._width].operation
        return next(move.operation for move in self._steps[at].changers if move.bit == bit)
