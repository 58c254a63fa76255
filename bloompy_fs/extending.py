"""What a subclass of `NameNode` needs to declare its own operations and tables. The page "Extend the systems" shows how.

- `write` and `read` declare an operation, which a client sends with `call`. `per_file` declares a table with rows about files.
- `FILE`, `DIRECTORY`, `SOMETHING`, `ANYTHING` and `EVERYWHERE` say what must be at the path of an operation.
- `READ`, `WRITE`, `READ_EXECUTE`, `ALL`, `OWNER`, `SUPERUSER` and `ANYONE` say who may use it.
- `ancestors`, `join`, `name_of` and `parent_of` compute with paths.
"""

from bloompy_fs.common.declarations import per_file, read, write
from bloompy_fs.common.operations import ANYTHING, DIRECTORY, EVERYWHERE, FILE, SOMETHING
from bloompy_fs.common.paths import ancestors, join, name_of, parent_of
from bloompy_fs.common.permissions import ALL, ANYONE, OWNER, READ, READ_EXECUTE, SUPERUSER, WRITE

__all__ = [
    "ALL",
    "ANYONE",
    "ANYTHING",
    "DIRECTORY",
    "EVERYWHERE",
    "FILE",
    "OWNER",
    "READ",
    "READ_EXECUTE",
    "SOMETHING",
    "SUPERUSER",
    "WRITE",
    "ancestors",
    "join",
    "name_of",
    "parent_of",
    "per_file",
    "read",
    "write",
]
