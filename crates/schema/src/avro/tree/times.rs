//! Avro's dates, times and timestamps as ISO 8601 text. Both directions are exact, or give `None`.

use super::{Kind, Node};
use crate::time_text::{timestamp, timestamp_text};

const SECOND: i128 = 1_000_000_000;

/// A logical type for time. Its text is that of a timestamp in UTC, without a prefix and a suffix.
pub(super) struct TimeType {
    pub(super) unit_nanos: i128,
    prefix: &'static str,
    suffix: &'static str,
}

impl TimeType {
    pub(super) fn of(node: &Node) -> Option<Self> {
        let name = node
            .properties
            .text("logicalType")
            .or_else(|| node.properties.text("connect.name"))?;
        let time = |unit_nanos| (unit_nanos, "1970-01-01T", "Z");
        let (unit_nanos, prefix, suffix) =
            match (&node.kind, name.trim_start_matches("io.debezium.")) {
                (Kind::Int, "date" | "time.Date") => (86_400 * SECOND, "", "T00:00:00Z"),
                (Kind::Int, "time-millis" | "time.Time") => time(1_000_000),
                (Kind::Long, "time-micros" | "time.MicroTime") => time(1_000),
                (Kind::Long, "timestamp-millis") => (1_000_000, "", ""),
                (Kind::Long, "timestamp-micros") => (1_000, "", ""),
                (Kind::Long, "timestamp-nanos") => (1, "", ""),
                (Kind::Long, "local-timestamp-millis" | "time.Timestamp") => (1_000_000, "", "Z"),
                (Kind::Long, "local-timestamp-micros" | "time.MicroTimestamp") => (1_000, "", "Z"),
                (Kind::Long, "local-timestamp-nanos" | "time.NanoTimestamp") => (1, "", "Z"),
                _ => return None,
            };
        Some(Self {
            unit_nanos,
            prefix,
            suffix,
        })
    }

    pub(super) fn print(&self, number: i64) -> Option<String> {
        let nanos = i128::from(number) * self.unit_nanos;
        let text = timestamp_text(
            nanos.div_euclid(SECOND).try_into().ok()?,
            nanos.rem_euclid(SECOND) as i64,
        )?;
        Some(
            text.strip_prefix(self.prefix)?
                .strip_suffix(self.suffix)?
                .to_owned(),
        )
    }

    pub(super) fn parse(&self, text: &str) -> Option<i64> {
        let (seconds, nanos) = timestamp(&[self.prefix, text, self.suffix].concat())?;
        let nanos = i128::from(seconds) * SECOND + i128::from(nanos);
        (nanos / self.unit_nanos)
            .try_into()
            .ok()
            .filter(|_| nanos % self.unit_nanos == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Tree;

    #[test]
    fn times_become_text_and_the_same_bytes_again() {
        for (kind, name, number, expected) in [
            ("int", "date", "19782", r#""2024-02-29""#),
            ("int", "date", "2147483647", "2147483647"),
            ("int", "time-millis", "3600001", r#""01:00:00.001""#),
            ("long", "time-micros", "-1", "-1"),
            (
                "long",
                "timestamp-millis",
                "-1",
                r#""1969-12-31T23:59:59.999Z""#,
            ),
            (
                "long",
                "local-timestamp-micros",
                "1700000000000001",
                r#""2023-11-14T22:13:20.000001""#,
            ),
        ] {
            let tree = Tree::parse(
                &format!(r#"["null",{{"type":"{kind}","logicalType":"{name}"}}]"#),
                &[],
            )
            .unwrap();
            let mut bytes = Vec::new();
            let mut again = Vec::new();
            let mut text = String::new();
            tree.encode_json(number, &mut bytes).unwrap();
            tree.to_json_with_dates(&bytes, &mut text).unwrap();
            tree.encode_json(&text, &mut again).unwrap();
            assert_eq!((text.as_str(), again), (expected, bytes));
        }
    }

    #[test]
    fn a_union_with_a_string_takes_text_as_that() {
        let tree = Tree::parse(r#"[{"type":"int","logicalType":"date"},"string"]"#, &[]).unwrap();
        let mut bytes = Vec::new();
        tree.encode_json(r#""2024-02-29""#, &mut bytes).unwrap();
        assert_eq!(bytes, b"\x02\x142024-02-29");
    }
}
