//! Pure: turns what brokers report about clocks, and about data that does not fit the cluster,
//! into findings.
use super::{
    Diagnosis, Finding,
    Severity::{Broken, Note, Warning},
};
use terminal::counted;

const SYNCHRONISE: &str = "synchronise the clocks, for example with NTP";

/// Explains a line that `broker` has reported, if it is about these.
pub(super) fn finding(broker: i32, line: &str) -> Option<Finding> {
    let (kind, rest) = line.split_once(' ')?;
    let (first, rest) = rest.split_once(' ')?;
    match kind {
        "clock" => {
            let (node, seconds) = rest.split_once(' ')?;
            Some(clock(first, seconds.parse().ok()?)?.about(format!("node {node}")))
        }
        "strays" => Some(strays(first.parse().ok()?, rest).about(format!("broker {broker}"))),
        "other-origin" => Some(other_origin(rest).about(format!("controller {first}"))),
        _ => None,
    }
}

fn clock(kind: &str, seconds: i64) -> Option<Diagnosis> {
    let time = rounded(seconds.unsigned_abs());
    let (side, way) = match seconds {
        ..0 => ("behind", "back"),
        0.. => ("ahead of", "ahead"),
    };

    let (severity, what, next_step) = match kind {
        "outvoted" => (
            Warning,
            format!("has a clock that is {time} {side} the majority's"),
            SYNCHRONISE,
        ),
        "disputed" => (
            Warning,
            format!("has a clock that is {time} {side} another node's, and no majority decides"),
            SYNCHRONISE,
        ),
        "jumped" => (
            Warning,
            format!("has a clock that has jumped {time} {way}"),
            "correct the clock; if it is right, as after the machine has slept, this ends within \
             an hour",
        ),
        "absent" => (
            Note,
            format!("has started {time} after its last run, by its clock"),
            "if that is wrong, stop the node now, and correct the clock; this ends within an hour",
        ),
        _ => return None,
    };
    let what = format!("{what}, so it deletes and compacts nothing by time");
    Some(Diagnosis::new(severity, what, next_step))
}

fn rounded(seconds: u64) -> String {
    let (unit_seconds, unit) = match seconds {
        ..7200 => (60, "minute"),
        7200..172_800 => (3600, "hour"),
        172_800.. => (86_400, "day"),
    };
    counted((seconds + unit_seconds / 2) / unit_seconds, unit)
}

fn strays(count: u64, example: &str) -> Diagnosis {
    Diagnosis::new(
        Warning,
        format!(
            "has records in {} that no topic owns, such as {example}",
            counted(count, "stray partition")
        ),
        "if topics are missing, keep these folders, and look for the controller that has their \
         metadata; otherwise `mainstem dump` shows the records, and you can delete the folders \
         `*-stray`",
    )
}

fn other_origin(own: &str) -> Diagnosis {
    Diagnosis::new(
        Broken,
        "stays away, because it has the metadata of another cluster with this id, as after the \
         other controllers got new disks",
        format!(
            "if its data is the right one, stop all nodes, run `mainstem quorum rebuild --replace \
             {own} -c FILE` on each, and start them; otherwise follow its log"
        ),
    )
}
