"""The architecture as a test: imports go only downwards, importing bloompy is light, and names follow the layout."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]

# Lowest first. A module may import from its own layer and from those above it in this list.
LAYERS = [
    ["bloompy.base"],
    ["bloompy.base.markup.value_format", "bloompy.base.markup.theme", "bloompy.base.markup.html_markup", "bloompy.base.markup.result_cards"],  # how all that is shown looks
    ["bloompy.errors"],
    ["bloompy.values"],
    ["bloompy.lattices"],
    ["bloompy.schema.type_checks"],
    ["bloompy.schema"],
    ["bloompy.schema.column_matching"],
    ["bloompy.collections"],
    [f"bloompy.groups.{name}" for name in ("__init__", "addresses", "routing_channels")],  # all that a client knows of groups
    ["bloompy.ir"],
    ["bloompy.declarations", "bloompy.agg"],
    ["bloompy.lang", "bloompy.analysis"],
    [f"bloompy.pictures.{name}" for name in ("svg", "layered_layout", "dataflow_graph_types", "dataflow", "dataflow_svg", "dataflow_mermaid_graphviz")],  # others draw runs
    ["bloompy.engine.rows.tick_types"],
    ["bloompy.engine.rows"],
    ["bloompy.engine.planning"],
    ["bloompy.engine.names"],
    ["bloompy.engine.rule_codegen"],
    ["bloompy.engine.columnar"],
    ["bloompy.engine.views"],
    ["bloompy.engine.incremental.tick_delta"],
    ["bloompy.engine.incremental.tick_binding"],
    ["bloompy.engine.explain"],
    ["bloompy.engine.evaluator_protocols"],
    ["bloompy.engine.reference", "bloompy.engine.incremental.evaluator"],
    ["bloompy.engine"],  # the machine, and provenance on it
    ["bloompy.stages"],
    ["bloompy.program.inheritance", "bloompy.program"],
    ["bloompy.program"],
    ["bloompy.groups"],
    ["bloompy.stages.catalog", "bloompy.stages.__init__"],  # stages in rules are programs themselves
    ["bloompy.interfaces"],
    ["bloompy.recording"],
    [f"bloompy.incidents.{name}" for name in ("__init__", "incident", "program_lookup", "autosave")],  # nodes save incidents; the rest draws them
    ["bloompy.transports", "bloompy.stores", "bloompy.runtime", "bloompy.explainer"],
    ["bloompy.web", "bloompy.certificates"],
    ["bloompy"],  # the public names
    ["bloompy.recording.trace_events"],  # plain records of a run, which pictures draw
    ["bloompy.pictures"],
    ["bloompy.notebook"],
    ["bloompy.sim"],  # `SimulationCore`, and all that only receives a simulation
    ["bloompy.incidents"],
    [f"bloompy.testing.{name}" for name in ("histories", "failure_causes", "failure_explanation")],  # pages explain failures with these
    ["bloompy.ui"],
    ["bloompy.sim.simulation", "bloompy.sim.__init__"],  # the public `Simulation`: its `resume` needs incidents, and its `ui` needs pages
    # These modules create simulations, and tests must get the public class from them.
    [
        *(f"bloompy.sim.{name}" for name in ("nemesis.simulation", "travel", "lineage", "fault_enumeration", "state_fingerprints")),
        *(f"bloompy.search.{name}" for name in ("running", "shrinking", "campaign", "run_display")),
        *(f"bloompy.search.{name}" for name in ("run_plans", "run_summary", "parallel_runs")),
        *(f"bloompy.search.{name}" for name in ("archive", "archive_file", "continuation")),
        *(f"bloompy.search.worker_{name}" for name in ("channel", "process", "pool")),
    ],
    [f"bloompy.ui.{name}" for name in ("__init__", "showing", "run.outcome_conversion", "run.what_if")],  # pages that run a test again
    ["bloompy.search.clients", "bloompy.search.failure_report"],
    ["bloompy.sim.exploring"],  # a model has clients, histories and reports, as a simulation has
    ["bloompy.testing"],
    ["bloompy.std"],
    ["bloompy.monitoring"],
    ["bloompy.tools", "bloompy.__main__"],
    ["bloompy_paxos"],
    ["bloompy_fs"],
    ["bloompy_mr"],
]


@cache
def modules() -> dict[str, Path]:
    """The file of every module of the distribution."""
    found = {}
    for package in ("bloompy", "bloompy_fs", "bloompy_mr", "bloompy_paxos"):
        for path in sorted((ROOT / package).rglob("*.py")):
            parts = path.relative_to(ROOT).with_suffix("").parts
            found[".".join(parts[:-1] if parts[-1] == "__init__" else parts)] = path
    return found


def within(module: str, prefix: str) -> bool:
    """Whether a module is the prefix or below it; "bloompy" stands for its own `__init__` only."""
    return module == prefix or (prefix != "bloompy" and module.startswith(prefix + "."))


@cache
def layer(module: str) -> int:
    """The number of a module's layer; the longest prefix decides."""
    name = f"{module}.__init__" if any(f"{module}.__init__" in names for names in LAYERS) else module
    found = [(len(prefix), number) for number, names in enumerate(LAYERS) for prefix in names if within(name, prefix)]
    assert found, f"{module} belongs to no layer: add it to LAYERS"
    return max(found)[1]


