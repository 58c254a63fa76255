"""The order by which a JobTracker lets a TaskTracker list the *late input* of a job: one that other jobs were still writing.

Such a job arrives with a description of its input, and with one split that no worker runs. The JobTracker touches no files, so a
TaskTracker lists them. The JobTracker then puts the splits into the job's settings, and signs the job again.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import msgspec

from bloompy_mr.jobs.job_signing import is_forged, jobtracker_signature

LISTING_ORDER = (
    "@tracker: str, jobid: int, nonce: str, number: int -> "
    "slots: int, running: tuple[int, ...], settings: bytes, signature: bytes = private"
)
LISTING = "jobid: int, nonce: str, number: int -> splits: bytes, hosts: tuple[tuple[str, ...], ...], error: str"
LISTING_REPLY = f"@jobtracker: str, tracker: str, {LISTING}"
LISTING_CODE = b"\0listing"
"""An order is signed with this in place of the code. No pickle begins like it, so an order cannot pass for a job."""
STARTED_UNLISTED = "it reads the output of another job, but a JobTracker without your class has started it too early; submit it again"


class LateInput(msgspec.Struct, frozen=True):
    """The field `late_input` of `jobfile.JobSettings`.

    Attributes:
        writers: the number and the output directory of each job that was still writing some of the input.
        unlisted: the `JobInput` as JSON data, or None once the settings have the real splits.
        code_bytes: the size of the job's code, which shares a message with the splits.
    """

    writers: tuple[tuple[int, str], ...]
    unlisted: dict[str, Any] | None = None
    code_bytes: int = 0


class _ListingSettings(msgspec.Struct, frozen=True):
    """The fields of `jobfile.JobSettings` that say what a job reads, and as which user."""

    late_input: LateInput | None = None
    nonce: str = ""
    user: str = ""
    groups: tuple[str, ...] | None = None


class LateTerms(NamedTuple):
    """What the rules know about a job with late input.

    Attributes:
        writers: as in `LateInput`.
        certified_user: the user in the submitter's certificate, or "" if the submitter may see all jobs.
        nonce: tells this job from one that had its number at a JobTracker without a store.
        order: the settings that an order carries, or b"" if the input is listed.
    """

    writers: tuple[tuple[int, str], ...]
    certified_user: str
    nonce: str
    order: bytes


def late_terms(settings: bytes) -> list[LateTerms]:
    """Return one item if these are the settings of a job with late input, and none otherwise."""
    try:
        needed = msgspec.json.decode(settings, type=_ListingSettings)
    except msgspec.DecodeError, RecursionError:  # The tasks of this job fail with the same error.
        return []
    if needed.late_input is None:
        return []
    order = msgspec.json.encode({"splits": (), "output": "", "reduces": 0, **msgspec.structs.asdict(needed)})
    certified_user = "" if needed.groups is None else needed.user
    return [LateTerms(needed.late_input.writers, certified_user, needed.nonce, order if needed.late_input.unlisted else b"")]


def with_splits(settings: bytes, splits: bytes) -> bytes:
    """Return the settings of a job whose late input has these encoded splits."""
    fields: dict[str, Any] = msgspec.json.decode(settings, type=dict[str, msgspec.Raw])
    writers = msgspec.json.decode(fields["late_input"], type=LateInput).writers
    return msgspec.json.encode(fields | {"splits": msgspec.Raw(splits), "late_input": LateInput(writers)})


def signed_again(secret: bytes, second_secret: bytes, code: bytes, settings: bytes, signature: bytes, new_settings: bytes) -> bytes:
    """Return the signature of a job with new settings. A stored job whose secret has been withdrawn does not become valid again."""
    if is_forged(secret, code, settings, signature, second_secret):
        return signature
    return jobtracker_signature(secret, second_secret, code, new_settings)
