//! A team's work on a distributed worker and a SQL server that both start again. The team loses a
//! right while they are down.
//!
//! On our own broker, the team has that right through a group. Apache Kafka has no groups.
use super::{
    super::{
        AclBinding, AclOperation, AclPermission, AclResourceType, PatternType, ResourcePattern,
        connect::WORKER,
    },
    Platform, until,
};
use crate::{Node, connect, sql};
use serde_json::{Value, json};

const TEAM_WORKER: &str = "
group.id=team-workers
config.storage.topic=team-configs
offset.storage.topic=team-offsets
status.storage.topic=team-statuses
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
mainstem.teams.max.connectors=1
mainstem.team.north.paths={folder}/north
";

const SERVER: &str = "
mainstem.http.authentication=cluster
ssl.keystore.location={folder}/key.pem
ksql.connect.ssl.truststore.location={folder}/ca.pem
ksql.service.id=teams_
mainstem.sql.connect.checks.rights=true
ksql.streams.auto.offset.reset=earliest
ksql.streams.commit.interval.ms=100
ksql.streams.state.dir={folder}/team-state
";

pub(super) async fn check(mut platform: Platform<'_>) {
    let has_groups = platform.fixture.admin_port.is_some();
    let team = if has_groups {
        "Group:polar"
    } else {
        "User:north"
    };
    let mut lost = read_acl(team, AclResourceType::Topic, "weather");
    platform.set_acl(&lost, true).await;
    if has_groups {
        lost = read_acl("User:north", AclResourceType::User, team);
        platform.set_acl(&lost, true).await;
    }
    let node = Box::pin(platform.start_servers(team)).await;
    Box::pin(platform.create_work()).await;
    node.stop().await.unwrap();

    platform.set_acl(&lost, false).await;
    let node = Box::pin(platform.start_servers(team)).await;
    platform
        .run("admin", "INSERT INTO weather VALUES ('rain');")
        .await;
    let missing = "the owner User:north lacks the right Read on the topic `weather`";
    platform.wait_for_task("north-weather", missing).await;
    platform.wait_for_response("SHOW QUERIES;", missing).await;
    assert_eq!(platform.read("north/weather"), "snow\n");
    assert!(
        !platform
            .run("admin", "SELECT * FROM forecast;")
            .await
            .contains("rain")
    );

    platform.set_acl(&lost, true).await;
    let restart = "POST /connectors/north-weather/restart?includeTasks=true";
    platform
        .expect(platform.connect, ("north", restart), &Value::Null, 202)
        .await;
    platform.wait_for_file("north/weather", "rain").await;
    assert_eq!(platform.read("north/weather"), "snow\nrain\n");
    platform
        .wait_for_response("SELECT * FROM forecast;", "rain")
        .await;
    node.stop().await.unwrap();
}

pub(super) fn read_acl(principal: &str, resource_type: AclResourceType, name: &str) -> AclBinding {
    AclBinding {
        pattern: ResourcePattern {
            resource_type,
            name: name.to_owned(),
            pattern_type: PatternType::Literal,
        },
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    }
}

impl Platform<'_> {
    async fn start_servers(&mut self, team: &str) -> Node {
        let mut node = Node::default();
        let worker = self.fixture.settings(&format!(
            "{WORKER}{TEAM_WORKER}mainstem.team.north.members={team}"
        ));
        let worker = connect::Settings::review(worker).unwrap();
        self.connect = node.add(connect::start(&worker, worker.bind().unwrap()).unwrap());
        let server = self.fixture.settings(&format!(
            "{SERVER}ksql.connect.url=https://{}",
            self.connect
        ));
        let server = sql::Settings::review(server).unwrap();
        let listener = server.bind().unwrap();
        self.sql = node.add(sql::start(server, listener, sql::Mode::Interactive).unwrap());
        node.ready().await.unwrap();
        node
    }

    async fn create_work(&self) {
        let source =
            "CREATE STREAM weather (v STRING) WITH (KAFKA_TOPIC='weather', FORMAT='KAFKA', PARTITIONS=1);
            INSERT INTO weather VALUES ('snow');";
        self.run("admin", source).await;

        let work = format!(
            "CREATE STREAM forecast WITH (KAFKA_TOPIC='north-weather') AS SELECT * FROM weather;
            CREATE SINK CONNECTOR `north-weather` WITH ('connector.class'='FileStreamSink', 'topics'='weather', 'file'='{}');",
            self.path("north/weather").display()
        );
        self.run("north", &work).await;
        self.wait_for_file("north/weather", "snow").await;
        self.wait_for_response("SELECT * FROM forecast;", "snow")
            .await;

        let call = "PUT /connectors/north-second/config";
        let second = self.sink("weather", "north/second");
        let refusal = self
            .expect(self.connect, ("north", call), &second, 403)
            .await;
        assert!(
            refusal.contains("mainstem.teams.max.connectors"),
            "{refusal}"
        );
    }

    async fn run(&self, user: &str, statement: &str) -> String {
        let call = if statement.starts_with("SELECT") {
            "POST /query"
        } else {
            "POST /ksql"
        };
        self.expect(self.sql, (user, call), &json!({ "ksql": statement }), 200)
            .await
    }

    async fn wait_for_response(&self, statement: &str, part: &str) {
        until(&format!("{statement} shows {part}"), async || {
            self.run("admin", statement).await.contains(part)
        })
        .await;
    }

    /// Creates or deletes an ACL, and waits until the broker knows that.
    pub(super) async fn set_acl(&self, acl: &AclBinding, exists: bool) {
        let admin = &self.fixture.admin;
        if exists {
            assert!(
                admin.create_acls(std::slice::from_ref(acl)).await.0[0]
                    .1
                    .is_ok()
            );
        } else {
            assert!(admin.delete_acls(&[acl.into()]).await.0[0].1.is_ok());
        }
        until("the ACLs have changed", async || {
            admin.describe_acls(&acl.into()).await.unwrap().is_empty() != exists
        })
        .await;
    }
}
