"""No result depends on which worker ran which tasks before: each task starts from the submitted state, or its change is refused.

The sweep runs the tasks in this process, through the worker's own code for loading a job and running a task.
"""

import operator
import sys
from contextlib import ExitStack, chdir
from functools import partial
from types import ModuleType, SimpleNamespace

import pytest

from bloompy.errors import BloomError
from bloompy_mr.data import class_registry
from bloompy_mr.errors import JobFailed
from bloompy_mr.executor.executor import _call_each
from bloompy_mr.executor.serialization import outcome_of, packed, unpacked
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile, task_context
from bloompy_mr.jobs.job import job_of
from bloompy_mr.jobs.task_state import SharedState
from bloompy_mr.worker.__main__ import TaskWorker

pytest.importorskip("numpy")
pytestmark = pytest.mark.slow

IMPORTS = """
import array, bisect, collections, functools, heapq, io, itertools, operator, random, re, types, numpy, bloompy_mr
class Box:
    def __init__(self, held): self.held = held
class Slotted:
    __slots__ = ("held",)
    def __init__(self, held): self.held = held
"""
# Each kind is a value, and an expression that uses it as X. `n` is the number of the task.
KEPT = [
    ("[]", "heapq.heappush(X, n) or len(X)"), ("[]", "bisect.insort(X, n) or len(X)"), ("set()", "X.add(n) or len(X)"),
    ("{'a': [0]}", "operator.iadd(X['a'], [n]).__len__()"), ("collections.deque([1, 2, 3, 4])", "X.rotate() or X[0]"),
    ("dict.fromkeys('abcd')", "X.setdefault(next(iter(X)), X.pop(next(iter(X)))) or next(iter(X))"),
    ("iter(range(9))", "next(X)"), ("enumerate('abcd')", "next(X)"), ("io.StringIO('abcd')", "X.read(1)"),
    ("numpy.zeros(3)", "float(numpy.add(X, 1, out=X)[0])"), ("bytearray(1)", "X.extend(b'x') or len(X)"),
    ("array.array('i')", "X.append(n) or len(X)"), ("Box(0)", "setattr(X, 'held', X.held + 1) or X.held"),
    ("Slotted(True)", "(X.held, setattr(X, 'held', False))"), ("[].append", "X(n) or len(X.__self__)"),
    ("collections.defaultdict(list)", "X[0].append(n) or len(X[0])"), ("[Box([]), Box([])]", "X[1].held.append(n) or len(X[1].held)"),
    ("types.SimpleNamespace(text='')", "setattr(X, 'text', X.text + 'x') or X.text"),
]  # fmt: skip
DRAWN = [
    ("random.Random()", "X.random()"), ("random.Random(1).random", "X()"), ("numpy.random.default_rng()", "X.random()"),
    ("numpy.random.RandomState()", "X.rand()"), ("Box({'a': numpy.random.default_rng()})", "X.held['a'].random()"),
    ("collections.UserList([random.Random()])", "X[0].random()"),
]  # fmt: skip
HARMLESS = [
    ("{'a': [1]}", "len(X['a'])"), ("re.compile('a')", "X.sub('b', 'a')"), ("functools.cache(lambda n: [n])", "X(0)"),
    ("collections.defaultdict(int)", "X[n] + len(X)"), ("Box(None)", "(X.held, setattr(X, 'held', n))"),
    ("Box(0)", "(hasattr(X, 'seen'), setattr(X, 'seen', 1))"), ("Box", "(hasattr(X, 'seen'), setattr(X, 'seen', 1))"),
    ("collections.UserList()", "X.append(n) or len(X)"), ("random.Random()", "type(X).__name__"),
]  # fmt: skip
FRESH = [("random.random", "X()"), ("numpy.random.rand", "X()"), ("random.SystemRandom", "X().random()")]
# Each place defines `step(n)`.
PLACES = {
    "global": "HELD = {value}\ndef step(n):\n X = HELD\n return {use}",
    "closure": "def make(X): return lambda n: {use}\nstep = make({value})",
    "default": "def step(n, X={value}): return {use}",
    "class": "class C:\n held = [{value}]\ndef step(n):\n X, = C.held\n return {use}",
    "instance": "class C:\n def __init__(self): self.held = {value}\n def step(self, n):\n  X = self.held\n  return {use}\nstep = C().step",
    "module": "import helpers\nhelpers.HELD = {value}\ndef step(n):\n X = helpers.HELD\n return {use}",
}
JOB = "\nclass Job:\n def map(self, key, n): yield step(n), None\n"
ASSIGNMENTS = [[[0, 1, 2]], [[2, 0], [1]], [[0], [1], [2]]]
"""For each worker, the tasks that it runs."""


