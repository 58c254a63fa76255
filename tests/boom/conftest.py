"""Fixtures for the tests of the small stack."""

from tests.fs.conftest import plain_sim as plain_sim
