"""A client that calls a group until its input ends, and never repeats a call. The previous release runs it, too.

    python group_load.py counters|jobs NAME ADDRESS [DIRECTORY]

Its input and output are those of `load.py`. A failed call ends it with an error. `wrong` lists what was lost, or took effect twice.
"""

import asyncio
import json
import sys
import threading
import time
from collections import Counter
from itertools import count
from pathlib import Path

from load import SECRET, follow_input

TIMEOUT_S = 150


def rounds(figures, interval_s):
    """Yield 1, 2, … until the input ends, and note the longest round."""
    has_ended = threading.Event()
    may_call = threading.Event()
    threading.Thread(target=follow_input, args=(may_call, has_ended), daemon=True).start()
    yield 1
    print("ready", flush=True)
    for number in count(2):
        may_call.wait()
        began = time.monotonic()
        yield number
        figures["longest_pause_s"] = max(figures["longest_pause_s"], round(time.monotonic() - began, 2))
        if has_ended.wait(interval_s):
            return


async def add_to_counters(figures, name, address):
    from counting_groups import Messages

    from bloompy import Node

    keys = [f"{name} {number}" for number in range(6)]
    numbers = count()

    async def add(key, amount, expected):
        reply = await node.call("add", (address, node.address, next(numbers), key, amount), reply="added", timeout_s=TIMEOUT_S)
        figures["written"] += amount
        if reply.total != expected:
            figures["wrong"].append((key, expected, reply.total))

    async with Node(Messages(), secret=SECRET) as node:
        totals = rounds(figures, interval_s=0.05)
        while total := await asyncio.to_thread(next, totals, 0):
            await asyncio.gather(*(add(key, 1, total) for key in keys))
        await asyncio.gather(*(add(key, 0, figures["written"] // len(keys)) for key in keys))


def submit_jobs(figures, name, address, directory):
    """Submit jobs that wait behind one long job, and kill them. The map of the long job notes each of its starts, and outlasts the load."""
    from bloompy_mr import Client, Job

    source, starts, end = (Path(directory, file) for file in ("input", "starts", "end"))
    source.write_text("a b a")

    def words(offset, line):
        with starts.open("a") as file:
            file.write("x")
        while not end.exists():
            time.sleep(0.1)
        return [(word, 1) for word in line.split()]

    def submit(number):
        job = Job(map=words, reduce=lambda word, ones: [(word, sum(ones))], name=f"{name} {number}")
        return client.submit(job, str(source), f"{directory}/output-{number}")

    with Client(address, secret=SECRET, timeout_s=TIMEOUT_S) as client:
        long_job = submit(0)
        while not starts.exists():
            time.sleep(0.1)
        for number in rounds(figures, interval_s=0.2):
            client.kill(submit(number))
            figures["written"] += 3  # the calls of this round
            if (copies := Counter(job.name for job in client.jobs()))[f"{name} {number}"] != 1 or max(copies.values()) > 1:
                figures["wrong"].append(number)
        end.touch()
        client.wait(long_job)


def main(kind, *arguments):
    figures = {"written": 0, "wrong": [], "longest_pause_s": 0.0}
    if kind == "counters":
        asyncio.run(add_to_counters(figures, *arguments))
    else:
        submit_jobs(figures, *arguments)
    print(json.dumps(figures), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
