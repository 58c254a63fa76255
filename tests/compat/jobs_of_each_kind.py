"""`python -m tests.compat.jobs_of_each_kind JOBTRACKER` runs a job of each kind in the working directory, and checks the results.

The previous release runs this script, too, both as a client of today's servers and for `make_jobs.py`.
"""

from __future__ import annotations

import gzip
import os
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

from bloompy import agg, interface, rule
from bloompy_mr import Client, Flow, Job, files
from tests.flows import examples

SECRET = "a secret of the tests"

MRJOB = """
from bloompy_mr.mrjob.job import MRJob

class Count(MRJob):
    def mapper(self, _, line):
        yield line, 1

    def reducer(self, line, ones):
        yield line, sum(ones)

if __name__ == "__main__":
    Count.run()
"""


def output_of(directory: str) -> list[str]:
    return sorted(line for part in Path(directory).glob("part-*") for line in part.read_text().splitlines())


def run_flows(client: Client) -> None:
    examples.write(Path())
    for task, answers in examples.ANSWERS.items():
        flow = task()
        flow.run(on=client, work="steps", small=0, ticks=examples.TICKS.get(task, 1))
        assert {name: set(map(tuple, getattr(flow, name))) for name in answers} == answers, task


def run_flow_of_records(client: Client, path: str) -> None:
    class Sales(Flow, records=True):
        sale = files(path, "city: str, price: int")
        dear = interface.output("city")
        total = interface.output("city -> price")

        @rule
        def report(self):
            self.dear <= (s.city for s in self.sale if s.price > 1)
            self.total <= ((s.city, agg.sum(s.price)) for s in self.sale)

    flow = Sales()
    flow.run(on=client, work="steps", small=0)
    assert (list(flow.dear), list(flow.total)) == ([("Bonn",)] * 2, [("Bonn", 4)])


def main(jobtracker: str) -> None:
    Path("lines").write_text("a\nb\na\n")
    with Client(jobtracker, secret=SECRET, timeout_s=120) as client:
        client.run(Job(map=lambda _, line: [(line, 1)], reduce=lambda line, ones: [(line, sum(ones))]), "lines", "counted")
        assert output_of("counted") == ["a\t2", "b\t1"]
        with client.executor() as executor:
            assert executor.submit(lambda: 6 * 7).result() == 42
            assert list(executor.map(abs, range(30))) == list(range(30))
        run_flows(client)
        Path("records.jsonl").write_text('{"city": "Bonn", "price": 2}\n' * 2)
        run_flow_of_records(client, "records.jsonl")
        # The reader of a compressed file carries the check for a line of totals.
        Path("records.jsonl.gz").write_bytes(gzip.compress(Path("records.jsonl").read_bytes()))
        run_flow_of_records(client, "records.jsonl.gz")
        if find_spec("pyarrow"):
            import pyarrow.parquet

            pyarrow.parquet.write_table(pyarrow.table({"city": ["Bonn"] * 2, "price": [2] * 2}), "records.parquet")
            run_flow_of_records(client, "records.parquet")

    os.environ.update(BLOOMPY_JOBTRACKER=jobtracker, BLOOMPY_SECRET=SECRET)
    streaming = ["-input", "lines", "-output", "streamed", "-mapper", "cat", "-reducer", "uniq"]
    subprocess.run([sys.executable, "-m", "bloompy", "mr", "streaming", *streaming], check=True)
    assert [line.strip() for line in output_of("streamed")] == ["a", "b"]
    Path("count.py").write_text(MRJOB)
    printed = subprocess.check_output([sys.executable, "count.py", "lines"], text=True)
    assert sorted(printed.splitlines()) == ['"a"\t2', '"b"\t1']


if __name__ == "__main__":
    main(sys.argv[1])
