//! A plan knows that a statement resumes the generation that was kept for it.
use super::{
    broker::{Node, quick_broker},
    stored_definitions::{in_new_session, run},
};
use crate::deployment::{Request, plan_file};
use client::{Admin, TopicPartition};

const FIRST: &str = "CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM clicks;";
const SECOND: &str = "CREATE MATERIALIZED VIEW total AS SELECT sum(id) AS n FROM clicks;";
const DROP: &str = "DROP MATERIALIZED VIEW total;";

#[test]
fn a_plan_foresees_that_a_kept_generation_resumes() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    let commit = |script: &'static str| in_new_session(&node, move |session| run(session, script));

    let click = || {
        node.write(
            "clicks",
            [(Some(0), 1, String::new(), r#"{"id":1}"#.to_owned())],
        );
    };
    let delete_before = |offset: i64| {
        let before = [(TopicPartition::new("clicks", 0), offset)].into();
        node.block_on(async { Admin::new(&node.cluster).delete_records(&before).await })
            .only()
            .unwrap();
    };

    // Each view counts a record that then leaves the topic. The first has read both, so it can go on.
    commit("CREATE SOURCE clicks (id int) FROM WEBHOOK;");
    click();
    click();
    commit(FIRST);
    delete_before(1);
    commit(DROP);
    commit(SECOND);
    delete_before(2);
    commit(DROP);

    let request = Request {
        name: "shop".to_owned(),
        script: FIRST.to_owned(),
        ..Request::default()
    };
    let report = in_new_session(&node, move |session| plan_file(session, &request));
    let changes = report
        .changes
        .iter()
        .map(|it| format!("{:?} {} {:?}", it.action, it.object, it.loss));
    assert_eq!(
        Vec::from_iter(changes),
        ["Change materialized view public.total None"]
    );

    commit(FIRST);
    let engine = in_new_session(&node, |session| Ok(session.client.engine()));
    let view = engine.objects().by_topic("total").unwrap();
    assert_eq!(view.definition().unwrap().history.loss, None);
}
