//! Pure: divides the deadline for deletions among the steps that a deleted value goes through.
//!
//! | where | steps, in tenths of the deadline |
//! |---|---|
//! | a value in a compacted topic | its segment closes (1), and gets old enough (1) |
//! | a key there | the same (2), its tombstone expires (5), and local copies are purged (1) |
//! | a view's state | its chunks are merged (2), and then their changelog is compacted (2) |
//! | a total that an edit has discarded | it can return (3), the view is told to empty it (1), and then as above (4) |
//! | rejected and late rows | their segment closes (1), and expires (5) |
//! | a dropped view | it can resume (5), and then the state folder is purged (1) |
//!
//! Undo keeps what the brokers delete for one more tenth. The rest is for the work itself.
use super::environment::Environment;
use sql_catalog::engine::find_setting;

/// The time within which a deletion must have reached every copy.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    total_ms: i64,
}

impl Deadline {
    pub fn of(environment: &Environment) -> Option<Self> {
        let setting = find_setting(&environment.settings, "mainstem.sql.erasure.ms")?;
        Some(Self {
            total_ms: setting.trim().parse().ok()?,
        })
    }

    pub fn total_ms(self) -> i64 {
        self.total_ms
    }

    /// Returns how often each recurring step is done.
    pub fn interval_ms(self) -> i64 {
        self.total_ms / 10
    }

    /// Returns for how long a total that an edit has discarded can return.
    pub fn discarded_totals_ms(self) -> i64 {
        3 * self.interval_ms()
    }

    /// Returns how long that stays which somebody may still need, such as a tombstone.
    pub fn retention_ms(self) -> i64 {
        self.total_ms / 2
    }
}

impl Environment {
    /// Shortens a usual time to a part of the deadline, if there is one.
    pub fn within_deadline(&self, usual_ms: i64, part: fn(Deadline) -> i64) -> i64 {
        Deadline::of(self).map_or(usual_ms, |it| part(it).min(usual_ms))
    }
}
