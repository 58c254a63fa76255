"""The tasks in dask: bags of lines, and data frames where the files are tables."""

from __future__ import annotations

import os
from typing import Any

import dask
import dask.bag
import dask.dataframe as dd
import pandas

from benchmarks.tasks.common import TICKS, canonical, command, sessions

WORKERS = os.process_cpu_count()


def word_count() -> Any:
    lines = dask.bag.read_text("books/*.txt", blocksize="32MiB")
    return [lines.map(str.split).flatten().frequencies().compute(num_workers=WORKERS)]


def top_urls() -> Any:
    visits, users = dd.read_csv("visits/*.csv"), pandas.read_csv("users.csv")
    joined = visits[["user", "url"]].merge(users, left_on="user", right_on="name")
    hits = joined.groupby(["country", "url"]).size().compute().reset_index(name="n")
    top = hits.sort_values(["n", "url"], ascending=[False, True]).groupby("country").url.apply(lambda urls: tuple(urls[:10]))
    return [list(top.items())]


def happy_endings() -> Any:
    def endings(visits: Any) -> list[Any]:
        found = sessions(sorted(zip(visits.time, visits["rank"], visits.page, strict=True)))
        return [session for session in found if session[-1][1] == max(rank for _, rank, _ in session)]

    visits, pages = dd.read_csv("visits/*.csv"), pandas.read_csv("pages.csv").rename(columns={"url": "page"})
    seen = visits.assign(page=visits.url.map(canonical, meta=("page", "str"))).merge(pages, on="page")
    happy = seen[["user", "time", "rank", "page"]].groupby("user").apply(endings, meta=("session", "object")).compute()
    return [[(user, session) for user, found in happy.items() for session in found]]


def index() -> Any:
    def words(lines: Any) -> Any:
        return {(word, path) for line, path in lines for word in line.lower().split()}

    lines = dask.bag.read_text("books/*.txt", blocksize=None, include_path=True)
    pairs = lines.map_partitions(words)
    found = pairs.foldby(0, lambda files, pair: files | {pair[1]}, frozenset(), frozenset.union, frozenset())
    return [found.compute(num_workers=WORKERS)]


def moments() -> Any:
    x = dd.read_csv("numbers/*.txt", names=["x"]).x
    return [[dask.compute(x.count(), x.sum(), (x**2).sum())]]


def daily_users() -> Any:
    visits = dd.read_csv("visits/*.csv", usecols=["user", "time"])
    return [list(visits.assign(day=visits.time // 86400).groupby("day").user.nunique().compute().items())]


def revenue() -> Any:
    orders, customers, products = dd.read_csv("orders/*.csv"), pandas.read_csv("customers.csv"), pandas.read_csv("products.csv")
    sold = orders.merge(customers, left_on="customer", right_on="id").merge(products, left_on="product", right_on="id")
    total = sold.assign(total=sold.pieces * sold.price).groupby(["country", "kind"]).total.sum().compute()
    return [[(*key, value) for key, value in total.items()]]


def climate() -> Any:
    readings = dd.read_csv("sensors/*.csv", dtype={"celsius": "str"})
    celsius = dd.to_numeric(readings.celsius, errors="coerce")
    daily = readings.assign(celsius=celsius).dropna().groupby(["station", "day"]).celsius.mean().compute()
    return [[(*key, value) for key, value in daily.items()]]


def page_rank() -> Any:
    links = dd.read_csv("links/*.csv")
    degree = links.groupby("src").size().compute()
    rank = pandas.Series(0.15, index=degree.index)
    for _ in range(TICKS - 1):
        votes = (rank / degree).dropna().rename("vote").rename_axis("src").reset_index()
        added = links.merge(votes, on="src").groupby("dst").vote.sum().compute()
        rank = (0.15 + 0.85 * added).combine_first(rank)
    return [list(rank.items())]


def reports() -> Any:
    visits = dd.read_csv("visits/*.csv")
    by_url, by_hour = visits.groupby("url").size(), (visits.time // 3600 % 24).value_counts()
    last = visits.sort_values("time").groupby("user")[["url", "time"]].last()
    found = dask.compute(by_url, by_hour, last, visits[["user", "url"]].sample(frac=0.001))
    return [list(found[0].items()), list(found[1].items()), list(found[2].itertuples(name=None)), [(found[3][:5].values.tolist(),)]]


def totals() -> Any:
    ms = dd.read_csv("requests/*.csv").groupby("url").ms.agg(["count", "sum"]).compute()
    return [list(ms.itertuples(name=None))]


TASKS = {
    "word count": word_count,
    "top URLs by country": top_urls,
    "sessions ending in the best page": happy_endings,
    "inverted index": index,
    "count, total, squares": moments,
    "distinct users a day": daily_users,
    "join of three files": revenue,
    "daily averages, bad lines": climate,
    "PageRank": page_rank,
    "four reports, one scan": reports,
    "count and sum by key": totals,
}

if __name__ == "__main__":
    command(TASKS)
