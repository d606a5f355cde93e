//! Pure: the parts of a view's status that look ahead: its watermarks, and the growth of its state.
use super::progress::Progress;
use crate::engine::definition::Definition;
use query::{Type, Value, Zone};
use serde::Serialize;
use std::collections::BTreeMap;

const DAY_MS: f64 = 86_400_000.0;

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Outlook {
    /// By the name of their source. One is `None` until all partitions have a time or are idle.
    watermarks: BTreeMap<String, Option<String>>,
    pub late_rows: i64,
    /// The rows that were too far ahead to move a watermark.
    future_rows: i64,
    /// That of its state and its result.
    pub growth_bytes_per_day: i64,
    /// The time over which that was measured.
    growth_span_ms: i64,
    /// When the disk of this server is full, if it gets all of that growth.
    disk_full_in_ms: Option<i64>,
}

impl Outlook {
    pub(super) fn of(view: &Definition, progress: &Progress, now_ms: i64) -> Self {
        let mut outlook = Self {
            late_rows: progress.sum(|report| report.late_rows),
            future_rows: progress.sum(|report| report.future_rows),
            ..Self::default()
        };

        for (position, (index, source, _)) in view.timed_sources().enumerate() {
            let reported = progress
                .reports
                .iter()
                .filter_map(|it| *it.watermarks.get(position)?);
            let text = reported
                .min()
                .map(|time| time_text(time, source.time_type()));
            outlook
                .watermarks
                .insert(view.plan.sources()[index].table.name.clone(), text);
        }

        for report in &progress.reports {
            if let Some(growth) = report.growth {
                outlook.growth_bytes_per_day +=
                    growth.bytes_per_day(report.charged_bytes(), now_ms);
                outlook.growth_span_ms = outlook.growth_span_ms.max(growth.span_ms(now_ms));
            }
        }
        outlook
    }

    pub(super) fn forecast(&mut self, free_bytes: Option<u64>) {
        self.disk_full_in_ms = time_to_fill(free_bytes, self.growth_bytes_per_day);
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (source, watermark) in &self.watermarks {
            lines.push(format!(
                "Watermark of {source}: {}",
                watermark.as_deref().unwrap_or("none yet")
            ));
        }

        for (name, count) in [
            ("Late rows", self.late_rows),
            (
                "Rows beyond max_ahead, which move no watermark",
                self.future_rows,
            ),
            ("Growth in bytes a day", self.growth_bytes_per_day),
        ] {
            lines.extend((count > 0).then(|| format!("{name}: {count}")));
        }

        let days = self.disk_full_in_ms.map(|ms| ms as f64 / DAY_MS);
        lines.extend(days.map(|days| format!("Days until the disk is full: {days:.1}")));
        lines
    }
}

/// All views fill one disk. The fastest gets that forecast, because the remedy begins there.
pub(super) fn share_disk(views: Vec<&mut Outlook>, free_bytes: Option<u64>) {
    let total = views.iter().map(|it| it.growth_bytes_per_day.max(0)).sum();
    if let Some(fastest) = views.into_iter().max_by_key(|it| it.growth_bytes_per_day) {
        fastest.disk_full_in_ms = time_to_fill(free_bytes, total);
    }
}

fn time_to_fill(room_bytes: Option<u64>, bytes_per_day: i64) -> Option<i64> {
    let room_bytes = room_bytes.filter(|_| bytes_per_day > 0)?;
    Some((room_bytes as f64 / bytes_per_day as f64 * DAY_MS) as i64)
}

pub(crate) fn time_text(micros: i64, kind: Type) -> String {
    Value::Timestamp(micros).to_text(kind, &Zone::utc())
}
