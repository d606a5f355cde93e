//! What the admin asks and orders, of brokers as they are.
mod access;
mod cluster;
mod configs;
mod groups;
mod new_groups;
mod partitions;
mod quotas;
mod topics;
mod transactions;

use crate::environment;
use client::{Admin, Cluster, Error, ErrorCode};
use testkit::eventually_async;

async fn admin() -> (Cluster, Admin) {
    let cluster = environment::cluster().await;
    let admin = Admin::new(&cluster);
    (cluster, admin)
}

/// The code of a refusal.
#[track_caller]
fn refusal<T>(answer: Result<T, Error>) -> ErrorCode {
    match answer {
        Ok(_) => panic!("not refused"),
        Err(error) => error
            .code()
            .unwrap_or_else(|| panic!("no refusal: {error:?}")),
    }
}
