"""What the views and sinks of `test_model.py` must publish, computed in batches without SQL.

The input is a stream of sales and a keyed topic of shops. A prefix of it ends at one offset in
each partition. A query either has a result for a prefix, or must withhold it for a bad record.
"""

import itertools
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any

Row = dict[str, Any]
Result = dict[Any, Row]
Partition = tuple[str, int]
Offsets = dict[Partition, int]

LATENESS_S = 30
WINDOW_S = 60


@dataclass
class Record:
    key: str
    # None is a tombstone.
    row: Row | None
    # The columns whose values do not fit their types.
    bad_columns: frozenset[str] = frozenset()
    # Whether the user has chosen to go on without it, wherever it is bad.
    is_skipped: bool = False


Log = dict[Partition, list[Record]]


class Kind(Enum):
    VIEW = auto()
    UPSERTS = auto()
    CLOSED_WINDOWS = auto()
    EVENTS = auto()


class Withheld(Exception):
    """The input has a bad record that nobody has skipped."""


@dataclass(frozen=True)
class Query:
    name: str
    kind: Kind
    # `{edition}` is a constant that edits change.
    text: str
    # The column that identifies a row of the result.
    key: str
    # The columns that it reads of each topic.
    reads: dict[str, set[str]]
    compute: Callable[[Input], list[Row]]
    divisor: str | None = None
    # Whether it reads the view `kept`, which rejects the bad sales for it.
    is_filtered: bool = False

    def is_bad(self, topic: str, record: Record) -> bool:
        if record.row is None:
            return False
        is_unreadable = bool(record.bad_columns & self.reads[topic])
        return is_unreadable or record.row.get(self.divisor) == 0

    def result(self, log: Log, skips_errors: bool) -> Result:
        """Raises `Withheld` if there is no whole result."""
        skips_errors |= self.kind is Kind.EVENTS or self.is_filtered
        rows = self.compute(Input(self, log, skips_errors))
        return {row[self.key]: row for row in rows}


@dataclass
class Input:
    """A log as one query sees it."""

    query: Query
    log: Log
    skips_errors: bool

    def partitions(self) -> list[list[Row]]:
        return [self.rows("sales", it) for (topic, _), it in self.log.items() if topic == "sales"]

    def sales(self) -> list[Row]:
        return [row for rows in self.partitions() for row in rows]

    def shops(self) -> list[Row]:
        partitions = [records for (topic, _), records in self.log.items() if topic == "shops"]
        latest = {it.key: it for records in partitions for it in records}
        return self.rows("shops", latest.values())

    def rows(self, topic: str, records: Iterable[Record]) -> list[Row]:
        rows = []
        for record in records:
            if self.query.is_bad(topic, record):
                if not (record.is_skipped or self.skips_errors):
                    raise Withheld
            elif record.row is not None:
                rows.append(record.row)
        return rows


def prefixes(log: Log, shortest: Offsets, topics: Iterable[str]) -> Iterator[Log]:
    """Yields each prefix of these topics that includes `shortest`, the whole log first."""
    log = {partition: records for partition, records in log.items() if partition[0] in topics}
    choices = [range(len(records), shortest[it] - 1, -1) for it, records in log.items()]
    for ends in itertools.product(*choices):
        yield {partition: log[partition][:end] for partition, end in zip(log, ends, strict=True)}


def totals(rows: Iterable[Row], key: str, amount: Callable[[Row], int]) -> list[Row]:
    groups = defaultdict(list)
    for row in rows:
        groups[row[key]].append(amount(row))
    return [{key: group, "n": len(it), "total": sum(it)} for group, it in groups.items()]


def cents(sale: Row) -> int:
    return sale["cents"]


def remainder(sale: Row) -> int:
    return sale["cents"] % sale["pieces"]