@pytest.fixture
def script(tmp_path, monkeypatch):
    """Return a function that runs a script beside an empty module `helpers`, and returns its variables."""

    def run(source):
        for name in ("helpers", "script"):
            module = ModuleType(name)
            module.__file__ = str(tmp_path / f"{name}.py")
            monkeypatch.setitem(sys.modules, name, module)
        exec(IMPORTS + source, vars(module))
        return module

    monkeypatch.setattr(class_registry, "_of_process", class_registry.current())
    return run


def by_jobs(job, workers, kind="map", maps=3, **changes):
    """Return the results of the tasks, by their numbers."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(jobfile, "current_machine", SeparateProcess)
        file = jobfile.make(job_of(job, **changes), (Split("in", 0, 1),) * maps, "out", b"", caller=None)
    results = {}
    for tasks in workers:
        worker = SimpleNamespace(_job_file=file, _loaded=None, _unloading=ExitStack(), hello=SimpleNamespace(secret=b""))
        with worker._unloading:
            for n in tasks:
                loaded = TaskWorker._load(worker, SimpleNamespace(signature=b""))
                with loaded.running_task(kind, maps):
                    [(results[n], _)] = getattr(loaded.work.job, kind)(0, n)
    return results


class SeparateProcess:
    """Makes the pickler send classes that load as new ones, as they do in a worker."""

    owns_interpreter = False
    random_id = staticmethod(lambda *_: "id")
    time = staticmethod(lambda: 0.0)


def by_calls(step, workers, directory, in_chunks=False):
    calls = {n: (step, n) for tasks in workers for n in tasks}
    if in_chunks:
        calls = {tuple(tasks): (partial(_call_each, step), [(n,) for n in tasks]) for tasks in workers}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(jobfile, "current_machine", SeparateProcess)
        pickles = {key: packed(partial(operator.call, *call)) for key, call in calls.items()}
    results = {}
    for key, call in pickles.items():
        with chdir("."):
            value, error = unpacked(outcome_of(call.data, directory), call.classes)
        if error:
            raise error
        results |= dict(zip(key, value, strict=True)) if in_chunks else {key: value}
    return results


@pytest.mark.parametrize("place", PLACES)
def test_every_kind_of_state_in_every_place(place, script, tmp_path):
    for kind in KEPT + DRAWN + HARMLESS + FRESH:
        source = PLACES[place].format(value=kind[0], use=kind[1]) + JOB
        module = script(source)
        runs = {
            "job": partial(by_jobs, module.Job),
            "job with hooks": partial(by_jobs, module.Job, begin_map=tuple),
            "calls": partial(by_calls, module.step, directory=tmp_path),
            "chunks": partial(by_calls, module.step, directory=tmp_path, in_chunks=True),
        }
        outcomes = {}
        for name, run in runs.items():
            try:
                outcomes[name] = run(ASSIGNMENTS[1])
            except SharedState as error:
                outcomes[name] = error.message
        alone = {n: script(source).step(n) for n in range(3)}  # Each task runs in a new program.
        for name, outcome in outcomes.items():
            if kind in DRAWN:
                assert "same random numbers" in outcome, (kind, name)
            elif kind in FRESH:
                assert len(set(outcome.values())) == 3, (kind, name)
            elif kind in KEPT and name in ("job", "chunks"):
                assert "keeps state in" in outcome, (kind, name)
            elif name == "chunks":  # Like the records of a task, the calls of a chunk share what they set up.
                steps = [(script(source).step, tasks) for tasks in ASSIGNMENTS[1]]
                assert outcome == {n: step(n) for step, tasks in steps for n in tasks}, kind
            else:
                assert outcome == alone, (kind, name)


LOADING = """
def load():
    bloompy_mr.count("loads")
    return dict(a=1)
