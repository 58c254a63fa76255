"""Signs jobs, and checks them when they are submitted.

The JobTracker verifies the signature and reads some settings, but never loads the code.

A signature is an HMAC over the code and the settings. While its secret is being rotated, a cluster has two secrets, and a signature can
hold two HMACs.
"""

from __future__ import annotations

import hashlib
import hmac
import sys

import msgspec

from bloompy.base.withheld import UNKNOWN_BYTES, Withheld
from bloompy_mr.credentials import ClusterSecret, secrets_in, tls_in

PYTHON = "{}.{}".format(*sys.version_info)
HMAC_BYTES = 32


class SchedulingSettings(msgspec.Struct, frozen=True):
    """The fields of `jobfile.JobSettings` that the JobTracker needs to schedule a job and to identify its owner."""

    splits: tuple[msgspec.Raw, ...]
    output: str
    reduces: int
    early: tuple[int, ...] = ()
    run: str = ""
    fills: tuple[str, ...] = ()
    python: str = ""
    user: str = ""
    groups: tuple[str, ...] | None = None
    signed_at: float | None = None


def terms_of(settings: bytes) -> SchedulingSettings:
    """Decode the scheduling fields from a job's settings. The caller must have verified their signature."""
    return msgspec.json.decode(settings, type=SchedulingSettings)


class _SpeculationSettings(msgspec.Struct, frozen=True):
    """The fields of `jobfile.JobSettings` that say whether tasks may run twice. Only the jobs of an executor have a session."""

    session: str = ""
    speculate: bool = False


def runs_once(settings: bytes) -> bool:
    """Return whether a task of this job may run again only after a failure. No commit can discard the effects of an executor's call."""
    try:
        terms = msgspec.json.decode(settings, type=_SpeculationSettings)
    except msgspec.DecodeError, RecursionError:  # The tasks of this job fail with the same error.
        return False
    return bool(terms.session) and not terms.speculate


def sign(secret: ClusterSecret, code: bytes, settings: bytes) -> bytes:
    """Return the concatenated HMACs of a job, one for each secret. Without a secret this is only a checksum; TLS identifies the sender."""
    return b"".join(_hmac(key, code, settings) for key in secrets_in(secret) or (b"",))


def is_signed(secret: ClusterSecret, code: bytes, settings: bytes, signature: bytes) -> bool:
    """Return whether these bytes were signed with one of the secrets. A cluster with TLS and no secret accepts any signature."""
    if not secrets_in(secret) and tls_in(secret) is not None:
        return True
    return _has_hmac(secrets_in(secret) or (b"",), code, settings, signature)


def is_forged(secret: bytes, code: bytes, settings: bytes, signature: bytes, second_secret: bytes = b"") -> bool:
    """Return whether the JobTracker must reject a signature.

    When a recorded run is replayed, the secret is a `Withheld` placeholder. The recording has only hashes of the secret and the code, so
    the signature cannot be checked. A replay runs no jobs, so it accepts every signature.
    """
    secrets = (secret, second_secret) if second_secret else (secret,)
    return not isinstance(secret, Withheld) and not _has_hmac(secrets, code, settings, signature)


def countersigned(secret: bytes, second_secret: bytes, code: bytes, settings: bytes, signature: bytes) -> bytes:
    """Take a signature made with either secret, and return one made with both.

    Return the signature unchanged if it is invalid, or during a replay.
    """
    if isinstance(secret, Withheld) or is_forged(secret, code, settings, signature, second_secret):
        return signature
    return _hmac(secret, code, settings) + _hmac(second_secret, code, settings)


def jobtracker_signature(secret: bytes, second_secret: bytes, code: bytes, settings: bytes) -> bytes:
    """Return a signature made with the JobTracker's secrets. A replay lacks them, and signs nothing."""
    if isinstance(secret, Withheld):
        return UNKNOWN_BYTES
    secrets = (secret, second_secret) if second_secret else (secret,)
    return b"".join(_hmac(key, code, settings) for key in secrets)


def _hmac(secret: bytes, code: bytes, settings: bytes) -> bytes:
    """Return the HMAC-SHA256 of code and settings.

    Their lengths are signed too, so that an attacker cannot shift the boundary between the two.
    """
    mac = hmac.new(secret, b"bloompy_mr job\0", hashlib.sha256)
    for part in (code, settings):
        mac.update(len(part).to_bytes(8, "big"))
        mac.update(part)
    return mac.digest()


def _has_hmac(secrets: tuple[bytes, ...], code: bytes, settings: bytes, signature: bytes) -> bool:
    """Return whether a signature has an HMAC that matches one of the secrets. A signature holds at most two HMACs."""
    received_macs = signature[:HMAC_BYTES], signature[HMAC_BYTES:]
    expected_macs = (_hmac(secret, code, settings) for secret in secrets)
    return any(hmac.compare_digest(expected, received) for expected in expected_macs for received in received_macs)


def refusal(forged: bool, settings: bytes, maps: int, reduces: int, hosts: tuple[tuple[str, ...], ...]) -> str:
    """Return why the JobTracker rejects a submission, or "" if it accepts it. The settings are decoded only if they are signed."""
    if forged:
        return "the job is not signed with this cluster's secret"
    signed = terms_of(settings)
    if (len(signed.splits), signed.reduces, len(hosts)) != (maps, reduces, maps):
        return "the numbers of tasks do not match the signed settings"
    return python_mismatch(signed.python, "this JobTracker")


def python_mismatch(version: str, here: str) -> str:
    """Return an error message if `version` is not this process's Python version, and "" otherwise.

    `here` is how the message refers to this process.

    The job's functions were compiled for `version`. Bytecode from another version of Python would crash the process without any message.
    """
    if version in ("", PYTHON):
        return ""
    return f"its functions are compiled for Python {version}, but {here} runs Python {PYTHON}: use the same version for both"
