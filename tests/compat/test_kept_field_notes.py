"""What a store notes about the fields of classes keeps the format of 0.9.0.dev2, and peers of 0.8.0 can read an instance of a subclass."""

from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.stores.migration.field_changes import with_field_note
from tests.compat.kept_values import Put, Values
from tests.values.test_classes import codec_of, received

UNTAGGED_PUT = b"\x91\x91\x82\xa3key\xa1x\xa5value\x01"
TAGGED_PUT = b"\x91\x91\xc7\x14\x06\x92\xa4=Put\x82\xa3key\xa1x\xa5value\x01"
"""0.8.0 writes the first form for a column of the type `Put`, and reads both."""


def test_the_note_stays_the_same():
    fields = {"View.colours": "frozenset[Colour]", "View.spans": "tuple[Span, ...]", "Span.start": "date"}
    assert with_field_note({}, tables_of(Values)) == {"fields": {"views": fields}}


def test_an_instance_of_a_subclass_is_written_with_its_name_and_read_in_both_forms():
    codec = codec_of(Put)
    assert codec.encode([(Put("x", 1),)]) == TAGGED_PUT
    assert received(codec, TAGGED_PUT) == received(codec, UNTAGGED_PUT) == Put("x", 1)
