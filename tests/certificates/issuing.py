"""TLS directories for tests."""

from __future__ import annotations

from pathlib import Path

from bloompy.certificates.authority import Authority


class Certificates:
    """An authority in a directory, which makes each TLS directory when a test first asks for it."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.authority = Authority.create(directory / "authority")
        self.pem = (directory / "authority" / "ca.pem").read_bytes()

    def server(self, *hosts: str) -> Path:
        hosts = hosts or ("127.0.0.1", "localhost")
        path = self.directory / f"server-{'-'.join(hosts)}"
        if not path.exists():
            self.authority.issue_for_server(path, hosts)
        return path

    def user(self, name: str, *groups: str) -> Path:
        path = self.directory / "-".join(("user", name, *groups))
        if not path.exists():
            self.authority.issue_for_user(path, name, groups)
        return path


def trust(directory: Path, *authorities: Certificates) -> Path:
    """Let a TLS directory trust exactly these authorities."""
    (directory / "ca.pem").write_bytes(b"".join(one.pem for one in authorities))
    return directory
