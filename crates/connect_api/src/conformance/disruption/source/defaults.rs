//! Checks that a source with default settings stops before a loss, and before it shows a secret.

use super::{Run, SourceSystem};
use crate::{
    conformance::disruption::{AFTER_BACKUP, AFTER_DISRUPTION, IN_BACKUP, Mistake, Outcome},
    plugin::ConnectorPlugin,
    record::SourceOffsets,
};

/// Checks a source that reports deletions. `truncate` removes all records at once, in a way that
/// gives no event for each of them.
///
/// # Panics
/// If the task reports no loss, so that copies would keep the records, or if it does not go on
/// after its loss was accepted.
pub async fn check_source_truncation<S: SourceSystem>(
    plugin: &ConnectorPlugin,
    system: &mut S,
    truncate: impl AsyncFnOnce(&mut S),
) {
    let mut run = Run::new(plugin);
    system.write(IN_BACKUP).await;
    run.complete(system, IN_BACKUP, "at first").await;

    truncate(system).await;
    system.write(AFTER_BACKUP).await;
    let outcome = Box::pin(run.read(system, AFTER_BACKUP)).await;
    assert!(
        matches!(outcome, Outcome::Loss(_)),
        "a truncation ends with {outcome:?}"
    );
    run.go_on_after_loss(system).await;
}

/// Checks a source that reads a log. `expire` deletes all that the log has, as its retention does
/// while the task is stopped.
///
/// # Panics
/// If the task reports no loss for the unread records, or if it does not go on after its loss was
/// accepted.
pub async fn check_source_deleted_input<S: SourceSystem>(
    plugin: &ConnectorPlugin,
    system: &mut S,
    expire: impl AsyncFnOnce(&mut S),
) {
    let mut run = Run::new(plugin);
    system.write(IN_BACKUP).await;
    run.complete(system, IN_BACKUP, "at first").await;

    run.task = None;
    system.write(AFTER_BACKUP).await;
    expire(system).await;
    system.write(AFTER_DISRUPTION).await;
    let outcome = Box::pin(run.read(system, AFTER_DISRUPTION)).await;
    assert!(
        matches!(outcome, Outcome::Loss(_)),
        "deleted input ends with {outcome:?}"
    );
    run.go_on_after_loss(system).await;
}

/// Checks a setting that excludes or masks a field. Each record of the system has the text `secret`
/// in that field. `misspelled` names another one, and `corrected` is the value that names it.
///
/// # Panics
/// - if the secret does not arrive without the setting, so that the check would prove nothing;
/// - if the task goes on with the misspelled name, or fails without the advice;
/// - if a record or the error has the secret with either name.
pub async fn check_source_hiding(
    plugin: &ConnectorPlugin,
    system: &mut impl SourceSystem,
    secret: &str,
    misspelled: Mistake<'_>,
    corrected: &str,
) {
    let shows_secret = |run: &Run<'_>| format!("{:?}", run.records).contains(secret);
    let mut run = Run::new(plugin);
    system.write(IN_BACKUP).await;
    run.complete(system, IN_BACKUP, "without a rule").await;
    assert!(shows_secret(&run), "no record has the secret");

    run.stop_at(SourceOffsets::new());
    run.mistake = Some(misspelled);
    let outcome = Box::pin(run.read(system, IN_BACKUP)).await;
    assert!(
        !shows_secret(&run) && !format!("{outcome:?}").contains(secret),
        "{misspelled:?} lets the secret out"
    );
    misspelled.expect_in(&outcome);

    run.stop_at(SourceOffsets::new());
    run.mistake = Some(Mistake {
        value: corrected,
        ..misspelled
    });
    run.complete(system, IN_BACKUP, "with the rule").await;
    system.write(AFTER_BACKUP).await;
    run.complete(system, AFTER_BACKUP, "with the rule").await;
    assert!(!shows_secret(&run), "`{corrected}` lets the secret out");
}
