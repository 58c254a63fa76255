"""Loads and checks the files of a TLS directory, as they are at one moment."""

from __future__ import annotations

import os
import ssl
import time
from pathlib import Path
from typing import Any, NoReturn

from attrs import frozen

from bloompy.base.file_errors import is_directory, is_regular_file
from bloompy.errors import CertificateError
from bloompy.runtime.transports.certificate_subjects import SERVER_UNIT, Subject, subject_of
from bloompy.runtime.transports.encryption.revocations import Revocations
from bloompy.runtime.transports.encryption.tls_session import TlsSession, reason_of

# The files of a TLS directory.
AUTHORITIES = "ca.pem"
CERTIFICATE = "cert.pem"
KEY = "key.pem"

_MAKE_ONE = "`bloompy cert` makes such a directory"
_WARNING_S = 30 * 86_400.0
"""A process warns this long before its certificate ends, but only in the last quarter of the certificate's life."""


@frozen
class TlsFiles:
    """The contents of a TLS directory.

    Attributes:
        server, client, client_for_callers, subject, directory: as in `TLS`.
        web: like `server`, but a peer need not show a certificate.
        begins, ends: when the certificate is valid, in seconds since 1970. It ends with its authority at the latest.
    """

    directory: Path
    server: ssl.SSLContext
    client: ssl.SSLContext
    client_for_callers: ssl.SSLContext
    web: ssl.SSLContext
    subject: Subject
    begins: float
    ends: float
    revocations: Revocations

    @classmethod
    def load(cls, directory: Path) -> TlsFiles:
        """Read a directory. Raise CertificateError if a file is missing or damaged, or peers would reject the certificate."""
        server = load_context(directory, ssl.PROTOCOL_TLS_SERVER)
        client = load_context(directory, ssl.PROTOCOL_TLS_CLIENT)
        client_for_callers = load_context(directory, ssl.PROTOCOL_TLS_CLIENT)
        client_for_callers.check_hostname = False
        web = load_context(directory, ssl.PROTOCOL_TLS_SERVER)
        web.verify_mode = ssl.CERT_OPTIONAL
        subject, certificate = _own_certificate(directory, server)
        authorities: list[Any] = [trusted for trusted in server.get_ca_certs() if trusted["subject"] == certificate["issuer"]]
        ends = ssl.cert_time_to_seconds(certificate["notAfter"])
        authority_ends = max((ssl.cert_time_to_seconds(authority["notAfter"]) for authority in authorities), default=ends)
        begins = ssl.cert_time_to_seconds(certificate["notBefore"])
        revocations = Revocations.read(directory)
        return cls(directory, server, client, client_for_callers, web, subject, begins, min(ends, authority_ends), revocations)

    @property
    def has_expired(self) -> bool:
        """Whether peers now reject the certificate."""
        return time.time() >= self.ends

    def expiry_warning(self) -> str:
        """Return a sentence if the certificate ends soon or has ended, and otherwise ""."""
        if self.ends - time.time() > min(_WARNING_S, (self.ends - self.begins) / 4):
            return ""
        return f"its certificate {'expired' if self.has_expired else 'expires'} on {time.strftime('%Y-%m-%d', time.gmtime(self.ends))}"

    def check_serves(self, host: str | None) -> None:
        """Raise CertificateError unless peers will accept the certificate as that of a server, at `host` if that is given."""
        file = self.directory / CERTIFICATE
        remedy = f"make one with `bloompy cert server {host or 'HOST'}`"
        if not self.subject.is_server:
            hint = f"{remedy}; with openssl, put OU={SERVER_UNIT} into its subject"
            raise CertificateError(f"{file} is the certificate of {self.subject}, but a server needs one of its own", hint=hint)
        client = self.client_for_callers if host is None else self.client
        try:
            _shake_hands(TlsSession(client, server_side=False, host=host), TlsSession(self.server, server_side=True))
        except ssl.SSLError as error:
            hint = f"{remedy}, and name all hosts and IP addresses by which others call it"
            raise CertificateError(f"peers would reject {file}: {reason_of(error)}", hint=hint) from None


def load_context(directory: Path, protocol: int) -> ssl.SSLContext:
    """Build a TLS 1.3 context that requires a certificate from the peer. Raise CertificateError if a file is missing or unusable."""
    if not is_directory(directory):
        raise CertificateError(f"{directory} is not a directory", hint=f"give one with {AUTHORITIES}, {CERTIFICATE} and {KEY}; {_MAKE_ONE}")
    for name in (AUTHORITIES, CERTIFICATE, KEY):
        if not is_regular_file(directory / name):
            raise CertificateError(f"{directory} has no file {name}", hint=f"it needs {AUTHORITIES}, {CERTIFICATE} and {KEY}; {_MAKE_ONE}")
        if not os.access(directory / name, os.R_OK):
            raise CertificateError(f"this user cannot read {directory / name}", hint="change its owner, or its permissions")

    # Without this callback, OpenSSL would prompt for the passphrase at the terminal.
    def no_passphrase() -> NoReturn:
        raise CertificateError(f"{directory / KEY} has a passphrase", hint="remove it with `openssl pkey`, and keep the file private")

    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_mode = ssl.CERT_REQUIRED
    # An authority in the file counts even if a root has signed it. So a cluster need not trust all that its company's root has signed.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if protocol == ssl.PROTOCOL_TLS_SERVER:
        context.num_tickets = 0  # without session resumption, each connection must show a certificate that is valid now
    try:
        context.load_verify_locations(directory / AUTHORITIES)
    except ssl.SSLError as error:
        message = f"{directory / AUTHORITIES} does not contain certificates in PEM format: {reason_of(error)}"
        raise CertificateError(message, hint="copy it from the authority again") from None
    try:
        context.load_cert_chain(directory / CERTIFICATE, directory / KEY, no_passphrase)
    except ssl.SSLError as error:
        message = f"{CERTIFICATE} and {KEY} in {directory} are not a certificate and its key in PEM format: {reason_of(error)}"
        raise CertificateError(message, hint=f"copy both again; {_MAKE_ONE}") from None
    return context


def _own_certificate(directory: Path, server: ssl.SSLContext) -> tuple[Subject, Any]:
    """Return the subject and the fields of this process's own certificate. Raise CertificateError if peers would reject it.

    `ssl` reveals a certificate only after a handshake, so the process shakes hands with itself in memory.
    """
    client = load_context(directory, ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname = False
    client.verify_mode = ssl.CERT_NONE  # a user's certificate need not be valid for the server role
    server_session = TlsSession(server, server_side=True)
    try:
        _shake_hands(TlsSession(client, server_side=False), server_session)
        certificate = server_session.session.getpeercert()
        return subject_of(certificate), certificate
    except ssl.SSLError as error:
        hint = f"it must be valid now, be from an authority in {AUTHORITIES}, and allow clientAuth; `bloompy cert` makes a new one"
        raise CertificateError(f"peers would reject {directory / CERTIFICATE}: {reason_of(error)}", hint=hint) from None
    except CertificateError as error:
        raise CertificateError(f"{directory / CERTIFICATE}: {error.message}", hint=error.hint) from None


def _shake_hands(client: TlsSession, server: TlsSession) -> None:
    """Run a TLS handshake between two sessions in memory. Raise SSLError if it fails."""
    client.decrypt(b"")
    while not (client.is_ready and server.is_ready):
        server.decrypt(client.take_output())
        client.decrypt(server.take_output())
