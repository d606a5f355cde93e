//! Programs that use earlier paths and names still compile, and get the same JSON.
#[allow(unused_imports, reason = "that they resolve is the test")]
use mainstem_sql::{
    catalogue::{Catalogue, Source, Uses},
    engine::{
        Broken, Elsewhere, Engine, Reply, SETTINGS, Session, Setting, Topics, WantedKey,
        check_setting,
    },
    eval::{DatePattern, Program, Rounding, compile},
    format::json::{Dates, Json, write},
    functions::{Found, FoundForm, Functions},
    http::{Answer, ask, host_of},
    plan::{Plan, Planner, Step},
    server::{Later, Problem, Received},
    text::{Nameable, Parsed, parse},
    topology::HandedRow,
};
use serde_json::json;

#[test]
fn the_engine_still_replies_with_entities() {
    let reply = |statement: &str| {
        let parsed: Parsed = parse(statement).unwrap().remove(0);
        Engine::default()
            .ask(&parsed, &mut Session::default(), &Topics::new(), 0)
            .unwrap()
    };
    let streams = json!({ "@type": "streams", "statementText": "SHOW STREAMS;", "streams": [], "warnings": [] });
    assert_eq!(reply("SHOW STREAMS;"), Reply::Entity(streams));
    assert_eq!(reply("DEFINE a='b';"), Reply::Nothing);
    assert!(matches!(
        reply("SHOW CONNECTORS;"),
        Reply::Elsewhere(Elsewhere::Connect(_))
    ));
    assert_eq!(Problem("text".to_owned()).to_string(), "text");
}
