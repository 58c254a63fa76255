"""Makes a class of the text of a random program."""

from __future__ import annotations

import warnings

from bloompy import Bloom, exec_source
from bloompy.program.abstract_modules import check_modules_are_implemented
from tests.misleading import misleading_rules_accepted


def compiled(text: str) -> type[Bloom]:
    """Return the class P of a random program, or raise BloomError if bloompy rejects it."""
    with warnings.catch_warnings(), misleading_rules_accepted():
        # The generators write every form that is allowed, also those that a person would hardly mean.
        warnings.simplefilter("ignore", SyntaxWarning)
        program: type[Bloom] = exec_source(text, name="<random program>")["P"]
        check_modules_are_implemented(program)  # A module may happen to have no rules. Instances don't repeat this check.
    return program
