//! Pure: decides when a view stops waiting for a moment that its inputs may never reach.
//!
//! The inputs that are ahead wait for the others. But a view among them may cover records that their
//! topic has lost, and only its replacement's marker takes that back. So all inputs are read on from
//! time to time, however busy the others are. That also moves the goal of an input that is only slow,
//! so each wait is as long as all before it. The results wait for one moment in any case.

const FIRST_WAIT_MS: i64 = 30_000;

/// It is not stored, so a restart begins with the shortest wait.
#[derive(Debug, Default)]
pub(crate) struct AlignmentTimeout(Option<Wait>);

#[derive(Debug)]
struct Wait {
    since_ms: i64,
    until_ms: i64,
}

impl AlignmentTimeout {
    /// Notes that the inputs are at different moments, and returns whether to read all of them.
    pub(crate) fn is_overdue(&mut self, now_ms: i64) -> bool {
        // The clock may have gone back.
        self.0.take_if(|wait| wait.since_ms > now_ms);
        let wait = self.0.get_or_insert(Wait {
            since_ms: now_ms,
            until_ms: now_ms + FIRST_WAIT_MS,
        });

        let is_overdue = now_ms >= wait.until_ms;
        if is_overdue {
            wait.until_ms = now_ms + (now_ms - wait.since_ms);
        }
        is_overdue
    }

    /// Notes that they have met.
    pub(crate) fn end(&mut self) {
        self.0 = None;
    }

    pub(crate) fn due_ms(&self) -> Option<i64> {
        Some(self.0.as_ref()?.until_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_until_the_inputs_meet() {
        let mut timeout = AlignmentTimeout::default();
        let overdue = Vec::from_iter((0..300).filter(|it| timeout.is_overdue(it * 1000)));
        assert_eq!(overdue, [30, 60, 120, 240]);

        timeout.end();
        assert_eq!(
            (300..400).find(|it| timeout.is_overdue(it * 1000)),
            Some(330)
        );
    }
}
