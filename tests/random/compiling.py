"""Makes a class of the text of a random program."""

from __future__ import annotations

import warnings

from bloompy import Bloom, exec_source


def compiled(text: str) -> type[Bloom]:
    """Return the class P of a random program, or raise BloomError if bloompy rejects it."""
    with warnings.catch_warnings():
        # The generators write every form that is allowed, also those that a person would hardly mean. bloompy rightly warns of them.
        warnings.simplefilter("ignore", SyntaxWarning)
        program: type[Bloom] = exec_source(text, name="<random program>")["P"]
    return program
