"""The 22 queries as docs/flows.md teaches them, clause by clause from their SQL. They are not tuned.

Each class stands in a function, so that a process compiles only the query that it runs. Its result is the output `out`.
"""

import re
from datetime import date
from decimal import Decimal
from typing import Any

from benchmarks.tpch_queries import IS_PARQUET, TABLES
from bloompy import agg, interface, rule, scratch
from bloompy_mr import Flow, files

Money = Decimal if IS_PARQUET else float
LOW, HIGH, FIFTH, HALF, SHARE = map(Money, ("0.05", "0.07", "0.2", "0.5", "0.0001"))
SPECIAL = re.compile("special.*requests")
COMPLAINTS = re.compile("Customer.*Complaints")
URGENT = ("1-URGENT", "2-HIGH")
CODES = ("13", "31", "23", "29", "30", "18", "17")


def table_file(name: str) -> Any:
    """Declare a table. A line of the text files ends with a separator, which makes one more column."""
    schema = TABLES[name].replace("Money", Money.__name__)
    if IS_PARQUET:
        return files(f"{name}.parquet", schema)
    return files(f"{name}.tbl", f"{schema}, end: str", format="csv", delimiter="|", header=False)


class Tables(Flow, records=True):
    region, nation, supplier, customer, part, partsupp, orders, lineitem = map(table_file, TABLES)


def query_1() -> type[Flow]:
    class Q1(Tables):
        out = interface.output("flag, status -> quantity, price, net, charge, mean_quantity, mean_price, mean_discount, n")

        @rule
        def pricing_summary(self) -> None:
            self.out <= (
                (
                    item.l_returnflag,
                    item.l_linestatus,
                    agg.sum(item.l_quantity),
                    agg.sum(item.l_extendedprice),
                    agg.sum(item.l_extendedprice * (1 - item.l_discount)),
                    agg.sum(item.l_extendedprice * (1 - item.l_discount) * (1 + item.l_tax)),
                    agg.avg(item.l_quantity),
                    agg.avg(item.l_extendedprice),
                    agg.avg(item.l_discount),
                    agg.count(),
                )
                for item in self.lineitem
                if item.l_shipdate <= date(1998, 9, 2)
            )

    return Q1


def query_2() -> type[Flow]:
    class Q2(Tables):
        offer = scratch("partkey, suppkey -> cost, balance, name, nation, maker")
        best = scratch("-> rows: tuple")
        out = interface.output("nation, name, partkey, balance, maker")

        @rule
        def minimum_cost_supplier(self) -> None:
            self.offer <= (
                (p.p_partkey, s.s_suppkey, ps.ps_supplycost, s.s_acctbal, s.s_name, n.n_name, p.p_mfgr)
                for p in self.part
                if p.p_size == 15 and p.p_type.endswith("BRASS")
                for ps in self.partsupp(ps_partkey=p.p_partkey)
                for s in self.supplier(ps.ps_suppkey)
                for n in self.nation(s.s_nationkey)
                for r in self.region(n.n_regionkey)
                if r.r_name == "EUROPE"
            )
            self.best <= (
                agg.top((o.nation, o.name, o.partkey, o.balance, o.maker), o.balance, 100)
                for o in self.offer
                if o.cost == min(x.cost for x in self.offer(partkey=o.partkey))
            )
            self.out <= ((a, b, c, d, e) for best in self.best for a, b, c, d, e in best.rows)

    return Q2


def query_3() -> type[Flow]:
    class Q3(Tables):
        revenue = scratch("day, orderkey, priority -> revenue")
        best = scratch("-> rows: tuple")
        out = interface.output("day, orderkey, priority, revenue")

        @rule
        def shipping_priority(self) -> None:
            self.revenue <= (
                (o.o_orderdate, o.o_orderkey, o.o_shippriority, agg.sum(item.l_extendedprice * (1 - item.l_discount)))
                for c in self.customer
                if c.c_mktsegment == "BUILDING"
                for o in self.orders(o_custkey=c.c_custkey)
                if o.o_orderdate < date(1995, 3, 15)
                for item in self.lineitem(l_orderkey=o.o_orderkey)
                if item.l_shipdate > date(1995, 3, 15)
            )
            self.best <= (agg.top((r.day, r.orderkey, r.priority, r.revenue), r.revenue, 10) for r in self.revenue)
            self.out <= ((a, b, c, d) for best in self.best for a, b, c, d in best.rows)

    return Q3


def query_4() -> type[Flow]:
    class Q4(Tables):
        out = interface.output("priority -> n")

        @rule
        def order_priority(self) -> None:
            self.out <= (
                (o.o_orderpriority, agg.count())
                for o in self.orders
                if date(1993, 7, 1) <= o.o_orderdate < date(1993, 10, 1)
                if any(item.l_commitdate < item.l_receiptdate for item in self.lineitem(l_orderkey=o.o_orderkey))
            )

    return Q4


