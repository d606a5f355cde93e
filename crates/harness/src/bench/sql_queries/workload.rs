//! The bids of an auction house, after the benchmark Nexmark, with six queries in three dialects and their right results.

use std::{
    collections::{HashMap, HashSet},
    io::{self, Write},
};

/// Bids for each millisecond of event time.
const PACE: u64 = 10;
/// After so many bids, one auction and one bidder come and another one goes.
const TURNOVER: u64 = 100;
/// How many auctions and bidders are active at a time.
const ACTIVE: u64 = 1000;
/// The size of windows and the gap of sessions, in milliseconds.
const WINDOW: u64 = 10_000;
const HOP: u64 = 2000;

/// A query. Each dialect reads `bids` and `auctions`.
pub(super) struct Query {
    pub(super) name: &'static str,
    /// Whether the result is a table of counts in the column `n`. Otherwise it is a stream with the column `price`.
    pub(super) is_table: bool,
    pub(super) mainstem: &'static str,
    /// The columns of Flink's result, and its query.
    pub(super) flink: (&'static str, &'static str),
    pub(super) duckdb: &'static str,
}

pub(super) const BID_COLUMNS: &str =
    "bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING";
pub(super) const AUCTION_COLUMNS: &str = "seller BIGINT, category INT, item STRING, ts BIGINT";
const COUNTS: &str = "auction STRING, window_start TIMESTAMP(3), n BIGINT";

pub(super) const QUERIES: [Query; 6] = [
    Query {
        name: "pass-through",
        is_table: false,
        mainstem: "SELECT * FROM bids",
        flink: (
            "auction STRING, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, extra STRING",
            "SELECT auction, bidder, price, channel, url, ts, extra FROM bids",
        ),
        duckdb: "SELECT * FROM bids",
    },
    Query {
        name: "filter",
        is_table: false,
        mainstem: "SELECT auction, price FROM bids WHERE bidder % 123 = 0",
        flink: ("auction STRING, price BIGINT", "SELECT auction, price FROM bids WHERE MOD(bidder, 123) = 0"),
        duckdb: "SELECT auction, price FROM bids WHERE bidder % 123 = 0",
    },
    Query {
        name: "tumbling count",
        is_table: true,
        mainstem: "SELECT auction, COUNT(*) AS n FROM bids WINDOW TUMBLING (SIZE 10 SECONDS) GROUP BY auction",
        flink: (
            COUNTS,
            "SELECT auction, window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(rowtime), INTERVAL '10' SECOND)) \
             GROUP BY auction, window_start, window_end",
        ),
        duckdb: "SELECT auction, ts // 10000 * 10000 AS start, COUNT(*) AS n FROM bids GROUP BY ALL",
    },
    Query {
        name: "hopping count",
        is_table: true,
        mainstem: "SELECT auction, COUNT(*) AS n FROM bids WINDOW HOPPING (SIZE 10 SECONDS, ADVANCE BY 2 SECONDS) GROUP BY auction",
        flink: (
            COUNTS,
            "SELECT auction, window_start, COUNT(*) \
             FROM TABLE(HOP(TABLE bids, DESCRIPTOR(rowtime), INTERVAL '2' SECOND, INTERVAL '10' SECOND)) \
             GROUP BY auction, window_start, window_end",
        ),
        duckdb: "SELECT auction, (ts // 2000 - hop) * 2000 AS start, COUNT(*) AS n FROM bids, range(5) hops(hop) GROUP BY ALL",
    },
    Query {
        name: "session count, repartitioned",
        is_table: true,
        mainstem: "SELECT bidder, COUNT(*) AS n FROM bids WINDOW SESSION (10 SECONDS) GROUP BY bidder",
        flink: (
            "bidder BIGINT, window_start TIMESTAMP(3), n BIGINT",
            "SELECT bidder, SESSION_START(rowtime, INTERVAL '10' SECOND), COUNT(*) FROM bids \
             GROUP BY bidder, SESSION(rowtime, INTERVAL '10' SECOND)",
        ),
        duckdb: "SELECT bidder, MIN(ts) AS start, COUNT(*) AS n FROM (\
                 SELECT *, SUM(is_first) OVER (PARTITION BY bidder ORDER BY ts) AS session FROM (\
                 SELECT bidder, ts, COALESCE(ts - LAG(ts) OVER (PARTITION BY bidder ORDER BY ts) > 10000, true)::INT AS is_first \
                 FROM bids)) GROUP BY bidder, session",
    },
    Query {
        name: "stream-table join",
        is_table: false,
        mainstem: "SELECT b.auction, bidder, price, seller, category FROM bids b JOIN auctions a ON b.auction = a.id",
        flink: (
            "auction STRING, bidder BIGINT, price BIGINT, seller BIGINT, category INT",
            "SELECT auction, bidder, price, seller, category FROM bids b \
             JOIN auctions FOR SYSTEM_TIME AS OF b.rowtime AS a ON b.auction = a.id",
        ),
        duckdb: "SELECT auction, bidder, price, seller, category FROM bids JOIN auctions ON auction = id",
    },
];

