"""Defines metrics, and has prometheus-client write them in the text format that Prometheus reads (its "exposition format", version 0.0.4).

The checks are ours, because the library would silently change an invalid name, and would write two values for the same labels.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Literal

from attrs import evolve, frozen

from bloompy.errors import UsageError

if TYPE_CHECKING:
    import prometheus_client

TYPE = "text/plain; version=0.0.4; charset=utf-8"
"""The Content-Type of the Prometheus text format."""

type Values = float | Mapping[Any, float]
"""The values of a metric: one number, or a number for each value of its label. With several labels, the keys are tuples."""

_NAME = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*")
_KINDS = ("counter", "gauge", "summary", "histogram", "untyped")
_ZERO_FRACTION = re.compile(r"^([^#].*)\.0$", re.MULTILINE)
"""Matches a sample whose value ends in ".0". We write a count as "1", since scripts may compare the text."""


@frozen
class Metric:
    """A metric with all its values.

    Attributes:
        name: the name of the metric. As usual in Prometheus, it ends with the unit. The name of a counter ends with "_total".
        kind: "counter", "gauge" or "summary".
        about: one line that explains the metric.
        samples: a tuple (suffix, labels, number) for each value. The suffix is appended to the name, and is "" except in summaries.
    """

    name: str
    kind: Literal["counter", "gauge", "summary"]
    about: str
    samples: tuple[tuple[str, Mapping[str, str], float], ...]

    def lines(self) -> Iterator[str]:
        """Yield the lines of text that Prometheus reads for this metric. Raise UsageError if it could not read them."""
        yield from exposition([self]).split("\n")[:-1]

    def collect(self) -> Iterator[prometheus_client.Metric]:
        """Yield this metric as a collector of prometheus-client does. Raise UsageError if Prometheus could not read it."""
        import prometheus_client  # Imported by the first scrape, so that servers start faster.

        _check_name(self.name)
        if self.kind not in _KINDS or (self.kind == "counter" and not self.name.endswith("_total")):
            raise UsageError(f"the metric {self.name} has the kind {self.kind!r}", hint="make it with gauge, counter or summary")
        name = self.name.removesuffix("_total") if self.kind == "counter" else self.name  # The library appends it again.
        family = prometheus_client.Metric(name, _encodable(self.about), self.kind)
        seen = set()
        for suffix, labels, value in self.samples:
            _check_name(self.name + suffix)
            _check_labels(self.name, tuple(labels))
            texts = {label: _encodable(text) for label, text in labels.items()}
            # For Prometheus, the order of labels means nothing, and an empty label is the same as none.
            identity = suffix, frozenset((label, text) for label, text in texts.items() if text)
            if identity in seen:
                series = f"{self.name}{suffix} with the labels {texts!r:.200}" if texts else self.name + suffix
                raise UsageError(f"{series} has two values", hint="give each value other labels, or another name")
            seen.add(identity)
            family.add_sample(self.name + suffix, texts, _number(self.name, value))
        yield family


def gauge(name: str, about: str, values: Values, *labels: str) -> Metric:
    """Return a metric that can go up and down.

        gauge("shop_orders", "Orders by state.", {"open": 3, "sent": 20}, "state")

    Args:
        name: letters, digits and "_". End it with the unit.
        about: one line that explains the metric.
        values: a number. With one label, give a dict from the label's values to numbers. With several labels, the keys of the dict are
            tuples.
        labels: the names of the labels.

    Raises:
        UsageError: for a name that Prometheus does not accept, a value that is not a number, or a key that does not fit the labels.
    """
    return Metric(name, "gauge", about, _samples(name, values, labels))


def counter(name: str, about: str, values: Values, *labels: str) -> Metric:
    """Return a metric that only grows, and starts at 0 when the server starts.

    Its name must end with "_total". The arguments are the same as for `gauge`.
    """
    if not name.endswith("_total"):
        raise UsageError(f"the name of the counter {name!r} does not end with _total", hint=f"call it {name}_total, or make it a gauge")
    return Metric(name, "counter", about, _samples(name, values, labels))


def summary(name: str, about: str, count: int, total: float) -> Metric:
    """Return a metric with two values: how often something happened (`count`), and the sum of its durations or sizes (`total`)."""
    _check_name(name)
    return Metric(name, "summary", about, (("_count", {}, count), ("_sum", {}, total)))


def _samples(name: str, values: Values, labels: tuple[str, ...]) -> tuple[tuple[str, Mapping[str, str], float], ...]:
    """Convert the arguments of `gauge` or `counter` to `Metric.samples`. Raise UsageError if a name or a key is invalid."""
    _check_name(name)
    _check_labels(name, labels)
    if not isinstance(values, Mapping):
        _number(name, values)
        return (("", {}, values),)
    samples = []
    for key, value in values.items():
        label_values = key if isinstance(key, tuple) else (key,)
        if len(label_values) != len(labels):
            raise UsageError(
                f"the key {key!r:.80} of {name} does not fit its labels {labels}", hint="name one label for each part of a key"
            )
        _number(name, value)
        samples.append(("", dict(zip(labels, map(_encodable, label_values), strict=True)), value))
    return tuple(samples)


def _check_name(name: object) -> None:
    if not (isinstance(name, str) and _NAME.fullmatch(name)):
        raise UsageError(f"{name!r} is not a valid name in Prometheus", hint="use letters, digits and _, and do not begin with a digit")


def _check_labels(name: str, labels: tuple[str, ...]) -> None:
    for label in labels:
        _check_name(label)
        if label == "__name__" or labels.count(label) > 1:
            raise UsageError(f"the metric {name} already has a label {label}", hint="choose another name for that label")


def _encodable(value: object) -> str:
    """Return a value as text that UTF-8 can encode. The name of a file may have surrogates."""
    return (value if isinstance(value, str) else str(value)).encode(errors="backslashreplace").decode()


def _number(name: str, value: Any) -> float:
    """Convert a number of any type to a float. Raise UsageError for anything else."""
    try:
        return float(value)
    except OverflowError:
        return math.inf if value > 0 else -math.inf
    except TypeError, ValueError:
        raise UsageError(f"the metric {name} has the value {value!r:.80}", hint="give a number, or leave the value out") from None


def exposition(metrics: Iterable[Metric], on_error: Callable[[Exception], object] | None = None) -> str:
    """Return the metrics as the body of a response to `/metrics`. Metrics of the same name become one.

    Prometheus drops a whole scrape for one bad line. So a metric that it could not read is left out, and `on_error` gets the error.
    Without that function, the error is raised.
    """
    families: dict[str, list[Metric]] = {}
    for metric in metrics:
        families.setdefault(str(getattr(metric, "name", "")), []).append(metric)
    texts: list[str] = []
    taken: set[str] = set()
    for family in families.values():
        # If metrics of one name contradict each other, the first one stays. So a user's metric cannot displace one of the node.
        for parts in [family, family[:1]][: len(family)]:
            try:
                texts.append(_family_text(parts, taken))
                break
            except Exception as error:  # A user's function has made the metric, from any values.
                if on_error is None:
                    raise
                on_error(error)
    return "".join(texts)


def _family_text(parts: list[Metric], taken: set[str]) -> str:
    """Return the text for metrics of one name, and add the names of their series to `taken`."""
    from prometheus_client import generate_latest

    first = parts[0]
    if not isinstance(first, Metric):
        raise UsageError(f"{first!r:.80} is not a metric", hint="make it with gauge, counter or summary")
    names = {first.name, *(first.name + suffix for suffix, _, _ in first.samples)}
    if names & taken or any(part.kind != first.kind for part in parts):
        raise UsageError(f"the metric {first.name} has the name of another one", hint="choose another name")
    text = generate_latest(evolve(first, samples=tuple(sample for part in parts for sample in part.samples))).decode()
    taken |= names
    return _ZERO_FRACTION.sub(r"\1", text)
