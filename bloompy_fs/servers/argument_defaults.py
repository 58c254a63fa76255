"""Defaults of arguments that give way to the default in a user's class. Their type tells them from an equal value that a caller gave."""


class DefaultSeconds(float):
    """A time that the caller has left out."""


class DefaultText(str):
    """A text that the caller has left out."""
