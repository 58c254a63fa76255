"""A `Recorder` whose client crashes or is cancelled: the open operation is `info`, and the next one is not disturbed."""

import asyncio

import pytest

from bloompy import Bloom
from bloompy.errors import HistoryError
from bloompy.sim import Simulation
from bloompy.testing.histories.recorder import Recorder


class Idle(Bloom):
    pass


async def in_a_block(recorder):
    with recorder.operation("ann", "add", 1) as operation:
        await asyncio.sleep(1)
        operation.ok()


async def in_a_subtask(recorder):
    await asyncio.create_task(in_a_block(recorder))


async def by_hand(recorder):
    recorder.invoke("ann", "add", 1)
    await asyncio.sleep(1)
    recorder.end("ann", "ok")


async def with_a_slow_cleanup(recorder):
    with recorder.operation("ann", "add", 1) as operation:
        try:
            await asyncio.sleep(1)
            operation.ok()
        finally:
            await asyncio.sleep(0.1)


WAYS = [in_a_block, in_a_subtask, by_hand, with_a_slow_cleanup]
FAULTS = {
    "restart": lambda node: node.restart(),
    "crash": lambda node: node.crash(down_s=1),
    "power loss": lambda node: node.power_loss(down_s=0),
    "cancel": lambda node: (node.main.cancel(), node.restart()),
}


def statuses(recorder):
    return [operation.status for operation in recorder.history().operations]


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("work", WAYS)
def test_the_operation_of_an_earlier_start_is_info(work, fault):
    sim = Simulation()
    recorder = Recorder(lambda: sim.now)
    ann = sim.add(Idle, "ann", main=lambda node: work(recorder))
    sim.run(for_s=0.5)
    FAULTS[fault](ann)
    sim.join()
    sim.close()
    assert statuses(recorder) == ["info", "ok"]


@pytest.mark.parametrize("work", WAYS)
def test_a_client_goes_on_before_its_cancellation_has_arrived(work):
    async def impatient():
        first = asyncio.create_task(work(recorder))
        await asyncio.sleep(0.5)
        first.cancel()
        await work(recorder)

    sim = Simulation()
    recorder = Recorder(lambda: sim.now)
    sim.join(sim.spawn(impatient))
    assert statuses(recorder) == ["info", "ok"]


def test_the_cleanup_of_a_crashed_client_records_nothing():
    async def main(node):
        with recorder.operation("ann", "add", 1) as operation:
            try:
                await asyncio.sleep(1)
            finally:
                operation.fail()

    sim = Simulation(allow="unreached code")
    recorder = Recorder(lambda: sim.now)
    ann = sim.add(Idle, "ann", main=main)
    sim.run(for_s=0.5)
    ann.crash()
    sim.close()
    assert statuses(recorder) == ["info"]


def test_two_living_clients_cannot_share_a_name():
    sim = Simulation()
    recorder = Recorder(lambda: sim.now)
    for name in "ab":
        sim.add(Idle, name, main=lambda node: in_a_block(recorder))
    with pytest.raises(HistoryError, match="a name of its own"):
        sim.join()
