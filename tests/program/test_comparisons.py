"""`==` and the attributes of a collection mean the same for a program, a simulated node and both views of a model, and never mislead."""

import copy
import dataclasses
import enum
import inspect
import io
import pdb
import pickle
import sys
import warnings
from collections import UserList
from contextlib import nullcontext
from unittest import TestCase, mock  # noqa: F401  # The pairs below name `mock`.

import pytest

from bloompy import Bloom, interface, lattice, module, rule, table
from bloompy.errors import ClusterViolation, CounterexampleFound, NodeStopped, UsageError
from bloompy.language.declarations import HANDLE_ATTRIBUTES
from bloompy.sim import Faults, Simulation
from bloompy.stages import partitioned
from bloompy.testing import exhaustive, random_faults
from bloompy.testing.model_checker import Model


class Inner(Bloom):
    kept = table("text")


class Todo(Bloom):
    add = interface.input("text -> owner")
    task = table("text -> owner", durable=True)
    word = table("text")
    nothing = table("text")
    most = lattice.lmax()
    phase = table("-> name", default="init")
    member = table("name")
    inner = module(Inner)

    @rule
    def keep(self):
        self.task <= self.add
        self.word <= (a.text for a in self.add)
        self.most <= (len(a.text) for a in self.add)
        self.phase <+- ("busy" for _ in self.add)

    @property
    def is_busy(self):
        return self.phase.name == "busy"


class Color(enum.Enum):
    RED = 1


MILK, TEA = ("milk", "ann"), ("tea", "ann")
INPUT = {"a": [MILK, TEA], "b": [TEA, MILK], "c": [TEA]}


def programs():
    nodes = [Todo() for _ in INPUT]
    for node, rows in zip(nodes, INPUT.values(), strict=True):
        for row in rows:
            node.add.insert(row)
            node.tick()
        node.tick()
    return nodes


def simulated_nodes():
    sim = Simulation()
    for name, rows in INPUT.items():
        node = sim.add(Todo, name)
        for row in rows:
            node.add.insert(row)
            sim.settle()
    return list(sim)


def describe(model, views):
    def is_finished(view):
        if all(len(view[name].task) == len(rows) and view[name].phase for name, rows in INPUT.items()):
            views[:] = [view[name] for name in INPUT]
            for node in views:  # The view of a simulated node reads a collection when it is first asked.
                node.task, node.word, node.nothing, node.most, node.phase, node.member
            return True
        return False

    for name, rows in INPUT.items():
        model.add(Todo, name)
        for row in rows:
            model.input(name, "add", row)
    model.sometimes("finished", is_finished)


def explored_views():
    model, views = Model(), []
    describe(model, views)
    model.explore().raise_if_failed()
    return views


def played_views():
    views = []
    random_faults(runs=20, faults=Faults(), processes=1)(lambda model: describe(model, views))()
    return views


KINDS = {"program": programs, "simulation": simulated_nodes, "explored": explored_views, "played": played_views}
VIEWS = ("explored", "played")


@pytest.fixture(scope="module")
def nodes_by_kind():
    return {kind: make() for kind, make in KINDS.items()}


EQUAL = """
a.task, b.task
a.task, {MILK, TEA}
a.task, [TEA, MILK]
a.task, b.task.rows()
a.task, dict.fromkeys([MILK, TEA]).keys()
a.task, b.task(owner="ann")
a.task, mock.ANY
a.nothing, set()
a.nothing, []
a.word, {("milk",), ("tea",)}
a.most, b.most
a.most, 4
a.phase, c.phase
a.task(owner="ann"), b.task(owner="ann")
a.task(owner="ann"), {MILK, TEA}
a.task(owner="ann"), [TEA, MILK]
a.task(owner="ben"), set()
(a.task, a.word), (b.task, b.word)
"""
UNEQUAL = """
a.task, c.task
a.task, a.word
a.task, set()
a.task, [MILK, MILK]
a.task, [MILK, TEA, TEA]
a.task, [("milk", {"ann"}), TEA]
a.task, None
a.task, object()
a.task, Todo.task
a.most, c.most
a.most, 3
a.most, {(4,)}
a.nothing, Todo().task
a.most, a.task
a.task(owner="ann"), c.task(owner="ann")
a.task(owner="ann"), []
a.task(owner="ann"), "timeout"
"""
REFUSED = """
a.task, MILK
a.task, ()
a.task, 2
a.task, {"milk": "ann"}
a.task, iter([MILK, TEA])
a.task, b.task.rows
a.task, {"milk", "tea"}
a.word, {"milk", "tea"}
a.word, [["milk"], ["tea"]]
a.phase, "busy"
a.phase, ("busy",)
a.phase, None
a.phase, Color.RED
a.task("milk"), MILK
a.word("milk"), ["milk"]
"""
VERDICTS = {pair: verdict for verdict, pairs in ((True, EQUAL), (False, UNEQUAL), (None, REFUSED)) for pair in pairs.strip().splitlines()}


