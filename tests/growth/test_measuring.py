"""The measurements see each kind of growth, and don't complain about work that grows as it should."""

import sys
import threading
import tracemalloc

import pytest

from tests.growth.measuring import cost_of, excess


def loop(items):
    for _ in items:
        pass


def loop_in_a_thread(items):
    thread = threading.Thread(target=loop, args=(items,))
    thread.start()
    thread.join()


@pytest.mark.parametrize(
    ("work", "degree", "too_fast"),
    [
        (len, 0, set()),
        (loop, 0, {"steps"}),
        (loop, 1, set()),
        (loop_in_a_thread, 0, {"steps"}),
        (lambda items: max(items, key=lambda item: -item), 0, {"steps"}),
        (list, 0, {"peak_bytes"}),
        (list, 1, set()),
        (lambda items: [items[:i] for i in items[::100]], 1, {"peak_bytes"}),
    ],
)
def test_it_names_the_part_of_a_cost_that_grows_too_fast(work, degree, too_fast):
    def cost_at(size):
        items = list(range(size))
        return cost_of(lambda: work(items))

    assert excess(cost_at, 500, degree).keys() == too_fast


def test_work_that_raises_leaves_no_tracing_behind():
    tools = [sys.monitoring.get_tool(tool) for tool in range(6)]
    with pytest.raises(ZeroDivisionError):
        cost_of(lambda: 1 / 0)
    assert [sys.monitoring.get_tool(tool) for tool in range(6)] == tools
    assert not tracemalloc.is_tracing()
