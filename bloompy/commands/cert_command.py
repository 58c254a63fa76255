"""The commands `bloompy cert …`, which create, inspect and revoke TLS certificates."""

from __future__ import annotations

from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

import click

from bloompy.base.file_errors import exists, is_directory
from bloompy.base.human_readable_text import printable
from bloompy.commands.command_base import CommandGroup
from bloompy.commands.existing_path import ExistingPath

if TYPE_CHECKING:  # This import needs the optional package cryptography.
    from bloompy.runtime.certificates.authority import Authority

_NEW_DIRECTORY = click.Path(file_okay=False, path_type=Path)
_DIRECTORY = ExistingPath(file_okay=False)
_DAYS = click.IntRange(1, 36_500)

_authority_option = click.option(
    "--authority", "authority_directory", type=_DIRECTORY, required=True, help="The directory of the authority that signs the certificate."
)
_out_option = click.option("--out", type=_NEW_DIRECTORY, required=True, help="The directory to create, which you then pass to --tls.")
_days_option = click.option("--days", type=_DAYS, default=730, show_default=True, help="How long the certificate is valid.")


@click.group(cls=CommandGroup)
def cert() -> None:
    """Create a certificate authority, and the server and user certificates that --tls needs."""


@cert.command()
@click.argument("directory", type=_NEW_DIRECTORY)
@click.option("--days", type=_DAYS, default=3650, show_default=True, help="How long the authority is valid.")
def authority(directory: Path, days: int) -> None:
    """Create a certificate authority in DIRECTORY.

    Keep this directory off the servers, because anyone who has it can act as any user.
    """
    _authority_class().create(directory, days)


@cert.command()
@click.argument("hosts", nargs=-1, required=True)
@_authority_option
@_out_option
@_days_option
def server(hosts: tuple[str, ...], authority_directory: Path, out: Path, days: int) -> None:
    """Create a certificate for the servers on one machine.

    HOSTS must list every name and IP address that clients use to reach the machine.

    \b
    bloompy cert server h1 10.0.0.1 --authority ca --out h1
    """
    _authority_class().load(authority_directory).issue_for_server(out, hosts, days)


@cert.command()
@click.argument("name")
@click.option(
    "--group", "groups", multiple=True, help="A group that the user belongs to. Members of supergroup have full access to all files."
)
@_authority_option
@_out_option
@_days_option
def user(name: str, groups: tuple[str, ...], authority_directory: Path, out: Path, days: int) -> None:
    """Create a certificate for the user NAME.

    Anyone who holds the certificate has that user's permissions.

    \b
    bloompy cert user ann --group staff --authority ca --out ann
    """
    _authority_class().load(authority_directory).issue_for_user(out, name, groups, days)


@cert.command()
@click.argument("certificate")
@click.option(
    "--by-name", is_flag=True, help="Treat CERTIFICATE as a user name, and revoke all certificates for that name, including future ones."
)
@_authority_option
def revoke(certificate: str, by_name: bool, authority_directory: Path) -> None:
    """Revoke a certificate.

    CERTIFICATE is a TLS directory or its cert.pem. Afterwards, copy the authority's revoked.txt to all servers.

    \b
    bloompy cert revoke ann --authority ca
    """
    _check_extra()
    from bloompy.runtime.certificates.tls_directory import add_revocation, read_certificates
    from bloompy.runtime.transports.encryption.revocations import REVOKED
    from bloompy.runtime.transports.tls import AUTHORITIES, CERTIFICATE

    authorities = read_certificates(authority_directory / AUTHORITIES)
    path = Path(certificate)
    if by_name:
        if not (certificate.strip() and certificate.isprintable()) or " #" in certificate:
            raise click.UsageError(f"the list cannot hold the name {certificate!r}: give the user's certificate, without --by-name")
        add_revocation(authority_directory, f"user {certificate.strip()}", "all certificates of this user")
    elif not exists(path):
        raise click.UsageError(f"there is no file or directory {certificate!r}: if that is the name of a user, add --by-name")
    else:
        revoked = read_certificates(path / CERTIFICATE if is_directory(path) else path)[0]
        if revoked in authorities or revoked.issuer not in [trusted.subject for trusted in authorities]:
            raise click.UsageError(f"{certificate} is not a user or a server of {authority_directory}: name the authority that signed it")
        add_revocation(authority_directory, f"serial {revoked.serial_number:X}", f"{revoked.subject.rfc4514_string()!r}")
    click.echo(printable(f"Now copy {authority_directory / REVOKED} into the TLS directory of each server. They need no restart."))


@cert.command()
@click.argument("directory", type=_DIRECTORY)
def show(directory: Path) -> None:
    """Show the subject and expiry date of a certificate.

    The command reads the certificate in DIRECTORY, and exits with status 1 if peers would reject it.
    """
    _check_extra()
    from cryptography import x509

    from bloompy.runtime.certificates.authority import AUTHORITY_KEY
    from bloompy.runtime.certificates.tls_directory import read_certificates
    from bloompy.runtime.transports.tls import AUTHORITIES, CERTIFICATE, TLS

    def write(label: str, text: str) -> None:
        click.echo(f"{label:<8} {printable(text)}")

    is_authority = exists(directory / AUTHORITY_KEY)
    for trusted in read_certificates(directory / AUTHORITIES):
        write("is" if is_authority else "trusts", f"{trusted.subject.rfc4514_string()}, until {trusted.not_valid_after_utc:%Y-%m-%d}")
    if is_authority:
        return
    certificate = read_certificates(directory / CERTIFICATE)[0]
    write("from", f"{certificate.issuer.rfc4514_string()}, until {certificate.not_valid_after_utc:%Y-%m-%d}")
    tls = TLS.from_directory(directory)
    assert tls.subject is not None
    write("server" if tls.subject.is_server else "user", tls.subject.name)
    if not tls.subject.is_server:
        write("groups", ", ".join(tls.subject.groups) or "none")
        return
    names = [
        name for extension in certificate.extensions if isinstance(extension.value, x509.SubjectAlternativeName) for name in extension.value
    ]
    write("hosts", ", ".join(str(name.value) for name in names) or "none")
    tls.check_serves()


def _authority_class() -> type[Authority]:
    """Import and return `Authority`, after checking that the package cryptography is installed."""
    _check_extra()
    from bloompy.runtime.certificates.authority import Authority

    return Authority


def _check_extra() -> None:
    if find_spec("cryptography") is None:
        how = "run `pip install '.[cert]'` in the folder of bloompy, or make the certificates with openssl"
        raise click.ClickException(f"`bloompy cert` needs the package cryptography: {how}")
