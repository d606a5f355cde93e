use super::{Cluster, plan, update};

#[test]
fn a_join_probes_many_keys_with_one_scan() {
    let sql = "SELECT count(*), sum(u.id - v.id) FROM users u JOIN visits v USING (n)";
    let mut cluster = Cluster::new(&plan(sql, 1), None);
    let mut scans_for = |table, keys: i64| {
        let rows = (0..1000).map(|id| update(table, [id, id * 7 % keys], 0.0, 1));
        let scans = |cluster: &Cluster| -> usize {
            cluster.workers.values().map(|it| it.store.scans).sum()
        };
        let before = scans(&cluster);
        cluster.run_epoch(&Vec::from_iter(rows), 0).unwrap();
        scans(&cluster) - before
    };

    assert_eq!(scans_for("users", 1000), 1);
    let scans = scans_for("visits", 500);
    assert!(scans < 20, "{scans}");
    assert_eq!(cluster.rows.values().next().unwrap()[0], 1000.into());
}
