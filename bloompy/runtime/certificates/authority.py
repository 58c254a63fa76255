"""A certificate authority that issues TLS directories for servers and users. The authority itself is stored in a directory too.

A TLS directory has three files: the certificate of the authority, the certificate of its holder, and the holder's private key.
The subject of a certificate says who its holder is. A server is marked by a special value in the subject's field "organizational unit".
For a user, the field "common name" holds the user name, and there is one field "organization" for each of the user's groups.
"""

from __future__ import annotations

import ipaddress
import os
import secrets
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from attrs import field, frozen
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from bloompy.base.file_errors import read_file
from bloompy.errors import CertificateError, UsageError
from bloompy.runtime.certificates.tls_directory import create_directory, read_certificates
from bloompy.runtime.transports.certificate_subjects import SERVER_UNIT
from bloompy.runtime.transports.encryption.revocations import REVOKED, revocation_lines
from bloompy.runtime.transports.encryption.tls_files import AUTHORITIES, CERTIFICATE, KEY, TlsFiles

AUTHORITY_KEY = "ca-key.pem"
"""The file with the private key of an authority."""
AUTHORITY_DAYS = 3650
"""How long an authority is valid by default."""
CERTIFICATE_DAYS = 730
"""How long the certificate of a server or user is valid by default."""

_CLOCK_SKEW = timedelta(hours=1)
"""A certificate is backdated by this much, so that a machine whose clock is behind accepts it at once."""
_NAME_BYTES = 64
"""The longest name that X.509 allows."""
_PEM = serialization.Encoding.PEM


@frozen
class Authority:
    """An authority that can sign certificates.

    Anyone with its directory can impersonate any user or server, so keep the directory off the servers.

        from bloompy.runtime.certificates.authority import Authority

        authority = Authority.create("ca")
        authority.issue_for_server("h1", ["h1", "10.0.0.1"])
        authority.issue_for_user("ann", "ann", groups=["staff"])

    Attributes:
        certificate: the authority's own certificate.
        key: the private key with which the authority signs.
        directory: where the authority is stored. A new server gets a copy of the list of revoked certificates there.
    """

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey
    directory: Path | None = field(default=None, eq=False)

    @classmethod
    def create(cls, directory: str | os.PathLike[str], days: int = AUTHORITY_DAYS) -> Authority:
        """Create a new authority in a new directory.

        Raises:
            UsageError: the directory exists, and is not empty.
        """
        key = _new_key()
        # Peers find the issuer of a certificate by its name. A peer may trust two authorities at once, so each authority gets a different,
        # random name.
        name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"bloompy authority {secrets.token_hex(4)}")])
        builder = _certificate_builder(name, key, name, datetime.now(UTC) + timedelta(days=days))
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        builder = builder.add_extension(_key_usage(signs_certificates=True), critical=True)
        certificate = builder.sign(key, hashes.SHA256())
        create_directory(Path(directory), {AUTHORITIES: certificate.public_bytes(_PEM), AUTHORITY_KEY: _key_as_pem(key)})
        return cls(certificate, key, Path(directory))

    @classmethod
    def load(cls, directory: str | os.PathLike[str]) -> Authority:
        """Read the authority in a directory.

        Raises:
            CertificateError: the directory has no authority, or its files are damaged or do not match.
        """
        path = Path(directory) / AUTHORITY_KEY
        try:
            key = serialization.load_pem_private_key(read_file(path), None)
        except FileNotFoundError:
            hint = "name the directory that `bloompy cert authority` has made"
            raise CertificateError(f"{directory} has no {AUTHORITY_KEY}, so it is not an authority", hint=hint) from None
        except ValueError, TypeError:
            raise CertificateError(f"{path} is not a key in PEM format without a passphrase", hint="restore it from a backup") from None
        if not isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
            raise CertificateError(f"{path} is neither an elliptic-curve key nor an RSA key", hint="sign certificates with openssl")
        # The file may list several trusted authorities. Ours is the one that matches the key.
        for certificate in read_certificates(path.with_name(AUTHORITIES)):
            if certificate.public_key() == key.public_key():
                return cls(certificate, key, Path(directory))
        raise CertificateError(f"{path} is not the key of a certificate in {AUTHORITIES}", hint="restore both from a backup")

    def issue_for_server(self, directory: str | os.PathLike[str], hosts: Sequence[str], days: int = CERTIFICATE_DAYS) -> None:
        """Create a new TLS directory for the servers of one machine.

        Args:
            directory: the directory to create.
            hosts: all names and IP addresses that others use to connect to these servers.
            days: how long the certificate is valid. It never outlasts the authority.

        Raises:
            UsageError: a host is not a name or an IP address, or the directory is not empty.
        """
        if isinstance(hosts, str) or not hosts:
            raise UsageError(f"hosts={hosts!r}", hint='give a list of names and IP addresses, such as ["h1", "10.0.0.1"]')
        names = [_host_name(host) for host in hosts]
        # The common name is only a label, so it may be cut short. Peers check the host against the full `names`.
        subject = [(NameOID.ORGANIZATIONAL_UNIT_NAME, SERVER_UNIT), (NameOID.COMMON_NAME, str(names[0].value)[:_NAME_BYTES])]
        self._issue(Path(directory), subject, names, days)

    def issue_for_user(
        self, directory: str | os.PathLike[str], name: str, groups: Sequence[str] = (), days: int = CERTIFICATE_DAYS
    ) -> None:
        """Create a new TLS directory for a user.

        Args:
            directory: the directory to create.
            name: the user name. The holder of the certificate gets this user's permissions.
            groups: the groups to which the user belongs.
            days: how long the certificate is valid. It never outlasts the authority.

        Raises:
            UsageError: the name of the user or of a group is not allowed, or the directory is not empty.
        """
        for label in (name, *groups):
            has_valid_length = 0 < len(label.encode(errors="replace")) <= _NAME_BYTES
            if not (has_valid_length and label.isprintable()) or ":" in label or "," in label:
                hint = f'give printable text of at most {_NAME_BYTES} bytes, without ":" and ","'
                raise UsageError(f"a user or a group cannot be called {label!r:.80}", hint=hint)
        subject = [*((NameOID.ORGANIZATION_NAME, group) for group in groups), (NameOID.COMMON_NAME, name)]
        self._issue(Path(directory), subject, [], days)

    def _issue(
        self, directory: Path, subject: list[tuple[x509.ObjectIdentifier, str]], hosts: Sequence[x509.GeneralName], days: int
    ) -> None:
        """Generate a key, sign a certificate for it, and write both to a new TLS directory.

        `subject` lists the attributes of the holder's name. `hosts` has the names of a server, and is empty for a user.
        """
        now = datetime.now(UTC)
        authority_ends = self.certificate.not_valid_after_utc
        if authority_ends <= now:
            raise CertificateError(f"the authority expired on {authority_ends:%Y-%m-%d}", hint="make a new one: `bloompy cert authority`")
        key = _new_key()
        name = x509.Name([x509.NameAttribute(attribute, value) for attribute, value in subject])
        # Servers also connect to each other, so every certificate allows client authentication. Only a server's certificate also allows
        # server authentication.
        purposes = [ExtendedKeyUsageOID.CLIENT_AUTH, *([ExtendedKeyUsageOID.SERVER_AUTH] if hosts else [])]
        builder = _certificate_builder(name, key, self.certificate.subject, min(now + timedelta(days=days), authority_ends))
        builder = builder.add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        builder = builder.add_extension(_key_usage(signs_certificates=False), critical=True)
        builder = builder.add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
        builder = builder.add_extension(self._key_identifier(), critical=False)
        if hosts:
            builder = builder.add_extension(x509.SubjectAlternativeName(hosts), critical=False)
        files = {
            AUTHORITIES: self.certificate.public_bytes(_PEM),
            CERTIFICATE: builder.sign(self.key, hashes.SHA256()).public_bytes(_PEM),
            KEY: _key_as_pem(key),
        }
        if hosts and self.directory is not None and (revoked := revocation_lines(self.directory)):
            files[REVOKED] = "".join(f"{line}\n" for line in revoked).encode()
        # A certificate that is made to be expired, as for a test, cannot be tried.
        create_directory(directory, files, partial(_check_usable, shown=directory) if days > 0 else None)

    def _key_identifier(self) -> x509.AuthorityKeyIdentifier:
        """Return the number by which peers find this authority. Other tools derive it from the key in other ways, so we copy it."""
        try:
            own = self.certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
        except x509.ExtensionNotFound:
            return x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())
        return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(own)


