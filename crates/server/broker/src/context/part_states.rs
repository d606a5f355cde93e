//! Whether the other servers in this process run. One that does not cannot say so itself, so the
//! broker reports it with its own metrics and problems.
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc};
use telemetry::{Encoder, Kind};

/// The state of each other server in a broker's process. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct PartStates(Arc<Mutex<BTreeMap<&'static str, bool>>>);

impl PartStates {
    /// Notes whether a part has started, and has not failed since.
    pub fn set(&self, part: &'static str, is_up: bool) {
        self.0.lock().insert(part, is_up);
    }

    /// Returns a line for `doctor` about each part that does not run.
    pub(crate) fn problems(&self) -> Vec<String> {
        let states = self.0.lock();
        let down = states.iter().filter(|(_, is_up)| !**is_up);
        down.map(|(part, _)| format!("part-down {part}")).collect()
    }

    pub(crate) fn write_metrics(&self, encoder: &mut Encoder) {
        let states = self.0.lock();
        if states.is_empty() {
            return;
        }

        let help = "1 while this part of the process runs, and 0 while it starts or has failed.";
        let mut family = encoder.family("mainstem_part_up", Kind::Gauge, help);
        for (part, is_up) in states.iter() {
            family.sample(&[("part", *part)], usize::from(*is_up));
        }
    }
}
