"""Each protocol works with the previous release in both directions, however the connection is protected. The key keeps its format."""

from __future__ import annotations

import json
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from bloompy.runtime.transports.encryption.secret_tls import SecretTlsSession
from tests.compat.releases import ROOT, previous_sources, python_for, running
from tests.runtime.certificates.issuing import Certificates

SECRET = "a secret of the tests"
OLD_SECRET = "the old secret of the tests"
NEW_SECRET = "the new secret of the tests"
WITH_PSK = {"knows_owners": False}
WITHOUT_PSK = {"knows_owners": False, "has_psk": False}


def cases(certificate):
    """Return the settings of the previous release and of ours, by the name of each case."""
    return {
        "nothing": ({}, {}),
        "a secret": ({"secret": SECRET}, {"secret": SECRET}),
        "a rotation": ({"secret": [OLD_SECRET, NEW_SECRET]}, {"secret": NEW_SECRET}),
        "certificates": ({"tls": certificate}, {"tls": certificate}),
        "a secret and certificates": ({"secret": SECRET, "tls": certificate}, {"secret": SECRET, "tls": certificate}),
        "the account's secret": (WITH_PSK, WITH_PSK),
        "the account's secret only there, as in a sandbox": (WITH_PSK, {}),
        "the account's secret, and no pre-shared keys there": (WITHOUT_PSK, WITH_PSK),
        "the account's secret, and no pre-shared keys here": (WITH_PSK, WITHOUT_PSK),
    }


def exchange(peers, messages):
    """Send each peer its message, and return their answers."""
    for peer, message in zip(peers, messages, strict=True):
        print(json.dumps(message), file=peer.stdin, flush=True)
    return [json.loads(peer.stdout.readline()) for peer in peers]


@pytest.mark.slow
def test_each_release_serves_the_other(tmp_path_factory, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with ExitStack() as stack:
        peers = []
        for sources in (previous_sources(tmp_path_factory), ROOT):
            command = [python_for(sources), Path(__file__).with_name("secured_peer.py")]
            peers.append(stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, **running(sources))))
            stack.callback(peers[-1].kill)
        for name, settings in cases(str(Certificates(tmp_path).server())).items():
            print(name)
            protocols = ["messages", "chunks", "calls"] + ["map output"] * bool(settings[0].keys() & {"secret", "tls"})
            places = exchange(peers, settings)
            assert exchange(peers, reversed(places)) == [dict.fromkeys(protocols, True)] * 2
            for peer in peers:
                print(file=peer.stdin, flush=True)


def test_the_key_and_its_identity_are_those_of_0_8_0():
    keys = SecretTlsSession([b"s"], b"binding", server_side=True)._keys
    assert {identity: key.hex() for identity, key in keys.items()} == {
        "3e88b411c2c7d563": "d339b0c35c0ec55eb4e01eb8e688948cd498c07f7d5bfb96d58ef15b4b9da8fc"
    }