def _check_usable(draft: Path, shown: Path) -> None:
    """Raise CertificateError if peers would reject a new directory. A company's authority may be limited to some names or purposes."""
    try:
        files = TlsFiles.load(draft)
        if files.subject.is_server:
            files.check_serves(None)
    except CertificateError as error:
        hint = "use an authority that may sign for these names, for servers and clients; or make one with `bloompy cert authority`"
        raise CertificateError(f"this authority cannot issue that: {error.message.replace(str(draft), str(shown))}", hint=hint) from None


def _new_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def _key_as_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


def _certificate_builder(
    subject: x509.Name, key: ec.EllipticCurvePrivateKey, issuer: x509.Name, expires: datetime
) -> x509.CertificateBuilder:
    """Begin a certificate for the public half of `key`, with the fields that authorities, servers and users all need."""
    builder = x509.CertificateBuilder(
        issuer_name=issuer,
        subject_name=subject,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=datetime.now(UTC) - _CLOCK_SKEW,
        not_valid_after=expires,
    )
    return builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    """Return what a key may do: an authority's key signs certificates and revocation lists, and any other key signs handshakes."""
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _host_name(host: str) -> x509.DNSName | x509.IPAddress:
    """Return a host name or an IP address in the form that a certificate lists. Raise UsageError if `host` is neither."""
    try:
        return x509.IPAddress(ipaddress.ip_address(host.strip("[]")))
    except ValueError:
        pass
    try:
        name = host.encode("idna").decode()
    except UnicodeError:
        name = ""
    if not name or not all(character.isalnum() or character in "-._*" for character in name):
        raise UsageError(f"{host!r:.80} is neither a host name nor an IP address", hint="give the host without its port")
    return x509.DNSName(name)