def query_5() -> type[Flow]:
    class Q5(Tables):
        out = interface.output("nation -> revenue")

        @rule
        def local_supplier(self) -> None:
            self.out <= (
                (n.n_name, agg.sum(item.l_extendedprice * (1 - item.l_discount)))
                for c in self.customer
                for o in self.orders(o_custkey=c.c_custkey)
                if o.o_orderdate.year == 1994
                for item in self.lineitem(l_orderkey=o.o_orderkey)
                for s in self.supplier(item.l_suppkey)
                if s.s_nationkey == c.c_nationkey
                for n in self.nation(s.s_nationkey)
                for r in self.region(n.n_regionkey)
                if r.r_name == "ASIA"
            )

    return Q5


def query_6() -> type[Flow]:
    class Q6(Tables):
        out = interface.output("-> revenue")

        @rule
        def revenue_change(self) -> None:
            self.out <= (
                agg.sum(item.l_extendedprice * item.l_discount)
                for item in self.lineitem
                if item.l_shipdate.year == 1994 and LOW <= item.l_discount <= HIGH and item.l_quantity < 24
            )

    return Q6


def query_7() -> type[Flow]:
    class Q7(Tables):
        out = interface.output("seller, buyer, year -> revenue")

        @rule
        def volume_shipping(self) -> None:
            self.out <= (
                (a.n_name, b.n_name, item.l_shipdate.year, agg.sum(item.l_extendedprice * (1 - item.l_discount)))
                for item in self.lineitem
                if date(1995, 1, 1) <= item.l_shipdate <= date(1996, 12, 31)
                for s in self.supplier(item.l_suppkey)
                for o in self.orders(item.l_orderkey)
                for c in self.customer(o.o_custkey)
                for a in self.nation(s.s_nationkey)
                for b in self.nation(c.c_nationkey)
                if (a.n_name, b.n_name) in (("FRANCE", "GERMANY"), ("GERMANY", "FRANCE"))
            )

    return Q7


def query_8() -> type[Flow]:
    class Q8(Tables):
        out = interface.output("year -> share")

        @rule
        def market_share(self) -> None:
            self.out <= (
                (
                    o.o_orderdate.year,
                    agg.sum(item.l_extendedprice * (1 - item.l_discount) if b.n_name == "BRAZIL" else 0)
                    / agg.sum(item.l_extendedprice * (1 - item.l_discount)),
                )
                for p in self.part
                if p.p_type == "ECONOMY ANODIZED STEEL"
                for item in self.lineitem(l_partkey=p.p_partkey)
                for o in self.orders(item.l_orderkey)
                if o.o_orderdate.year in (1995, 1996)
                for c in self.customer(o.o_custkey)
                for a in self.nation(c.c_nationkey)
                for r in self.region(a.n_regionkey)
                if r.r_name == "AMERICA"
                for s in self.supplier(item.l_suppkey)
                for b in self.nation(s.s_nationkey)
            )

    return Q8


def query_9() -> type[Flow]:
    class Q9(Tables):
        out = interface.output("nation, year -> profit")

        @rule
        def product_profit(self) -> None:
            self.out <= (
                (n.n_name, o.o_orderdate.year, agg.sum(item.l_extendedprice * (1 - item.l_discount) - ps.ps_supplycost * item.l_quantity))
                for p in self.part
                if "green" in p.p_name
                for item in self.lineitem(l_partkey=p.p_partkey)
                for ps in self.partsupp((item.l_partkey, item.l_suppkey))
                for o in self.orders(item.l_orderkey)
                for s in self.supplier(item.l_suppkey)
                for n in self.nation(s.s_nationkey)
            )

    return Q9


def query_10() -> type[Flow]:
    class Q10(Tables):
        lost = scratch("custkey, name, balance, phone, nation, address, comment -> revenue")
        best = scratch("-> rows: tuple")
        out = interface.output("custkey, name, nation, revenue")

        @rule
        def returned_items(self) -> None:
            self.lost <= (
                (
                    c.c_custkey,
                    c.c_name,
                    c.c_acctbal,
                    c.c_phone,
                    n.n_name,
                    c.c_address,
                    c.c_comment,
                    agg.sum(item.l_extendedprice * (1 - item.l_discount)),
                )
                for c in self.customer
                for o in self.orders(o_custkey=c.c_custkey)
                if date(1993, 10, 1) <= o.o_orderdate < date(1994, 1, 1)
                for item in self.lineitem(l_orderkey=o.o_orderkey)
                if item.l_returnflag == "R"
                for n in self.nation(c.c_nationkey)
            )
            self.best <= (agg.top((x.custkey, x.name, x.nation, x.revenue), x.revenue, 20) for x in self.lost)
            self.out <= ((a, b, c, d) for best in self.best for a, b, c, d in best.rows)

    return Q10


