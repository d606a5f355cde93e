//! What every connector must keep to, as tests for its own crate.
//!
//! Tasks are dropped at random moments, as the worker does with one that does not stop in time. The
//! next one goes on at the last committed positions. Nothing may be lost, and nothing may change
//! its order. A sink that promises exactly once also meets a zombie: a task that was frozen and
//! replaced, and then goes on.
//!
//! [`check_sink_nulls`] checks that a sink puts no default in the place of a null.
//!
//! [`check_source_truncation`], [`check_source_deleted_input`] and [`check_source_hiding`] check that
//! a source stops before a loss or a leak. For all sinks, the worker itself stops at deleted input
//! and at a mask that matches nothing.
//!
//! [`check_source_disruption`] and [`check_sink_disruption`] change the other side. The result must
//! be right, or the task must say why not.
//!
//! [`check_source_as_guest`] and [`check_sink_as_guest`] do what people do: they share the other
//! system, give it another name, and set the offsets.
//!
//! ```no_run
//! # async fn test(plugin: mainstem_connect_api::plugin::ConnectorPlugin, settings: mainstem_connect_api::config_def::Settings) {
//! // The source has 1000 records.
//! mainstem_connect_api::conformance::check_source(&plugin, &settings, 1000, 42).await;
//! # }
//! ```
mod disruption;
mod relay;
mod sink;
mod source;
#[cfg(test)]
mod tests;

use crate::{
    config_def::Settings,
    plugin::{ConnectorPlugin, Task},
};
pub use disruption::{
    Disruption, Mistake, Moment, Outcome, SinkSystem, SourceSystem, System, check_sink_advice,
    check_sink_as_guest, check_sink_disruption, check_source_advice, check_source_as_guest,
    check_source_deleted_input, check_source_disruption, check_source_hiding,
    check_source_truncation,
};
pub use relay::Relay;
pub use sink::{check_sink, check_sink_exactly_once, check_sink_nulls};
pub use source::check_source;
use std::time::Duration;

/// How long a connector may take to return all of its records.
const TIMEOUT: Duration = Duration::from_secs(60);
/// After so many tasks, none is dropped any more.
const MAX_DROPPED_TASKS: u32 = 50;

/// Random numbers that depend on the seed only.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit
    }

    fn index(&mut self, count: usize) -> usize {
        usize::try_from(self.below(count as u64)).expect("it is below a `usize`")
    }

    fn fork(&mut self) -> Self {
        Self(self.below(u64::MAX))
    }

    /// How long the next call may take before its task is dropped.
    fn call_timeout(&mut self, task: u32) -> Duration {
        if task >= MAX_DROPPED_TASKS {
            TIMEOUT
        } else {
            Duration::from_micros(1 << self.below(16))
        }
    }
}

async fn task(plugin: &ConnectorPlugin, settings: &Settings) -> Task {
    let mut connector = plugin
        .connector
        .create(settings)
        .expect("the settings are right");
    let own = connector
        .tasks(1)
        .await
        .expect("the connector divides its work")
        .into_iter()
        .next();
    let own = own.expect("the connector has a task");
    plugin
        .task
        .create(&plugin.connector.definition, &own)
        .expect("the task's settings are right")
}