IMPORT = re.compile(r"^ *(?:from (\S+) import (\([^)]*\)|.*)|import (.*))", re.MULTILINE)
FOR_TYPES = re.compile(r"^( *)if .*TYPE_CHECKING.*\n(?:\1 .*\n|\n)*", re.MULTILINE)


@cache
def imported(path: Path) -> tuple[tuple[str, int, bool], ...]:
    """The modules of this distribution that a file imports anywhere, with the line, and whether that is for their types only.

    They are found by how they look, in a tenth of the time that it takes to parse all files.
    """
    text = re.sub(r'""".*?"""', lambda quoted: "\n" * quoted[0].count("\n"), path.read_text(encoding="utf-8"), flags=re.DOTALL)  # examples
    typed = [block.span() for block in FOR_TYPES.finditer(text)]
    found = []
    for one in IMPORT.finditer(text):
        source, line = one[1], text.count("\n", 0, one.start()) + 1
        assert not (source or "").startswith("."), f"{path}:{line}: imports are absolute"
        names = re.findall(r"([\w.]+)(?: as \w+)?", re.sub("#.*", "", one[2] or one[3]))
        if source:
            names = [name if (name := f"{source}.{each}") in modules() else source for each in names]
        found += [(name, line, any(start < one.start() < end for start, end in typed)) for name in names if name.startswith("bloompy")]
    return tuple(found)


def test_imports_go_only_downwards() -> None:
    upwards = [
        f"{path.relative_to(ROOT)}:{line} imports {name}"
        for module, path in modules().items()
        for name, line, _ in imported(path)
        if layer(name) > layer(module)
    ]
    assert not upwards


def test_an_upward_import_would_be_found(tmp_path: Path) -> None:
    wrong = tmp_path / "wrong.py"
    wrong.write_text("def f():\n    from bloompy.program import Bloom\n")
    assert [layer(name) > layer("bloompy.ir.wrong") for name, _, _ in imported(wrong)] == [True]


def test_what_runs_a_node_and_what_carries_its_messages_meet_in_three_files_only() -> None:
    parts = ("bloompy.transports", "bloompy.runtime", "bloompy.stores")
    meeting = ("bloompy.runtime.node", "bloompy.runtime.clients.peer", "bloompy.runtime.clients.session")
    for module, path in modules().items():
        own = next((part for part in parts[:2] if within(module, part)), None)
        if own is not None and module not in meeting:
            assert not [name for name, _, _ in imported(path) if name.startswith(parts) and not within(name, own)], module


def import_graph(files: dict[str, Path]) -> dict[str, set[str]]:
    """Return for each of these modules which of the others it imports, also inside functions and only for types."""
    return {module: {name for name, _, _ in imported(path)} & files.keys() for module, path in files.items()}


def reached(module: str, graph: dict[str, set[str]]) -> set[str]:
    """Return all modules that a module imports, directly or through others."""
    seen = set[str]()
    waiting = [module]
    while waiting:
        new = graph[waiting.pop()] - seen
        seen |= new
        waiting += new
    return seen


WORKBENCH = [f"bloompy.{name}" for name in ("sim", "pictures", "testing", "incidents", "ui", "notebook")]


