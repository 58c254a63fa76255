"""bloompy works under PYTHON_LAZY_IMPORTS=all, where a module that is imported only for its side effects is never run."""

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

LIST_COMMANDS = """
import bloompy.errors, click
from bloompy.commands.commands import main

def show(command, path):
    print(*path, *sorted(option for parameter in command.params for option in parameter.opts))
    if isinstance(command, click.Group):
        for name in command.list_commands(click.Context(command)):
            show(command.get_command(click.Context(command), name), [*path, name])

show(main, [])
print(bloompy.errors.UsageError.__module__)
"""
RUN_WORK = """
import bloompy_mr
from bloompy import agg, interface, rule

class Total(bloompy_mr.Flow, records=True):
    sales = bloompy_mr.files("sales.csv", "shop, cents: int")
    total = interface.output("shop -> cents: int")

    @rule
    def add(self):
        self.total <= ((s.shop, agg.sum(s.cents)) for s in self.sales)

class Lines:
    def map(self, offset, line):
        yield "lines", 1

    def reduce(self, key, values):
        yield key, sum(values)

if __name__ == "__main__":
    with bloompy_mr.LocalCluster(map_slots=1, reduce_slots=1) as cluster:
        flow = Total()
        flow.run(on=cluster.client, small=0)
        cluster.client.run(Lines, "sales.csv", "out")
        with cluster.client.executor() as executor:
            print(flow.total["a"].cents, open("out/part-00000").read().split(), executor.submit(pow, 2, 3).result())
"""


def printed(script, folder, mode):
    (folder / "script.py").write_text(script)
    environment = os.environ | {"PYTHON_LAZY_IMPORTS": mode}
    done = subprocess.run([sys.executable, "script.py"], cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_all_commands_exist_with_their_options(tmp_path):
    commands = printed(LIST_COMMANDS, tmp_path, "all")
    assert "mr run " in commands
    assert commands == printed(LIST_COMMANDS, tmp_path, "normal")


def test_a_flow_a_job_and_a_call_run(tmp_path):
    (tmp_path / "sales.csv").write_text("shop,cents\na,100\na,19\n")
    assert printed(RUN_WORK, tmp_path, "all") == "119 ['lines', '3'] 8\n"
