"""The ten queries as flows. They show what a reader of the manual writes first, so do not tune them.

Each flow is inside a function, so that a process defines only the flow that it runs.
"""

import re
from datetime import date, datetime
from decimal import ROUND_HALF_UP, Decimal
from itertools import pairwise

from bloompy import agg, interface, rule, scratch
from bloompy_mr import Flow, files

TODAY = date(2025, 1, 1)
CENT = Decimal("0.01")
WORD = re.compile(r"\w+")


def months_between(start: datetime, end: datetime) -> int:
    """Return the difference in calendar months."""
    return (end.year - start.year) * 12 + end.month - start.month


def gap_label(days: int) -> str:
    """Return the label that the report gives to a gap between two orders."""
    if days <= 7:
        return "week"
    if days <= 30:
        return "month"
    return "longer"


class Deliveries(Flow, records=True):
    """All queries share these tables."""

    orders = files(
        "orders.parquet",
        "id: int, customer_id: int | None, restaurant_id: int, placed: datetime, status: str, delivered: datetime | None, channel: str, "
        "amount: Decimal, tip: Decimal | None, coupon: str | None, stars: int | None, review: str | None",
    )
    customers = files("customers.parquet", "id: int -> name: str, email: str | None, source: str | None, newsletter: bool")
    restaurants = files("restaurants.parquet", "id: int -> name: str, city: str, currency: str, cuisine: str | None")
    refunds = files("refunds.parquet", "order_id: int, amount: Decimal")
    rates = files("rates.parquet", "day: date, currency: str -> euros: Decimal")


def monthly_revenue() -> type[Flow]:
    """How many euros did each city take each month, with tips, at each day's exchange rate?"""

    class MonthlyRevenue(Deliveries):
        out = interface.output("month: str, city: str -> orders: int, euros: Decimal")

        @rule
        def query(self) -> None:
            self.out <= (
                (o.placed.strftime("%Y-%m"), r.city, agg.count(), agg.sum((o.amount + (o.tip or 0)) * x.euros))
                for o in self.orders(status="delivered")
                for r in self.restaurants(id=o.restaurant_id)
                for x in self.rates(day=o.placed.date(), currency=r.currency)
            )

    return MonthlyRevenue


def active_customers() -> type[Flow]:
    """How many different customers ordered each day through each channel?"""

    class ActiveCustomers(Deliveries):
        out = interface.output("day: date, channel: str -> customers: int")

        @rule
        def query(self) -> None:
            self.out <= ((o.placed.date(), o.channel, agg.count_distinct(o.customer_id)) for o in self.orders if o.customer_id is not None)

    return ActiveCustomers


def delivery_times() -> type[Flow]:
    """How long do deliveries take at each hour of weekdays and weekends, and which share is late?"""

    class DeliveryTimes(Deliveries):
        trips = scratch("weekend: bool, hour: int, minutes: float")
        out = interface.output("weekend: bool, hour: int -> mean: float, p90: float, late: float")

        @rule
        def query(self) -> None:
            for o in self.orders:
                if o.delivered is not None:
                    minutes = (o.delivered - o.placed).total_seconds() / 60
                    self.trips <= (o.placed.weekday() >= 5, o.placed.hour, minutes)
            self.out <= (
                (t.weekend, t.hour, agg.avg(t.minutes), agg.percentile(t.minutes, 90), agg.avg(t.minutes > 45)) for t in self.trips
            )

    return DeliveryTimes


def best_restaurants() -> type[Flow]:
    """Which three restaurants of each city have the most stars, among those with at least ten ratings?"""

    class BestRestaurants(Deliveries):
        rated = scratch("restaurant_id: int -> n: int, stars: float")
        best = scratch("city: str -> top: tuple")
        out = interface.output("city: str, place: int -> name: str, stars: float")

        @rule
        def query(self) -> None:
            self.rated <= ((o.restaurant_id, agg.count(), agg.avg(o.stars)) for o in self.orders if o.stars is not None)
            self.best <= (
                (r.city, agg.top((r.name, s.stars), (s.stars, r.id), 3))
                for s in self.rated
                for r in self.restaurants
                if r.id == s.restaurant_id and s.n >= 10
            )
            self.out <= ((b.city, place, name, stars) for b in self.best for place, (name, stars) in enumerate(b.top, 1))

    return BestRestaurants


