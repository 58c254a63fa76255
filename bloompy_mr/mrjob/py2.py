"""The names by which mrjob let a job run on Python 2 as well."""

from __future__ import annotations

from urllib.parse import quote as quote
from urllib.parse import unquote as unquote
from urllib.parse import urljoin as urljoin
from urllib.parse import urlparse as urlparse

PY2 = False
string_types = (str,)
integer_types = (int,)


def to_unicode(s: str | bytes) -> str:
    """Return text as it is, and decode bytes: as UTF-8 if they are valid, otherwise as Latin-1."""
    if isinstance(s, str):
        return s
    try:
        return s.decode()
    except UnicodeDecodeError:
        return s.decode("latin-1")
