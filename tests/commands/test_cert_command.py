"""`bloompy cert`, and the options by which commands prove who they are."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from bloompy.commands.commands import main
from bloompy.commands.serving.launchers import wait_for
from bloompy_paxos import LocalCluster


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(words, status=0):
        result = CliRunner().invoke(main, words.split())
        assert result.exit_code == status, (result.output, result.exception)
        assert status == 0 or isinstance(result.exception, SystemExit)
        return result.output

    run("cert authority ca")
    return run


def files_in(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.slow
def test_certificates_say_what_was_asked_for_and_are_private(run, tmp_path):
    run("cert server h1 10.0.0.1 ::1 --authority ca --out h1")
    run("cert user ann --group staff --group dev --authority ca --out users/ann")
    assert "server   h1\nhosts    h1, 10.0.0.1, ::1\n" in run("cert show h1")
    assert "user     ann\ngroups   staff, dev\n" in run("cert show users/ann")
    assert run("cert show ca").startswith("is       CN=bloompy authority")
    assert not [path for path in tmp_path.rglob("*") if path.stat().st_mode & 0o077]


@pytest.mark.parametrize(("words", "said"), [
    ("authority ca", "keys are never overwritten"),
    ("user ann --authority ca --out ca", "keys are never overwritten"),
    ("server h1:4001 --authority ca --out h1", "without its port"),
    ("user a:b --authority ca --out ab", "cannot be called 'a:b'"),
    ("user ann --authority . --out ann", "is not an authority"),
    ("show .", "has no file ca.pem"),
])
def test_a_rejected_command_says_why_and_changes_nothing(run, tmp_path, words, said):
    before = files_in(tmp_path)
    assert said in run(f"cert {words}", status=1)
    assert files_in(tmp_path) == before


@pytest.mark.slow
@pytest.mark.parametrize("option", ["--secret-file", "--secret a-secret-of-the-tests --second-secret-file", "--secret a-secret-of-the-tests --web 127.0.0.1:0 --web-secret-file"])
@pytest.mark.parametrize("content", [b"", b" \r\n", b"\xef\xbb\xbf\n"])
def test_an_empty_secret_file_is_an_error(run, tmp_path, option, content):
    (tmp_path / "secret").write_bytes(content)
    said = run(f"paxos serve r --listen 127.0.0.1:1 --members 127.0.0.1:1 {option} secret", status=2)
    assert "the secret file secret is empty" in said


@pytest.mark.slow
def test_users_of_a_store_use_its_keys_and_servers_change_its_members(run, tmp_path):
    run("cert server 127.0.0.1 --authority ca --out server")
    run("cert user ann --authority ca --out ann")
    with LocalCluster(3, tls="server") as cluster:
        at = f"paxos --replicas {','.join(cluster.addresses)}"
        run(f"{at} --tls ann put greeting hello")
        assert run(f"{at} get greeting --tls ann") == "hello\n"
        # On a busy machine, a replica may answer too late for one `status`.
        wait_for(lambda: CliRunner().invoke(main, f"{at} --tls ann status".split()).exit_code == 0, "a status with a leader")
        assert "the user 'ann' may not remove members" in run(f"{at} --tls ann members remove {cluster.addresses[0]}", status=1)
        assert "this node requires TLS" in run(f"{at} get greeting", status=1)
        run(f"{at} --tls server members remove {cluster.addresses[0]}")
