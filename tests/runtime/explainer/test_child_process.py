"""The explainer's process: when it starts, what it holds, and when it ends."""

from __future__ import annotations

import logging
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from bloompy import Node
from bloompy.base.limits import Limits
from bloompy.base.os_compat.processes import NICE
from bloompy.errors import UsageError
from bloompy.runtime.explainer import child_process_proxy, window_transfer
from bloompy.runtime.explainer.program_pickling import NotPortable, ProgramRecipe, pack_program, unpack_program
from bloompy.runtime.explainer.window_transfer import windows_of_node
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.stages import staged, traced
from bloompy_mr.policies import make_jobtracker
from tests.runtime.explainer.sample_node import Shop, asking, exists, process_of
from tests.runtime.waiting import until

pytestmark = pytest.mark.anyio


@pytest.mark.slow
async def test_the_first_question_starts_it_and_the_end_of_the_node_ends_it(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "bloompy.node")
    shop, random = Shop(), Random(1)
    names = {random.randbytes(50_000).hex() for _ in range(25)}
    async with Node(shop, "127.0.0.1:0") as node, asking(node.address) as ask:
        shop.stock.insert(*((name, 1) for name in names))
        await until(lambda: len(shop.stock) == len(names))
        assert process_of(node) is None
        (window,) = await windows_of_node(ask)
        assert set(window.tables_after(shop.step)["stock"]) == names
        assert caplog.text.count("asks for the recording of this node") == 1
        first = await ask("window", {})
        assert first["pieces"] > 1
        assert len(first["data"]) <= window_transfer.PIECE_BYTES * 4 // 3 + 4
        assert await windows_of_node(ask, 0, 1) == []
        for given, error in [
            ({"since": "noon"}, "since='noon' is not a number"),
            ({"parcel": "other", "piece": "1"}, "no longer has the pieces"),
            ({"parcel": first["parcel"], "piece": "-1"}, "has no piece -1"),
        ]:
            assert error in (await ask("window", given))["error"]
        process = process_of(node)
        assert process is not None
        assert os.getpriority(os.PRIO_PROCESS, process.pid) == min(19, os.getpriority(os.PRIO_PROCESS, 0) + NICE)
    assert not exists(process.pid)


@pytest.mark.slow
async def test_one_that_dies_hangs_or_rests_is_replaced(monkeypatch: pytest.MonkeyPatch) -> None:
    async with Node(Shop(), "127.0.0.1:0") as node, asking(node.address) as ask:

        async def answering() -> int:
            assert "parcel" in await ask("window", {})
            process = process_of(node)
            assert process is not None
            return process.pid

        killed = await answering()
        os.kill(killed, signal.SIGKILL)
        os.waitid(os.P_PID, killed, os.WEXITED | os.WNOWAIT)
        stopped = await answering()
        os.kill(stopped, signal.SIGSTOP)
        with monkeypatch.context() as patch:
            patch.setattr(child_process_proxy, "PATIENCE_S", 0.05)
            patch.setattr(child_process_proxy, "GRACE_S", 0.0)
            assert (await ask("window", {}))["error"] == "the explainer found no answer within 0.05 s"
        assert not exists(killed)
        assert not exists(stopped)
        resting = await answering()
        monkeypatch.setattr(child_process_proxy, "IDLE_S", 0.0)
        await ask("window", {})
        await until(lambda: not exists(resting))


async def test_a_node_that_does_not_record_names_the_switch() -> None:
    async with Node(Shop(), "127.0.0.1:0", limits=Limits(recorded_bytes=0)) as node, asking(node.address) as ask:
        with pytest.raises(UsageError, match=r"does not record its past(.|\n)*record=0"):
            await windows_of_node(ask)


@pytest.mark.slow
def test_classes_that_functions_join_need_no_fork() -> None:
    for program in (make_jobtracker("fair", locality_wait_s=3, shares={"ann": (1, 2)}), staged(Shop, traced)(few=5)):
        made = ProgramRecipe.of(program)
        again = unpack_program(pack_program(made))
        assert again.parameters == made.parameters
        assert again.cls.program_ir == made.cls.program_ir
        assert again.instance_for(RecordingHeader.of(program), is_current_run=True)._machine.environment.parameters == program._machine.environment.parameters

    class Local(Shop):
        limit = 3

    with pytest.raises(NotPortable, match="Local is defined inside a function"):
        pack_program(ProgramRecipe.of(Local()))


SCRIPT = """
import sys
from bloompy import Bloom, Node, param, rule, scratch, table

class Script(Bloom):
    scale = param(None)
    number = table("n: int", durable=True)
    scaled = scratch("n: int")

    @rule
    def multiply(self):
        self.scaled <= ((self.scale(one.n),) for one in self.number)

program = Script(scale=lambda n: 7 * n)
program.number.insert((6,))
with Node(program, "127.0.0.1:0", store=sys.argv[1]) as node:
    print(node.address, node._observers.explainer.process.pid, flush=True)
    while True:
        try:
            input()
            break
        except KeyboardInterrupt:
            print("interrupted", flush=True)
"""


@pytest.fixture
def script(tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    (tmp_path / "script.py").write_text(SCRIPT)
    command, pipe = [sys.executable, "-W", "error", str(tmp_path / "script.py"), str(tmp_path / "state.db")], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, process_group=0) as process:
        yield process
        process.kill()


def children(pid: int) -> list[int]:
    said = subprocess.run(["ps", "-A", "-o", "pid=,ppid="], capture_output=True, text=True, check=True).stdout
    return [int(one) for one, parent in map(str.split, said.splitlines()) if int(parent) == pid]


def runs(pid: int) -> bool:
    """Nobody may wait for an orphan in a container, so a zombie does not count."""
    return subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True, check=False).stdout[:1] not in ("", "Z")


@pytest.mark.slow
async def test_the_copy_of_a_script_holds_nothing_of_its_node_and_ends_with_it(script: subprocess.Popen[str]) -> None:
    assert script.stdout is not None
    address, keeper = script.stdout.readline().split()
    async with asking(address) as ask:
        assert await windows_of_node(ask)
        (first,) = children(int(keeper))
        os.kill(first, signal.SIGKILL)
        await until(lambda: not runs(first))
        os.killpg(script.pid, signal.SIGINT)
        assert script.stdout.readline() == "interrupted\n"
        assert "number(n=6)" in (await ask("why", {"collection": "scaled", "row": "42", "form": "text"}))["text"]
    (second,) = children(int(keeper))
    held = [os.readlink(one) for pid in (keeper, second) for one in Path(f"/proc/{pid}/fd").glob("*")]
    assert not [one for one in held if one != os.devnull and not one.startswith("socket:")]
    assert len([one for one in held if one.startswith("socket:")]) in (0, 3)  # their own connections; macOS has no /proc
    script.kill()
    assert script.stdout.read() == ""
    script.wait()
    socket.create_server(("127.0.0.1", int(address.rpartition(":")[2]))).close()
    await until(lambda: not runs(int(keeper)) and not runs(second))
