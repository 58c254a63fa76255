"""What users ask first. Each answer has the figures of a tool that they know."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress

from benchmarks.measure import number

QUESTIONS = {
    "How many single writes a second does a replicated store commit, on three disks?":
        ("{disk, 1 outstanding: bloompy / etcd|times} times as many as etcd", "replicated_log"),
    "And with 128 writers at once?": ("{disk, 128 outstanding: bloompy / etcd|times} times as many as etcd", "replicated_log"),
    "How long does it stand still when its leader is killed?":
        ("{leader killed to next commit, bloompy, median|s} s; etcd: {leader killed to next commit, etcd, median|s} s", "replicated_log"),
    "How fast is a store for one node after `replicated`, beside the hand-written replicated store?":
        ("{1 writing: replicated(PlainStore) / bloompy paxos serve|times} times as fast with one writer, "
         "{128 writing: replicated(PlainStore) / bloompy paxos serve|times} with 128", "groups"),
    "How many operations on names a second does the file system answer?":
        ("{mkdir over hdfs://: bloompy / HDFS|times} times as many as HDFS for mkdir, {stat over hdfs://: bloompy / HDFS|times} for stat, "
         "{list 100 over hdfs://: bloompy / HDFS|times} for a listing", "hdfs_names"),
    "How fast does it write and read a large file?":
        ("writes {written: bloompy / HDFS|times} times and reads {read: bloompy / HDFS|times} times as fast as HDFS", "files"),
    "How much memory does a file without data take on a NameNode?":
        ("{memory of the NameNode for a file without data|bytes} bytes; HDFS: {heap of HDFS for a file without data|bytes}", "file_memory"),
    "How much processor time do rules over files take?":
        ("{ten tasks on 32 MB each, CPU ÷ dask's|} times that of dask, "
         "{ten tasks on 32 MB each, CPU ÷ DuckDB's|} times that of DuckDB", "flows"),
    "And a join of two large files?": ("{join of 184 MB ÷ DuckDB's|} times that of DuckDB, for 184 MB", "joins"),
    "How long does a recursive query over a graph take?": ("{closure of 4,000 nodes / DuckDB|times} times as long as in DuckDB", "tc"),
    "How many requests a second does a node answer, one at a time?":
        ("{one at a time, bloompy|requests/s}; by hand with asyncio: "
         "{one at a time, asyncio streams and msgspec by hand|requests/s}", "requests"),
    "How much longer does it take to explore a protocol than a search written for it alone?":
        ("{two-phase commit, 5 managers / by hand in Python|times} times as long", "exploration"),
    "And than Spin, including its compiler?":
        ("{two-phase commit, 9 managers: time with numpy / Spin|times} times as long for two-phase commit, "
         "{Paxos, 3 ballots: time with numpy / Spin|times} for Paxos", "model_checkers"),
}  # fmt: skip
"""Question: its answer, with figures as {what|unit}, and the benchmark that measures them."""


_FIGURE = re.compile(r"{(.+?)\|(.*?)}")


def answers(saved: Mapping[tuple[str, str], float]) -> str:
    """A table of the questions whose figures are all saved."""

    def figure(found: re.Match[str]) -> str:
        return number(saved[found[1], found[2]])

    lines = ["| question | answer | measured by |", "|---|---|---|"]
    for question, (answer, benchmark) in QUESTIONS.items():
        with suppress(KeyError):
            lines.append(f"| {question} | {re.sub(_FIGURE, figure, answer)} | `python -m benchmarks.{benchmark}` |")
    return "\n".join(lines)
