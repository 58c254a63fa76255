"""The list of withdrawn certificates in a TLS directory.

The file has one entry a line: `serial 5F3A…` for one certificate, or `user ann` for all certificates of that name.
A line that begins with "#" is a comment. Unlike a CRL, the list never expires, and needs no key of the authority.
"""

from __future__ import annotations

import codecs
import re
from pathlib import Path

from attrs import frozen

from bloompy.base.file_errors import read_file
from bloompy.errors import CertificateError
from bloompy.runtime.transports.certificate_subjects import Subject

REVOKED = "revoked.txt"
# `openssl x509 -serial` prints "serial=5F3A", and its option -text prints "5f:3a".
_ENTRY = re.compile(r"serial[\s=]+(?P<serial>[0-9a-fA-F][0-9a-fA-F:]*)|user\s+(?!.*\s#)(?P<user>.+)")
_HINT = "write lines such as `serial 5F3A` or `user ann` in UTF-8, and each comment on a line of its own"


@frozen
class Revocations:
    """The serial numbers and the users that a process no longer accepts."""

    serials: frozenset[int] = frozenset()
    users: frozenset[str] = frozenset()

    @classmethod
    def read(cls, directory: Path) -> Revocations:
        """Read the list of a directory. Raise CertificateError for a line that is not an entry, since it was meant to keep somebody out."""
        serials = set()
        users = set()
        for number, line in enumerate(revocation_lines(directory), 1):
            if not line or line.startswith("#"):
                continue
            entry = _ENTRY.fullmatch(line)
            if entry is None or not (entry["user"] or "").isprintable():
                raise CertificateError(f"{directory / REVOKED}, line {number}: {line!r:.80} is not an entry", hint=_HINT)
            if entry["user"]:
                users.add(entry["user"])
            else:
                serials.add(int(entry["serial"].replace(":", ""), 16))
        return cls(frozenset(serials), frozenset(users))

    def check(self, subject: Subject, serial: int) -> None:
        """Raise CertificateError if this certificate is withdrawn."""
        if serial in self.serials or subject.owner.strip() in self.users:
            raise CertificateError(f"the certificate of {subject} is revoked", hint="ask the operator of the cluster for a new one")


def revocation_lines(directory: Path) -> list[str]:
    """Return the lines of a directory's list, or none if it has no list. Raise CertificateError if the list cannot be read."""
    path = directory / REVOKED
    try:
        data = read_file(path)
        text = data.decode("utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
    except (OSError, UnicodeDecodeError) as error:
        if isinstance(error, FileNotFoundError) and not path.is_symlink():
            return []
        raise CertificateError(f"{path} cannot be read: {error}", hint=f"let this user read it; {_HINT}") from None
    return [line.strip() for line in text.splitlines()]
