"""The declarations that you write in the body of a `Bloom` class: collections, params and modules.

A declaration only stores its arguments and its place in the source. `bloompy.program` makes a program from the declarations of a class.

- `collection_functions.py`: `table`, `scratch`, `channel` and the other functions that declare collections. Begin here.
- `collection_classes.py`: the objects that these functions return. Python code inserts and reads rows through them.
- `row_comparison.py` and `hidden_columns.py`: what `==` means for these objects, and for a column with the name of their attributes.
- `key_lookups.py`: what `in` means for them, and which keys they refuse.
- `python_operations.py`: what Python's other operations do with them, such as `reversed`, `copy` and the truth of a lattice.
- `argument_checks.py`: checks the arguments of these functions.
- `params.py` and `inner_programs.py`: `param` and `module`.
- `hooks.py`: marks the helpers and constants of our own programs that are meant for subclasses.
- `row_function.py`: `row`, for the heads of rules.
"""

from bloompy.language.declarations.argument_checks import read_schema_argument as read_schema_argument
from bloompy.language.declarations.collection_classes import HANDLE_ATTRIBUTES as HANDLE_ATTRIBUTES
from bloompy.language.declarations.collection_classes import Channel as Channel
from bloompy.language.declarations.collection_classes import Collection as Collection
from bloompy.language.declarations.collection_classes import CollectionHost as CollectionHost
from bloompy.language.declarations.collection_classes import Expired as Expired
from bloompy.language.declarations.collection_classes import LatticeCollection as LatticeCollection
from bloompy.language.declarations.collection_classes import Periodic as Periodic
from bloompy.language.declarations.collection_classes import Scratch as Scratch
from bloompy.language.declarations.collection_classes import Table as Table
from bloompy.language.declarations.collection_functions import channel as channel
from bloompy.language.declarations.collection_functions import expired as expired
from bloompy.language.declarations.collection_functions import interface as interface
from bloompy.language.declarations.collection_functions import loopback as loopback
from bloompy.language.declarations.collection_functions import periodic as periodic
from bloompy.language.declarations.collection_functions import scratch as scratch
from bloompy.language.declarations.collection_functions import stdio as stdio
from bloompy.language.declarations.collection_functions import table as table
from bloompy.language.declarations.inner_programs import ModuleDeclaration as ModuleDeclaration
from bloompy.language.declarations.inner_programs import module as module
from bloompy.language.declarations.params import Param as Param
from bloompy.language.declarations.params import param as param
from bloompy.language.declarations.row_function import row as row
