use super::{Cluster, Database, check_views, entry_count, plan, update};
use query::algebra::Rules;

const STAR: &str = "SELECT e.id, u.word FROM events e JOIN users u ON u.id = e.n \
    JOIN visits v ON v.id = e.n WHERE v.n < 1";
const CHAIN: &str = "SELECT e.id FROM events e, visits v, users u \
    WHERE u.id = e.n AND v.id = u.n AND v.n < 1";

#[test]
fn a_join_with_a_filter_comes_before_one_without() {
    let events = (0..500).map(|id| update("events", [id, id % 10], 0.0, 1));
    let others = (0..10).flat_map(|id| ["users", "visits"].map(|it| update(it, [id, id], 0.0, 1)));
    let updates = Vec::from_iter(events.chain(others));

    for sql in [STAR, CHAIN] {
        let unordered = Database::default().plan_with(Rules::Original, sql);
        let [original, best] = [unordered, plan(sql, 1)].map(|plan| {
            let mut cluster = Cluster::new(&plan, None);
            cluster.run_epoch(&updates, 0).unwrap();
            entry_count(&cluster)
        });
        assert!(
            original > 1000 && best < 650,
            "{original} and {best} entries for {sql}"
        );
    }
    check_views([STAR, CHAIN]);
}

#[test]
fn joins_whose_conditions_can_fail_keep_their_order() {
    let sql = CHAIN.replace("v.id = u.n", "v.id = 6 / u.n");
    let unordered = Database::default().plan_with(Rules::Original, &sql);
    assert!(plan(&sql, 1).runs_like(&unordered));
}
