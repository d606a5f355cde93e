//! The bids of an auction house, after the benchmark Nexmark, with queries in three dialects and
//! their right results.

use std::{
    collections::HashMap,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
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
/// All columns of a row are checked if its price is a multiple of this.
const SAMPLE: u64 = 16;

/// A query. Each dialect reads `bids`, `auctions`, and their stream `openings`. `{closed}` is
/// [`closed_until`], and `{wide}` a condition on the further columns of wide bids.
pub(super) struct Query {
    pub(super) name: &'static str,
    /// Whether the result is a table of counts in the column `n`. Otherwise it is a stream with the
    /// column `price`.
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

const TOP_THREE: &str = "SELECT auction, place, price AS n FROM ( SELECT *, ROW_NUMBER() OVER (PARTITION BY auction \
     ORDER BY price DESC) AS place FROM bids) WHERE place <= 3";
const BUSIEST_CHANNEL: &str = "SELECT auction, MAX(offers) AS n FROM ( SELECT auction, channel, COUNT(*) AS offers FROM \
     bids GROUP BY auction, channel) GROUP BY auction";
const LAST_BID: &str = "SELECT auction, bidder, ts AS n FROM ( SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, \
     auction ORDER BY ts DESC) AS place FROM bids) WHERE place = 1";
const FIRST_BID: &str = "SELECT auction, ts AS price FROM ( SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, \
     auction ORDER BY ts) AS place FROM bids) WHERE place = 1";
/// Flink's LAG gives rows of equal time one value, unlike that of SQL.
const PREVIOUS_TIME: &str = "SELECT auction, MIN(ts) OVER (PARTITION BY auction ORDER BY ts ROWS BETWEEN 1 PRECEDING AND \
     CURRENT ROW) AS price FROM bids";
const MOVING_SUM: &str = "SELECT auction, SUM(price) OVER (PARTITION BY auction ORDER BY ts \
            RANGE BETWEEN 2000 PRECEDING AND CURRENT ROW) AS price FROM bids";
const EARLY_BIDS: &str = "SELECT auction, bidder, price, seller, category FROM bids b JOIN openings a \
            ON b.auction = a.id AND b.ts BETWEEN a.ts AND a.ts + 2000";

/// The name of the filter whose sink has the format `original`.
pub(super) const UNCHANGED: &str = "chosen records, unchanged";

pub(super) const QUERIES: [Query; 16] = [
    Query {
        name: "pass-through",
        is_table: false,
        mainstem: "SELECT * FROM bids",
        flink: (
            "auction STRING, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, \
             extra STRING",
            "SELECT auction, bidder, price, channel, url, ts, extra FROM bids",
        ),
        duckdb: "SELECT * FROM bids",
    },
    Query {
        name: "filter",
        is_table: false,
        mainstem: "SELECT auction, price FROM bids WHERE {wide} bidder % 123 = 0",
        flink: (
            "auction STRING, price BIGINT",
            "SELECT auction, price FROM bids WHERE {wide} MOD(bidder, 123) = 0",
        ),
        duckdb: "SELECT auction, price FROM bids WHERE {wide} bidder % 123 = 0",
    },
    Query {
        name: "tumbling count",
        is_table: true,
        mainstem: "SELECT auction, COUNT(*) AS n FROM bids WINDOW TUMBLING (SIZE 10 SECONDS) GROUP BY \
             auction",
        flink: (
            COUNTS,
            "SELECT auction, window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE bids, \
             DESCRIPTOR(rowtime), INTERVAL '10' SECOND)) GROUP BY auction, window_start, \
             window_end",
        ),
        duckdb: "SELECT auction, ts // 10000 * 10000 AS start, COUNT(*) AS n FROM bids GROUP BY ALL",
    },
    Query {
        name: "hopping count",
        is_table: true,
        mainstem: "SELECT auction, COUNT(*) AS n FROM bids WINDOW HOPPING (SIZE 10 SECONDS, ADVANCE BY \
             2 SECONDS) GROUP BY auction",
        flink: (
            COUNTS,
            "SELECT auction, window_start, COUNT(*) FROM TABLE(HOP(TABLE bids, \
             DESCRIPTOR(rowtime), INTERVAL '2' SECOND, INTERVAL '10' SECOND)) GROUP BY auction, \
             window_start, window_end",
        ),
        duckdb: "SELECT auction, (ts // 2000 - hop) * 2000 AS start, COUNT(*) AS n FROM bids, \
             range(5) hops(hop) GROUP BY ALL",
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
        duckdb: "SELECT bidder, MIN(ts) AS start, COUNT(*) AS n FROM (SELECT *, SUM(is_first) OVER \
             (PARTITION BY bidder ORDER BY ts) AS session FROM (SELECT bidder, ts, COALESCE(ts - \
             LAG(ts) OVER (PARTITION BY bidder ORDER BY ts) > 10000, true)::INT AS is_first FROM \
             bids)) GROUP BY bidder, session",
    },
    Query {
        name: "stream-table join",
        is_table: false,
        mainstem: "SELECT b.auction, bidder, price, seller, category FROM bids b JOIN auctions a ON \
             b.auction = a.id",
        flink: (
            "auction STRING, bidder BIGINT, price BIGINT, seller BIGINT, category INT",
            "SELECT auction, bidder, price, seller, category FROM bids b \
             JOIN auctions FOR SYSTEM_TIME AS OF b.rowtime AS a ON b.auction = a.id",
        ),
        duckdb: "SELECT auction, bidder, price, seller, category FROM bids JOIN auctions ON auction \
             = id",
    },
    Query {
        name: "Top-N",
        is_table: true,
        mainstem: TOP_THREE,
        flink: (
            "auction STRING, place BIGINT, n BIGINT, PRIMARY KEY (auction, place) NOT ENFORCED",
            TOP_THREE,
        ),
        duckdb: TOP_THREE,
    },
    Query {
        name: "deduplication, last row",
        is_table: true,
        mainstem: LAST_BID,
        flink: (
            "auction STRING, bidder BIGINT, n BIGINT, PRIMARY KEY (auction, bidder) NOT ENFORCED",
            "SELECT auction, bidder, ts AS n FROM ( SELECT *, ROW_NUMBER() OVER (PARTITION BY \
             bidder, auction ORDER BY rowtime DESC) AS place FROM bids) WHERE place = 1",
        ),
        duckdb: LAST_BID,
    },
    Query {
        name: "deduplication, first row",
        is_table: false,
        mainstem: FIRST_BID,
        flink: (
            "auction STRING, price BIGINT",
            "SELECT auction, ts AS price FROM ( SELECT *, ROW_NUMBER() OVER (PARTITION BY \
             bidder, auction ORDER BY rowtime) AS place FROM bids) WHERE place = 1",
        ),
        duckdb: FIRST_BID,
    },
    Query {
        name: "OVER, previous row",
        is_table: false,
        mainstem: PREVIOUS_TIME,
        flink: (
            "auction STRING, price BIGINT",
            "SELECT auction, MIN(ts) OVER (PARTITION BY auction ORDER BY rowtime ROWS BETWEEN 1 \
             PRECEDING AND CURRENT ROW) AS price FROM bids",
        ),
        duckdb: PREVIOUS_TIME,
    },
    Query {
        name: "OVER, moving sum",
        is_table: false,
        mainstem: MOVING_SUM,
        flink: (
            "auction STRING, price BIGINT",
            "SELECT auction, SUM(price) OVER (PARTITION BY auction ORDER BY rowtime \
            RANGE BETWEEN INTERVAL '2' SECOND PRECEDING AND CURRENT ROW) AS price FROM bids",
        ),
        duckdb: MOVING_SUM,
    },
    Query {
        name: "MAX of a table",
        is_table: true,
        mainstem: BUSIEST_CHANNEL,
        flink: (
            "auction STRING, n BIGINT, PRIMARY KEY (auction) NOT ENFORCED",
            BUSIEST_CHANNEL,
        ),
        duckdb: BUSIEST_CHANNEL,
    },
    Query {
        name: "window table function",
        is_table: false,
        mainstem: "SELECT auction, SUM(price) AS price FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), \
             INTERVAL '2' SECOND)) WHERE ts < {closed} GROUP BY auction, window_start, window_end",
        flink: (
            "auction STRING, price BIGINT",
            "SELECT auction, SUM(price) AS price FROM TABLE(TUMBLE(TABLE bids, \
             DESCRIPTOR(rowtime), INTERVAL '2' SECOND)) WHERE ts < {closed} GROUP BY auction, \
             window_start, window_end",
        ),
        duckdb: "SELECT auction, SUM(price) AS price FROM bids WHERE ts < {closed} GROUP BY auction, \
             ts // 2000",
    },
    Query {
        name: "interval join",
        is_table: false,
        mainstem: EARLY_BIDS,
        flink: (
            "auction STRING, bidder BIGINT, price BIGINT, seller BIGINT, category INT",
            "SELECT auction, bidder, price, seller, category FROM bids b JOIN openings a ON \
             b.auction = a.id AND b.rowtime BETWEEN a.rowtime AND a.rowtime + INTERVAL '2' SECOND",
        ),
        duckdb: EARLY_BIDS,
    },
    Query {
        name: "temporal join",
        is_table: false,
        mainstem: "SELECT auction, bidder, price, seller, category FROM bids b \
            JOIN auctions FOR SYSTEM_TIME AS OF b.ts AS a ON b.auction = a.id",
        flink: (
            "auction STRING, bidder BIGINT, price BIGINT, seller BIGINT, category INT",
            "SELECT auction, bidder, price, seller, category FROM bids b \
            JOIN auctions FOR SYSTEM_TIME AS OF b.rowtime AS a ON b.auction = a.id",
        ),
        duckdb: "SELECT auction, bidder, price, seller, category FROM bids b ASOF JOIN auctions a ON \
             auction = id AND b.ts >= a.ts",
    },
    Query {
        name: UNCHANGED,
        is_table: false,
        mainstem: "SELECT * FROM bids WHERE bidder % 123 = 0",
        flink: (
            "auction STRING, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts BIGINT, \
             extra STRING",
            "SELECT auction, bidder, price, channel, url, ts, extra FROM bids \
             WHERE MOD(bidder, 123) = 0",
        ),
        duckdb: "SELECT * FROM bids WHERE bidder % 123 = 0",
    },
];

/// What tells a result from a wrong one, in whatever order its rows are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Digest {
    rows: u64,
    /// The sum of the prices or of the counts.
    sum: u64,
    /// Changes with any column of a sampled row, and when a bid is counted for another key or
    /// window.
    checksum: u64,
}

impl Digest {
    fn add(&mut self, value: u64, checksum: u64) {
        (self.rows, self.sum) = (self.rows + 1, self.sum.wrapping_add(value));
        self.checksum = self.checksum.wrapping_add(checksum);
    }

    fn add_count(&mut self, count: u64) {
        self.add(count, hash(&count.to_string()));
    }

    /// The row is a JSON object without nesting, and without commas in its texts. Its numbers may
    /// be in quotes.
    fn add_row(&mut self, price: u64, row: impl FnOnce() -> String) {
        let checksum = price.is_multiple_of(SAMPLE).then(|| {
            let row = row().to_ascii_lowercase().replace(['"', ' '], "");
            let mut members: Vec<_> = row.trim_matches(['{', '}']).split(',').collect();
            members.sort_unstable();
            // A sink has the auction in both key and value.
            members.dedup();
            hash(&members.join(","))
        });
        self.add(price, checksum.unwrap_or(0));
    }

    fn of_counts(counts: impl IntoIterator<Item = u64>) -> Self {
        let mut digest = Self::default();
        counts.into_iter().for_each(|count| digest.add_count(count));
        digest
    }
}

fn hash(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}

/// Puts an auction that is the key of a record into its row.
fn with_key(hex: &str, json: &str) -> String {
    let byte = |at| {
        u8::from_str_radix(hex.get(at..at + 2)?, 16)
            .ok()
            .map(char::from)
    };
    let auction: String = (0..hex.len()).step_by(2).filter_map(byte).collect();
    json.replacen('{', &format!(r#"{{"auction":"{auction}","#), 1)
}

impl Query {
    /// Sums up lines of JSON. A line may begin with a key in hex and a blank. In a table, a later
    /// row replaces that of the same key.
    pub(super) fn digest(&self, lines: &str) -> Digest {
        let names = if self.is_table {
            ["\"N\"", "\"n\""]
        } else {
            ["\"PRICE\"", "\"price\""]
        };
        let value = |json: &str| {
            // In a debug build, a search for a character is much faster than one for a text.
            let rest = json
                .split(':')
                .skip_while(|part| !part.ends_with(names[0]) && !part.ends_with(names[1]))
                .nth(1)?;
            rest.split([',', '}'])
                .next()?
                .trim_matches([' ', '"'])
                .parse()
                .ok()
        };

        let mut digest = Digest::default();
        let mut table = HashMap::new();
        for line in lines.lines() {
            let keyed = line
                .split_once(' ')
                .filter(|(key, _)| !key.is_empty() && !key.starts_with('{'));
            match (keyed, value(line)) {
                (Some((key, _)), count) if self.is_table => drop(table.insert(key, count)),
                (None, count) if self.is_table => digest.add_count(count.unwrap_or(0)),
                (Some((key, json)), price) => {
                    digest.add_row(price.unwrap_or(0), || with_key(key, json));
                }
                (None, price) => digest.add_row(price.unwrap_or(0), || line.to_owned()),
            }
        }

        table
            .into_values()
            .flatten()
            .for_each(|count| digest.add_count(count));
        digest
    }
}

/// Writes bids and auctions as lines of a key, a blank and JSON. Returns the right result of each
/// of the [`QUERIES`].
pub(super) fn generate(
    events: u64,
    start_ms: u64,
    bids: &mut impl Write,
    auctions: &mut impl Write,
) -> io::Result<Vec<Digest>> {
    let opened = |id: u64| start_ms + id.saturating_sub(ACTIVE) * TURNOVER / PACE - 1;
    let details = |id: u64| format!(r#""seller":{},"category":{}"#, id * 7 % 997, id % 5);
    for id in 0..ACTIVE + events / TURNOVER + 1 {
        let opened = opened(id);
        let details = details(id);
        writeln!(
            auctions,
            r#"{id} {{"id":"{id}",{details},"item":"item number {id}","ts":{opened}}}"#
        )?;
    }

    let [mut all, mut filtered, mut joined, mut sessions, mut early] = [Digest::default(); 5];
    let mut unchanged = Digest::default();
    let mut by_auction: HashMap<u64, Vec<Bid>> = HashMap::new();
    let mut slices = HashMap::new();
    let mut open_sessions = HashMap::new();
    let mut random = 1_u64;
    for number in 0..events {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let oldest = number / TURNOVER + 1;
        let ts = start_ms + number / PACE;
        let auction = oldest + (random >> 44) % ACTIVE;
        let bidder = oldest + (random >> 24) % ACTIVE;
        let price = (random >> 12) % 1_000_000;
        let channel = ["web", "mobile", "telephone", "partner"][number as usize % 4];
        let bid = format!(
            r#"{{"auction":"{auction}","bidder":{bidder},"price":{price},"channel":"{channel}","url":"https://auctions.example/items/{auction}/bid?from={channel}","ts":{ts},"extra":"{random:032x}{number:032x}"}}"#
        );
        writeln!(bids, "{auction} {bid}")?;
        all.add_row(price, || bid.clone());

        let offer = || format!(r#""auction":"{auction}","price":{price}"#);
        if bidder.is_multiple_of(123) {
            filtered.add_row(price, offer);
            unchanged.add_row(price, || bid);
        }

        let pair = || format!(r#"{},"bidder":{bidder},{}"#, offer(), details(auction));
        joined.add_row(price, pair);
        if (opened(auction)..=opened(auction) + HOP).contains(&ts) {
            early.add_row(price, pair);
        }

        by_auction.entry(auction).or_default().push(Bid {
            bidder,
            price,
            channel,
            ts,
        });
        *slices.entry((auction, ts / HOP)).or_insert(0) += 1;

        let (last, count) = open_sessions.entry(bidder).or_insert((ts, 0));
        if ts - *last > WINDOW {
            sessions.add_count(std::mem::take(count));
        }
        (*last, *count) = (ts, *count + 1);
    }

    open_sessions
        .into_values()
        .for_each(|(_, count)| sessions.add_count(count));
    let hops = WINDOW / HOP;
    let mut tumbling = HashMap::new();
    let mut hopping = HashMap::new();
    for ((auction, slice), count) in slices {
        *tumbling.entry((auction, slice / hops)).or_insert(0) += count;
        (0..hops).for_each(|hop| *hopping.entry((auction, slice - hop)).or_insert(0) += count);
    }

    let [tumbling, hopping] =
        [tumbling, hopping].map(|counts| Digest::of_counts(counts.into_values()));
    Ok([
        &[all, filtered, tumbling, hopping, sessions, joined][..],
        &of_auctions(&by_auction, closed_until(events, start_ms)),
        &[early, joined, unchanged],
    ]
    .concat())
}

/// Returns the end of a window that all partitions have passed.
pub(super) fn closed_until(events: u64, start_ms: u64) -> u64 {
    (start_ms + events / PACE - HOP / 2) / HOP * HOP
}

struct Bid {
    bidder: u64,
    price: u64,
    channel: &'static str,
    ts: u64,
}

/// Returns the right results from Top-N to the window table function.
fn of_auctions(auctions: &HashMap<u64, Vec<Bid>>, closed: u64) -> [Digest; 7] {
    let [
        mut top,
        mut last,
        mut first,
        mut previous,
        mut moving,
        mut busiest,
        mut windows,
    ] = [Digest::default(); 7];

    for (auction, bids) in auctions {
        let add = |digest: &mut Digest, price: u64| {
            digest.add_row(price, || {
                format!(r#""auction":"{auction}","price":{price}"#)
            });
        };
        let mut prices: Vec<u64> = bids.iter().map(|bid| bid.price).collect();
        prices.sort_unstable();
        prices
            .iter()
            .rev()
            .take(3)
            .for_each(|price| top.add_count(*price));

        let mut last_times = HashMap::new();
        let mut channels = HashMap::new();
        let mut time_before = bids[0].ts;
        for bid in bids {
            if last_times.insert(bid.bidder, bid.ts).is_none() {
                add(&mut first, bid.ts);
            }
            add(&mut previous, std::mem::replace(&mut time_before, bid.ts));
            let frame = bids.partition_point(|it| it.ts < bid.ts - HOP)
                ..bids.partition_point(|it| it.ts <= bid.ts);
            add(&mut moving, bids[frame].iter().map(|bid| bid.price).sum());
            *channels.entry(bid.channel).or_insert(0) += 1;
        }

        last_times
            .into_values()
            .for_each(|time| last.add_count(time));
        busiest.add_count(channels.into_values().max().unwrap_or(0));
        for window in bids
            .chunk_by(|bid, next| bid.ts / HOP == next.ts / HOP)
            .filter(|window| window[0].ts < closed)
        {
            add(&mut windows, window.iter().map(|bid| bid.price).sum());
        }
    }
    [top, last, first, previous, moving, busiest, windows]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_counts_the_last_row_of_each_key() {
        let table = &QUERIES[2];
        assert_eq!(
            table.digest("0a {\"N\":1}\n0b {\"N\":2}\n0a {\"N\":5}\n0b \n"),
            Digest::of_counts([5])
        );
        assert_eq!(
            table.digest(" {\"n\":1}\n{\"at\":\"a b\",\"n\":3}\n"),
            Digest::of_counts([3, 1])
        );
        assert_ne!(Digest::of_counts([3, 1]), Digest::of_counts([2, 2]));
    }

    #[test]
    fn every_column_of_a_sampled_row_counts() {
        let digest = |line| QUERIES[0].digest(line);
        let right = digest(r#"{"auction":"12","price":32,"seller":1}"#);
        assert_eq!(digest(r#"3132 {"SELLER":"1","PRICE":"32"}"#), right);
        assert_eq!(digest(r#" {"price":32,"auction":"12","seller":1}"#), right);
        assert_ne!(digest(r#"3133 {"SELLER":1,"PRICE":32}"#), right);
        assert_ne!(digest(r#"3132 {"SELLER":2,"PRICE":32}"#), right);
    }
}
