"""Defaults of clients, for modules that need them without loading the transports."""

QUIET_S = 1.0
"""By default, a client logs a warning after this many seconds without an answer."""