def test_no_circle_of_imports_leaves_a_folder_of_the_workbench() -> None:
    """A circle that leaves a folder has an import from that folder to a module outside, which leads back to the importer."""
    graph = import_graph(modules())
    reachable_from = cache(lambda module: reached(module, graph))
    circles = [
        f"{module} <-> {name}"
        for folder in WORKBENCH
        for module in graph
        if within(module, folder)
        for name in sorted(graph[module])
        if not within(name, folder) and module in reachable_from(name)
    ]
    assert not circles


MOST_CIRCLES = 16
"""So many imports are for types of a module that itself imports the file. A third module below both takes such a type: lower this then."""


def test_modules_that_import_each_other_for_their_types_get_fewer() -> None:
    files = {module: path for module, path in modules().items() if path.name != "__init__.py"}  # those name all that users import
    below = import_graph(files)
    typed = {(module, name) for module, path in files.items() for name, _, typed in imported(path) if typed and name in files}
    circles = sorted(f"{module} <-> {name}" for module, name in typed if module in reached(name, below))
    assert len(circles) <= MOST_CIRCLES, circles


# --- what an import loads ---------------------------------------------------------------------------------------


def loaded_after(*lines: str) -> list[set[str]]:
    """The modules that a new Python has after each of some lines."""
    code = "import json, sys\nfor line in sys.argv[1:]:\n    exec(line)\n    print(json.dumps([*sys.modules]))"
    done = subprocess.run([sys.executable, "-c", code, *lines], cwd=ROOT, check=True, capture_output=True, text=True)
    return [set(json.loads(line)) for line in done.stdout.splitlines()]


OPTIONAL = {"IPython", "ipykernel", "nbclient", "hypothesis", "pytest", "duckdb", "psutil", "mypy", "numpy", "click"}
CLIENTS = ["bloompy_fs.client", "bloompy_fs.blocking", "bloompy_fs.commands", "bloompy_paxos.client", "bloompy_paxos.commands"]
CLIENTS += ["bloompy_mr.client", "bloompy_mr.commands", "bloompy_mr.worker.__main__"]
HEAVY = ["bloompy.program", "bloompy.lang", "bloompy.engine", "bloompy.analysis", "bloompy.ir.nodes", "bloompy.stores", "bloompy.runtime.node"]
"""The language, and what runs it: clients only know messages."""
SLOW = {"anyio.from_thread", "html.entities", "sqlite3"}
"""What takes long to load, and what a client that asks one question can do without."""


def test_the_plugin_of_pytest_and_clients_load_nothing_of_the_language() -> None:
    entry, *clients = loaded_after("import bloompy.testing.entry", *(f"import {client}" for client in CLIENTS))
    ours = {name for name in entry if name.startswith("bloompy")}
    assert ours == {"bloompy", "bloompy.base", "bloompy.base.plain_imports", "bloompy.testing", "bloompy.testing.entry"}
    for client, loaded in zip(CLIENTS, (all_loaded - entry for all_loaded in clients), strict=True):
        assert client in loaded
        assert [name for name in loaded if any(within(name, prefix) for prefix in HEAVY) or name in SLOW] == [], client
        assert [name for name in loaded if ".rules." in name or name.startswith("bloompy.std.") and name != "bloompy.std.hashing"] == [], client


def test_bloompy_loads_nothing_optional_and_no_system_before_it_is_named() -> None:
    helped = 'from click.testing import CliRunner; from bloompy.tools.commands import main; assert not CliRunner().invoke(main, ["--help"]).exit_code'
    program, names, commands, server = loaded_after("from bloompy import Bloom", "from bloompy import *", helped, "import bloompy_paxos.server")
    assert "bloompy.program" in program
    assert not names & OPTIONAL
    assert not {"bloompy_fs", "bloompy_mr"} & commands
    assert "bloompy_paxos.rules.multipaxos" in server


def test_packages_have_a_py_typed_mark() -> None:
    for package in {module.split(".")[0] for module in modules()}:
        assert (ROOT / package / "py.typed").exists(), package


def test_the_folders_of_the_model_checker_use_only_earlier_ones() -> None:
    folders = [f"bloompy.sim.exploring.{name}" for name in ("semantics", "checks", "reductions", "search", "reports")]
    ranks = {module: rank for module in modules() for rank, folder in enumerate(folders) if within(module, folder)}
    assert set(ranks.values()) == set(range(len(folders)))
    assert not [(module, name) for module, rank in ranks.items() for name, _, _ in imported(modules()[module]) if ranks.get(name, 0) > rank]
