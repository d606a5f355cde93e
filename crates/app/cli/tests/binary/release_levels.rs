//! The release levels of SQL servers and Connect workers, and the check for new stored formats.
use crate::node::{CommandOutput, Dev, binary, finish};
use bytes::Bytes;
use client::{
    Cluster,
    group::{Config, JoinedMember, Member, Protocol, Round},
    protocol::release::{PREVIOUS_LEVEL, UNNAMED_LEVEL},
};
use serde_json::{Value, json};
use testkit::eventually;

const GROUP: &str = "_confluent-ksql-default_.servers";

/// A server that registers with this level.
struct EarlierServer(i16);

impl Protocol for EarlierServer {
    fn kind(&self) -> &'static str {
        "mainstem-sql"
    }

    fn metadata(&mut self) -> Vec<(String, Bytes)> {
        let peer = json!({ "name": "earlier:8088", "level": self.0 });
        vec![("levels".to_owned(), peer.to_string().into())]
    }

    fn assign(&mut self, _: &Round, _: &[JoinedMember]) -> Vec<(String, Bytes)> {
        unreachable!("the real server has joined first, so it leads")
    }
}

fn sql(dev: &Dev, statement: &str) -> CommandOutput {
    let mut command = binary();
    command.args(["sql", "--url", &dev.sql, "-e", statement]);
    finish(command, b"")
}

fn get(url: &str, path: &str) -> Value {
    let url = web::Url::parse(url).unwrap();
    let client = web::Client::new();
    let response = client.request(web::Method::GET, &url, path).send_blocking();
    serde_json::from_slice(&response.unwrap().body).unwrap()
}

#[test]
fn a_registered_server_holds_back_what_it_cannot_read_until_it_leaves() {
    let dev = Dev::ephemeral();
    let mut count = 0;
    let mut create_table = || {
        count += 1;
        sql(
            &dev,
            &format!("CREATE TABLE t{count} (id int PRIMARY KEY);"),
        )
    };

    create_table().ok();
    eventually("the server to register", || {
        let groups = dev.run("group list --internal -o json").json();
        (groups[0]["group"] == GROUP && groups[0]["state"] == "Stable").then_some(())
    });
    assert_eq!(dev.run("group list -o name").text(), "");

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let cluster = runtime.block_on(Cluster::connect(&*dev.kafka)).unwrap();
    let join = |level| {
        runtime.block_on(async {
            let mut member = Member::join(&cluster, Config::new(GROUP), EarlierServer(level));
            member.next().await;
            member
        })
    };
    let refusal_of_formats = || get(&dev.sql, "/upgrade")["refusal"].take();
    assert_eq!(refusal_of_formats(), Value::Null);

    let previous = join(PREVIOUS_LEVEL);
    eventually("new formats to be refused", || {
        let reason = "the SQL server earlier:8088 has an earlier release; upgrade it";
        (refusal_of_formats() == reason).then_some(())
    });
    create_table().ok();
    runtime.block_on(previous.leave());

    let older = join(UNNAMED_LEVEL);
    eventually("all commands to be refused", || {
        let reason = "The server earlier:8088 is older than Mainstem 0.5.0";
        create_table().errors.contains(reason).then_some(())
    });

    runtime.block_on(older.leave());
    eventually("a table", || (create_table().code == Some(0)).then_some(()));
    assert_eq!(refusal_of_formats(), Value::Null);
}

#[test]
fn a_new_installation_is_confirmed_from_the_start() {
    let dev = Dev::ephemeral();

    let status = dev.run("upgrade status -o json").json();
    assert_eq!(status["state"], "new");
    assert_eq!(status["can_go_back"], false);
    for server in [&dev.sql, &dev.connect] {
        assert_eq!(get(server, "/upgrade"), json!({ "refusal": null }));
    }
}

#[test]
fn sql_and_connect_have_the_same_level_and_create_no_group_for_it_while_unused() {
    let dev = Dev::ephemeral();
    sql(&dev, "SELECT 1;").ok();

    let servers = get(&dev.sql, "/clusterStatus")["clusterStatus"].take();
    let own = servers.as_object().unwrap().values().next().unwrap();
    assert!(own["planVersion"].is_u64(), "{own}");
    assert_eq!(get(&dev.connect, "/")["release_level"], own["planVersion"]);

    assert_eq!(dev.run("group list --internal -o name").text(), "");
}
