"""Prometheus can read every scrape, whatever a user's metrics have, and whoever else is connected."""

from __future__ import annotations

import math
import shutil
import subprocess
from contextlib import ExitStack, closing
from decimal import Decimal
from fractions import Fraction
from http import HTTPStatus
from http.client import HTTPConnection
from random import Random
from urllib.request import urlopen

import pytest
from prometheus_client import parser

from bloompy import Node
from bloompy.errors import UsageError
from bloompy.inspection.monitoring import Monitor, gauge
from bloompy.inspection.monitoring.metrics import Metric, exposition, summary
from bloompy.runtime.web import server as web_server
from tests.groups.shop import Shop

NUMBERS = [True, False, 0, -1.5, 1e300, 10**400, math.inf, -math.inf, math.nan, Decimal("1E+3"), Fraction(1, 4), HTTPStatus.OK]
TEXTS = ["", "1", 1, None, 'a"b', "a\\", "a\nb", "a\rb", "ü", "\udcff", b"x", "} 1", " #"]
NAMES = ["a", "b", "c", "d", "a_count", "a_sum", "not a name"]


def random_scrape(seed):
    random = Random(seed)

    def sample():
        labels = {name: random.choice(TEXTS) for name in random.sample(["x", "y", "z", "w", "v", "__name__"], random.randrange(3))}
        return "", labels, random.choice([*NUMBERS, None, "many"])

    metrics = [Metric(random.choice(NAMES), "gauge", random.choice(TEXTS), (sample(), sample())) for _ in range(8)]
    metrics += [summary("a", "A summary.", 1, random.choice(NUMBERS)), None, gauge("good", "It must stay.", 1)]
    random.shuffle(metrics)
    return exposition(metrics, lambda error: None).encode()


@pytest.mark.slow
@pytest.mark.campaign(size=200)
def test_the_python_parser_of_prometheus_reads_every_scrape(seeds):
    for seed in seeds:
        families = parser.text_string_to_metric_families(random_scrape(seed).decode())
        series = [(sample.name, *sorted(sample.labels.items())) for family in families for sample in family.samples]
        assert ("good",) in series
        assert len(set(series)) == len(series)


@pytest.mark.foreign
@pytest.mark.skipif(not shutil.which("promtool"), reason="it takes promtool")
def test_promtool_reads_every_scrape():
    for seed in range(100):
        result = subprocess.run(["promtool", "check", "metrics"], input=random_scrape(seed), capture_output=True, check=False)
        assert result.returncode in (0, 3), (seed, result.stderr)  # With 3, it only dislikes the style of a name.


def test_numbers_of_all_types_keep_their_values():
    lines = exposition([gauge("a", "About.", dict(enumerate(NUMBERS)), "no")]).splitlines()[2:]
    assert " ".join(line.split()[1] for line in lines) == "1 0 0 -1.5 1e+300 +Inf +Inf -Inf NaN 1000 0.25 200"


def test_only_values_lose_their_zero_fraction():
    text = exposition([gauge("a", "Since 1.0", {"1.0\n": 10.0, "2.0": 1.05}, "version")])
    assert text.splitlines() == ["# HELP a Since 1.0", "# TYPE a gauge", 'a{version="1.0\\n"} 10', 'a{version="2.0"} 1.05']


@pytest.mark.parametrize("arguments", [(None,), ("many",), ({"x": 1},), ({("x", "y"): 1}, "one"), ({("x", "y"): 1}, "same", "same")])
def test_a_wrong_metric_is_named(arguments):
    with pytest.raises(UsageError, match="shop_open"):
        gauge("shop_open", "About.", *arguments)


def test_a_wrong_metric_leaves_the_others_alone(caplog):
    def metrics():
        yield gauge("bloompy_healthy", "A name of the node.", 7)
        yield gauge("shop_open", "About.", True)
        yield gauge("shop_rate", "About.", None)

    with Node(Shop()) as node, Monitor(node, "127.0.0.1:0", metrics=metrics) as monitor, urlopen(monitor.url + "metrics") as response:
        assert {"bloompy_healthy 1", "shop_open 1", "bloompy_metric_errors 2"} <= set(response.read().decode().splitlines())
    assert "shop_rate" in caplog.text


@pytest.mark.slow
@pytest.mark.parametrize("path", ["/health", "/metrics"])
def test_idle_connections_do_not_fill_the_port(monkeypatch, path):
    monkeypatch.setattr(web_server, "_MAX_CONNECTIONS", 8)
    with Node(Shop()) as node, Monitor(node, "127.0.0.1:0") as monitor, ExitStack() as stack:
        for asked in [*[path] * 20, "/metrics"]:
            connection = stack.enter_context(closing(HTTPConnection(monitor.url.split("/")[2], timeout=60)))
            connection.request("GET", asked)
            response = connection.getresponse()
            assert response.status == 200, response.read()
            response.read()
