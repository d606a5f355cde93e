use super::*;
use serde_json::json;

/// Scans entries of one server, a millisecond apart. `a3` is the change number 3 of the run `a`,
/// and `a3stop` a marker.
fn scan(search: &Search, entries: &str, now_ms: i64) -> (Vec<i64>, Vec<Option<i64>>) {
    let mut scan = Scan::new(search);
    for (time, text) in (0..).zip(entries.split_whitespace()) {
        let event = if text.len() > 2 { &text[2..] } else { "change" };
        let entry = json!({
            "time": time, "server": "node 1", "run": &text[..1], "sequence": text[1..2].parse::<i64>().ok(), "event": event,
            "principal": "User:ann", "address": "10.0.0.1", "over_limit": (event == "left_out").then_some("7"),
        });
        scan.add(time, entry.to_string().as_bytes());
    }
    let Report { entries, gaps, .. } = scan.finish(now_ms);
    (
        entries.iter().map(Entry::sequence).collect(),
        gaps.iter().map(|gap| gap.missing).collect(),
    )
}

#[track_caller]
fn check(entries: &str, now_ms: i64, shown: &[i64], missing: &[Option<i64>]) {
    assert_eq!(
        scan(&Search::latest(9), entries, now_ms),
        (shown.to_vec(), missing.to_vec())
    );
}

#[test]
fn each_loss_is_a_gap_and_a_retry_is_not() {
    check("a0start a1 a2 a0start a1 a2 a3", 9, &[1, 2, 3], &[]);
    check("a5 a7 a6", 9, &[5, 7, 6], &[]);
    check(
        "a0start a3 a5 a9heartbeat",
        9,
        &[3, 5],
        &[Some(2), Some(1), Some(4)],
    );
    check("a1 a2left_out a2left_out a3", 9, &[1, 3], &[Some(7)]);
    check("a1 a1stop b0start b1", 9, &[1, 1], &[]);
    check("a1 b0start b1", 9, &[1, 1], &[None]);
    check("a1 a1stop", 2 * SILENCE_MS, &[1], &[]);
    check("a1", 2 * SILENCE_MS, &[1], &[None]);
    check("a1 a? a2", 9, &[1, 2], &[None]);
    check("", 9, &[], &[None]);
}

#[test]
fn filters_hide_entries_but_no_gaps() {
    let all = || Search::latest(9);
    for (search, shown) in [
        (Search::latest(2), vec![2, 4]),
        (
            Search {
                user: Some("ann".into()),
                text: Some("DENI".into()),
                ..all()
            },
            vec![2],
        ),
        (
            Search {
                user: Some("an".into()),
                ..all()
            },
            vec![],
        ),
        (
            Search {
                address: Some([10, 0, 0, 2].into()),
                ..all()
            },
            vec![],
        ),
        (
            Search {
                event: Some("change".into()),
                ..all()
            },
            vec![1, 4],
        ),
        (
            Search {
                since_ms: Some(1),
                until_ms: Some(1),
                ..all()
            },
            vec![2],
        ),
    ] {
        assert_eq!(
            scan(&search, "a1 a2denial a4", 9),
            (shown, vec![Some(1)]),
            "{search:?}"
        );
    }
}
