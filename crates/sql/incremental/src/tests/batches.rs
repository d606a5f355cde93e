use super::{Cluster, cluster::Host, plan, update};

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

    // The tiny buffers of tests end the growth of pages early.
    let scans = scans_for("visits", 500);
    assert!(scans < 30, "{scans}");
    assert_eq!(cluster.rows.values().next().unwrap()[0], 1000.into());
}

#[test]
fn an_epoch_between_two_commits_stores_only_its_outcome() {
    let mut cluster = Cluster::new(&plan("SELECT n, count(*) FROM events GROUP BY n", 1), None);
    let mut workers = cluster.workers.values_mut();
    let [source, last] = [(); 2].map(|()| workers.next().unwrap());
    let mut host = Host::default();
    last.store.accesses = 0;

    for _ in 0..10 {
        source.subtask.push_source(vec![7.into()], 1);
        source.subtask.run(&mut source.store, &mut host).unwrap();
        let Some(crate::Output::Send { row, weight, .. }) = host.outputs.pop() else {
            panic!("the row goes to the next stage")
        };
        last.subtask.push(&row, weight).unwrap();
        last.subtask.run(&mut last.store, &mut host).unwrap();
    }
    last.subtask.end_epoch(0);
    last.subtask.run(&mut last.store, &mut host).unwrap();
    last.subtask.save(&mut last.store).unwrap();

    // The entry of the group is read once, and written once.
    assert_eq!((host.outputs.len(), last.store.accesses), (1, 2));
}