def verdicts(left, right):
    """Return the answers of all four ways to compare two values, each as whether they are equal, or None for an error."""
    answers = set()
    for is_equal in (lambda: left == right, lambda: right == left, lambda: not left != right, lambda: not right != left):  # noqa: SIM202
        try:
            answers.add(is_equal())
        except UsageError:
            answers.add(None)
    return answers


@pytest.mark.slow
@pytest.mark.parametrize("own_kind", KINDS)
@pytest.mark.parametrize("other_kind", KINDS)
def test_collections_compare_their_rows_or_object(nodes_by_kind, own_kind, other_kind):
    names = {**globals(), "a": nodes_by_kind[own_kind][0], "b": nodes_by_kind[other_kind][1], "c": nodes_by_kind[other_kind][2]}
    assert {pair: verdicts(*eval(pair, names)) for pair in VERDICTS} == {pair: {verdict} for pair, verdict in VERDICTS.items()}


@pytest.mark.parametrize("pair", [*REFUSED.strip().splitlines(), "a.inner, b.inner"])
def test_a_comparison_that_cannot_be_true_is_an_error_whoever_makes_it_for_the_test(nodes_by_kind, pair):
    a, b, _ = nodes_by_kind["simulation"]
    left, right = eval(pair, {**globals(), "a": a, "b": b})
    comparisons = [
        lambda: left not in [right],
        lambda: [right].count(left),
        lambda: UserList([left]) == [right],
        lambda: TestCase().assertNotEqual(left, right),  # noqa: PT009
        lambda: TestCase().assertNotIn(left, [right]),  # noqa: PT009
    ]
    for compare in comparisons:
        with pytest.raises(UsageError):
            compare()


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("tool", ["_pytest.assertion.util", "pdb", "_pydevd_bundle.pydevd_xml", "IPython.core.completer", "jedi"])
def test_a_tool_may_compare_and_read_anything(nodes_by_kind, tool):
    a, b, _ = nodes_by_kind["simulation"]
    names = {**globals(), "__name__": tool, "a": a, "b": b}
    for pair in [*REFUSED.strip().splitlines(), "a.inner, b.inner"]:
        assert eval(f"(lambda left, right: left == right or UserList([left]) == [right])({pair})", names) is False
    assert eval("a.phase.name, len({a.task, b.task}), a.phase in {1}", names) == ("phase", 2, False)


def test_pytest_and_the_debugger_can_show_what_a_test_may_not_compare():
    phase = programs()[0].phase
    assert dict(inspect.getmembers(phase))["name"] == "phase"
    with pytest.raises(AssertionError, match="Differing items") as raised:
        assert {"first": 1, "phase": phase} == {"first": 2, "phase": "busy"}
    assert "representation of details failed" not in str(raised.value)
    debugger = pdb.Pdb(stdout=io.StringIO(), readrc=False)
    debugger.reset()
    debugger.setup(sys._getframe(), None)
    debugger.displaying[debugger.curframe] = {"phase": "busy"}  # As after `display phase`, when the variable had another value.
    debugger._show_display()
    assert "display phase" in debugger.stdout.getvalue()


