"""Starves real processes, as an overloaded machine does, by stopping and continuing them."""

import os
import signal
import threading
from contextlib import contextmanager, suppress
from random import Random


@contextmanager
def starved(processes, share, stall_s, seed=0):
    """Let each process run for only its share of the time, with independent stalls of 0.5 to 1.5 times `stall_s`."""
    is_over = threading.Event()

    def starve(pid, random):
        is_over.wait(random.random() * stall_s)
        with suppress(ProcessLookupError):
            while not is_over.is_set():
                stopped_s = stall_s * random.uniform(0.5, 1.5)
                os.kill(pid, signal.SIGSTOP)
                is_over.wait(stopped_s)
                os.kill(pid, signal.SIGCONT)
                is_over.wait(stopped_s * share / (1 - share))

    pids = [process.pid for process in processes]
    threads = [threading.Thread(target=starve, args=(pid, Random(f"{seed} {number}"))) for number, pid in enumerate(pids)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
        for process in processes:
            process.resume()
