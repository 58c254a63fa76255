"""Encodes the values of columns whose types name classes: records, enums, named tuples, frozen mappings, dates and the like.

A value comes back equal, or encoding it raises an error. It has one of two forms:

- The *untagged* form is what msgspec writes. It names no class, so the reader takes the class from the column's type.
  It is fast, and the only form in the stores of releases before 0.3.0. Most values that it brings back unchanged get this form.
- The *tagged* form names each class. All other values get it, and so do instances of subclasses, since a reader may declare a base.

The files:

- `column_codec.py` chooses the form. Begin here.
- `untagged_check.py` tests quickly that the untagged form keeps a value.
- `tagged_form.py` writes and reads the tagged form.
- `class_table.py` finds classes by their names, and checks the fields of their instances.
- `untagged_reader.py` reads the untagged values that msgspec rejects, or would cut short.
- `former_types.py` reads untagged values whose fields have been widened since they were stored.
"""
