"""What a JobTracker reads of a job: its signature and a part of its settings, never its code."""

from __future__ import annotations

import hashlib
import hmac
import sys

import msgspec

from bloompy.base.withheld import Withheld

PYTHON = "{}.{}".format(*sys.version_info)


class Terms(msgspec.Struct, frozen=True):
    """Of the settings of a job (`jobfile.Settings`) what its tasks are scheduled by."""

    splits: tuple[msgspec.Raw, ...]
    output: str
    reduces: int
    early: tuple[int, ...] = ()
    run: str = ""
    fills: tuple[str, ...] = ()
    python: str = ""


def terms_of(settings: bytes) -> Terms:
    """Those of settings whose signature was found right."""
    return msgspec.json.decode(settings, type=Terms)


def sign(secret: bytes, code: bytes, settings: bytes) -> bytes:
    """HMAC-SHA256 over both parts, with their lengths so that bytes cannot move from one to the other."""
    made = hmac.new(secret, b"bloompy_mr job\0", hashlib.sha256)
    for part in (code, settings):
        made.update(len(part).to_bytes(8, "big"))
        made.update(part)
    return made.digest()


def is_signed(secret: bytes, code: bytes, settings: bytes, signature: bytes) -> bool:
    """Whether somebody with the secret signed exactly these bytes."""
    return hmac.compare_digest(sign(secret, code, settings), signature)


def is_forged(secret: bytes, code: bytes, settings: bytes, signature: bytes) -> bool:
    """Whether a JobTracker rejects a signature. A replay has only hashes of the secret and the code, runs no job, and rejects none."""
    return not isinstance(secret, Withheld) and not is_signed(secret, code, settings, signature)


def refusal(forged: bool, settings: bytes, maps: int, reduces: int, hosts: tuple[tuple[str, ...], ...]) -> str:
    """Why a JobTracker does not take a submission; "" if it does. It reads the settings only if they are signed."""
    if forged:
        return "the job is not signed with this cluster's secret"
    found = terms_of(settings)
    if (len(found.splits), found.reduces, len(hosts)) != (maps, reduces, maps):
        return "the numbers of tasks do not match the signed settings"
    return other_python(found.python, "this JobTracker")


def other_python(version: str, here: str) -> str:
    """Why functions that were compiled for a version of Python cannot run here; "" if they can.

    The bytecode of another version would end the process without a word.
    """
    if version in ("", PYTHON):
        return ""
    return f"its functions are compiled for Python {version}, but {here} runs Python {PYTHON}: use the same version for both"
