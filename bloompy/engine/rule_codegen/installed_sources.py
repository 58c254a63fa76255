"""Identifies the code of this installation, so that the disk cache never serves what other code has compiled."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from importlib.util import MAGIC_NUMBER, cache_from_source
from pathlib import Path

from bloompy.base.our_packages import OUR_PACKAGES
from bloompy.engine.rule_codegen.cache_files import CacheFile

ROOT = Path(__file__).parents[3]
"""The folder that contains the packages of this distribution."""

DIGEST_BYTES = 32
"""The length of a hash."""

RULE_SOURCES = {
    "bloompy": (
        "agg base engine errors language lattices program schema stages std values "
        "runtime.groups.addresses runtime.groups.protocol_names runtime.machine runtime.stores.canonical_key_bytes "
        "runtime.transports.addresses runtime.transports.classes runtime.transports.decode_limits runtime.transports.loopback_names "
        "runtime.transports.named_tuples runtime.transports.row_codec runtime.transports.value_codec"
    ),
    "bloompy_fs": "common errors placement protocol rules",
    "bloompy_mr": (
        "credentials errors rules jobs.authorization jobs.boom_limits jobs.cleanup_orders jobs.client_protocol jobs.job_signing "
        "jobs.listing_orders jobs.user_values"
    ),
    "bloompy_paxos": (
        "command_classes common comparison.state_digests doubtful_changes errors multipaxos protocol quorums rules snapshots "
        "state_tables subclassing watched_tables"
    ),
}
"""By package, the folders and modules on which compiled rules can depend: the compiler, the engine, our rules, and all that these import.

An edit of any other file keeps the cached rules. `tests/engine/test_rule_sources.py` fails if our rules import a module that is missing
here.
"""
_RULE_MODULES = tuple(f"{package}.{name}" for package, names in RULE_SOURCES.items() for name in names.split())
_RULE_PREFIXES = tuple(f"{module}." for module in _RULE_MODULES)

_IMPORTED_AT_NS = time.time_ns()
_checked_modules: set[str] = set()


def hash_of(content: bytes) -> bytes:
    """Return a cryptographic hash."""
    from hashlib import blake2b  # Imported late, because it loads OpenSSL, which takes 4 MB. Small programs never use the disk cache.

    return blake2b(content, digest_size=DIGEST_BYTES).digest()


def is_rule_source(module: str) -> bool:
    """Return whether `sources_hash()` covers a module."""
    return f"{module}.".startswith(_RULE_PREFIXES)


@cache
def sources_hash(of_all_files: bool = False) -> bytes:
    """Return a hash of the Python version, and of the paths and contents of our source files. Return b"" if they cannot be read.

    Modification times would not do, because a reinstallation changes them, and reproducible builds give all versions the same ones.
    The paths count, because compiled rules contain them.

    Args:
        of_all_files: whether to cover all four packages, instead of only `RULE_SOURCES`.
    """
    try:
        paths = sorted(path for module in (OUR_PACKAGES if of_all_files else _RULE_MODULES) for path in _files_of(module))
        return _saved_or_new_hash(paths, ".all.hash" if of_all_files else ".hash") if paths else b""
    except OSError, NotImplementedError:  # The latter means that this Python has no place for bytecode.
        return b""


def _saved_or_new_hash(paths: list[str], suffix: str) -> bytes:
    """Return the hash of the sources. Reading them all is slow, so the hash is saved, and reused until a file's status changes.

    The status includes the time of the inode's last change, which no program can set.
    """
    identity = repr((MAGIC_NUMBER, sys.version, paths)).encode()
    statuses = [(status.st_ctime_ns, status.st_mtime_ns, status.st_size, status.st_ino) for status in map(os.stat, paths)]
    stamp = hash_of(identity + repr(statuses).encode())
    file = CacheFile(Path(cache_from_source(__file__)).with_suffix(suffix), hash_of(identity).hex())
    for content in file.versions():
        saved = content[:DIGEST_BYTES]
        checksum = content[DIGEST_BYTES:]
        if checksum == hash_of(stamp + saved):
            return saved
    digest = hash_of(identity + b"".join(hash_of(Path(path).read_bytes()) for path in paths))
    # The times are coarse, so a file that has only just changed could change again and keep its status.
    if file.is_writable and max(statuses)[0] < _IMPORTED_AT_NS:
        with suppress(OSError):
            file.write(digest + hash_of(stamp + digest))
    return digest


def runs_hashed_sources() -> bool:
    """Return whether `sources_hash` describes the modules that this process has imported.

    It may not if an upgrade or an edit has changed them while the process was running. What the process compiles must then not be saved.
    A module needs only one check: if its file is unchanged after both the import and the hash, the two have read the same content.
    """
    for name in sys.modules.copy().keys() - _checked_modules:
        if name.partition(".")[0] in OUR_PACKAGES and (file := getattr(sys.modules.get(name), "__file__", None)):
            try:
                status = os.stat(file)
            except OSError:
                return False
            # A time in the future comes from another clock, and says nothing.
            if any(_IMPORTED_AT_NS < changed_ns <= time.time_ns() for changed_ns in (status.st_mtime_ns, status.st_ctime_ns)):
                return False
        _checked_modules.add(name)
    return True


def _files_of(module: str) -> list[str]:
    """Return the path of a module's file, or the paths of all files in a package."""
    stem = os.path.join(ROOT, *module.split("."))
    return [f"{stem}.py"] if os.path.isfile(f"{stem}.py") else list(_source_paths(stem))


def _source_paths(folder: str) -> Iterator[str]:
    """Yield the path of each Python file in a folder and its subfolders."""
    with suppress(OSError), os.scandir(folder) as entries:
        for entry in entries:
            if entry.name.endswith(".py") and entry.is_file():
                yield entry.path
            elif "." not in entry.name and entry.name != "__pycache__" and entry.is_dir():
                yield from _source_paths(entry.path)
