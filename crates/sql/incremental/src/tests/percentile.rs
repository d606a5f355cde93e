use super::{Cluster, Database, Random, plan, update};

const SQL: &str = "SELECT percentile_disc(ARRAY[0.95, 0, 0.5, 1]) WITHIN GROUP (ORDER BY n), \
    percentile_cont(0.3) WITHIN GROUP (ORDER BY n DESC) FROM users";

/// Returns the most accesses that an epoch with two changes has needed.
fn cost_of_changes(size: i64) -> usize {
    let mut random = Random(1);
    let mut database = Database::default();
    let mut cluster = Cluster::new(&plan(SQL, 1), None);
    let mut costs = Vec::new();

    for epoch in 0..30 {
        let ids = if epoch == 0 {
            0..size
        } else {
            epoch..epoch + 2
        };
        let mut updates = Vec::new();
        for id in ids {
            // A quarter of the rows share one value.
            let n = (random.below(4000) as i64).max(1000);
            let new = update("users", [id, n], 0.0, 1);
            let old = database.rows.insert(("users", id), new.1.clone());
            updates.extend(old.map(|row| ("users", row, -1)));
            updates.push(new);
        }

        cluster.run_epoch(&updates, 0).unwrap();
        assert_eq!(
            Vec::from_iter(cluster.rows.values().cloned()),
            database.query(SQL).unwrap()
        );
        let stores = cluster.workers.values_mut().map(|it| &mut it.store);
        costs.push(stores.map(|it| std::mem::take(&mut it.accesses)).sum());
    }
    costs.into_iter().skip(1).max().unwrap()
}

#[test]
fn a_percentile_costs_by_the_rows_that_change() {
    let costs = [100, 2000].map(cost_of_changes);
    assert!(costs.iter().all(|cost| *cost < 120), "{costs:?}");
}

#[test]
fn the_group_of_a_percentile_need_not_fit_into_memory() {
    let plan = plan(
        "SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY n) FROM events",
        1,
    );
    let mut cluster = Cluster::new(&plan, None);
    let updates = [1, 2].map(|n| update("events", [n, n], 0.0, 1 << 40));
    cluster.run_epoch(&updates, 0).unwrap();

    assert_eq!(Vec::from_iter(cluster.rows.into_values()), [[1.5.into()]]);
    assert!(plan.warnings().is_empty());
}