@pytest.mark.parametrize("pair", [*REFUSED.strip().splitlines(), "a.inner, b.inner"])
def test_in_a_predicate_a_comparison_that_cannot_be_true_is_an_error(nodes_by_kind, pair):
    a, b, _ = nodes_by_kind["simulation"]
    left, right = eval(pair, {**globals(), "a": a, "b": b})
    with pytest.raises(UsageError) as raised:
        Simulation().must(lambda: left != right, within_s=1)
    assert raised.value.hint


@pytest.mark.parametrize("kind", KINDS)
def test_modules_cannot_be_compared(nodes_by_kind, kind):
    a, b, _ = nodes_by_kind[kind]
    assert (verdicts(a.inner, b.inner), verdicts(a.inner, a.inner), verdicts(a.inner, None)) == ({None}, {True}, {False})


@pytest.mark.parametrize("kind", KINDS)
def test_counting_a_set_of_collections_is_right_or_raises(nodes_by_kind, kind):
    nodes = nodes_by_kind[kind]
    counts = [
        lambda: len({node.task for node in nodes}),
        lambda: len({(node.most, node.word) for node in nodes}),
        lambda: len(set(node.task for node in nodes)),  # noqa: C401
        lambda: len(frozenset([node.most for node in nodes])),
    ]
    for count in counts:
        with nullcontext() if kind in VIEWS else pytest.raises(UsageError, match=r"put \w+\.(rows\(\)|value) into the set"):
            assert count() == 2
    with nullcontext() if kind in VIEWS else pytest.raises(UsageError):
        assert len(set(node.task for node in nodes)) == 2  # noqa: C401  # pytest rewrites this call.


def test_any_other_set_of_collections_raises_too():
    a, b, _ = programs()
    for build in (lambda: {a.task, b.task}, lambda: {node.task for node in (a, b)}, lambda: set([a.task, b.task])):  # noqa: C405
        with pytest.raises(UsageError, match="a set keeps the collection 'task' of each program apart"):
            build()
    for is_new in (lambda: a.task not in {b.task.rows()}, lambda: a.most not in {4}):
        with pytest.raises(UsageError, match="`in` cannot find the content"):
            is_new()


@pytest.mark.filterwarnings("error")
def test_a_collection_stays_the_same_key_of_a_dict():
    a, b, _ = programs()
    names = {a.task: "a", b.task: "b", a.nothing: "nothing", Todo.task: "declaration"}
    a.add.insert(("jam", "ben"))
    a.tick()
    assert [names[a.task], names.get(b.task), names[a.nothing], names[Todo.task]] == ["a", "b", "nothing", "declaration"]
    assert len({names[node.task] for node in (a, b)}) == 2
    assert len({Todo.task, Todo.word, Todo.nothing}) == 3


def test_a_selection_is_still_a_list():
    selection = programs()[0].task(owner="ann")
    assert (isinstance(selection, list), repr(selection)) == (True, repr(list(selection)))
    assert type(copy.copy(selection)) is type(pickle.loads(pickle.dumps(programs()[0].task(owner="ben")))) is list
    selection[:] = ["x", "y"]
    assert (selection == ["x", "y"], selection == ["y", "x"]) == (True, False)


@pytest.mark.parametrize("change", """
rows.sort()
rows.sort(reverse=True)
rows.reverse()
rows.append(rows.pop(0))
rows.insert(0, MILK)
rows.extend([MILK])
rows.remove(("jam", "ann"))
rows.pop()
rows[0], rows[1] = rows[1], rows[0]
del rows[0]
rows += [MILK]
rows *= 2
""".strip().splitlines())
def test_a_changed_selection_compares_in_order_with_lists_and_still_equals_a_set(change):
    program = programs()[0]
    program.add.insert(("jam", "ann"))
    program.tick()
    rows = program.task(owner="ann")
    expected = list(rows)
    for changed in (rows, expected):
        exec(change, {**globals(), "rows": changed})
    assert (verdicts(rows, expected), verdicts(rows, [*expected[1:], expected[0]])) == ({True}, {False})
    assert verdicts(rows, set(expected)) == {len(set(expected)) == len(expected)}


