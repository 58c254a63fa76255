"""The columns, keys and types of a collection, and rows with named columns.

You write a schema as text, `"src, dst -> cost: int"`, or as a `Row` class with typed fields. Inside the engine, rows are plain tuples.
Users get `Row`s, which are tuples whose columns they can read by name.

- `schema.py`: `Schema` and `Row`. Begin here.
- `keyless_row.py`: `KeylessRow`. `operand_types.py` tells type checkers which rows may follow the operators of rules.
- `columns.py`: `Column`, and the checks that a list of columns must pass.
- `column_parser.py`: reads columns from text.
- `row_class_columns.py`: reads columns from the fields of a `Row` class.
- `type_checks.py`: checks at run time that values fit their columns.
- `annotations.py`: takes types apart. `sendable_types.py` says which of them messages and stores can hold.
- `column_matching.py`: matches the columns of a channel that its sender and its receiver declare differently.

This folder may import only `base`, `errors`, `values` and `lattices`.
"""

from bloompy.schema.column_parser import resolver as resolver
from bloompy.schema.columns import Column as Column
from bloompy.schema.keyless_row import KeylessRow as KeylessRow
from bloompy.schema.row_class_columns import key as key
from bloompy.schema.row_class_columns import private as private
from bloompy.schema.schema import FITS as FITS
from bloompy.schema.schema import FITS_IF_SOUND as FITS_IF_SOUND
from bloompy.schema.schema import Key as Key
from bloompy.schema.schema import PlainRow as PlainRow
from bloompy.schema.schema import Row as Row
from bloompy.schema.schema import Schema as Schema
from bloompy.schema.schema import on_row_class as on_row_class
from bloompy.schema.schema import parse_schema as parse_schema
from bloompy.schema.schema import schema_of as schema_of

# Pickles, recordings and error messages contain the module name of these classes. We set it to this package, so that it does not depend on
# the file that defines a class. This has a side effect: `typing.get_type_hints` would look up string annotations in this file, which does
# not import their names. So the files that define the classes must not use `from __future__ import annotations`.
Column.__module__ = __name__
Row.__module__ = __name__
Schema.__module__ = __name__
