//! All tests of logs and log directories in one program, because linking many costs more than
//! running them.
#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

mod checkpoints;
mod closing;
mod compaction;
mod damage;
mod faults;
mod last_run;
mod late_damage;
mod log;
mod lost_files;
mod manager;
mod moves;
mod offsets;
mod readers;
mod recovery;
mod repair;
mod scarce;
mod scrubber;
#[cfg(target_os = "linux")]
mod sending;
mod shortages;
mod strays;
mod support;
mod systems;
mod transactions;
mod unopened;
mod write_ahead;
