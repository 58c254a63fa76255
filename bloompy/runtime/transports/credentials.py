"""The credentials with which a process authenticates itself and its peers: shared secrets, a certificate, or both."""

from __future__ import annotations

import os
from collections.abc import Sequence

from attrs import field, frozen

from bloompy.errors import UsageError
from bloompy.runtime.transports.tls import TLS

MOST_SECRETS = 2
"""The maximum number of secrets. To rotate the secret of a running cluster, a process needs only the old and the new one."""
LEAST_SECRET_BYTES = 16
"""The minimum length of a secret. Anyone who can connect to a server gets a proof against which guesses can be tested offline."""
CREATE_SECRET_HINT = "create one with `openssl rand -hex 32`, or in Python with secrets.token_hex(32)"


@frozen
class Credentials:
    """The secrets and the TLS settings of a process, as one value. You can pass it as any `secret` argument.

    An instance is falsy if it has neither secrets nor TLS.

    Attributes:
        secrets: peers must know one of these. Code that supports only one secret uses the first.
        tls: the settings for encrypting the traffic, or None.

    Raises:
        UsageError: no secret has at least 16 bytes. A shorter one is accepted only next to the one that replaces it.
    """

    secrets: tuple[bytes, ...] = field(default=(), repr=False)
    tls: TLS | None = None

    def __attrs_post_init__(self) -> None:
        if self.secrets and max(map(len, self.secrets)) < LEAST_SECRET_BYTES:
            rotation = "give its servers both with --second-secret-file FILE (in Python, secret=[old, new]), and its clients the new one"
            raise UsageError(
                f"the secret is too easy to guess, because it has fewer than {LEAST_SECRET_BYTES} bytes",
                hint=f"{CREATE_SECRET_HINT}. If a running cluster has the short one, {rotation}",
            )

    def __bool__(self) -> bool:
        return bool(self.secrets) or self.tls is not None

    @property
    def secret(self) -> bytes | None:
        """The first secret, or None."""
        return self.secrets[0] if self.secrets else None

    @property
    def authenticates(self) -> bool:
        """Whether peers must prove who they are."""
        return bool(self.secrets) or (self.tls is not None and self.tls.authenticates)


type Secret = str | bytes | Sequence[str | bytes] | Credentials | None
"""The type of a `secret` argument: one secret, a list of two while the secret is being changed, `Credentials`, or None."""

type GivenTLS = TLS | str | os.PathLike[str] | None
"""The type of a `tls` argument: a directory with certificates (see `TLS.from_directory`), a `TLS`, or None."""


def credentials_of(secret: Secret, tls: GivenTLS = None) -> Credentials:
    """Combine the arguments `secret` and `tls` of a server or client.

    Raises:
        UsageError: a secret is too short or not a text, or there are too many.
        CertificateError: the `tls` directory lacks a file, or its files do not fit together.
    """
    if tls is not None and not isinstance(tls, TLS):
        tls = TLS.from_directory(tls)
    if isinstance(secret, Credentials):
        return secret if tls is None else Credentials(secret.secrets, tls)
    if secret is None:
        return Credentials((), tls)
    secrets = secret if isinstance(secret, list | tuple) and secret else [secret]
    if len(secrets) > MOST_SECRETS:
        raise UsageError(f"{len(secrets)} secrets were given, but the limit is {MOST_SECRETS}", hint="give the old one and the new one")
    return Credentials(tuple(dict.fromkeys(map(encoded_secret, secrets))), tls)


def encoded_secret(secret: object) -> bytes:
    """Return a secret as bytes. Raise UsageError if it is empty, or is not a valid text or bytes."""
    if not isinstance(secret, str | bytes) or not secret:
        raise UsageError("a secret must be a str or bytes, and not empty", hint="for example secrets.token_hex(32), the same for all nodes")
    try:
        # An environment variable may hold bytes that are not UTF-8. "surrogateescape" restores them, so all nodes get the same secret.
        return secret.encode("utf-8", "surrogateescape") if isinstance(secret, str) else secret
    except UnicodeEncodeError:
        raise UsageError("the secret contains an invalid character", hint="give bytes, or a text without surrogates") from None
