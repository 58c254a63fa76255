"""Prepared programs in files: the next process has them at once, and whatever is wrong with a file, nobody notices."""

from __future__ import annotations

import gc
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from bloompy import Bloom, exec_source
from bloompy.engine.rule_codegen import disk_cache, shared_rules
from bloompy.engine.rule_codegen.disk_cache import MIN_CACHED_RULES, DiskCacheEntry, GrowingCacheEntry, program_cache_entry
from bloompy.engine.rule_codegen.prepared_program import PreparedProgram
from bloompy.std.routing import Routing
from bloompy_fs.rules.namenode import NameNode
from bloompy_mr.jobtracker import JobTracker
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from tests.engine.text_programs import after, written

STEPS = "\n".join([
    "from bloompy import Bloom, agg, interface, param, rule, scratch\n\nclass Steps(Bloom):",
    "    factor, asked, total = param(2), interface.input('n: int'), interface.output('-> n')",
    *(f"    s{i} = scratch('n: int')" for i in range(MIN_CACHED_RULES)),
    "    @rule\n    def go(self):\n        self.s0 <= self.asked",
    "        self.total <= (agg.sum(12 // s.n) for s in self.s1)",
    *(f"        self.s{i + 1} <= ((s.n * self.factor,) for s in self.s{i})" for i in range(MIN_CACHED_RULES - 1)),
])  # fmt: skip
"""A program that is worth keeping."""

MAIN = """
import sys, traceback
from bloompy.engine.rule_codegen import prepared_program
from bloompy.language.compiler import compile as compiler
from bloompy.engine.rule_codegen.rule_function import FunctionGenerator

made = []
def noting(owner, name):
    function = getattr(owner, name)
    setattr(owner, name, lambda *given: made.append(name) or function(*given))

compile_method = compiler.compile_method
noting(compiler, "compile_method")
from bloompy.std.routing import Routing
routing = Routing("a")
compiler.compile_method = compile_method  # the user's own rules are compiled each time

noting(prepared_program, "_prepare")
noting(FunctionGenerator, "template")
from steps import Steps
steps = Steps()
routing.tick()
steps.asked.insert(1, 2)
steps.tick()
print(*routing.dist, *routing.dist_best, *steps.total)
steps.asked.insert(0)
try:
    steps.tick()
except ZeroDivisionError:
    traceback.print_exc(file=sys.stdout)
print("made", *dict.fromkeys(made))
"""
"""Prints what rules give, then an error of one, and what was made for that: rules of this distribution, programs, functions."""


@pytest.fixture
def start(tmp_path: Path, tmp_path_factory: pytest.TempPathFactory) -> Callable[[], subprocess.Popen[str]]:
    """Starts a process with programs of its own and of this distribution; all keep what they make in one folder."""
    (tmp_path / "steps.py").write_text(STEPS)
    (tmp_path / "main.py").write_text(MAIN)
    # The tests share Python's own bytecode, which takes seconds to compile. Each begins without any file of bloompy.
    cache = tmp_path_factory.getbasetemp() / "bytecode"
    for path in list(cache.rglob("*")):
        if path.is_file() and path.suffix != ".pyc":
            path.unlink()
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    environment |= {"PYTHONPYCACHEPREFIX": str(cache), "PYTHONPATH": str(Path(__file__).parents[2])}
    command = [sys.executable, str(tmp_path / "main.py")]
    return lambda: subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


@pytest.mark.slow
def test_the_next_process_makes_nothing_and_shows_errors_at_the_users_lines(start: Callable[[], subprocess.Popen[str]]) -> None:
    told, made = start().communicate()[0].split("made")
    assert made.split() == ["compile_method", "_prepare", "template"]
    assert start().communicate()[0] == f"{told}made\n"
    line = STEPS.splitlines().index("        self.total <= (agg.sum(12 // s.n) for s in self.s1)") + 1
    assert f'steps.py", line {line}, in rule Steps.go' in told


@pytest.mark.slow
def test_several_processes_may_write_at_once(start: Callable[[], subprocess.Popen[str]]) -> None:
    found = {one.communicate()[0].partition("made")[0] for one in [start() for _ in range(4)]}
    assert len(found) == 1
    assert start().communicate()[0] == f"{found.pop()}made\n"


# --- one file


@pytest.fixture
def writing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    monkeypatch.setattr(sys, "pycache_prefix", str(tmp_path))


def file(key: bytes = b"k" * 32) -> DiskCacheEntry:
    return DiskCacheEntry(Path(str(sys.pycache_prefix), "folder", "a.bloom"), key, ())


@pytest.mark.slow
@pytest.mark.parametrize("damage", [lambda data: b"", lambda data: data[:-7], lambda data: data[:70] + b"?" + data[71:], lambda data: b"x" * 500])
def test_a_damaged_file_and_that_of_another_program_hold_nothing(writing: None, damage: Callable[[bytes], bytes]) -> None:
    file().save(["kept"] * 9)
    assert (file().found, file().load(), file(b"o" * 32).load()) == (True, ["kept"] * 9, None)
    [path] = Path(str(sys.pycache_prefix), "folder").iterdir()
    path.write_bytes(damage(path.read_bytes()))
    assert (file().found, file().load()) == (False, None)