cached = functools.cache(load)
MODEL = None
def model():
    global MODEL
    if MODEL is not None:
        return MODEL
    MODEL = load()
    return MODEL
class Job:
    model, is_loaded, rng = None, False, random.Random()
    lazy = functools.cached_property(lambda self: load())
    def map(self, key, n):
        {}
        yield result, None
"""


def loading(script, body):
    return script(LOADING.format("\n        ".join(body.split("\n")))).Job


@pytest.mark.parametrize("body", [
    "result = cached()['a']",
    "result = self.lazy['a']",
    "result = model()['a']",
    "self.model = self.model or load()\nresult = self.model['a']",
    "if self.model is None: self.model = load()\nresult = self.model['a']",
    "if Job.model is None: Job.model = load()\nresult = Job.model['a']",
    "if not hasattr(self, 'other'): self.other = load()\nresult = self.other['a']",
    "if not self.is_loaded:\n self.model = load()\n self.is_loaded = True\nresult = self.model['a']",
    "if self.model is None:\n with io.StringIO() as file: self.model = load() | dict(b=file.read())\nresult = self.model['a']",
    "if self.model is None:\n self.model = {}\n for name, value in load().items(): self.model[name] = value\nresult = self.model['a']",
])  # fmt: skip
def test_a_worker_loads_a_model_once(body, script):
    task_context.forget()
    assert by_jobs(loading(script, body), [[0, 1, 2]]) == {0: 1, 1: 1, 2: 1}
    assert task_context.taken() == {"loads": 1}


@pytest.mark.parametrize("body", [
    "if self.model is None: self.model = str(n)\nresult = self.model",
    "if self.model is None:\n text = str(n)\n self.model = text.split()\nresult = self.model",
    "if self.model is None: self.model = list()\nheapq.heappush(self.model, n)\nresult = len(self.model)",
    "if self.model is None: self.model = itertools.count()\nresult = next(self.model)",
    "if self.model is None: self.model = random.Random(1)\nresult = self.model.random()",
    "result = self.model\nif self.model is None: self.model = bool(1)",
    "self.rng.seed(n)\nresult = self.rng.random()",
    "random.seed(n)\nresult = random.random()",
])  # fmt: skip
def test_what_a_task_sets_up_or_seeds_is_its_own(body, script):
    alone = {n: next(loading(script, body)().map(0, n))[0] for n in range(3)}
    for workers in ASSIGNMENTS:
        assert by_jobs(loading(script, body), workers) == alone


@pytest.mark.parametrize("module", ["random", "numpy.random"])
def test_a_seed_of_a_global_generator_ends_with_its_task(module, script):
    job = loading(script, f"if n == 0: {module}.seed(0)\nresult = {module}.random()")
    first, second = (by_jobs(job, [[0, 1]]) for _ in range(2))
    assert first[0] == second[0]
    assert first[1] != second[1]


def test_a_generator_that_is_passed_to_a_call_is_its_own(script, tmp_path):
    module = script("def step(generator): return generator.random()")
    generator = module.numpy.random.default_rng(5)
    assert by_calls(module.step, [[generator]], tmp_path) == {generator: module.numpy.random.default_rng(5).random()}
    with pytest.raises(SharedState, match="same random numbers"):
        by_calls(partial(lambda n, generator: generator.random(), generator=generator), [[0]], tmp_path)


def test_the_only_task_that_uses_a_variable_may_change_it(script):
    counting = "class Job:\n lines = 0\n def {}(self, key, n):\n  self.lines += 1\n  yield self.lines, None\n def {}(self, key, n): yield {}, None"
    assert by_jobs(script(counting.format("map", "reduce", "n")).Job, [[0]], maps=1, reduces=2) == {0: 1}
    assert by_jobs(script(counting.format("reduce", "map", "n")).Job, [[0]], "reduce") == {0: 1}
    with pytest.raises(SharedState, match=r"keeps state in self\.lines,"):
        by_jobs(script(counting.format("map", "reduce", "self.lines")).Job, [[0]], maps=1)
    with pytest.raises(SharedState, match=r"keeps state in self\.lines,"):
        by_jobs(script(counting.format("reduce", "map", "n")).Job, [[0]], "reduce", reduces=2)


# -- on a cluster

FLOW = """
from bloompy import agg, interface, rule
class Counting(bloompy_mr.Flow, records=True):
    log = bloompy_mr.files("log")
    out = interface.output("-> n")
    @rule
    def count(self):
        self.out <= ((agg.count_distinct(str(step(int(line.text)))),) for line in self.log)
