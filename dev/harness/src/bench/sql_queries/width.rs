//! The bids as they are, or with a decimal, a time and many fields that no query declares.

use super::workload::BID_COLUMNS;
use anyhow::{Context, Result};
use std::io::Write;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Width {
    Narrow,
    Wide,
}

impl Width {
    pub(super) fn bid_columns(self) -> String {
        match self {
            Self::Narrow => BID_COLUMNS.to_owned(),
            Self::Wide => format!("{BID_COLUMNS}, fee DECIMAL(10,2), placed TIMESTAMP"),
        }
    }

    /// Returns the beginning of a condition that reads the further columns, and keeps all bids.
    pub(super) fn condition(self) -> &'static str {
        match self {
            Self::Narrow => "",
            Self::Wide => "fee >= 0.50 AND placed IS NOT NULL AND",
        }
    }

    /// Adds the further fields to each line.
    pub(super) fn apply(self, bids: Vec<u8>) -> Result<Vec<u8>> {
        if self == Self::Narrow {
            return Ok(bids);
        }

        let mut wide = Vec::new();
        for (number, line) in str::from_utf8(&bids)?.lines().enumerate() {
            let start = line.strip_suffix('}').context("a bid is no object")?;
            let fee = format!("{}.{:02}", 1 + number % 997, number % 100);
            let placed = format!(
                "2026-01-{:02} 10:15:30.{:03}",
                1 + number % 31,
                number % 1000
            );
            write!(wide, r#"{start},"fee":{fee},"placed":"{placed}""#)?;

            for field in 0..8 {
                write!(
                    wide,
                    r#","rate_{field}":{fee},"seen_{field}":"{placed}","flag_{field}":true"#
                )?;
            }
            writeln!(
                wide,
                r#","device":{{"id":{number},"tags":["new","mobile"]}}}}"#
            )?;
        }
        Ok(wide)
    }
}
