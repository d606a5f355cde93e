//! Two teams and a reader on one cluster. Each tries every route and action on the things of both
//! teams, and what happens in the cluster is compared with their ACLs. Nobody has a right on the
//! cluster.
mod connectors;
mod ledger;
mod restart;
mod routes;
mod schemas;
mod statements;

use super::{
    AclOperation::{All, Describe, Read, Write},
    AclResourceType::{Group, Topic},
    Fixture, until,
};
use serde_json::{Value, json};
use std::{
    fs,
    net::{SocketAddr, TcpListener},
    path::PathBuf,
};

/// Each team is a user who may do all with the names that begin with its own.
const TEAMS: [&str; 2] = ["north", "south"];
/// `viewer` may read the topics of `north`, and describe the connectors of both teams.
const USERS: [&str; 3] = ["north", "south", "viewer"];

const WORKER: &str = "
mainstem.http.authentication=cluster
listeners.https.ssl.keystore.location={folder}/key.pem
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
config.providers=file
config.providers.file.class=FileConfigProvider
mainstem.team.north.members=User:north
mainstem.team.north.paths={folder}/north
mainstem.team.north.secrets=file:{folder}/north/*
mainstem.team.south.members=User:south
mainstem.team.south.paths={folder}/south
";

struct Platform<'a> {
    fixture: &'a Fixture,
    connect: SocketAddr,
    registry: SocketAddr,
    sql: SocketAddr,
    /// A server that the connectors of `north` may use.
    service: TcpListener,
}

pub(super) async fn check(fixture: &mut Fixture, registry: SocketAddr, sql: SocketAddr) {
    fixture.allow("viewer", &[Read], Topic, "north-").await;
    for team in TEAMS {
        fixture
            .allow(team, &[All], Topic, &format!("{team}-"))
            .await;
        fixture
            .allow(team, &[All], Group, &format!("connect-{team}-"))
            .await;
        fixture
            .allow("viewer", &[Describe], Group, &format!("connect-{team}-"))
            .await;
    }

    fixture.allow("north", &[Read], Topic, "loan").await;
    fixture.allow("north", &[Write], Topic, "absent").await;
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let worker = format!(
        "{WORKER}mainstem.team.north.addresses={}",
        service.local_addr().unwrap()
    );
    let connect = super::connect::start(fixture, &worker).await;
    let platform = Platform {
        fixture,
        connect,
        registry,
        sql,
        service,
    };

    for team in TEAMS {
        Box::pin(platform.set_up(team)).await;
    }
    Box::pin(routes::check(&platform)).await;
    Box::pin(schemas::check(&platform)).await;
    Box::pin(statements::check(&platform)).await;
    Box::pin(connectors::check(&platform)).await;
    Box::pin(restart::check(platform)).await;
}

impl Platform<'_> {
    /// Lets a team fill its topic `TEAM-data` with one record, which has the text `TEAM-private`.
    async fn set_up(&self, team: &str) {
        let file = self.path(&format!("{team}/in"));
        let topic = format!("{team}-data");
        self.create_topic(&topic).await;
        fs::create_dir(self.path(team)).unwrap();
        fs::write(&file, format!("{team}-private\n")).unwrap();
        self.create(team, &format!("{team}-in"), &self.source(team, &topic))
            .await;
        self.create(
            team,
            &format!("{team}-out"),
            &self.sink(&topic, &format!("{team}/out")),
        )
        .await;
        self.wait_for_file(&format!("{team}/out"), "private").await;
    }

    fn path(&self, name: &str) -> PathBuf {
        self.fixture.folder.path().join(name)
    }

    fn source(&self, team: &str, topic: &str) -> Value {
        let file = self.path(&format!("{team}/in"));
        json!({ "connector.class": "FileStreamSource", "file": file, "topic": topic })
    }

    fn sink(&self, topic: &str, file: &str) -> Value {
        json!({ "connector.class": "FileStreamSink", "file": self.path(file), "topics": topic })
    }

    async fn expect(
        &self,
        server: SocketAddr,
        (user, call): (&str, &str),
        body: &Value,
        status: u16,
    ) -> String {
        let (found, text) = self.fixture.send(server, user, call, body).await;
        assert_eq!(found, status, "{user}: {call} {body}: {text}");
        text
    }

    async fn create(&self, user: &str, name: &str, config: &Value) {
        self.expect(
            self.connect,
            (user, &format!("PUT /connectors/{name}/config")),
            config,
            201,
        )
        .await;
    }

    async fn status(&self, user: &str, name: &str) -> String {
        self.expect(
            self.connect,
            (user, &format!("GET /connectors/{name}/status")),
            &Value::Null,
            200,
        )
        .await
    }

    async fn wait_for_task(&self, name: &str, part: &str) {
        until(&format!("the task of {name} shows {part}"), async || {
            let status: Value = serde_json::from_str(&self.status("admin", name).await).unwrap();
            status["tasks"].to_string().contains(part)
        })
        .await;
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or_default()
    }

    async fn wait_for_file(&self, file: &str, part: &str) {
        until(&format!("{file} has {part}"), async || {
            self.read(file).contains(part)
        })
        .await;
    }

    async fn create_topic(&self, name: &str) {
        let topic = client::admin::NewTopic {
            name: name.to_owned(),
            ..<_>::default()
        };
        self.fixture
            .admin
            .create_topic(&topic, <_>::default())
            .await
            .unwrap();
    }
}

/// Returns a configuration with more settings.
fn with(mut config: Value, more: &Value) -> Value {
    config
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    config
}
