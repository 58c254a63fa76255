"""Runs a command in a network of its own, which is connected to others only by forwarded ports. Start it with `unshare -rn`.

    forwarding.py DIRECTORY ALL_PORTS OWN_PORTS COMMAND…

A connection to one of all ports goes through a Unix socket in the directory. It arrives in the network that owns the port, at a number
that is `INSIDE` higher. So a server must tell others another address than the one at which it listens.
The ports are separated by commas. The script uses threads, because each command would otherwise wait for the import of asyncio.
"""

import fcntl
import os
import socket
import struct
import sys
from contextlib import suppress
from threading import Thread

INSIDE = 1000
_SET_FLAGS = 0x8914
_UP_AND_RUNNING = 0x41


def copy(source, sink):
    with suppress(OSError):
        while data := source.recv(2**16):
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)  # This also ends the copy in the other direction.


def socket_for(address):
    if isinstance(address, str):
        return socket.socket(socket.AF_UNIX)
    connection = socket.socket()
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def relay(near, target):
    with near, socket_for(target) as far, suppress(OSError):
        far.connect(target)
        way_back = Thread(target=copy, args=(far, near), daemon=True)
        way_back.start()
        copy(near, far)
        way_back.join()


def forward(address, target):
    def accept():
        while True:
            near, _ = listener.accept()
            Thread(target=relay, args=(near, target), daemon=True).start()

    listener = socket_for(address)
    listener.bind(address)
    listener.listen()
    Thread(target=accept, daemon=True).start()


def ports_in(text):
    return [int(port) for port in text.split(",") if port]


def main(directory, all_ports, own_ports, *command):
    with socket.socket() as control:
        fcntl.ioctl(control, _SET_FLAGS, struct.pack("16sH22x", b"lo", _UP_AND_RUNNING))
    for port in ports_in(all_ports):
        forward(("127.0.0.1", port), f"{directory}/{port}")
    for port in ports_in(own_ports):
        forward(f"{directory}/{port}", ("127.0.0.1", port + INSIDE))
    _, status = os.waitpid(os.posix_spawn(command[0], command, os.environ), 0)
    return os.waitstatus_to_exitcode(status)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
