"""Clients in a simulation that send random operations to your nodes, and record them for a history checker.

This module only exports. The code is in `bloompy/search/random_clients.py`.
"""

from bloompy.search.random_clients import Ask, Asking, Clients, Draw, Refused

__all__ = ["Ask", "Asking", "Clients", "Draw", "Refused"]
