"""A wrong declaration or call gets an error that says what to change."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from bloompy import frozendict, scratch
from bloompy.errors import DeclarationError, InheritanceConflict
from bloompy_fs import NameNode
from bloompy_fs.client.declared_calls import call_declared
from bloompy_fs.common.argument_checks import WrongArgument
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.common.operation_dispatch import Operations
from bloompy_fs.extending import ANYONE, EVERYWHERE, FILE, OWNER, READ, SOMETHING, WRITE, per_file, read, write
from bloompy_paxos.state_tables import state_tables
from tests.fs.extending.examples import Audit, Note, Notes, Tags


class Attempts(Operations):
    """The smallest class that can declare operations."""

    attempt = scratch("session, reqid -> index, op, path, args, time")


def class_with(base: type = Attempts, **members: Any) -> Any:
    return type("Mine", (base,), members)


MISTAKES: dict[str, Callable[[], object]] = {
    "does not say what must be at the path": lambda: write("file", needs=WRITE),
    "needs=None does not say who": lambda: write(FILE, needs=None),
    "below='OWNER' is not a permission": lambda: read(SOMETHING, needs=READ, below=OWNER),
    "cannot have merge=": lambda: read(FILE, needs=READ, merge=sum),
    "cannot be named user": lambda: write(FILE, needs=WRITE, user=str),
    "word='red' cannot be sent": lambda: write(FILE, needs=WRITE, word="red"),
    "returns=.*list.* cannot be sent": lambda: read(FILE, needs=READ, returns=list[str]),
    "default does not fit": lambda: write(FILE, needs=WRITE, size=int, optional={"size": "large"}),
    "is not a dict": lambda: write(FILE, needs=WRITE, optional=["size"]),
    "cannot have the columns path": lambda: per_file("path: str -> word: str"),
    "name it to_tag": lambda: class_with(tag=write(FILE, needs=WRITE)),
    "already has an operation expire": lambda: class_with(to_expire=write(FILE, needs=WRITE)),
    "already has an operation stat": lambda: class_with(NameNode, to_stat=read(FILE, needs=READ)),
}


@pytest.mark.parametrize("words", MISTAKES)
def test_a_wrong_declaration_is_reported_at_its_line(words: str) -> None:
    with pytest.raises(DeclarationError, match=words) as error:
        MISTAKES[words]()
    assert error.value.span.file == __file__


def test_two_classes_cannot_declare_one_operation_with_different_permissions() -> None:
    bases = tuple(class_with(to_mark=write(FILE, needs=needs)) for needs in (OWNER, ANYONE))
    with pytest.raises(InheritanceConflict, match="different operations named 'mark'"):
        type("Both", bases, {})


def test_a_per_file_table_is_replicated_state() -> None:
    assert "tag" in state_tables(Tags)


def test_a_further_optional_argument_is_a_feature_and_keeps_old_entries_valid() -> None:
    before = catalog_of(class_with(to_mark=write(SOMETHING, needs=WRITE, word=str)))
    after = catalog_of(class_with(to_mark=write(SOMETHING, needs=WRITE, word=str, optional={"weight": 1})))
    assert set(before.features) < set(after.features)
    assert after.as_logged("mark", ("red", "nonce:ann:")) == ("red", 1, "nonce:ann:")


WRONG_CALLS = {
    "'tag' is not the declaration": ("tag", {"word": "red"}),
    "is not the declaration": (Tags.tag, {"word": "red"}),
    "tag needs the argument word": (Tags.to_tag, {}),
    "tag has no argument colour": (Tags.to_tag, {"colour": "red"}),
    "tag cannot take word=7": (Tags.to_tag, {"word": 7}),
    "word: 7 is not of type str": (Tags.to_tag, {"word": 7}),
    "it fails the check in its Annotated type": (Notes.to_annotate, {"note": Note("text"), "key": "two words"}),
    "the limit is 65,536": (Tags.to_tag, {"word": "x" * 70_000}),
    "cannot take note='text'": (Notes.to_annotate, {"note": "text"}),
    "meets the condition": (Notes.to_annotate, {"note": Note("text"), "key": "two words"}),
    "trail concerns no path": (Audit.to_trail, {"of_user": "ann"}),
}


@pytest.mark.parametrize("words", WRONG_CALLS)
def test_a_wrong_call_sends_nothing(words: str) -> None:
    operation, arguments = WRONG_CALLS[words]
    with pytest.raises(WrongArgument, match=words):
        asyncio.run(call_declared(None, operation, "/a", arguments))


def merged(*values: Any, **options: Any) -> Any:
    """Return the result of a read to which the partitions answer with these values."""
    declaration = class_with(to_all=read(EVERYWHERE, needs=ANYONE, **options)).to_all

    async def ask_those_concerned(*request: Any) -> list[Any]:
        return [(declaration._operation.result.to_plain(value),) for value in values]

    return asyncio.run(call_declared(SimpleNamespace(ask_those_concerned=ask_those_concerned), declaration, "/", {}))


def test_the_client_merges_the_results_of_partitions() -> None:
    assert merged((3, 1), (2, 1)) == (1, 2, 3)
    assert merged((Note("b"),), (Note("a"),), returns=tuple[Note, ...]) == (Note("b"), Note("a"))
    assert merged(frozenset("a"), frozenset("b")) == frozenset("ab")
    assert merged({"a": 1}, {"b": 2}, returns=frozendict[str, int]) == {"a": 1, "b": 2}
    assert merged(2, 2, merge=sum) == 4
    with pytest.raises(WrongArgument, match="merge=sum"):
        merged(2, 2)
    with pytest.raises(WrongArgument, match="cannot unite"):
        merged({"a": 1}, {"a": 2}, returns=frozendict[str, int])