def retention() -> type[Flow]:
    """How many of each month's new customers order in each later month?"""

    class Retention(Deliveries):
        cohorts = scratch("customer_id: int -> since: datetime")
        out = interface.output("cohort: date, months: int -> customers: int")

        @rule
        def query(self) -> None:
            self.cohorts <= ((o.customer_id, agg.min(o.placed)) for o in self.orders if o.customer_id is not None)
            self.out <= (
                (c.since.date().replace(day=1), months_between(c.since, o.placed), agg.count_distinct(o.customer_id))
                for o in self.orders
                for c in self.cohorts
                if c.customer_id == o.customer_id
            )

    return Retention


def refund_rates() -> type[Flow]:
    """Which share of each cuisine's orders gets a refund, and what does that cost in each currency?"""

    class RefundRates(Deliveries):
        sales = scratch("cuisine: str, currency: str, refund: Decimal")
        refunded = scratch("order_id: int -> amount: Decimal")
        out = interface.output("cuisine: str, currency: str -> orders: int, share: float, amount: Decimal")

        @rule
        def query(self) -> None:
            self.refunded <= ((f.order_id, agg.sum(f.amount)) for f in self.refunds)
            for o in self.orders:
                if o.status == "delivered":
                    refund = self.refunded[o.id].amount if o.id in self.refunded else Decimal(0)
                    for r in self.restaurants(id=o.restaurant_id):
                        self.sales <= (r.cuisine or "other", r.currency, refund)
            self.out <= ((s.cuisine, s.currency, agg.count(), agg.sum(s.refund > 0) / agg.count(), agg.sum(s.refund)) for s in self.sales)

    return RefundRates


def lapsed_customers() -> type[Flow]:
    """Which regular customers with a newsletter have not ordered for over 90 days, and where did they order last?"""

    class LapsedCustomers(Deliveries):
        history = scratch("customer_id: int -> n: int, latest: datetime, restaurant_id: int")
        out = interface.output("id: int -> name: str, email: str, days: int, restaurant: str")

        @rule
        def query(self) -> None:
            self.history <= (
                (o.customer_id, agg.count(), agg.max(o.placed), agg.argmax(o.restaurant_id, (o.placed, o.id)))
                for o in self.orders
                if o.customer_id is not None
            )
            for h in self.history:
                c = self.customers[h.customer_id]
                days = (TODAY - h.latest.date()).days
                if h.n >= 3 and days > 90 and c.newsletter and c.email:
                    self.out <= (c.id, c.name, c.email.lower(), days, self.restaurants[h.restaurant_id].name)

    return LapsedCustomers


def complaint_words() -> type[Flow]:
    """Which 50 words occur most often in bad reviews?"""

    class ComplaintWords(Deliveries):
        words = scratch("word: str -> n: int")
        common = scratch("-> top: tuple")
        out = interface.output("word: str, n: int")

        @rule
        def query(self) -> None:
            self.words <= (
                (word, agg.count())
                for o in self.orders
                if o.review and o.stars in (1, 2)
                for word in WORD.findall(o.review.lower())
                if len(word) > 3
            )
            self.common <= (agg.top((w.word, w.n), (w.n, w.word), 50) for w in self.words)
            self.out <= ((word, n) for c in self.common for word, n in c.top)

    return ComplaintWords


def reorder_gaps() -> type[Flow]:
    """How soon do customers from each source order again?"""

    class ReorderGaps(Deliveries):
        history = scratch("customer_id: int -> days: tuple")
        out = interface.output("source: str | None, gap: str -> n: int")

        @rule
        def query(self) -> None:
            self.history <= (
                (o.customer_id, agg.collect(o.placed.date())) for o in self.orders if o.customer_id is not None and o.status == "delivered"
            )
            self.out <= (
                (self.customers[h.customer_id].source, gap_label((later - earlier).days), agg.count())
                for h in self.history
                for earlier, later in pairwise(sorted(h.days))
            )

    return ReorderGaps


def coupon_export() -> type[Flow]:
    """Which orders have used a coupon since July, from which campaign, and with what discount?"""

    class CouponExport(Deliveries):
        out = interface.output("reference: str, placed: datetime, customer: str, campaign: str, discount: Decimal")

        @rule
        def query(self) -> None:
            for o in self.orders:
                if o.coupon and o.status not in ("cancelled", "rejected") and o.placed >= datetime(2024, 7, 1):
                    campaign, percent = o.coupon.strip().split("-")
                    customer = self.customers[o.customer_id].name if o.customer_id in self.customers else "guest"
                    discount = (o.amount * int(percent) / 100).quantize(CENT, ROUND_HALF_UP)
                    self.out <= (f"ORD-{o.id:08d}", o.placed, customer, campaign.upper(), discount)

    return CouponExport
