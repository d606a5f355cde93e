//! What a team's connector may use, what its status shows, and what happens when its owner changes
//! or loses a right.
//!
//! Every address here is that of a listener of this test, and each store has keys or takes them
//! only from variables. So nothing else is contacted, even if a check is broken.
use super::{super::AclFilter, Platform, until, with};
use serde_json::{Value, json};
use std::{fs, io::Write, net::TcpListener};

pub(super) async fn check(platform: &Platform<'_>) {
    let before = platform.ledger("south").await;
    Box::pin(check_refusals(platform)).await;
    Box::pin(check_allowed_resources(platform)).await;
    Box::pin(check_topics_found_later(platform)).await;
    assert_eq!(platform.ledger("south").await, before);
    Box::pin(check_records_stay_hidden(platform)).await;
    Box::pin(check_lost_right_and_hand_over(platform)).await;
}

/// Returns configurations of `north`, each with what its refusal must name.
fn refused_configs(platform: &Platform<'_>, foreign: &TcpListener) -> Vec<(Value, &'static str)> {
    let address = foreign.local_addr().unwrap();
    let file = platform.path("south/in");
    let url = format!("http://{address}");
    let own_url = format!("http://{}", platform.service.local_addr().unwrap());
    let sink = |key: &str, value: &str| {
        with(
            platform.sink("north-data", "north/x"),
            &json!({ key: value }),
        )
    };
    let class = |class: &str, more: Value| {
        with(
            json!({ "connector.class": class, "topics": "north-data" }),
            &more,
        )
    };
    let http = |key: &str, value: &str| {
        class(
            "io.confluent.connect.http.HttpSinkConnector",
            json!({ "http.api.url": own_url, key: value }),
        )
    };
    let jdbc = |url: String| {
        class(
            "io.confluent.connect.jdbc.JdbcSinkConnector",
            json!({ "connection.url": url }),
        )
    };
    let files = json!({ "flush.size": 1, "format.class": "io.confluent.connect.s3.format.json.JsonFormat" });
    let s3 = |url: &str| {
        let provider = "EnvironmentVariableCredentialsProvider";
        let own = json!({ "s3.bucket.name": "b", "store.url": url, "s3.credentials.provider.class": provider });
        class("S3SinkConnector", with(own, &files))
    };
    let file = file.to_str().unwrap();
    vec![
        (
            sink("topics", "south-data"),
            "Read on the topic `south-data`",
        ),
        (
            sink("errors.deadletterqueue.topic.name", "south-data"),
            "Write on the topic `south-data`",
        ),
        (
            sink("errors.deadletterqueue.topic.name", "absent"),
            "Create on the topic `absent`",
        ),
        (
            sink("consumer.override.group.id", "connect-south-out"),
            "Read on the group",
        ),
        (
            sink("consumer.override.bootstrap.servers", &address.to_string()),
            "NAME.features",
        ),
        (
            sink("value.converter.schema.registry.url", &url),
            "NAME.addresses",
        ),
        (
            with(
                sink("value.converter.schema.registry.url", &own_url),
                &json!({ "value.converter.proxy.host": "127.0.0.1", "value.converter.proxy.port": address.port() }),
            ),
            "NAME.addresses",
        ),
        (
            with(
                sink("value.converter.schema.registry.url", &own_url),
                &json!({
                    "value.converter.bearer.auth.credentials.source": "OAUTHBEARER",
                    "value.converter.bearer.auth.issuer.endpoint.url": url,
                    "value.converter.bearer.auth.client.id": "id", "value.converter.bearer.auth.client.secret": "hush",
                }),
            ),
            "NAME.addresses",
        ),
        (sink("tasks.max", "17"), "mainstem.teams.max.tasks"),
        (
            sink("topics", &format!("${{file:{file}:key}}")),
            "NAME.secrets",
        ),
        (sink("file", ""), "stdio"),
        (
            platform.sink("north-data", "north/../south/x"),
            "NAME.paths",
        ),
        (platform.source("south", "north-data"), "NAME.paths"),
        (
            with(
                platform.source("north", "north-data"),
                &json!({ "offsets.storage.topic": "offsets" }),
            ),
            "the topic `offsets`",
        ),
        (
            class(
                "DatagenConnector",
                json!({ "kafka.topic": "north-x", "schema.filename": file }),
            ),
            "NAME.paths",
        ),
        (
            class(
                "MirrorSourceConnector",
                json!({ "source.cluster.bootstrap.servers": address.to_string() }),
            ),
            "NAME.features",
        ),
        (
            class(
                "ElasticsearchSinkConnector",
                json!({ "connection.url": format!("{own_url},{url}") }),
            ),
            "NAME.addresses",
        ),
        (
            class(
                "HdfsSinkConnector",
                with(json!({ "store.url": platform.path("south") }), &files),
            ),
            "NAME.paths",
        ),
        (http("http.api.url", &url), "NAME.addresses"),
        (http("http.proxy.host", &url), "NAME.addresses"),
        (http("https.ssl.keystore.location", file), "NAME.paths"),
        (
            http("reporter.result.topic.name", "south-data"),
            "Write on the topic `south-data`",
        ),
        (
            jdbc(format!("jdbc:postgresql://{address}/db")),
            "NAME.addresses",
        ),
        (jdbc(format!("jdbc:sqlite:{file}")), "sqlite"),
        (
            class(
                "PostgresConnector",
                json!({
                    "database.hostname": "127.0.0.1", "database.port": address.port(), "database.user": "u",
                    "database.dbname": "d", "topic.prefix": "north-db",
                }),
            ),
            "NAME.addresses",
        ),
        (s3(&url), "NAME.addresses"),
        (s3(&own_url), "NAME.cloud.roles"),
    ]
}

