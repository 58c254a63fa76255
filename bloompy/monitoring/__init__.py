"""Metrics and health checks of a running node.

Begin with `monitor.py`, which serves it over HTTP; `metrics.py` has its form, `nodes.py` what every node counts. Systems add their own
metrics and say themselves whether they are well (`health.py`): nothing here knows them.
"""

from bloompy.engine.explain.counts import RuleCount
from bloompy.monitoring.counting import counts
from bloompy.monitoring.health import Health
from bloompy.monitoring.metrics import Metric, counter, gauge
from bloompy.monitoring.monitor import Monitor

__all__ = ["Health", "Metric", "Monitor", "RuleCount", "counter", "counts", "gauge"]
