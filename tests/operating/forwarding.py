"""Runs a command in a network of its own, which is connected to others only by forwarded ports. Start it with `unshare -rn`.

    forwarding.py DIRECTORY ALL_PORTS OWN_PORTS COMMAND…

A connection to one of all ports goes through a Unix socket in the directory. It arrives in the network that owns the port, at a number
that is `INSIDE` higher. So a server must tell others another address than the one at which it listens.
"""

import asyncio
import fcntl
import json
import socket
import struct
import sys
from contextlib import closing, suppress
from functools import partial

INSIDE = 1000
_SET_FLAGS = 0x8914
_UP_AND_RUNNING = 0x41


async def copy(reader, writer):
    with closing(writer), suppress(OSError):
        while data := await reader.read(2**16):
            writer.write(data)
            await writer.drain()


async def relay(connect, near_reader, near_writer):
    with closing(near_writer), suppress(OSError, asyncio.CancelledError):
        far_reader, far_writer = await connect()
        await asyncio.gather(copy(near_reader, far_writer), copy(far_reader, near_writer))


async def main(directory, all_ports, own_ports, *command):
    with socket.socket() as control:
        fcntl.ioctl(control, _SET_FLAGS, struct.pack("16sH22x", b"lo", _UP_AND_RUNNING))
    for port in json.loads(all_ports):
        await asyncio.start_server(partial(relay, partial(asyncio.open_unix_connection, f"{directory}/{port}")), "127.0.0.1", port)
    for port in json.loads(own_ports):
        await asyncio.start_unix_server(partial(relay, partial(asyncio.open_connection, "127.0.0.1", port + INSIDE)), f"{directory}/{port}")
    return await (await asyncio.create_subprocess_exec(*command)).wait()


if __name__ == "__main__":
    sys.exit(asyncio.run(main(*sys.argv[1:])))
