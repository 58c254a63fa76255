"""Defines each isolation level by the anomalies that it forbids (Adya 1999; Kingsbury and Alvaro 2020).

This module only exports. The code is in `bloompy/histories/transactions/levels.py`.
"""

from bloompy.histories.transactions.levels import LEVELS

__all__ = ["LEVELS"]