/// The number of rows of a result, and the sum of one column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Digest {
    rows: u64,
    sum: u64,
}

impl Digest {
    fn add(&mut self, value: u64) {
        (self.rows, self.sum) = (self.rows + 1, self.sum + value);
    }
}

impl Query {
    /// Sums up lines of JSON. A line may begin with a key and a blank. In a table, a later row replaces that of the same key.
    pub(super) fn digest(&self, lines: &str) -> Digest {
        let names = if self.is_table { ["\"N\":", "\"n\":"] } else { ["\"PRICE\":", "\"price\":"] };
        let value = |json: &str| {
            let (_, rest) = names.iter().find_map(|name| json.split_once(name))?;
            rest.split([',', '}']).next()?.parse().ok()
        };
        let (mut digest, mut table) = (Digest::default(), HashMap::new());
        for line in lines.lines() {
            match line
                .split_once(' ')
                .filter(|(key, _)| self.is_table && !key.is_empty() && !key.starts_with('{'))
            {
                Some((key, json)) => drop(table.insert(key, value(json))),
                None => digest.add(value(line).unwrap_or(0)),
            }
        }
        table.into_values().flatten().for_each(|count| digest.add(count));
        digest
    }
}

/// Writes bids and auctions as lines of a key, a blank and JSON. Returns the right result of each of the [`QUERIES`].
pub(super) fn generate(
    events: u64,
    start_ms: u64,
    bids: &mut impl Write,
    auctions: &mut impl Write,
) -> io::Result<[Digest; 6]> {
    for id in 0..ACTIVE + events / TURNOVER + 1 {
        let opened = start_ms + id.saturating_sub(ACTIVE) * TURNOVER / PACE - 1;
        let (seller, category) = (id * 7 % 997, id % 5);
        writeln!(
            auctions,
            r#"{id} {{"id":"{id}","seller":{seller},"category":{category},"item":"item number {id}","ts":{opened}}}"#
        )?;
    }
    let (mut all, mut filtered, mut random) = (Digest::default(), Digest::default(), 1_u64);
    let (mut slices, mut last_bids, mut sessions) = (HashSet::new(), HashMap::new(), 0);
    for number in 0..events {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let (oldest, ts) = (number / TURNOVER + 1, start_ms + number / PACE);
        let (auction, bidder) = (oldest + (random >> 44) % ACTIVE, oldest + (random >> 24) % ACTIVE);
        let (price, channel) =
            ((random >> 12) % 1_000_000, ["web", "mobile", "telephone", "partner"][number as usize % 4]);
        writeln!(
            bids,
            r#"{auction} {{"auction":"{auction}","bidder":{bidder},"price":{price},"channel":"{channel}","url":"https://auctions.example/items/{auction}/bid?from={channel}","ts":{ts},"extra":"{random:032x}{number:032x}"}}"#
        )?;
        all.add(price);
        if bidder % 123 == 0 {
            filtered.add(price);
        }
        slices.insert((auction, ts / HOP));
        sessions += u64::from(last_bids.insert(bidder, ts).is_none_or(|last| ts - last > WINDOW));
    }
    let hops = WINDOW / HOP;
    let tumbling: HashSet<_> = slices.iter().map(|(auction, slice)| (auction, slice / hops)).collect();
    let hopping: HashSet<_> =
        slices.iter().flat_map(|(auction, slice)| (0..hops).map(move |hop| (auction, slice - hop))).collect();
    let counts = |rows: usize, sum: u64| Digest { rows: rows as u64, sum };
    let sessions = Digest { rows: sessions, sum: events };
    Ok([all, filtered, counts(tumbling.len(), events), counts(hopping.len(), events * hops), sessions, all])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_counts_the_last_row_of_each_key() {
        let (stream, table) = (&QUERIES[0], &QUERIES[2]);
        assert_eq!(
            table.digest("0a {\"N\":1}\n0b {\"N\":2}\n0a {\"N\":5}\n0b \n"),
            Digest { rows: 1, sum: 5 }
        );
        assert_eq!(table.digest(" {\"n\":1}\n{\"at\":\"a b\",\"n\":1}\n"), Digest { rows: 2, sum: 2 });
        assert_eq!(stream.digest("0a {\"PRICE\":3,\"A\":1}\n0a {\"PRICE\":3}\n"), Digest { rows: 2, sum: 6 });
    }
}
