//! Pure: the offset token, which Snowflake commits together with the rows of a channel.
//!
//! It is `OFFSET:REFUSED:CHECKSUM:TOPIC_ID:CLUSTER_ID`. Snowflake's connector and earlier releases
//! write only the offset. An ending `#reset=NUMBER` is read, and no longer written.

use connect_api::loss::{Fingerprint, TopicIdentity};
use std::fmt;

const RESET: &str = "#reset=";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OffsetToken {
    /// The offset of the last row.
    pub offset: i64,
    /// How many refused rows of the channel had been dealt with. So a task finds those that its
    /// predecessor never saw.
    pub refused_rows: Option<u64>,
    /// From the fingerprint of the last row's record.
    pub checksum: Option<u32>,
    pub topic: TopicIdentity,
    /// The number of the last reset that the channel has obeyed.
    pub reset: Option<i64>,
}

impl OffsetToken {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (text, reset) = match text.rsplit_once(RESET) {
            Some((rest, number)) => (rest, Some(number.parse().ok()?)),
            None => (text, None),
        };

        let mut parts = text.splitn(5, ':');
        let offset = parts.next()?.parse().ok()?;
        let refused_rows = parts.next().map(str::parse).transpose().ok()?;
        let checksum = parts
            .next()
            .filter(|part| !part.is_empty())
            .map(str::parse)
            .transpose()
            .ok()?;
        let mut id = || parts.next().filter(|id| !id.is_empty()).map(str::to_owned);
        Some(Self {
            offset,
            reset,
            refused_rows,
            checksum,
            topic: TopicIdentity {
                topic_id: id(),
                cluster_id: id(),
            },
        })
    }

    pub(super) fn fingerprint(&self) -> Option<Fingerprint> {
        Some(Fingerprint {
            offset: self.offset,
            checksum: self.checksum?,
        })
    }
}

impl fmt::Display for OffsetToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [topic, cluster] = [&self.topic.topic_id, &self.topic.cluster_id]
            .map(|id| id.as_deref().unwrap_or_default());
        let checksum = self
            .checksum
            .map(|checksum| checksum.to_string())
            .unwrap_or_default();
        write!(
            f,
            "{}:{}:{checksum}:{topic}:{cluster}",
            self.offset,
            self.refused_rows.unwrap_or(0)
        )
    }
}
