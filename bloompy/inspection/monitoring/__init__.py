"""Metrics and health checks of a running node.

- `http_endpoints.py` serves both over HTTP. Begin there.
- `metrics.py` defines and checks metrics, which prometheus-client then writes as text.
- `node_metrics.py` and `process_metrics.py` list the metrics that every node has.
- `hang_diagnosis.py` finds out why a node hangs, and `hang_responder.py` answers HTTP requests while a server's event loop hangs.

This package is independent of any particular system. Each system passes in its own metrics and its own health check, which
returns a `Health`.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bloompy.engine.explain.derived_row_counts import RuleCount
    from bloompy.inspection.monitoring.http_endpoints import Monitor
    from bloompy.inspection.monitoring.metrics import Metric, counter, gauge
    from bloompy.inspection.monitoring.rows_per_rule import counts
    from bloompy.runtime.observing.health import Health
else:
    from bloompy.base.lazy_imports import lazy_exports

    # Every server imports `runtime/observing/health.py` or `metrics.py`, but only a server with an HTTP port needs the rest.
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "bloompy.engine.explain.derived_row_counts": ["RuleCount"],
            "bloompy.runtime.observing.health": ["Health"],
            "bloompy.inspection.monitoring.http_endpoints": ["Monitor"],
            "bloompy.inspection.monitoring.metrics": ["Metric", "counter", "gauge"],
            "bloompy.inspection.monitoring.rows_per_rule": ["counts"],
        },
        with_submodules=True,
    )

__all__ = ["Health", "Metric", "Monitor", "RuleCount", "counter", "counts", "gauge"]