def in_windows(source: Input) -> Iterator[Row]:
    """Yields the sales whose window was still open for their partition, with its end."""
    for sales in source.partitions():
        latest = 0
        for sale in sales:
            end = (sale["at"] // WINDOW_S + 1) * WINDOW_S
            if end > latest - LATENESS_S:
                yield sale | {"window_end": end}
            latest = max(latest, sale["at"])


def closed_windows(source: Input) -> list[Row]:
    times = [max((it["at"] for it in sales), default=0) for sales in source.partitions()]
    watermark = min(times) - LATENESS_S
    windows = totals(in_windows(source), "window_end", remainder)
    return [it for it in windows if it["window_end"] <= watermark]


def kept_windows(source: Input) -> list[Row]:
    """A sale that the filter leaves out still moves the time of its partition."""
    return totals((it for it in in_windows(source) if it["cents"] > 100), "window_end", cents)


def by_region(source: Input) -> list[Row]:
    shops = {it["shop"]: it for it in source.shops()}
    pairs = [sale | shops[sale["shop"]] for sale in source.sales() if sale["shop"] in shops]
    return totals(pairs, "region", cents)


def first_receipts(source: Input) -> list[Row]:
    firsts = {it["receipt"]: it["id"] for it in reversed(source.sales())}
    return [{"receipt": receipt, "id": number} for receipt, number in firsts.items()]


KEPT = "SELECT at, cents FROM sales WHERE cents > 100"
MINUTES = f"TUMBLE(sales, at, INTERVAL '{WINDOW_S} seconds') GROUP BY window_end"
COUNT = "{edition} AS edition, count(*) AS n"

QUERIES = [
    Query(
        name="revenue",
        kind=Kind.VIEW,
        text=f"SELECT shop, {COUNT}, sum(cents) AS total FROM sales GROUP BY shop",
        key="shop",
        reads={"sales": {"shop", "cents"}},
        compute=lambda it: totals(it.sales(), "shop", cents),
    ),
    Query(
        name="remainders",
        kind=Kind.VIEW,
        text=f"SELECT shop, {COUNT}, sum(cents % pieces) AS total FROM sales GROUP BY shop",
        key="shop",
        reads={"sales": {"shop", "cents", "pieces"}},
        compute=lambda it: totals(it.sales(), "shop", remainder),
        divisor="pieces",
    ),
    Query(
        name="minutes",
        kind=Kind.VIEW,
        text=f"SELECT window_end, {COUNT}, sum(cents) AS total FROM {MINUTES}",
        key="window_end",
        reads={"sales": {"at", "cents"}},
        compute=lambda it: totals(in_windows(it), "window_end", cents),
    ),
    Query(
        name="kept_minutes",
        kind=Kind.VIEW,
        text=f"SELECT window_end, {COUNT}, sum(cents) AS total FROM {MINUTES.replace('sales', 'kept')}",
        key="window_end",
        reads={"sales": {"at", "cents"}},
        compute=kept_windows,
        is_filtered=True,
    ),
    Query(
        name="regions",
        kind=Kind.VIEW,
        text=f"""SELECT region, {COUNT}, sum(cents) AS total
            FROM sales JOIN shops USING (shop) GROUP BY region""",
        key="region",
        reads={"sales": {"shop", "cents"}, "shops": {"region"}},
        compute=by_region,
    ),
    Query(
        name="staffing",
        kind=Kind.UPSERTS,
        text=f"SELECT region, {COUNT}, sum(1000 % staff) AS total FROM shops GROUP BY region",
        key="region",
        reads={"shops": {"region", "staff"}},
        compute=lambda it: totals(it.shops(), "region", lambda shop: 1000 % shop["staff"]),
        divisor="staff",
    ),
    Query(
        name="tips",
        kind=Kind.UPSERTS,
        text=f"SELECT shop, {COUNT}, sum(cents % pieces) AS total FROM sales GROUP BY shop",
        key="shop",
        reads={"sales": {"shop", "cents", "pieces"}},
        compute=lambda it: totals(it.sales(), "shop", remainder),
        divisor="pieces",
    ),
    Query(
        name="closings",
        kind=Kind.CLOSED_WINDOWS,
        text=f"""SELECT window_end, {COUNT}, sum(cents % pieces) AS total
            FROM {MINUTES} EMIT ON WINDOW CLOSE""",
        key="window_end",
        reads={"sales": {"at", "cents", "pieces"}},
        compute=closed_windows,
        divisor="pieces",
    ),
    Query(
        name="large",
        kind=Kind.EVENTS,
        text="SELECT * FROM sales WHERE cents > 300 AND id > -{edition}",
        key="id",
        reads={"sales": {"id", "cents"}},
        compute=lambda it: [sale for sale in it.sales() if sale["cents"] > 300],
    ),
    Query(
        name="receipts",
        kind=Kind.EVENTS,
        text="SELECT DISTINCT ON (receipt) receipt, id, {edition} AS edition FROM sales",
        key="receipt",
        reads={"sales": {"receipt", "id"}},
        compute=first_receipts,
    ),
]
