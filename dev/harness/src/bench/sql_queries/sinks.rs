//! The queries as sinks, in PostgreSQL's dialect.

use super::{
    format::Format,
    width::Width,
    workload::{AUCTION_COLUMNS, Query, UNCHANGED},
};

/// Returns the text of a query for `CREATE SINK`, if the benchmark has one.
pub(super) fn text_of(query: &Query) -> Option<&'static str> {
    Some(match query.name {
        "pass-through" | "filter" | UNCHANGED => query.mainstem,
        "tumbling count" => {
            "SELECT auction, window_start, count(*) AS n \
             FROM TUMBLE(timed_bids, made, INTERVAL '10 seconds') GROUP BY auction, window_start"
        }
        "stream-table join" => {
            "SELECT auction, bidder, price, seller, category FROM bids \
             JOIN auctions FOR SYSTEM_TIME AS OF PROCTIME() ON auction = id"
        }
        _ => return None,
    })
}

/// Returns the statements that declare the topics of an input.
pub(super) fn sources(input: &str, format: Format, width: Width) -> [String; 3] {
    const TIME: &str = "made timestamptz GENERATED ALWAYS AS (to_timestamp(ts::float8 / 1000)), \
         WATERMARK FOR made AS made - INTERVAL '1 second'";

    let format = format.name().to_lowercase();
    let bid_columns = width.bid_columns().replace("STRING", "text");
    let auction_columns = AUCTION_COLUMNS.replace("STRING", "text");
    let from_bids = format!("FROM KAFKA (topic = '{input}-bids', format = '{format}')");
    [
        format!("CREATE SOURCE bids (auction text, {bid_columns}) {from_bids};"),
        format!("CREATE SOURCE timed_bids (auction text, {bid_columns}, {TIME}) {from_bids};"),
        format!(
            "CREATE SOURCE auctions (id text PRIMARY KEY, {auction_columns}) \
             FROM KAFKA (topic = '{input}-auctions', format = '{format}', key_format = 'text');"
        ),
    ]
}

pub(super) fn create(query: &Query, select: &str, topic: &str, format: Format) -> String {
    let format = match query.name {
        UNCHANGED => "original".to_owned(),
        _ => format.name().to_lowercase(),
    };
    format!(
        "CREATE SINK result FROM ({select}) INTO KAFKA (topic = '{topic}', format = '{format}');"
    )
}
