"""A strategy of Hypothesis for texts of any characters."""

from functools import partial

from hypothesis import strategies as st

any_text = partial(st.text, st.characters(exclude_categories=["Cs"]))
"""Use this instead of `st.text` without an alphabet. Both draw all characters that UTF-8 can encode, which is all but the surrogates.

Hypothesis would find that out by encoding each character. In a new clone, this takes two seconds.
"""
