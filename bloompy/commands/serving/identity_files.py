"""Reads and writes the small, versioned JSON files that identify a server's data.

For example, one such file says which replica a directory belongs to.
"""

from __future__ import annotations

import errno
import json
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from attrs import frozen

from bloompy.base.file_errors import naming_file
from bloompy.base.version import version
from bloompy.errors import UsageError
from bloompy.runtime.machine import current_machine
from bloompy.runtime.machine.files import Files


@frozen
class MetadataFileFormat:
    """The format of one kind of metadata file.

    Attributes:
        kind: the kind of file, such as "replica". It is stored in the file and checked on reading.
        content_description: what the file records, for error messages, such as "which replica this is".
        remedy: the hint to show if the file is damaged.
        version: the current version of the format. Earlier versions are read too, and a file without a version has version 1.
    """

    kind: str
    content_description: str
    remedy: str
    version: int = 1

    def read[T](self, path: Path, parse: Callable[[Any], T]) -> T | None:
        """Return the parsed content of a file, or None if the file does not exist.

        Args:
            path: the file to read.
            parse: converts the file's JSON object. It raises ValueError, KeyError or TypeError if the object is invalid.

        Raises:
            UsageError: if the file is unreadable or damaged, has a newer version, or is of another kind.
        """
        try:
            document = json.loads(path.read_bytes())  # Bytes may have the byte-order mark of an editor.
            self._check(path, document)
            return parse(document)
        except FileNotFoundError:
            return None
        except OSError as error:  # The file may be intact, so `remedy` would be bad advice.
            raise UsageError(f"cannot read {path}: {error.strerror}", hint="check the file's permissions and its disk") from error
        except KeyError as error:
            raise UsageError(f"{path} does not say {self.content_description}: {error} is missing", hint=self.remedy) from error
        except (ValueError, TypeError, AttributeError, RecursionError) as error:
            raise UsageError(f"{path} does not say {self.content_description}: {error}", hint=self.remedy) from error

    def _check(self, path: Path, document: object) -> None:
        """Raise UsageError if the file is of another kind, or too new for this program. Raise TypeError if it cannot say which it is."""
        if not isinstance(document, dict):
            raise TypeError("it must be a JSON object, in braces")
        if not isinstance(document.get("version", 1), int | float):
            raise TypeError(f"its version must be a number, not {document['version']!r:.40}")
        writer = document.get("written_by", "another program")
        if document.get("kind", self.kind) != self.kind:
            message = f"{path} does not say {self.content_description}: it belongs to a {document['kind']}, and was written by {writer}"
            raise UsageError(message, hint="check which directory or file you meant")
        if document.get("version", 1) > self.version:
            file_version = document["version"]
            message = f"{path} has version {file_version}, written by {writer}; this is {_this_program()}, which reads up to {self.version}"
            raise UsageError(message, hint="use that version, or a later one")

    def write(self, path: Path, content: Mapping[str, Any], mode: int = 0o644, *, files: Files | None = None) -> None:
        """Replace the file atomically and durably. `files` defaults to the current machine's."""
        document = {"kind": self.kind, "version": self.version, "written_by": _this_program(), **content}
        files = files or current_machine().files
        temporary = path.with_name(f".{path.name}")
        try:
            with naming_file(temporary), files.open_file(temporary, "wb", mode) as file:
                file.write(json.dumps(document, indent=1).encode() + b"\n")
                file.flush()
                files.fsync(file.fileno())
            files.replace(temporary, path)  # A crash leaves either the old or the new file.
        except OSError as error:
            # A server rewrites its file at each start, and must also start on a full disk. Ignoring the failed write is safe if the content
            # is unchanged.
            if error.errno not in (errno.ENOSPC, errno.EDQUOT) or not self._has_content(path, document):
                raise
        files.fsync(path.parent)

    def _has_content(self, path: Path, document: Mapping[str, Any]) -> bool:
        """Return whether the file already holds `document`, apart from the field `written_by`."""
        stored = self.read(path, dict)
        # The round trip through JSON turns tuples into lists, so that the two can be compared.
        return stored is not None and {**stored, "written_by": document["written_by"]} == json.loads(json.dumps(document))


@contextmanager
def undone_on_failure(path: Path) -> Iterator[None]:
    """Put a metadata file back as it was if the `with` block fails to replace it durably.

    A write can fail at its last fsync, when the new file is already in place. If that file says that some work is finished, it would keep
    the user from running the failed command again.
    """
    earlier = path.with_name(f".{path.name}.earlier")
    # A hard link takes no space, so this works on a full disk too. Some file systems have none, and then the new file stays.
    with suppress(OSError):
        earlier.unlink(missing_ok=True)
        os.link(path, earlier)
    try:
        yield
    except OSError:
        with suppress(OSError):
            os.replace(earlier, path)
        raise
    finally:
        with suppress(OSError):
            earlier.unlink()


def _this_program() -> str:
    return f"bloompy {version()}".rstrip()