/// The same for clouds. Each has a login of its own, so none would ask the machine for one.
fn refused_cloud_configs(
    platform: &Platform<'_>,
    foreign: &TcpListener,
) -> Vec<(Value, &'static str)> {
    let [url, own_url] =
        [foreign, &platform.service].map(|it| format!("http://{}", it.local_addr().unwrap()));
    let file = platform.path("south/in");
    let user = |url: &str| {
        json!({ "type": "authorized_user", "client_id": "a", "client_secret": "b", "refresh_token": "c", "token_uri": url }).to_string()
    };
    let federation = |name: &str, source: Value| {
        let login = json!({
            "type": "external_account", "audience": "a", "subject_token_type": "b", "token_url": own_url,
            "credential_source": source,
        });
        let path = platform.path(&format!("north/{name}.json"));
        fs::write(&path, login.to_string()).unwrap();
        path
    };

    let google = |prefix: &str| {
        let [text, path] = ["json", "path"].map(|end| format!("{prefix}.credentials.{end}"));
        vec![
            (json!({ &text: user(&url) }), "NAME.addresses"),
            (json!({ &text: "", &path: file }), "NAME.paths"),
            (
                json!({ &text: "", &path: federation("a", json!({ "url": url })) }),
                "NAME.addresses",
            ),
            (
                json!({ &text: "", &path: federation("b", json!({ "file": file })) }),
                "NAME.paths",
            ),
            (
                json!({ &text: "", &path: federation("c", json!({ "url": own_url })) }),
                "NAME.cloud.roles",
            ),
        ]
    };

    let gcs = json!({ "format.class": "JsonFormat", "gcs.bucket.name": "b", "gcs.credentials.json": user(&own_url) });
    let azure = json!({ "format.class": "JsonFormat", "azblob.account.name": "a", "azblob.account.key": "YQ==" });
    let sink = |store: &Value| with(json!({ "flush.size": 1 }), store);
    let firebase = json!({ "gcp.firebase.credentials.json": user(&own_url) });
    let firestore = with(json!({ "gcp.firebase.project.id": "p" }), &firebase);
    let snowflake = json!({
        "snowflake.user.name": "u", "snowflake.private.key": "k", "snowflake.database.name": "d",
        "snowflake.schema.name": "s",
    });
    let mut all = Vec::new();

    for (class, config, [endpoint, proxy], mut changes) in [
        (
            "GcsSink",
            sink(&gcs),
            ["gcs.endpoint", "gcs.proxy.url"],
            google("gcs"),
        ),
        (
            "GcsSource",
            gcs,
            ["gcs.endpoint", "gcs.proxy.url"],
            google("gcs"),
        ),
        (
            "AzureBlobStorageSink",
            sink(&azure),
            ["azblob.endpoint", "azblob.proxy.url"],
            Vec::new(),
        ),
        (
            "AzureBlobStorageSource",
            azure,
            ["azblob.endpoint", "azblob.proxy.url"],
            Vec::new(),
        ),
        (
            "FirestoreSink",
            firestore,
            ["firestore.url", "proxy.url"],
            google("gcp.firebase"),
        ),
        (
            "FirebaseSink",
            firebase,
            ["gcp.firebase.database.reference", "proxy.url"],
            google("gcp.firebase"),
        ),
        (
            "SnowflakeSink",
            snowflake.clone(),
            ["snowflake.url.name", "jvm.proxy.host"],
            Vec::new(),
        ),
        (
            "SnowflakeStreamingSink",
            snowflake,
            ["snowflake.url.name", "jvm.proxy.host"],
            Vec::new(),
        ),
    ] {
        let class = format!("{class}Connector");
        let config = with(
            config,
            &json!({ "connector.class": class, "topics": "north-data", endpoint: own_url }),
        );
        changes.extend([endpoint, proxy].map(|key| (json!({ key: url }), "NAME.addresses")));
        all.extend(
            changes
                .into_iter()
                .map(|(change, part)| (with(config.clone(), &change), part)),
        );
    }
    all
}

