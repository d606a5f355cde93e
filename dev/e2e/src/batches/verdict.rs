//! What a broker makes of a batch, as one line of text.
use super::generator::TOPICS;
use bytes::Bytes;
use protocol::ErrorCode;
use records::{BatchHeader, TimestampType};
use testkit::{Wire, eventually, now_ms};

/// A broker that judges batches, each in a partition of its own.
pub(crate) struct Judge {
    wire: Wire,
    prefix: String,
    /// The next free partition of each topic.
    partitions: [i32; TOPICS.len()],
}

#[derive(Clone, Debug)]
pub struct Judged {
    /// The error code. Or the greatest timestamp as it is stored, with a star if it is the
    /// broker's, and then offset and time of the newest record, of the first at 1001 or later, and
    /// of the first in this century.
    pub verdict: String,
    /// The batch as it is in the log.
    pub stored: Option<Bytes>,
}

impl Judge {
    /// For so many batches for each topic. No topic may begin with `prefix` yet.
    pub(crate) fn new(mut wire: Wire, prefix: &str, batches: [i32; TOPICS.len()]) -> Self {
        for ((topic, settings), count) in TOPICS.into_iter().zip(batches) {
            // Most records are of 1970.
            let settings = [settings, &[("retention.ms", "-1")]].concat();
            wire.create_with(&format!("{prefix}{topic}"), count.max(1), &settings);
        }
        Self {
            wire,
            prefix: prefix.to_owned(),
            partitions: [0; TOPICS.len()],
        }
    }

    pub(crate) fn judge(&mut self, topic: &str, batch: &Bytes) -> Judged {
        let index = TOPICS.iter().position(|(name, _)| *name == topic).unwrap();
        let partition = self.partitions[index];
        self.partitions[index] += 1;
        let topic = format!("{}{topic}", self.prefix);
        let before = now_ms();

        // A partition that was just created may not be known everywhere.
        let answer = eventually("the partition", || {
            let answer = self.wire.produce(&topic, partition, batch.clone());
            let not_yet = [
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ];
            (!not_yet.contains(&ErrorCode(answer.error_code))).then_some(answer)
        });

        if answer.error_code != 0 {
            return Judged {
                verdict: answer.error_code.to_string(),
                stored: None,
            };
        }

        // What the broker's clock says differs each time.
        let time = |timestamp: i64| {
            if timestamp >= before {
                "now".to_owned()
            } else {
                timestamp.to_string()
            }
        };

        let stored = self
            .wire
            .fetch(&topic, partition, 0)
            .records
            .unwrap_or_default()
            .into_bytes();
        let header = BatchHeader::read(&stored).unwrap();
        let mark = if header.timestamp_type() == TimestampType::LogAppendTime {
            "*"
        } else {
            ""
        };
        let mut verdict = format!("{mark}{}", time(header.max_timestamp));
        for asked in [-3, 1001, 1_000_000_000_000] {
            let found = self.wire.list_offset(&topic, partition, asked);
            verdict.push_str(&format!(" {}@{}", found.offset, time(found.timestamp)));
        }

        Judged {
            verdict,
            stored: Some(stored),
        }
    }
}
