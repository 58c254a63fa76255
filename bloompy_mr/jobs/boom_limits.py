"""Says which jobs `BoomJobTracker` rejects, and words its refusals."""

from __future__ import annotations

from typing import Any

import msgspec

from bloompy_mr.jobs.job_signing import is_forged, refusal

_UNSERVED_SETTINGS = {
    "early": ("partial results", "JobTracker"),
    "values": ("job values", "ExtensibleJobTracker"),
    "late_input": ("jobs that wait for their input", "ExtensibleJobTracker"),
}
"""The fields of `JobSettings` that the small JobTracker would ignore, each with its feature and the server that has it."""


def lacks(feature: str, full_server: str = "JobTracker") -> str:
    """Return the line that refuses a feature."""
    return f"BoomJobTracker has no {feature}: use the full server, bloompy_mr.{full_server}"


def objection_to(submit: Any, secret: bytes) -> str:
    """Return why the small JobTracker cannot run the job in a `submit` message, or "" if it can."""
    forged = is_forged(secret, submit.code, submit.settings, submit.signature)
    if error := refusal(forged, submit.settings, submit.maps, submit.reduces, submit.hosts):
        return error
    fields = msgspec.json.decode(submit.settings)
    return next((lacks(feature, server) for name, (feature, server) in _UNSERVED_SETTINGS.items() if fields.get(name)), "")
