"""Classes under IPython's %autoreload have the saved rules, or say that they do not."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

CELLS = """
import os, sys, time
from IPython.core.interactiveshell import InteractiveShell

TEXT = '''
from bloompy import Bloom, interface, rule, table

class Shop(Bloom):
    cost = interface.input("n")
    price = table("n")

    @rule
    def charge(self):
        self.price <= (c.n * {factor} for c in self.cost)

class Outlet(Shop):
    pass
'''

def save(factor):
    with open("shop.py", "w") as file:
        file.write(TEXT.format(factor=factor))
    os.utime("shop.py", (time.time() + 10 * factor,) * 2)

sys.dont_write_bytecode = True
sys.path.insert(0, ".")
shell = InteractiveShell.instance()
save(2)
shell.run_cell("%load_ext autoreload\\n%autoreload 2\\nfrom bloompy import Bloom, module\\nfrom shop import Outlet, Shop")
shell.run_cell("class Branch(Shop): pass", store_history=True)
shell.run_cell("class Mall(Bloom): shop = module(Shop)", store_history=True)
save(3)
for name in ("Shop", "Outlet", "Branch"):
    shell.run_cell(f"p = {name}(); p.cost.insert(10); p.tick(); print('{name}', *p.price)", store_history=True)
shell.run_cell("p = Mall()", store_history=True)
shell.run_cell("class Branch(Shop): pass", store_history=True)
shell.run_cell("p = Branch(); p.cost.insert(10); p.tick(); print('again', *p.price)", store_history=True)
"""


def test_only_the_classes_that_keep_old_rules_get_a_warning(tmp_path):
    pytest.importorskip("IPython")
    (tmp_path / "cells.py").write_text(CELLS)
    environment = {**os.environ, "IPYTHONDIR": str(tmp_path)}
    done = subprocess.run([sys.executable, "cells.py"], cwd=tmp_path, env=environment, capture_output=True, text=True, check=True)
    assert done.stdout.splitlines() == ["Shop Row(n=30)", "Outlet Row(n=30)", "Branch Row(n=20)", "again Row(n=30)"]
    warnings = [line.partition("Warning: ")[2] for line in done.stderr.splitlines() if "Warning: " in line]
    assert warnings == [
        f"{name} still has the rules that Shop had before it was reloaded; run `class {name}` again" for name in ("Branch", "Mall")
    ]


@pytest.mark.skipif(sys.platform != "linux", reason="the judge forks")
@pytest.mark.campaign(size=1)
def test_a_reloaded_program_does_what_it_does_in_a_new_process(seeds, tmp_path):
    pytest.importorskip("IPython")
    size = ["4", "--subjects", "shop", "--way", "files"] if seeds.are_fixed else ["6"]
    for seed in seeds:
        command = [sys.executable, "-m", "tests.inspection.notebook.reloads", *size, "--seed", str(seed)]
        environment = {**os.environ, "IPYTHONDIR": str(tmp_path)}
        done = subprocess.run(command, cwd=Path(__file__).parents[3], env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr


def test_an_afternoon_of_edits_with_mistakes_and_running_programs(tmp_path):
    pytest.importorskip("IPython")
    command = [sys.executable, "-P", Path(__file__).with_name("awkward_edits.py")]
    done = subprocess.run(command, cwd=tmp_path, env={**os.environ, "IPYTHONDIR": str(tmp_path)}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
