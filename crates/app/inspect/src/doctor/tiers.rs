//! Pure: the findings about a broker's remote tier.
use super::{
    Finding,
    Severity::{Broken, Warning},
};
use terminal::{counted, word};

const CHECK_STORE: &str =
    "check the bucket, the network and the login; the broker keeps trying, and skips no record";

pub(super) fn finding(broker: i32, kind: &str, words: &[&str]) -> Option<Finding> {
    let of_broker = format!("broker {broker}");
    let partitions = |count: &str| Some(counted(count.parse::<u64>().ok()?, "partition"));
    let (severity, subject, what, next_step) = match (kind, words) {
        ("tier-failing", [count, reason @ ..]) => (
            Broken,
            of_broker,
            format!(
                "cannot use its remote store for {}, so its disks fill and readers of old records wait: {}",
                partitions(count)?,
                reason.join(" ")
            ),
            CHECK_STORE.to_owned(),
        ),
        ("tier-unled", [count, reason @ ..]) => (
            Broken,
            of_broker,
            format!(
                "has no records of {}, and cannot lead before it has read the remote store: {}",
                partitions(count)?,
                reason.join(" ")
            ),
            CHECK_STORE.to_owned(),
        ),
        ("tier-waiting", [other]) => (
            Warning,
            of_broker,
            format!("uploads nothing, because broker {other} has no remote store or another one"),
            format!("start broker {other} with this release and the same `mainstem.remote.url`, or unregister it"),
        ),
        ("tier-stuck", [topic, index, url @ ..]) => (
            Broken,
            format!("{topic}-{index}"),
            format!("cannot work on its remote tier, because {} is damaged or missing", url.join(" ")),
            "put the object back; of a manifest, you can delete both copies, which gives up the last change".to_owned(),
        ),
        ("tier-lost", [topic, index, from]) => (
            Warning,
            format!("{topic}-{index} on broker {broker}"),
            format!("keeps its segments, because the bucket has lost the object with offset {from}"),
            format!("if this stays, let broker {broker} lead the partition, so that it uploads them again"),
        ),
        ("tier-fenced", [topic, index, epoch]) => (
            Broken,
            format!("{topic}-{index}"),
            format!("cannot use its remote tier, which a leader of the later epoch {epoch} has written"),
            "another copy of this cluster uses the bucket, or these disks are an old copy; stop the wrong cluster, or use `mainstem restore`".to_owned(),
        ),
        ("tier-missing" | "tier-damaged", [topic, index, from, to, url @ ..]) => {
            let offsets = format!(
                "the offsets {from} to {}",
                to.parse::<i64>().ok()?.saturating_sub(1)
            );
            let (what, repair) = match url {
                [] => (
                    format!("has {offsets} in neither tier"),
                    "let a replica lead that still has them",
                ),
                url => (
                    format!(
                        "cannot read {offsets}, because {} is damaged or missing",
                        url.join(" ")
                    ),
                    "put the object back",
                ),
            };

            let next_step = format!(
                "consumers stop there; {repair}, or move each group with `mainstem group reset GROUP --topic {} --to-offset {to} --execute`, or delete the records before {to}",
                word(&format!("{topic}:{index}"))
            );
            (Broken, format!("{topic}-{index}"), what, next_step)
        }
        _ => return None,
    };
    Some(Finding {
        severity,
        subject,
        what,
        next_step,
    })
}
