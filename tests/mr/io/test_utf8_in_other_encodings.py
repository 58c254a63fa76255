"""A file in UTF-8 is refused if the user has named a legacy encoding, which would garble it."""

import gzip
from itertools import product

import pytest

from bloompy_mr.errors import InputError
from bloompy_mr.io.file_systems import LocalFiles
from bloompy_mr.io.line_reader import batches_of
from bloompy_mr.io.splits import splits_of

pytestmark = pytest.mark.slow

FILLER = (b"x" * 999 + b"\n") * 300


def texts_of(path, data, encoding, packed, whole):
    path.write_bytes(gzip.compress(data) if packed else data)
    splits = splits_of([str(path)], encoding=encoding, split_bytes=100_000, whole_files=whole)
    return "\n".join(text for placed in splits for batch in batches_of(LocalFiles(), placed.split, whole) for text in batch.values)


@pytest.mark.parametrize("encoding", ["cp1252", "latin-1", "gb18030", "cp1251:replace"])
def test_utf8_is_refused_wherever_its_first_accent_is(tmp_path, encoding):
    for before, packed, whole in product([b"", FILLER], [False, True], [False, True]):
        with pytest.raises(InputError, match="is in UTF-8, not in .*'Zoë' would be read as"):
            texts_of(tmp_path / "a", before + "Zoë\n".encode() + FILLER, encoding, packed, whole)


@pytest.mark.parametrize(("data", "encoding", "word"), [
    (FILLER, "cp1252", "x"),
    (FILLER + "Zoë\n".encode("cp1252"), "cp1252", "Zoë"),
    ("CAFÉ®\n".encode("cp1252") + FILLER + "Zoë\n".encode("cp1252"), "cp1252", "CAFÉ®"),
    ("Zoë\n".encode("utf-8-sig"), "cp1252", "Zoë"),
    ("Zoë!\n".encode(), "ascii:ignore", "Zo!"),
], ids=["ASCII", "legacy", "a line that is UTF-8 by chance", "byte-order mark", "ASCII on purpose"])
def test_other_files_are_read(tmp_path, data, encoding, word):
    for packed, whole in product([False, True], [False, True]):
        assert word in texts_of(tmp_path / "a", data, encoding, packed, whole)
