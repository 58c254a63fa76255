"""Values as words of one line."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from bloompy.base.human_readable_text import counted
from bloompy.base.markup.value_format import cut, display_width, one_line, value_text
from tests.texts import any_text


class Broken:
    def __repr__(self) -> str:
        raise RuntimeError("no")


def test_strings_that_look_like_names_go_bare_and_all_others_in_quotes() -> None:
    assert [value_text(one) for one in ("k1", "node-7", "a.b:c", "10.0", "two words", "None", None, "1", 1, "")] == [
        "k1", "node-7", "a.b:c", "'10.0'", "'two words'", "'None'", "None", "'1'", "1", "''",
    ]  # fmt: skip


def test_values_within_values() -> None:
    assert value_text(("a", (1,), ["x y"], {"k": 2})) == "(a, (1,), ['x y'], {k: 2})"
    assert value_text((0.1 + 0.2, 1.001 + 3, 1e300, 0.5)) == "(0.3, 4.001, 1e+300, 0.5)"
    names = [f"n{i}" for i in range(30)]
    assert value_text(frozenset(names)) == value_text(set(names)) == f"{{{', '.join(sorted(names))}}}"


def test_a_value_that_cannot_show_itself_does_not_break_the_picture() -> None:
    assert value_text((1, Broken())) == "(1, <Broken: RuntimeError in repr>)"


def test_width_counts_columns_of_a_terminal() -> None:
    assert (display_width("abc"), display_width("日本"), display_width("e\u0301")) == (3, 4, 1)
    assert (cut("日本語", 5), cut("日本語", 6), cut("abc", 0)) == ("日本…", "日本語", "")


def test_counts_have_their_noun() -> None:
    assert (counted(1, "event"), counted(2_000, "event")) == ("1 event", "2,000 events")


@given(any_text(), st.integers(0, 20))
def test_a_cut_text_fits_and_is_printable(text: str, columns: int) -> None:
    assert display_width(cut(text, columns)) <= columns
    assert one_line(text).isprintable()
    assert cut(text, 1_000) == one_line(text)
