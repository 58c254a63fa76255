"""A program that writes the local files `first` and `second` to /log with a foreign client, and pauses between them.

    python pausing_writer.py CLIENT URL create|append

It prints "synced" whenever the client has promised that one more piece is durable. After the first piece it prints "paused", and waits for
the end of its input. It handles no error, so `with` and Python's exit clean up. `PausingWriter.java` does the same with Hadoop's client.
Each function imports its own client, because importing all would take longer than the writing.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from getpass import getuser
from pathlib import Path
from urllib.parse import urlsplit

PATH = "/log"


def pieces() -> Iterator[bytes]:
    yield Path("first").read_bytes()
    print("paused", flush=True)
    sys.stdin.read()
    yield Path("second").read_bytes()


def with_hdfs_native(url: str, appends: bool) -> None:
    import hdfs_native

    client = hdfs_native.Client(url)
    with client.append(PATH) if appends else client.create(PATH) as file:
        for piece in pieces():
            file.write(piece)
            file.hsync()
            print("synced", flush=True)


def with_hdfs_cli(url: str, appends: bool) -> None:
    os.environ["HADOOP_NAMENODE"] = urlsplit(url).netloc
    with subprocess.Popen(["hdfs", "put", "-", PATH], stdin=subprocess.PIPE, bufsize=0) as command:
        assert command.stdin is not None
        command.stdin.writelines(pieces())
    sys.exit(command.returncode)


def with_hdfs(url: str, appends: bool) -> None:
    import hdfs

    hdfs.InsecureClient(url, user=getuser()).write(PATH, pieces(), append=appends)


def with_pyhdfs(url: str, appends: bool) -> None:
    import pyhdfs

    client = pyhdfs.HdfsClient(urlsplit(url).netloc, user_name=getuser())
    write = client.append if appends else client.create
    write(PATH, pieces())


def with_pywebhdfs(url: str, appends: bool) -> None:
    from pywebhdfs.webhdfs import PyWebHdfsClient

    address = urlsplit(url)
    client = PyWebHdfsClient(address.hostname, str(address.port), user_name=getuser())
    write = client.append_file if appends else client.create_file
    write(PATH, pieces())


def with_fsspec(url: str, appends: bool) -> None:
    import fsspec

    address = urlsplit(url)
    client = fsspec.filesystem("webhdfs", host=address.hostname, port=address.port, user=getuser())
    # Each piece exceeds this buffer, so each `write` is a whole request.
    with client.open(PATH, "ab" if appends else "wb", block_size=1) as file:
        for piece in pieces():
            file.write(piece)
            print("synced", flush=True)


OVER_HDFS = {"hdfs-native": with_hdfs_native, "hdfs-cli": with_hdfs_cli}
OVER_WEBHDFS = {"hdfs": with_hdfs, "pyhdfs": with_pyhdfs, "pywebhdfs": with_pywebhdfs, "fsspec": with_fsspec}
CANNOT_APPEND = {"hdfs-cli"}
"""hdfs-cli has no command for that."""

if __name__ == "__main__":
    client_name, namenode_url, mode = sys.argv[1:]
    (OVER_HDFS | OVER_WEBHDFS)[client_name](namenode_url, mode == "append")
