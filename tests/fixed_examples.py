"""A plugin of pytest that lets Hypothesis draw the same examples in every run, unless the long form asks for fresh ones."""

from __future__ import annotations

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis.internal import conjecture

settings.register_profile(
    "bloompy",
    max_examples=40,
    derandomize=True,  # A rare example can take minutes.
    deadline=None,  # The machine may be busy.
    suppress_health_check=[HealthCheck.too_slow],
    phases=set(Phase) - {Phase.explain},  # It traces every line, which takes most of the time of tests that find a counterexample.
)
settings.load_profile("bloompy")


def pytest_configure(config: pytest.Config) -> None:
    """With fixed seeds, keep Hypothesis from mixing the literals of all imported modules into its examples.

    Otherwise a test's examples would depend on the tests that its process has run before. The long form keeps the literals.
    Hypothesis has no setting for this, so we patch a private function, which a later release may drop.
    """
    providers = getattr(conjecture, "providers", None)
    has_fresh_seeds = config.getoption("--seeds") or config.getoption("--turn", None)
    if not has_fresh_seeds and hasattr(providers, "is_local_module_file"):
        patch = pytest.MonkeyPatch()
        patch.setattr(providers, "is_local_module_file", lambda path: False)
        config.add_cleanup(patch.undo)