async fn check_refusals(platform: &Platform<'_>) {
    let foreign = TcpListener::bind("127.0.0.1:0").unwrap();
    for (config, part) in refused_configs(platform, &foreign) {
        let plugin = format!(
            "PUT /connector-plugins/{}/config",
            config["connector.class"].as_str().unwrap()
        );
        let config = with(config, &json!({ "name": "north-x" }));
        for call in [
            "PUT /connectors/north-x/config",
            &format!("{plugin}/validate"),
            &format!("{plugin}/preview"),
        ] {
            let text = platform
                .expect(platform.connect, ("north", call), &config, 403)
                .await;
            assert!(text.contains(part), "{call} {config}: {text}");
        }
    }

    for (config, part) in refused_cloud_configs(platform, &foreign) {
        let call = format!(
            "PUT /connector-plugins/{}/config/validate",
            config["connector.class"].as_str().unwrap()
        );
        let config = with(config, &json!({ "name": "north-x" }));
        let text = platform
            .expect(platform.connect, ("north", &call), &config, 403)
            .await;
        assert!(text.contains(part), "{config}: {text}");
    }

    foreign.set_nonblocking(true).unwrap();
    assert!(foreign.accept().is_err(), "the worker has connected");
    let audit = json!({ "errors.deadletterqueue.topic.name": "__mainstem-audit" });
    let audit = with(platform.sink("north-data", "north/x"), &audit);
    platform
        .expect(
            platform.connect,
            ("admin", "PUT /connectors/north-x/config"),
            &audit,
            403,
        )
        .await;

    let forged = with(
        platform.sink("north-data", "north/x"),
        &json!({ "mainstem.owner": "User:admin" }),
    );
    platform
        .expect(
            platform.connect,
            ("north", "PUT /connectors/north-x/config"),
            &forged,
            400,
        )
        .await;
}

async fn check_allowed_resources(platform: &Platform<'_>) {
    let secret = platform.path("north/secret");
    fs::write(
        &secret,
        format!("url=http://{}", platform.service.local_addr().unwrap()),
    )
    .unwrap();

    let class = "io.confluent.connect.http.HttpSinkConnector";
    let url = format!("${{file:{}:url}}", secret.display());
    let config = json!({ "connector.class": class, "topics": "north-data", "http.api.url": url });
    platform.create("north", "north-http", &config).await;
    platform.service.set_nonblocking(true).unwrap();
    until("the sink connects", async || {
        platform.service.accept().is_ok()
    })
    .await;
    platform
        .expect(
            platform.connect,
            ("north", "DELETE /connectors/north-http"),
            &Value::Null,
            204,
        )
        .await;
}

