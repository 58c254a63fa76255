"""Records with only empty fields, and the places of records that are not simply the next line."""

import pytest

from bloompy import interface, rule
from bloompy_mr import Flow, files

pytest.importorskip("pyarrow")


@pytest.fixture(params=["by rows", "by columns"])
def read(request, tmp_path):
    """Return a function that saves a text in the folder `day=1`, and returns the offset and the column `x` of each record."""

    def read_text(text, schema, **options):
        (tmp_path / "day=1").mkdir()
        (tmp_path / "day=1/a.csv").write_bytes(text.encode())

        class Places(Flow, records=True):
            data = files(str(tmp_path), schema, **options)
            out = interface.output("place, x")

            @rule
            def fill(self):
                self.out <= ((r.at, r.x) for r in self.data)

        flow = Places()
        if request.param == "by rows":
            flow.tick()
        else:
            assert flow.run(small=0).steps[-1].by_columns
        return list(map(tuple, flow.out))

    return read_text


def test_lines_that_python_parses_keep_their_offsets_and_their_order(read):
    inf = float("inf")
    assert read("x,y\n1,a\n2,a\ninf,a\n3,a\n-inf,a\n", "x: float") == [(4, 1), (8, 2), (12, inf), (18, 3), (22, -inf)]


@pytest.mark.parametrize("read", ["by rows"], indirect=True)
def test_records_of_several_lines_have_their_offsets(read):
    assert read('x,y\n1,"a\nb"\n2,c\n', "x: int", multiline=True) == [(4, 1), (12, 2)]


@pytest.mark.parametrize(("text", "schema", "expected"), [
    ("x\n\n1\n\n", "x: int | None", [None, 1, None]),
    ("x\r\n\r\n1\r\n", "x: int | None", [None, 1]),
    ("x,y\n,\n1,2\n", "x: int | None", [None, 1]),
    ("x\n\n", "x: int | None", [None]),
    ('"x"\n"a"\n\n"b"\n', "x: str | None", ["a", None, "b"]),
    ("x,y\n,\n1,2\n\n,,\nx,y\n", "x: int | None", [None, 1]),
    ('"x","y"\n"",\n"a",2\n', "x: str, y: int | None", ["", "a"]),
    ("x,y\n,\n1,2\n", "x: int", [1]),
    ("x\n1\n\n", "x: int", [1]),
])
def test_empty_fields_in_a_partition_are_a_record_if_they_fit(read, text, schema, expected):
    assert [x for _, x in read(text, f"day: int, {schema}")] == expected


@pytest.mark.parametrize(("text", "schema", "expected"), [
    ("x\n\n1\n\n", "x: int | None", [1]),
    ("x\r\na\r\n\r\nb\r\n", "x", ["a", "b"]),
    ("x,y\n,\n1,2\n", "x: int | None", [1]),
])
def test_in_a_partition_they_can_be_skipped_too(read, text, schema, expected):
    assert [x for _, x in read(text, f"day: int, {schema}", empty_records=False)] == expected