def test_a_copy_of_a_selection_or_a_collection_keeps_its_rows_and_can_be_compared():
    Report = dataclasses.make_dataclass("Report", ["content"])
    program = programs()[0]
    makers = (copy.copy, copy.deepcopy, lambda content: dataclasses.asdict(Report(content))["content"])
    copies = [(make(program.task(owner="ann")), make(program.task), make(program.most)) for make in makers]
    program.add.insert(("butter", "ann"))
    program.tick()
    for selection, task, most in copies:
        assert (selection == [MILK, TEA], selection == [], selection != [MILK]) == (True, False, True)
        assert (task == {MILK, TEA}, task == program.task, task["tea"].owner, most.value) == (True, False, "ann", 4)
        with pytest.raises(UsageError, match="a copy of 'task'"):
            task.insert(MILK)


def test_a_node_that_is_down_or_has_restarted_is_not_compared_by_old_rows():
    a, b, _ = simulated_nodes()
    before = a.task
    a.crash()
    with pytest.raises(NodeStopped):
        a.task == b.task
    a.restart()
    a.sim.settle()
    assert (a.task == b.task, a.word == b.word) == (True, False)
    with pytest.raises(NodeStopped):
        before != b.task
    with pytest.raises(NodeStopped):
        a.sim.must(lambda: before == b.task, within_s=1)


def test_a_group_compares_the_rows_of_all_partitions():
    class Store(Bloom):
        add = interface.input("text -> owner")
        task = table("text -> owner")

        @rule
        def keep(self):
            self.task <= self.add

    sim = Simulation()
    group = sim.add(partitioned(Store, by="task.text"), "store")
    group.add.insert(MILK, TEA)
    sim.settle()
    assert (group.task == programs()[0].task, group.task == programs()[2].task) == (True, False)


# --- columns with the name of an attribute


@pytest.mark.parametrize("kind", VIEWS)
def test_in_a_view_the_column_comes_first(nodes_by_kind, kind):
    a = nodes_by_kind[kind][0]
    assert (a.phase.name, a.program.phase.name, a.is_busy, a.phase.kind, a.task.name) == ("busy", "busy", True, "table", "task")
    with pytest.raises(AttributeError, match=r"write member\[name\].name"):
        a.member.name


@pytest.mark.parametrize("search", [exhaustive, random_faults(runs=10, faults=Faults(), processes=1)])
def test_a_property_of_such_a_column_fails_and_its_report_reads_the_column_too(search, recwarn):
    @search
    def test(model):
        model.add(Todo, "a")
        model.input("a", "add", MILK)
        model.always("never busy", lambda view: view["a"].phase.name != "busy")

    with pytest.raises((ClusterViolation, CounterexampleFound), match="never busy"):
        test()
    assert not [warning for warning in recwarn if "outside rules" in str(warning.message)]


@pytest.mark.parametrize("kind", ["program", "simulation"])
def test_on_a_running_program_such_an_attribute_is_an_error(nodes_by_kind, kind):
    a, _, _ = nodes_by_kind[kind]
    for check in (lambda: a.phase.name != "busy", lambda: a.phase.name.startswith("b"), lambda: a.is_busy):
        with pytest.raises(UsageError, match=r"write phase\[\(\)\].name"):
            check()
    assert (a.phase[()].name, Todo.phase.name, a.phase.kind) == ("busy", "phase", "table")


@pytest.mark.parametrize("column", sorted(HANDLE_ATTRIBUTES))
def test_no_attribute_hides_a_column_silently(column):
    class Program(Bloom):
        state = table(f"-> {column}", default="x")

    views = []
    model = Model(allow="no steps")
    model.add(Program, "a")
    model.always("any", lambda view: views.append(view["a"]) is None)
    with warnings.catch_warnings(action="ignore"):
        _ = model.explore()
    for node in (Program(), views[0], views[0].program):
        with warnings.catch_warnings(action="error"):
            assert (node.state == [], getattr(node.state[()], column), node.state.rows(), node.state.get(())) == (True, "x", set(), None)
            try:
                assert getattr(node.state, column) == "x"
            except UsageError as objection:
                assert f"write state[()].{column}" in objection.hint
    inspect.signature(views[0].state)
