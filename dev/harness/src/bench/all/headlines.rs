//! The rows with which `docs/performance.md` begins.

use crate::bench::{
    report::number,
    results::{Measured, Results, Side},
};

/// The end of each row's name. Of several such rows, the first counts.
const ROWS: [&str; 11] = [
    "unflushed produce, batches of 1 MB",
    "consume, batches of 1 MB",
    "flushed single records, 1 partition",
    "3 replicas: end to end at 1,000/s, p99",
    "pause of our producer after a leader falls silent",
    "memory when idle",
    "under changes, with the broker",
    "tumbling count, with the broker",
    "stream-table join, with the broker",
    "CPU of TPC-H's 22 queries at scale 0.1",
    "100 orders/s in batches of 10, CPU",
];

/// Returns those that were measured, as a table in Markdown.
pub(super) fn table(parts: &[Results]) -> String {
    let line_of = |name: &&str| {
        parts.iter().find_map(|part| {
            let measured = part.rows.iter().find(|it| it.row.name.ends_with(*name))?;
            line(part, measured)
        })
    };
    let lines: String = ROWS.iter().filter_map(line_of).collect();
    format!(
        "| of | row | unit | Mainstem | other | which is |\n|---|---|---|---:|---:|---|\n{lines}"
    )
}

fn line(part: &Results, measured: &Measured) -> Option<String> {
    let ours = number(measured.median(Side::Mainstem)?);
    let (theirs, whose) = [(Side::Peer, &part.peer), (Side::Limit, &part.limit)]
        .into_iter()
        .find_map(|(side, name)| Some((number(measured.median(side)?), name.as_str())))
        .unwrap_or_default();

    let row = &measured.row;
    Some(format!(
        "| {} | {} | {} | {ours} | {theirs} | {whose} |\n",
        part.part, row.name, row.unit
    ))
}