def query_11() -> type[Flow]:
    class Q11(Tables):
        stock = scratch("partkey -> worth")
        total = scratch("-> worth")
        out = interface.output("partkey -> worth")

        @rule
        def important_stock(self) -> None:
            self.stock <= (
                (ps.ps_partkey, agg.sum(ps.ps_supplycost * ps.ps_availqty))
                for ps in self.partsupp
                for s in self.supplier(ps.ps_suppkey)
                for n in self.nation(s.s_nationkey)
                if n.n_name == "GERMANY"
            )
            self.total <= (agg.sum(s.worth) for s in self.stock)
            self.out <= (s for s in self.stock if s.worth > self.total.worth * SHARE)

    return Q11


def query_12() -> type[Flow]:
    class Q12(Tables):
        out = interface.output("mode -> high, low")

        @rule
        def shipping_modes(self) -> None:
            self.out <= (
                (item.l_shipmode, agg.sum(1 if o.o_orderpriority in URGENT else 0), agg.sum(0 if o.o_orderpriority in URGENT else 1))
                for o in self.orders
                for item in self.lineitem(l_orderkey=o.o_orderkey)
                if item.l_shipmode in ("MAIL", "SHIP")
                and item.l_shipdate < item.l_commitdate < item.l_receiptdate
                and item.l_receiptdate.year == 1994
            )

    return Q12


def query_13() -> type[Flow]:
    class Q13(Tables):
        counts = scratch("custkey -> n")
        out = interface.output("orders -> customers")

        @rule
        def customer_distribution(self) -> None:
            self.counts <= ((o.o_custkey, agg.count()) for o in self.orders if not SPECIAL.search(o.o_comment))
            self.out <= ((self.counts[c.c_custkey].n if c.c_custkey in self.counts else 0, agg.count()) for c in self.customer)

    return Q13


def query_14() -> type[Flow]:
    class Q14(Tables):
        out = interface.output("-> percent")

        @rule
        def promotion_effect(self) -> None:
            self.out <= (
                100
                * agg.sum(item.l_extendedprice * (1 - item.l_discount) if p.p_type.startswith("PROMO") else 0)
                / agg.sum(item.l_extendedprice * (1 - item.l_discount))
                for item in self.lineitem
                if date(1995, 9, 1) <= item.l_shipdate < date(1995, 10, 1)
                for p in self.part(item.l_partkey)
            )

    return Q14


def query_15() -> type[Flow]:
    class Q15(Tables):
        revenue = scratch("suppkey -> total")
        out = interface.output("suppkey -> name, address, phone, total")

        @rule
        def top_supplier(self) -> None:
            self.revenue <= (
                (item.l_suppkey, agg.sum(item.l_extendedprice * (1 - item.l_discount)))
                for item in self.lineitem
                if date(1996, 1, 1) <= item.l_shipdate < date(1996, 4, 1)
            )
            self.out <= (
                (s.s_suppkey, s.s_name, s.s_address, s.s_phone, r.total)
                for r in self.revenue
                if r.total == max(x.total for x in self.revenue)
                for s in self.supplier(r.suppkey)
            )

    return Q15


def query_16() -> type[Flow]:
    class Q16(Tables):
        out = interface.output("brand, type, size -> suppliers")

        @rule
        def parts_and_suppliers(self) -> None:
            self.out <= (
                (p.p_brand, p.p_type, p.p_size, agg.count_distinct(ps.ps_suppkey))
                for ps in self.partsupp
                for p in self.part(ps.ps_partkey)
                if p.p_brand != "Brand#45" and not p.p_type.startswith("MEDIUM POLISHED") and p.p_size in (49, 14, 23, 45, 19, 3, 36, 9)
                if not any(COMPLAINTS.search(s.s_comment) for s in self.supplier(ps.ps_suppkey))
            )

    return Q16


def query_17() -> type[Flow]:
    class Q17(Tables):
        usual = scratch("partkey -> quantity")
        out = interface.output("-> yearly")

        @rule
        def small_quantities(self) -> None:
            self.usual <= (
                (p.p_partkey, agg.avg(item.l_quantity))
                for p in self.part
                if p.p_brand == "Brand#23" and p.p_container == "MED BOX"
                for item in self.lineitem(l_partkey=p.p_partkey)
            )
            self.out <= (
                agg.sum(item.l_extendedprice) / 7
                for item in self.lineitem
                for u in self.usual(item.l_partkey)
                if item.l_quantity < FIFTH * u.quantity
            )

    return Q17


