"""Stages: functions from programs to programs, named when a class is made.

    class Traced(Routes, stages=[traced]): "Routes, counted."

A stage is given all that a class says, as data (`bloompy.ir.nodes.Program`), and returns the program that runs in its place. It may add
rules and collections, and drop and rewrite rules. Begin with `applying`, the way of a program through its stages; `places` makes messages
of rules over several nodes. Nothing here runs a program.
"""

from bloompy.stages.applying import Stage
from bloompy.stages.calling import calling
from bloompy.stages.declaring import declared
from bloompy.stages.making import staged, until_same
from bloompy.stages.stating import stated
from bloompy.stages.tracing import traced

__all__ = ["Stage", "calling", "declared", "staged", "stated", "traced", "until_same"]
