"""The work and the memory of every history checker grow like the history, and a budget limits the memory of a search."""

import inspect
from functools import partial

import pytest

from bloompy import Bloom, operation, table
from bloompy.testing import histories
from bloompy.testing.histories import INCONSISTENT, Model, Operation, models
from tests.growth import history_workloads as workloads
from tests.growth.history_workloads import with_results
from tests.growth.measuring import cost_of, excess
from tests.testing.histories.long_histories import of_map

pytestmark = pytest.mark.slow

SIZE = 100
ORDERS = ("fifo", "causal", "total")


def case(checker, label, history_of, valid, *arguments, degree=1, **options):
    """Describe a check, and the verdict that it must reach. Arguments that are functions return models."""
    return pytest.param(checker, history_of, valid, arguments, options, degree, id=f"{checker}, {label}")


def spoiled(history_of, function, result, **options):
    return lambda size: with_results(history_of(size), function, result, **options)


class Cell(Bloom):
    stored = table("-> value: int | None", default=None)

    @operation
    def write(self, value: int) -> None:
        self.stored <+- (value,)

    @operation
    def read(self) -> int | None:
        return self.stored.value


def service():
    return models.service(Cell)


CASES = [
    case("linearizable", "register", workloads.of_register, True, models.register),
    case("linearizable", "wrong register", spoiled(workloads.of_register, "read", -1, only_last=True), False, models.register),
    # A write of unknown outcome may take effect at any later time, and only the model can tell whether a read has seen it.
    case("linearizable", "timeouts", partial(workloads.of_register, unknown=0.02), True, models.register, degree=2),
    case("linearizable", "service", workloads.of_register, True, service),
    case("linearizable", "cas", workloads.of_register, True, models.cas_register),
    case("linearizable", "map", lambda size: of_map(size, 5, clients=4), True, models.key_value),
    case("linearizable", "more keys", lambda size: of_map(size, size // 10, clients=4), True, models.key_value),
    case("linearizable", "independent", workloads.of_keyed_registers, True, lambda: models.independent(models.register())),
    case("linearizable", "counter", workloads.of_counter, True, models.counter),
    case("linearizable", "set", workloads.of_set, True, models.elements),
    case("linearizable", "wrong set", spoiled(workloads.of_set, "read", (), only_last=True), False, models.elements),
    case("linearizable", "lock", workloads.of_lock, True, models.lock),
    # With a long queue, each order of concurrent enqueues would be a state of its own. That is what `check_queue` is for.
    case("linearizable", "short queue", partial(workloads.of_queue, clients=2), True, models.queue),
    # Each state is a copy of the list.
    case("linearizable", "list", workloads.of_list, True, models.append_list, degree=2),
    case("sequentially_consistent", "register", workloads.of_register, True, models.register),
    case("sequentially_consistent", "map", lambda size: of_map(size, 5, clients=4), True, models.key_value),
    case("check_counter", "correct", workloads.of_counter, True),
    case("check_counter", "timeouts", partial(workloads.of_counter, unknown=0.2), True),
    case("check_counter", "wrong", spoiled(workloads.of_counter, "read", -100), False),
    case("check_set", "correct", workloads.of_set, True, linearizable=True),
    case("check_set", "all lost", workloads.of_forgetful_set, False),
    case("check_final_set", "correct", workloads.of_set, True),
    case("check_final_set", "all lost", workloads.of_forgetful_set, False),
    case("check_queue", "correct", workloads.of_queue, True),
    case("check_queue", "always empty", spoiled(workloads.of_queue, "dequeue", None), False, drained=True),
    case("check_queue", "equal elements", partial(workloads.of_queue, element=lambda number: "job"), True, fifo=False),
    case("check_queue", "duplicates", spoiled(partial(workloads.of_queue, element=bool), "dequeue", True), False, fifo=False, drained=True),
    case("check_broadcast", "correct", workloads.of_broadcasts, True, orders=ORDERS),
    case("check_broadcast", "backwards", partial(workloads.of_broadcasts, order=reversed), False, orders=ORDERS),
    case("check_unique_ids", "correct", workloads.of_ids, True, increasing=True),
    case("check_unique_ids", "all equal", spoiled(workloads.of_ids, "generate", 1), False, increasing=True),
    case("check_bank", "wrong", workloads.of_bank, False, total=1),
    case("check_long_fork", "correct", workloads.of_snapshots, True),
    case("check_long_fork", "forked", partial(workloads.of_snapshots, forked=True), False),
    *(
        case("isolated", f"{objects}, {level}, {stale:.0%} stale", history_of, not stale, level=level, objects=objects)
        for objects in ("lists", "registers")
        for level, stale in [("snapshot isolation", 0), ("strict serializable", 0), ("strict serializable", 0.2)]
        for history_of in [partial(workloads.of_transactions, objects=objects, stale=stale)]
    ),
]  # fmt: skip


@pytest.mark.parametrize(("checker", "history_of", "valid", "arguments", "options", "degree"), CASES)
def test_a_check_and_its_report_grow_like_the_history(checker, history_of, valid, arguments, options, degree):
    def cost_at(size):
        history = history_of(size)

        def check():
            result = getattr(histories, checker)(history, *(make() for make in arguments), **options)
            assert result._valid is valid, result
            return str(result), result._repr_html_()

        return cost_of(check)

    assert excess(cost_at, SIZE, degree) == {}


def test_every_checker_and_every_model_has_a_case():
    functions = {name for name in histories.__all__ if inspect.isfunction(getattr(histories, name))}
    assert {each.values[0] for each in CASES} == functions
    used = {make.__name__ for each in CASES for make in each.values[3]}
    ready_made = {name for name in models.__all__ if inspect.isfunction(getattr(models, name))}
    assert ready_made - used == {"independent", "performed"}  # These two take arguments. The cases use them through other models.


def growing_model(wrap, unwrap):
    """Return a model whose state grows by a kilobyte with each append, wherever `wrap` puts it."""

    def step(state, operation):
        return wrap(unwrap(state) + bytes(1000)) if operation.function == "append" or operation.result else INCONSISTENT

    return Model("log", wrap(b""), step)


@pytest.mark.parametrize("checker", [histories.linearizable, histories.sequentially_consistent])
@pytest.mark.parametrize(
    "model",
    [
        growing_model(bytes, bytes),
        growing_model(lambda data: (1, frozenset({data})), lambda state: min(state[1])),
        growing_model(lambda data: Operation("a", "slots", data), lambda state: state.argument),
    ],
    ids=["flat", "nested", "in an object"],
)
def test_a_budget_limits_the_memory_of_large_states(checker, model):
    history, results = workloads.of_list(500), []  # All its states together take 125 MB.
    cost = cost_of(lambda: results.append(checker(history, model, configurations=40_000)))
    assert results[0].valid is None
    assert "the search reached its memory limit" in results[0].unknown
    assert cost.peak_bytes < 1.5 * 40_000 * 500


def test_values_that_the_history_already_holds_cost_no_budget():
    values = [bytes([i]) * 100_000 for i in range(200)]
    history = workloads.in_turn(step for value in values for step in [(0, "write", value), (0, "read", None, value)])
    assert histories.linearizable(history, models.register(), configurations=1000)


def test_the_history_of_a_set_with_5000_operations_fits_into_200_mb():
    history = workloads.of_set(5000)
    assert cost_of(lambda: histories.linearizable(history, models.elements()).require()).peak_bytes < 200_000_000
