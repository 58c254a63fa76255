"""Reads and writes the files of a TLS directory, which holds certificates and a private key."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from cryptography import x509

from bloompy.base.file_errors import exists, is_directory, naming_file, paths_in, read_file
from bloompy.base.os_compat import fsync, portable_os
from bloompy.errors import CertificateError, UsageError
from bloompy.runtime.machine.files import Files
from bloompy.runtime.transports.encryption.revocations import REVOKED, Revocations, revocation_lines


def read_certificates(path: Path) -> list[x509.Certificate]:
    """Return the certificates in a PEM file.

    Raises:
        CertificateError: the file is missing, or contains no certificate.
    """
    try:
        return x509.load_pem_x509_certificates(read_file(path))
    except FileNotFoundError:
        raise CertificateError(f"{path.parent} has no file {path.name}", hint="name a directory that `bloompy cert` has made") from None
    except ValueError:
        raise CertificateError(f"{path} does not contain certificates in PEM format", hint="copy it again") from None


def create_directory(directory: Path, files: Mapping[str, bytes], check: Callable[[Path], None] | None = None) -> None:
    """Create a durable directory with these files, readable only by its owner. It appears with all its files, or not at all.

    Args:
        directory: the directory to create. An empty directory is replaced.
        files: the contents of each file, by name.
        check: gets the directory before it has its name. If it raises an error, no directory appears.

    Raises:
        UsageError: the path exists, and is not an empty directory. So a key is never overwritten.
    """
    if exists(directory) and (not is_directory(directory) or paths_in(directory)):
        raise UsageError(f"{directory} exists already, and keys are never overwritten", hint="name a new directory")
    directory = directory.resolve()
    Files().ensure_directory(directory.parent, durable=True)
    # Write into a temporary directory and rename it last, so that a failure leaves no directory with only some of the files.
    unfinished = Path(tempfile.mkdtemp(prefix=f".{directory.name}.", dir=directory.parent))
    try:
        for name, data in files.items():
            with naming_file(directory / name), open(portable_os.open(unfinished / name, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
                file.write(data)
                file.flush()
                fsync(file.fileno())
        if check is not None:
            check(unfinished)
        fsync(unfinished)
        unfinished.rename(directory)
    finally:
        shutil.rmtree(unfinished, ignore_errors=True)  # after a successful rename, there is nothing to remove
    # A name is durable only after an fsync of the directory that lists it. A lost authority could not be made again.
    try:
        with suppress(PermissionError):  # We may be allowed to write to a directory, but not to open it.
            fsync(directory.parent)
    except OSError:
        # Nobody has used the keys yet, and they would block a second try. The rename takes them away all at once.
        with suppress(OSError):
            directory.rename(unfinished)
            shutil.rmtree(unfinished)
        raise


def add_revocation(directory: Path, entry: str, comment: str) -> None:
    """Add a line to the list of revoked certificates in a directory, unless it is there. Raise CertificateError if the list is damaged."""
    Revocations.read(directory)
    lines = revocation_lines(directory)
    if entry not in lines:
        # A server must never read half a list.
        draft = directory / f".{REVOKED}"
        with naming_file(draft):
            draft.write_text("".join(f"{line}\n" for line in (*lines, f"# {comment}", entry)), encoding="utf-8")
        fsync(draft)
        draft.replace(directory / REVOKED)
    fsync(directory)  # An earlier try may have failed just here, with the line already in place.
