//! `CREATE SOURCE` on PostgreSQL and MariaDB, which are also the judges. The checks are in
//! `interop/sources`.

use super::{
    files, iceberg, postgres_clients, process, provision::Tools, pytest, session::Session,
};
use crate::workspace;
use anyhow::Result;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    for tests in [
        "test_postgres.py::test_cheap_migrations_need_no_snapshot",
        "test_chunks.py::test_a_table_is_held_with_its_readers_while_the_others_go_on",
        "test_slots.py::test_an_abandoned_slot_goes[pause]",
        "test_mysql_locks.py::test_no_lock_is_requested_beside_a_long_query[process]",
        "test_meanings.py::test_a_new_label_reaches_views_and_prepared_queries",
        "test_flushes.py::test_webhooks_and_manifests_survive_a_power_cut",
        "test_lookups.py::test_an_event_does_not_overtake_a_migration",
        "test_lookups.py::test_each_payment_finds_its_order[pg]",
        "test_key_order.py::test_each_kind_of_key_is_copied_whole",
        "test_alterations.py::test_a_source_goes_on_with_another_password",
        "test_choice.py::test_a_sink_follows_renamed_tables",
        "test_choice.py::test_a_rename_empties_a_lake_and_stops_files",
        "test_families.py::test_a_member_skips_an_unreadable_row_as_a_view_does_alone",
    ] {
        check(session, tests);
    }
    Ok(())
}

pub(super) fn run_long(session: &mut Session<'_>) -> Result<()> {
    for tests in [
        "test_postgres.py",
        "test_mariadb.py",
        "test_meanings.py",
        "test_unattended.py",
        "test_indexes.py",
        "test_lookups.py",
        "test_families.py",
        "test_plain.py",
        "test_traces.py",
        "test_faults.py",
        "test_cluster.py",
        "test_flushes.py",
        "test_slots.py",
        "test_mysql_locks.py",
        "test_chunks.py",
        "test_choice.py",
        "test_alterations.py",
        "test_key_order.py",
        "test_cascades.py",
        "test_production.py",
        "test_sizes.py",
    ] {
        check(session, tests);
    }
    check_new_postgres(session);
    Ok(())
}

/// Runs the tests of what Debian's PostgreSQL lacks.
fn check_new_postgres(session: &mut Session<'_>) {
    let Some(programs) = session.tools.new_postgres() else {
        session.skip("PostgreSQL 18", "micromamba is not installed");
        return;
    };

    for tests in [
        "test_unattended.py::test_a_slot_survives_a_failover",
        "test_plain.py::test_a_generated_column_that_blocks_writes_is_urgent",
        "test_traces.py::test_a_generated_column_blocks_no_writes",
    ] {
        let mut python = python(session.tools);
        python.env("MAINSTEM_TEST_POSTGRES", &programs);
        pytest::check(session, &mut python, tests);
    }
}

pub(super) fn run_transfers(session: &mut Session<'_>) -> Result<()> {
    session.random_rounds(|session, seed| {
        println!("    seed {seed}");
        let mut python = python(session.tools);
        python.env("MAINSTEM_TEST_SEED", seed.to_string());
        if session.is_short() {
            // Six migrations include one kill of the platform and one of the database.
            python.env("MAINSTEM_TEST_STEPS", "6");
        }
        pytest::check(session, &mut python, "test_transfers.py");
        Ok(())
    })
}

fn check(session: &mut Session<'_>, tests: &str) {
    let mut python = python(session.tools);
    if let Some(mysqld) = session.tools.mysqld() {
        python.env("MAINSTEM_TEST_MYSQLD", mysqld);
    }
    pytest::check(session, &mut python, tests);
}

pub(crate) fn python(tools: &Tools) -> std::process::Command {
    let packages = [
        postgres_clients::packages(tools).join("python"),
        pytest::packages(tools),
        iceberg::libraries(tools),
        files::libraries(tools),
        tools.python_packages(),
        workspace::root().join("interop/undo"),
    ];

    let mut python = postgres_clients::python(tools);
    python
        .current_dir(workspace::root().join("interop/sources"))
        .env("PYTHONPATH", process::python_path(packages));
    python
}
