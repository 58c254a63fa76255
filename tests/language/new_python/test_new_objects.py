"""Each place that inspects a user's objects understands the objects that are new in Python 3.12 to 3.14."""

import pytest

from bloompy.base.user_code.bytecode import vocabulary_of
from tests.base.user_code.conftest import without_users_modules  # noqa: F401 - this is a fixture
from tests.language.new_python.new_objects import bench, cells, edition_with, longest_timeout_s  # noqa: F401 - `bench` is a fixture

pytestmark = pytest.mark.slow

HOLDERS = {
    "a template": ('HELD = t"{STEPS}"', "HELD.values[0]"),
    "an interpolation": ('(HELD,) = t"{STEPS!r:>3}"', "HELD.value"),
    "an alias": ("type Held = Item", "Held.__value__.steps"),
    "an alias with arguments": ("type Pair[T] = tuple[T, T]\nHeld = Pair[Item]", "Held.__args__[0].steps"),
    "a union": ("Held = Item | None", "typing.get_args(Held)[0].steps"),
    "the bound of a type parameter": ("class Box[T: Item]: pass\n(T,) = Box.__type_params__", "T.__bound__.steps"),
    "the default of a type parameter": ("class Box[T = Item]: pass\n(T,) = Box.__type_params__", "T.__default__.steps"),
    "a placeholder": ("held = functools.partial(lambda _, steps: steps, functools.Placeholder, STEPS)", "held(0)"),
    "a partial as a method": ("class Box:\n    get = functools.partial(lambda steps, self: steps, STEPS)", "Box().get()"),
    "a deprecated function": ('@warnings.deprecated("old")\ndef held(): return STEPS', "held()"),
    "a deprecated class": ('@warnings.deprecated("old")\nclass Box(Item): pass', "Box().steps"),
    "__replace__": ("class Box:\n    def __replace__(self): return STEPS\nBOX = Box()", "copy.replace(BOX)"),
    "copy.replace of a data class": (
        """
        @dataclasses.dataclass
        class Box:
            def __post_init__(self): self.found = STEPS
        BOX = Box()
        del BOX.found
        """,
        "copy.replace(BOX).found",
    ),
    "__buffer__": ("class Box:\n    def __buffer__(self, flags): return memoryview(bytes(1))\nBOX = Box()", "[STEPS][bytes(BOX)[0]]"),
}

VALUES = {
    "the text of a template": 'TEXT = t"{0} of §"\ndef work(): return TEXT.strings',
    "the format of a template": 'TEXT = t"{0:>§}"\ndef work(): return TEXT.interpolations[0].format_spec',
    "the place of a placeholder": """
        second = functools.partial(lambda *items: items, *[functools.Placeholder] * §, "bound")
        def work(): return second(1, 2)
    """,
    "a constant slice": "def work(text='abc'): return text[§:]",
    "a small number": "def work(): return §",
    "the default of an alias": """
        from bloompy.values.type_aliases import spelled_out
        type Pair[T = (int, str)[§ - 1]] = tuple[T, T]
        def work(): return spelled_out(Pair)
    """,
    "a default that is a parameter": """
        from bloompy.values.type_aliases import spelled_out
        type Triple[A, B, C = (A, B)[§ - 1]] = tuple[A, B, C]
        def work(): return spelled_out(Triple[int, str])
    """,
    "a default that only type checkers know": "class Box[T = Hidden]: pass\ndef work(): return Box[int]() and §",
    "a bound that is its own class": """
        class Node[T: Node]: pass
        def work(): return Node.__type_params__[0].__bound__ is Node and §
    """,
    "constraints": "class Box[T: (bytes, (int, str)[§ - 1])]: pass\ndef work(): return Box.__type_params__[0].__constraints__",
    "the default of *Ts": "class Box[*Ts = *tuple[(int, str)[§ - 1]]]: pass\ndef work(): return str(Box.__type_params__[0].__default__)",
    "the default of **P": "class Box[**P = [(int, str)[§ - 1]]]: pass\ndef work(): return Box.__type_params__[0].__default__",
    "P.args": """
        class Box[**P]:
            def call(self, *arguments: P.args, **options: P.kwargs): return §
        ARGUMENTS = Box.__type_params__[0].args
        def work(): return Box().call(ARGUMENTS, typing.NoDefault)
    """,
    "the type parameters of a function": """
        def first[T: (int, str)[§ - 1]](items: "list[T]"): pass
        def work(): return first.__type_params__[0].__bound__
    """,
    "a forward reference": """
        @dataclasses.dataclass
        class Chain:
            rest: Chain | Hidden = §
        def work(): return Chain().rest
    """,
    "the lazy annotations of a function": """
        Amount = (int, float)[§ - 1]
        def pay(amount: Amount): pass
        def work(): return typing.get_type_hints(pay)["amount"]("1")
    """,
    "an alias in the annotations of a method": """
        type Amount = (int, float)[§ - 1]
        class Till:
            def pay(self, amount: Amount): pass
        def work(): return typing.get_type_hints(Till.pay)["amount"].__value__("1")
    """,
    **{
        f"the lazy annotations of {base}": f"""
            class Order({base}):
                amount: (int, float)[§ - 1]
            def work(): return typing.get_type_hints(Order)["amount"]("1")
        """
        for base in ("object", "msgspec.Struct", "typing.NamedTuple", "typing.TypedDict")
    },
    "a data class with a union": """
        @dataclasses.dataclass(frozen=True)
        class Order:
            amount: int | None = §
            _: dataclasses.KW_ONLY
            notes: tuple[str, ...] = dataclasses.field(default_factory=tuple)
        def work(): return copy.replace(Order(), notes=("new",)).amount
    """,
    "batched": "def work(): return list(itertools.batched('abc', §))",
}


# pickle searches all modules for the `__new__` of a deprecated class, and numpy warns of that.
@pytest.mark.filterwarnings("ignore:old:DeprecationWarning", "ignore:In the future:FutureWarning")
@pytest.mark.parametrize(("check", "case"), cells(VALUES, HOLDERS))
def test_a_place_understands_an_object(check, case, bench):  # noqa: F811
    check(case, bench)


@pytest.mark.parametrize("name", ["a constant slice", "a small number"])
def test_an_edit_of_a_literal_is_noticed(name, bench):  # noqa: F811
    """Python 3.14 has made slices constants, and has moved small numbers from the constants into the instructions."""
    first, second = (vocabulary_of(bench.load(VALUES[name], variant).work.__code__) for variant in (1, 2))
    assert first != second
    assert edition_with(VALUES[name], 1, bench) == edition_with(VALUES[name], 1, bench) != edition_with(VALUES[name], 2, bench)


def test_the_search_for_faults_finds_a_small_number_in_a_function(bench):  # noqa: F811
    assert longest_timeout_s("limit_s(s.at_s)", "def limit_s(at_s): return 0.5 if at_s else 70", bench) == 70