"""


@pytest.fixture
def load_file(tmp_path, monkeypatch):
    """Return a function that imports source code from a file, which rules need."""

    def load(source, name="script"):
        path = tmp_path / f"{name}.py"
        path.write_text(source)
        module = ModuleType(name)
        module.__file__ = str(path)
        monkeypatch.setitem(sys.modules, name, module)
        exec(compile(source, path, "exec"), vars(module))
        return module

    (tmp_path / "log").write_text("1\n2\n3\n")
    return load


@pytest.mark.parametrize(("place", "kind"), list(zip(PLACES, [KEPT[0], KEPT[1], KEPT[9], DRAWN[2], DRAWN[4], KEPT[12]], strict=True)))
def test_a_flow_is_refused(place, kind, load_file, cluster, tmp_path):
    load_file("", "helpers")
    flow = load_file(IMPORTS + PLACES[place].format(value=kind[0], use=kind[1]) + FLOW).Counting(log=str(tmp_path / "log"))
    with pytest.raises(BloomError, match=r"keeps state in|same random numbers"):
        flow.run(small=0, split_bytes=2, on=cluster.client, work=str(tmp_path / "work"))


def test_a_job_that_keeps_state_fails_without_retries(load_file, cluster, tmp_path):
    job = load_file("class Job:\n is_first = True\n def map(self, key, line):\n  self.is_first = False\n  yield line, 1").Job
    with pytest.raises(JobFailed, match=r"(?s)keeps state in self\.is_first.*begin_map") as failure:
        cluster.client.run(job, str(tmp_path / "log"), str(tmp_path / "out"), split_bytes=2)
    tasks = [attempt.taskid for attempt in cluster.client.attempts(failure.value.jobid) if attempt.state == "FAILED"]
    assert len(tasks) == len(set(tasks))


OPTIONAL = """
lazy import missing_speedups
lazy import missing_tools.text
lazy import missing_tools.deep.text as text
lazy from missing_package.inner import speedup
lazy from json import missing_function
lazy import unused_library
def step(n):
    failures = []
    for use in (lambda: missing_speedups.f, lambda: missing_tools.text, lambda: text.f, lambda: speedup, lambda: missing_function):
        try:
            use()
        except ImportError as error:
            failures.append(error.name)
    return " ".join(failures)
"""


@pytest.mark.skipif(sys.version_info < (3, 15), reason="lazy imports are new in Python 3.15")
@pytest.mark.parametrize("name", ["__main__", "helpers"])
def test_a_lazy_import_of_a_missing_package_fails_where_it_is_used(name, load_file, cluster, tmp_path, monkeypatch):
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages/unused_library.py").touch()
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    if name == "helpers":
        load_file(OPTIONAL, name)
    source = OPTIONAL if name == "__main__" else "import helpers\ndef step(n): return helpers.step(n)"
    module = load_file(f"import bloompy_mr\n{source}{JOB}{FLOW}", "__main__")
    expected = module.step(0)
    assert len(expected.split()) == 5
    cluster.client.run(module.Job, str(tmp_path / "log"), str(tmp_path / "out"))
    assert (tmp_path / "out/part-00000").read_text() == f"{expected}\n" * 3
    with cluster.client.executor() as executor:
        assert executor.submit(module.step, 0).result() == expected
    flow = module.Counting(log=str(tmp_path / "log"))
    flow.run(small=0, split_bytes=2, on=cluster.client, work=str(tmp_path / "work"))
    assert flow.out.n == 1
    assert "unused_library" not in sys.modules