def query_18() -> type[Flow]:
    class Q18(Tables):
        volume = scratch("orderkey -> quantity")
        best = scratch("-> rows: tuple")
        out = interface.output("day, name, orderkey, price, quantity")

        @rule
        def large_volume(self) -> None:
            self.volume <= ((item.l_orderkey, agg.sum(item.l_quantity)) for item in self.lineitem)
            self.best <= (
                agg.top((o.o_orderdate, c.c_name, o.o_orderkey, o.o_totalprice, v.quantity), o.o_totalprice, 100)
                for v in self.volume
                if v.quantity > 300
                for o in self.orders(v.orderkey)
                for c in self.customer(o.o_custkey)
            )
            self.out <= ((a, b, c, d, e) for best in self.best for a, b, c, d, e in best.rows)

    return Q18


def query_19() -> type[Flow]:
    class Q19(Tables):
        out = interface.output("-> revenue")

        @rule
        def discounted_revenue(self) -> None:
            self.out <= (
                agg.sum(item.l_extendedprice * (1 - item.l_discount))
                for item in self.lineitem
                if item.l_shipmode in ("AIR", "AIR REG") and item.l_shipinstruct == "DELIVER IN PERSON"
                for p in self.part(item.l_partkey)
                if p.p_brand == "Brand#12"
                and p.p_container in ("SM CASE", "SM BOX", "SM PACK", "SM PKG")
                and 1 <= item.l_quantity <= 11
                and 1 <= p.p_size <= 5
                or p.p_brand == "Brand#23"
                and p.p_container in ("MED BAG", "MED BOX", "MED PKG", "MED PACK")
                and 10 <= item.l_quantity <= 20
                and 1 <= p.p_size <= 10
                or p.p_brand == "Brand#34"
                and p.p_container in ("LG CASE", "LG BOX", "LG PACK", "LG PKG")
                and 20 <= item.l_quantity <= 30
                and 1 <= p.p_size <= 15
            )

    return Q19


def query_20() -> type[Flow]:
    class Q20(Tables):
        shipped = scratch("partkey, suppkey -> quantity")
        out = interface.output("name -> address")

        @rule
        def part_promotion(self) -> None:
            self.shipped <= (
                (item.l_partkey, item.l_suppkey, agg.sum(item.l_quantity)) for item in self.lineitem if item.l_shipdate.year == 1994
            )
            self.out <= (
                (s.s_name, s.s_address)
                for s in self.supplier
                for n in self.nation(s.s_nationkey)
                if n.n_name == "CANADA"
                if any(
                    ps.ps_availqty > HALF * x.quantity
                    for ps in self.partsupp(ps_suppkey=s.s_suppkey)
                    for p in self.part(ps.ps_partkey)
                    if p.p_name.startswith("forest")
                    for x in self.shipped((ps.ps_partkey, ps.ps_suppkey))
                )
            )

    return Q20


def query_21() -> type[Flow]:
    class Q21(Tables):
        waits = scratch("name -> n")
        best = scratch("-> rows: tuple")
        out = interface.output("name, n")

        @rule
        def kept_waiting(self) -> None:
            self.waits <= (
                (s.s_name, agg.count())
                for n in self.nation
                if n.n_name == "SAUDI ARABIA"
                for s in self.supplier(s_nationkey=n.n_nationkey)
                for item in self.lineitem(l_suppkey=s.s_suppkey)
                if item.l_receiptdate > item.l_commitdate
                for o in self.orders(item.l_orderkey)
                if o.o_orderstatus == "F"
                if any(x.l_suppkey != item.l_suppkey for x in self.lineitem(l_orderkey=item.l_orderkey))
                if not any(
                    x.l_suppkey != item.l_suppkey and x.l_receiptdate > x.l_commitdate for x in self.lineitem(l_orderkey=item.l_orderkey)
                )
            )
            self.best <= (agg.top((w.name, w.n), w.n, 100) for w in self.waits)
            self.out <= ((a, b) for best in self.best for a, b in best.rows)

    return Q21


def query_22() -> type[Flow]:
    class Q22(Tables):
        usual = scratch("-> balance")
        out = interface.output("code -> customers, balance")

        @rule
        def sales_opportunity(self) -> None:
            self.usual <= (agg.avg(c.c_acctbal) for c in self.customer if c.c_acctbal > 0 and c.c_phone[:2] in CODES)
            self.out <= (
                (c.c_phone[:2], agg.count(), agg.sum(c.c_acctbal))
                for c in self.customer
                if c.c_phone[:2] in CODES and c.c_acctbal > self.usual.balance
                if not self.orders(o_custkey=c.c_custkey)
            )

    return Q22
