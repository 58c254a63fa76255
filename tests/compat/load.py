"""A client that writes and reads until its input ends. The previous release runs it, too.

    python load.py keys|writers|files|log|hdfs NAME ADDRESSES

It prints "ready" after its first write. At the end it reads everything again that was acknowledged, and prints its figures as JSON.
After the line "pause" in its input, it waits for the line "resume".
"""

import asyncio
import json
import sys
import threading
import time

SECRET = "the secret of an upgrade"


def content(name, number):
    return f"{name} {number} ".encode() * (1 + number % 500)


class Keys:
    def __init__(self, name, addresses):
        from bloompy_paxos import Client

        self.name, self.store = name, Client(addresses.split(","), SECRET, timeout_s=120)

    def write(self, number):
        self.store.put((self.name, number), content(self.name, number))
        self.store.put((self.name, "gone"), number)
        self.store.delete((self.name, "gone"))

    def read(self, number):
        return self.store.get((self.name, number))


class Writers:
    """128 tasks that share a client. Each also overwrites one key, in which a put that took effect twice would leave an old number."""

    def __init__(self, name, addresses):
        from bloompy_paxos import AsyncClient

        self.name, self.store, self.latest = name, AsyncClient(addresses.split(","), SECRET, timeout_s=120), None
        self.loop = asyncio.new_event_loop()
        self.loop.run_until_complete(self.store.__aenter__())

    def values_of(self, part):
        async def listed():
            return [value async for _, value in self.store.items((self.name, part))]

        return self.loop.run_until_complete(listed())

    def write(self, number):
        async def one(writer):
            await self.store.put((self.name, "latest", writer), number)
            await self.store.put((self.name, number, writer), writer)

        async def together():
            await asyncio.gather(*map(one, range(128)))

        time.sleep(0.2)  # These writes would crowd out the other clients.
        assert number == 0 or self.values_of("latest") == [number - 1] * 128
        self.loop.run_until_complete(together())
        self.latest = number

    def read(self, number):
        is_current = number < self.latest or self.values_of("latest") == [number] * 128
        return content(self.name, number) if is_current and self.values_of(number) == [*range(128)] else None


class Files:
    def __init__(self, name, addresses):
        from bloompy_fs import Client

        self.name, self.files = name, Client(addresses, SECRET, replication=2, timeout_s=120)

    def write(self, number):
        data, path = content(self.name, number), f"/{self.name}-{number}"
        self.files.put(data[:3], f"{path}.part")
        with self.files.open(f"{path}.part", "ab") as file:
            file.write(data[3:])
        self.files.mv(f"{path}.part", path)

    def read(self, number):
        with self.files.open(f"/{self.name}-{number}", "rb") as file:
            return file.read()


class Log(Files):
    """Keeps one file open all the time, and flushes each record."""

    def __init__(self, name, addresses):
        super().__init__(name, addresses)
        self.log = self.files.open(f"/{name}", "ab")
        self.offsets = [0]

    def write(self, number):
        self.offsets.append(self.offsets[-1] + self.log.write(content(self.name, number)))
        self.log.flush()
        time.sleep(0.1)  # Flushes are quick, and would crowd out the other clients.

    def read(self, number):
        start, end = self.offsets[number : number + 2]
        return self.files.read(f"/{self.name}", start, end - start)


class Hdfs:
    def __init__(self, name, addresses):
        from hdfs_native import Client, WriteOptions

        ports = {f"dfs.namenode.rpc-address.all.n{number}": address for number, address in enumerate(addresses.split(","))}
        names = {"dfs.ha.namenodes.all": ",".join(key.rpartition(".")[2] for key in ports)}
        self.name, self.files, self.options = name, Client("hdfs://all", ports | names), WriteOptions(replication=2, overwrite=True)

    def write(self, number):
        """This client gives up during an election. What it was not told is written does not count, so it begins the file again."""
        from hdfs_native.error import HdfsError

        data, path, deadline = content(self.name, number), f"/{self.name}-{number}", time.monotonic() + 120
        while True:
            try:
                with self.files.create(path, self.options) as file:
                    file.write(data[:3])
                with self.files.append(path) as file:
                    file.write(data[3:])
                return
            except (OSError, HdfsError):
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def read(self, number):
        return Files.read(self.reader, number)


def follow_input(may_write, has_ended):
    may_write.set()
    for line in sys.stdin:
        if line == "pause\n":
            may_write.clear()
        else:
            may_write.set()
    has_ended.set()
    may_write.set()


def main(kind, name, addresses, *more):
    client = {"keys": Keys, "writers": Writers, "files": Files, "log": Log, "hdfs": Hdfs}[kind](name, addresses)
    if more:
        client.reader = Files(name, *more)
    has_ended = threading.Event()
    may_write = threading.Event()
    threading.Thread(target=follow_input, args=(may_write, has_ended), daemon=True).start()
    client.write(0)
    print("ready", flush=True)
    written, longest_pause_s, wrong = 1, 0.0, []
    while not has_ended.wait(0.01):
        may_write.wait()
        began = time.monotonic()
        client.write(written)
        if client.read(written) != content(name, written):
            wrong.append(written)
        longest_pause_s = max(longest_pause_s, time.monotonic() - began)
        written += 1
    if isinstance(client, Log):
        client.log.close()
    wrong += [number for number in range(written) if client.read(number) != content(name, number)]
    if isinstance(client, Writers):
        client.loop.run_until_complete(client.store.__aexit__(None, None, None))
    print(json.dumps({"written": written, "wrong": wrong, "longest_pause_s": round(longest_pause_s, 2)}), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
