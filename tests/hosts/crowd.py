"""Many DataNodes or clients in one process, which load the NameNodes as many hosts would, at a fraction of the cost.

Run `python -m tests.hosts.crowd datanodes|clients COUNT` on a host of the lab, with the variable `BLOOMPY_NAMENODE`.
"""

import asyncio
import os
import socket
import sys
from contextlib import AsyncExitStack, suppress
from pathlib import Path

from bloompy_fs import AsyncClient, DataNodeServer
from tests.hosts.waiting import PATIENCE_S

WRITES_PER_CLIENT = 3
_IMPATIENT_S = 0.3


async def run_datanodes(namenodes, secret, total):
    """Start the DataNodes, and print a line whenever one of them gets an invitation for a client."""
    async with AsyncExitStack() as stack:
        for number in range(total):
            datanode = DataNodeServer(namenodes, f"chunks{number}", f"{socket.gethostname()}:0", secret, look_s=None, scrub_s=None)
            await stack.enter_async_context(datanode)
            transport = datanode.node.transport
            transport.invited = _printing(transport.invited)
        print("started", flush=True)
        await asyncio.Event().wait()


def _printing(invited):
    def print_and_pass_on(invitation):
        print("invited")
        invited(invitation)

    return print_and_pass_on


async def run_clients(namenodes, secret, total):
    """Let each client make a few directories. Meanwhile, as many others leave before their answers, as killed tasks do."""

    async def write(client_number):
        async with AsyncClient(namenodes, secret, timeout_s=PATIENCE_S) as client:
            for number in range(WRITES_PER_CLIENT):
                await client.mkdir(f"/kept-{client_number}-{number}")

    async def give_up(client_number):
        for number in range(WRITES_PER_CLIENT):
            with suppress(OSError):
                async with AsyncClient(namenodes, secret, timeout_s=_IMPATIENT_S) as client:
                    await client.mkdir(f"/abandoned-{client_number}-{number}")

    await asyncio.gather(*(work(number) for number in range(total) for work in (write, give_up)))


if __name__ == "__main__":
    role, total = sys.argv[1:]
    run = {"datanodes": run_datanodes, "clients": run_clients}[role]
    asyncio.run(run(os.environ["BLOOMPY_NAMENODE"], Path(os.environ["BLOOMPY_SECRET_FILE"]).read_text().strip(), int(total)))
