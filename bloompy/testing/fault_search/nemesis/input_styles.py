"""Varies how the runs of a `model` test give their inputs. A test of a `sim` never asks for these decisions, so they don't affect it.

`bloompy/testing/playing/workload.py` carries them out.
"""

from __future__ import annotations

from random import Random

from bloompy.sim.schedule import DecisionLog

_OMITTING_CHANCE = 0.2
"""The chance that a run leaves out inputs. A bug that needs a missing input shows in many such runs, but all other bugs in hardly any."""

_OMITTED_SHARES = (0.1, 0.3, 0.5)

_STREAM_CHANCE = 0.75
"""The chance that a run gives the inputs with a `when` as streams. Otherwise they are due at fixed times, like all other inputs."""

_SHORTEST_PACE_S = 0.002
_LONGEST_PACE_S = 0.2
"""A stream may be about as fast as the network, or so slow that the protocol comes to rest between its inputs."""

_WORK_SEEDS = 2**20


def prescribe_input_style(decisions: DecisionLog, seed: int, *, may_omit: bool) -> None:
    """Choose whether the run with this seed leaves out inputs, the pace of its streams, and the seed of its generated work."""
    random = Random(f"{seed} input style")
    share = random.choice(_OMITTED_SHARES)
    decisions.prescribe("inputs", ("optional",), share if random.random() < _OMITTING_CHANCE and may_omit else None)
    pace_s = _SHORTEST_PACE_S * (_LONGEST_PACE_S / _SHORTEST_PACE_S) ** random.random()
    decisions.prescribe("inputs", ("pace",), round(pace_s, 3) if random.random() < _STREAM_CHANCE else None)
    decisions.prescribe("play", ("work",), 1 + int(random.random() * _WORK_SEEDS))
