use super::{Fixture, eventually, record};
use crate::Error;
use serde_json::{Value::Null, json};

const LEADS: &str = "mainstem_registry_leader 1";

#[test]
fn followers_forward_and_take_over() {
    let fixture = Fixture::new();
    // This URL is the smaller one.
    let (first, second) = (fixture.start("host.name=127.0.0.1"), fixture.start("host.name=localhost"));
    let reader = fixture.start("leader.eligibility=false");
    eventually("the first server leads", || first.has_metric(LEADS) && !second.has_metric(LEADS));
    reader.register("s", record("a"), 1);
    reader.get("/subjects", json!(["s"]));
    second.get("/schemas/ids/1/subjects", json!(["s"]));
    reader.refuses("POST /subjects/s/versions", record("b"), 409, "incompatible");
    first.stop().unwrap();
    reader.register("s", record("aB"), 2);
    assert!(second.has_metric(LEADS) && !reader.has_metric(LEADS));

    let twin = fixture.start(&format!(
        "host.name=localhost\nhost.port={}",
        second.url.authority().split(':').nth(1).unwrap()
    ));
    assert!(matches!(fixture.runtime.block_on(twin.task).unwrap(), Err(Error::DuplicateUrl(_))));
    second.check("DELETE /subjects/s", Null, json!([1, 2]));
}
