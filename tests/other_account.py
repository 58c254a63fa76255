"""What tests need to act as a second account of this machine."""

import os
import sys

import pytest

NOBODY = 65534
"""The user id of the account `nobody`."""

needs_other_account = pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="acting as another account needs root, on Linux")