def test_where_nothing_can_be_read_or_written_nothing_is_kept(writing: None, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = Path(str(sys.pycache_prefix), "folder")
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    file().save("kept")
    assert not folder.exists()
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    folder.write_text("a file where the folder would be")
    file().save("kept")
    assert file().load() is None
    folder.unlink()
    (folder / "a.bloom").mkdir(parents=True)
    file().save("kept")
    assert file().load() is None
    assert [one.name for one in folder.iterdir()] == ["a.bloom"]


def test_the_collector_runs_again_if_another_thread_ends_its_pause_during_a_save(writing: None, monkeypatch: pytest.MonkeyPatch) -> None:
    gc.enable()
    with monkeypatch.context() as patch:
        patch.setattr(gc, "isenabled", lambda: False)  # The other thread has enabled the collector just after this answer.
        file().save("kept")
    assert gc.isenabled()


def test_each_writer_keeps_the_values_that_others_have_added(writing: None) -> None:
    first, second = GrowingCacheEntry(file()), GrowingCacheEntry(file())
    for entry, values in ((first, [1, 2]), (second, [2, pytest.Item, 3])):
        for value in values:
            entry.add("numbers", value)
        entry.save()
    assert list(GrowingCacheEntry(file()).values("numbers")) == [1, 2, 3]
    assert not GrowingCacheEntry(file(b"o" * 32)).found


# --- what counts for which program


@pytest.mark.slow
@pytest.mark.parametrize(
    "program", [Routing, ReplicatedKeyValueStore, pytest.param(NameNode, marks=pytest.mark.slow), pytest.param(JobTracker, marks=pytest.mark.slow)]
)
def test_what_is_kept_is_what_was_prepared(program: type[Bloom], writing: None) -> None:
    parameters = program()._machine.environment.parameters
    made = PreparedProgram(program.program_ir, frozenset(), False, parameters)
    read = PreparedProgram(program.program_ir, frozenset(), False, parameters)
    assert read._file.found
    assert (read.lowered, read.names, read._column_types) == (made.lowered, made.names, made._column_types)
    assert {name: one.row.__name__ for name, one in read.schemas.items()} == {name: one.row.__name__ for name, one in made.schemas.items()}


def test_the_reader_gets_its_own_parts_of_the_program(writing: None) -> None:
    program = ReplicatedKeyValueStore.program_ir
    parts = [program.collections[1].schema.row, program.rules[-1].query, program.rules[0].query.head[0]]
    program_cache_entry(program, "").save(parts)
    assert [*map(id, program_cache_entry(program, "").load())] == [*map(id, parts)]


@pytest.mark.slow
def test_another_program_engine_or_python_reads_nothing(writing: None, monkeypatch: pytest.MonkeyPatch) -> None:
    program = ReplicatedKeyValueStore.program_ir
    program_cache_entry(program, "").save("kept")
    assert program_cache_entry(program, "").load() == "kept"
    assert program_cache_entry(program, "other params").load() is None
    assert program_cache_entry(program, "").key != program_cache_entry(Routing.program_ir, "").key
    assert not program_cache_entry(written("a = table('x')").program_ir, "").key  # that is made as quickly
    monkeypatch.setattr(disk_cache, "sources_hash", lambda: b"another")
    assert program_cache_entry(program, "").load() is None


def test_a_key_depends_on_values_and_their_types_but_not_on_their_identity() -> None:
    assert disk_cache.digest_of("name", "name") == disk_cache.digest_of("name", "NAME".lower())
    trees = [1, 1.0, True, "1", (1,), ((1,), 1), (1, (1,)), ((1, 1),), int, int | None]
    assert len(set(map(disk_cache.digest_of, trees))) == len(trees)


def test_classes_that_may_change_unseen_are_not_kept(writing: None) -> None:
    program_cache_entry(Routing.program_ir, "").save(DiskCacheEntry)
    assert program_cache_entry(Routing.program_ir, "").load() is DiskCacheEntry
    program_cache_entry(Routing.program_ir, "").save(pytest.Item)
    assert program_cache_entry(Routing.program_ir, "").load() is DiskCacheEntry


def test_a_file_drops_the_values_that_nobody_has_needed_for_longest(writing: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(disk_cache, "_MAX_SPARE_BYTES", 2_500)
    for edit in range(6):
        entry = GrowingCacheEntry(file())
        entry.needed.add(0)
        entry.add(edit, bytes(1_000))
        entry.save()
    assert sorted(file().load()) == [0, 3, 4, 5]


@pytest.mark.slow
def test_after_an_edit_only_the_changed_rule_is_compiled(writing: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    source = tmp_path / "steps.py"
    source.write_text(STEPS)
    exec_source(STEPS, name=str(source))["Steps"]()._machine.compile_ahead()
    compiled = set()
    generate = shared_rules.SharedRule._generate
    monkeypatch.setattr(shared_rules, "_SHARED_RULES", {})
    monkeypatch.setattr(shared_rules.SharedRule, "_generate", lambda rule, *more: compiled.add(rule._context.derivation.head) or generate(rule, *more))
    monkeypatch.delattr("bloompy.engine.rule_codegen.tick_function._compiled")
    source.write_text(STEPS.replace("12 //", "24 //"))
    edited = exec_source(source.read_text(), name=str(source))["Steps"]()
    edited._machine.compile_ahead()
    assert (list(after(edited, "asked.insert(1)").total), compiled) == ([(12,)], {"total"})


@pytest.mark.slow
def test_a_subclass_takes_the_functions_in_the_file_of_its_base_class(writing: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    source = tmp_path / "steps.py"
    source.write_text(STEPS)
    exec_source(STEPS, name=str(source))["Steps"]()._machine.compile_ahead()
    # From here on, the test is like a later process that cannot compile.
    monkeypatch.setattr(shared_rules, "_SHARED_RULES", {})
    monkeypatch.delattr(shared_rules.SharedRule, "_generate")
    base = exec_source(STEPS, name=str(source))["Steps"]
    base().tick()
    assert list(after(type("Subclass", (base,), {})(), "asked.insert(1)").total) == [(6,)]
