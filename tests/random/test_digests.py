"""A run is a function of its inputs, in any process: whatever the seed of Python's hashes, orders included.

Many of them; one is in `tests/language/meaning/test_manual_ticks.py`.
"""

from __future__ import annotations

import json

import pytest

from tests.hash_seeds import printed_with_hash_seed

pytestmark = pytest.mark.slow


def outputs_under_two_hash_seeds(module, *arguments):
    code = f"import runpy; runpy.run_module({module!r}, run_name='__main__', alter_sys=True)"
    return [printed_with_hash_seed(seed, code, *arguments) for seed in (1, 2)]


def test_traces_tokens_checksums_and_reports_with_classes_do_not_depend_on_hash_seeds():
    one, other = map(json.loads, outputs_under_two_hash_seeds("tests.random.class_reports"))
    for annotation, texts in one.items():
        assert texts == other[annotation], annotation


@pytest.mark.parametrize(
    "family",
    [
        pytest.param("all", marks=pytest.mark.campaign(size=12)),
        pytest.param("views", marks=pytest.mark.campaign(size=6)),
        pytest.param("programs", marks=pytest.mark.campaign(size=6)),
        pytest.param("existence", marks=pytest.mark.campaign(size=4)),
        pytest.param("classes", marks=pytest.mark.campaign(size=10)),
    ],
)
def test_a_run_does_not_depend_on_hash_seeds(family, seeds):
    one, other = outputs_under_two_hash_seeds("tests.random.digests", str(seeds.first), str(seeds.size), family)
    assert one.splitlines() == other.splitlines()
    if seeds.are_fixed:
        assert len(one.splitlines()) > 0.7 * seeds.size
