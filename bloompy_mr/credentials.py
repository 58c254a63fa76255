"""The secrets and TLS certificates with which a MapReduce process authenticates itself to the cluster and to file systems.

A single secret without TLS is represented as plain bytes. The functions import the TLS modules only when they are called,
so a process that needs only a plain secret, such as a simulation, starts without loading them.
"""

from __future__ import annotations

import os
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING

from attrs import field, frozen

from bloompy.errors import UsageError

if TYPE_CHECKING:
    from bloompy.runtime.transports.credentials import Credentials, GivenTLS, Secret
    from bloompy.runtime.transports.tls import TLS

type ClusterSecret = bytes | Credentials
"""The credentials for a cluster: one secret as bytes, b"" for no secret, or `Credentials` for two secrets or TLS."""


@frozen
class AsUser:
    """The credentials with which a server uses a file system on behalf of a user: the server's own `secret`, and the user's identity."""

    secret: ClusterSecret = field(repr=False)
    user: str
    groups: tuple[str, ...]


type FsSecret = ClusterSecret | AsUser
"""The credentials for a file system: either the process's own credentials, or an `AsUser`."""

_tls_cache: dict[tuple[Path, bytes], TLS] = {}
"""A cache of loaded certificates, by (directory, hash of its files). Renewed certificates change the hash, so they are loaded again.

Clients share a connection to a file system only if they have the same `TLS` object, so the same files must give the same object.
"""


def cluster_secret_of(secret: Secret, tls: GivenTLS = None) -> ClusterSecret:
    """Combine a caller's arguments `secret` and `tls` into a `ClusterSecret`. Errors of `credentials_of` pass through."""
    from bloompy.runtime.transports.credentials import credentials_of

    if isinstance(tls, str | os.PathLike):
        tls = _load_tls(tls)
    credentials = credentials_of(secret, tls)
    if credentials.tls is not None or len(credentials.secrets) > 1:
        return credentials
    return credentials.secret or b""


def fs_secret_of(fs_secret: Secret, cluster: ClusterSecret) -> ClusterSecret:
    """Return the credentials for file systems, given a caller's argument `fs_secret` and the credentials of the `cluster`.

    If `fs_secret` is None, file systems get the credentials of the cluster. A plain secret is combined with the cluster's TLS.
    To give the file systems other TLS settings, or no TLS, pass a `Credentials` object.
    """
    from bloompy.runtime.transports.credentials import Credentials

    if fs_secret is None:
        return cluster
    if isinstance(fs_secret, Credentials):
        return cluster_secret_of(fs_secret)
    return cluster_secret_of(fs_secret or None, tls_in(cluster))


def secrets_in(secret: ClusterSecret) -> tuple[bytes, ...]:
    """Return the shared secrets in these credentials. With TLS, there may be none."""
    if isinstance(secret, bytes):
        return (secret,) if secret else ()
    return secret.secrets


def tls_in(secret: ClusterSecret) -> TLS | None:
    """Return the TLS settings in these credentials, or None if they have none."""
    return None if isinstance(secret, bytes) else secret.tls


def check_tracker_credentials(secret: ClusterSecret, fs_secret: ClusterSecret, host: str) -> None:
    """Raise UsageError or CertificateError unless a TaskTracker at this host can use these credentials."""
    if not secret:
        raise UsageError("a TaskTracker runs the code of its peers, so they must prove who they are", hint="give secret=… or tls=…")
    for tls in filter(None, map(tls_in, (secret, fs_secret))):
        if tls.directory is None:
            raise UsageError("worker processes cannot use TLS with contexts of your own", hint="give a directory with certificates")
    if cluster_tls := tls_in(secret):
        cluster_tls.check_serves(host)


def _load_tls(directory: str | os.PathLike[str]) -> TLS:
    """Load the certificates in a directory. Return the cached `TLS` if its files have not changed."""
    from bloompy.runtime.transports.tls import AUTHORITIES, CERTIFICATE, KEY, TLS

    path = Path(directory).absolute()
    digest = sha256()
    # If a file cannot be read, `from_directory` below raises an error that explains the problem.
    with suppress(OSError):
        for name in (AUTHORITIES, CERTIFICATE, KEY):
            digest.update((path / name).read_bytes())
    key = path, digest.digest()
    if key not in _tls_cache:
        _tls_cache[key] = TLS.from_directory(path)
    return _tls_cache[key]