async fn check_topics_found_later(platform: &Platform<'_>) {
    let router = json!({
        "errors.tolerance": "all",
        "transforms": "r",
        "transforms.r.type": "org.apache.kafka.connect.transforms.RegexRouter",
        "transforms.r.regex": "north-data",
        "transforms.r.replacement": "south-data",
    });

    for (name, config, part) in [
        (
            "north-routed",
            with(platform.source("north", "north-data"), &router),
            "Write on the topic `south-data`",
        ),
        (
            "north-absent",
            platform.source("north", "absent"),
            "Create on the topic `absent`",
        ),
        (
            "north-all",
            with(
                platform.sink("", "north/all"),
                &json!({ "topics.regex": ".*-data" }),
            ),
            "narrow `topics.regex`",
        ),
    ] {
        platform.create("north", name, &config).await;
        platform.wait_for_task(name, part).await;
    }

    assert!(!platform.read("north/all").contains("south"));
    assert!(
        platform
            .fixture
            .admin
            .describe_topic("absent")
            .await
            .is_err()
    );
}

async fn check_records_stay_hidden(platform: &Platform<'_>) {
    let class = "org.apache.kafka.connect.transforms.Cast$Value";
    let cast =
        json!({ "transforms": "c", "transforms.c.type": class, "transforms.c.spec": "int32" });
    let sink = platform.sink("south-data", "south/cast");
    platform
        .create("south", "south-cast", &with(sink.clone(), &cast))
        .await;
    platform.wait_for_task("south-cast", "south-private").await;
    for path in [
        "/south-cast/status",
        "/south-cast/tasks/0/status",
        "?expand=status",
    ] {
        for user in ["south", "viewer"] {
            let text = platform
                .expect(
                    platform.connect,
                    (user, &format!("GET /connectors{path}")),
                    &Value::Null,
                    200,
                )
                .await;
            assert_eq!(
                text.contains("south-private"),
                user == "south",
                "{user}: {text}"
            );
        }
    }
    assert!(!platform.read("log").contains("south-private"));

    let preview = "PUT /connector-plugins/FileStreamSink/config/preview";
    for user in ["south", "nobody"] {
        let config = with(
            sink.clone(),
            &json!({ "name": "p", "consumer.override.sasl.username": user }),
        );
        let (_, text) = platform
            .fixture
            .send(platform.connect, "admin", preview, &config)
            .await;
        assert_eq!(
            text.contains("south-private"),
            user == "south",
            "{user}: {text}"
        );
    }
}

async fn check_lost_right_and_hand_over(platform: &Platform<'_>) {
    let connect = platform.connect;
    let sink = platform.sink("loan", "north/loan");
    let configure = "PUT /connectors/north-loan/config";
    let hand_over = "PUT /connectors/north-loan/owner";
    platform.create_topic("loan").await;
    platform
        .create("admin", "lender", &platform.source("south", "loan"))
        .await;
    platform
        .create("admin", "witness", &platform.sink("loan", "witness"))
        .await;
    platform.create("admin", "north-loan", &sink).await;
    platform
        .expect(connect, ("north", configure), &sink, 403)
        .await;
    platform
        .expect(
            connect,
            ("admin", hand_over),
            &json!({ "owner": "User:south" }),
            403,
        )
        .await;
    platform
        .expect(
            connect,
            ("admin", hand_over),
            &json!({ "owner": "User:north" }),
            200,
        )
        .await;
    platform
        .expect(connect, ("admin", configure), &sink, 200)
        .await;
    assert!(
        platform
            .status("viewer", "north-loan")
            .await
            .contains(r#""owner":"User:north""#)
    );
    platform.wait_for_file("north/loan", "south-private").await;

    let loan = AclFilter {
        name: Some("loan".to_owned()),
        ..AclFilter::any()
    };
    assert!(
        platform.fixture.admin.delete_acls(&[loan]).await.0[0]
            .1
            .is_ok()
    );
    platform
        .wait_for_task("north-loan", "Read on the topic `loan`")
        .await;
    fs::File::options()
        .append(true)
        .open(platform.path("south/in"))
        .unwrap()
        .write_all(b"later\n")
        .unwrap();
    platform.wait_for_file("witness", "later").await;
    assert!(!platform.read("north/loan").contains("later"));

    platform
        .expect(
            connect,
            ("admin", hand_over),
            &json!({ "owner": "User:admin" }),
            200,
        )
        .await;
    platform.wait_for_file("north/loan", "later").await;
    assert_eq!(platform.read("north/loan"), "south-private\nlater\n");
}
