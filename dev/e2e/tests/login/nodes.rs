//! Nodes that encrypt and authenticate all connections between them. Only the test uses their
//! PLAINTEXT listeners.
use super::*;
use protocol::{
    CreateTopicsRequest, MetadataRequest, ProduceRequest, create_topics::request::CreatableTopic,
};
use std::{fs, sync::atomic::AtomicU8, thread};
use testkit::{batch, free_port, produce_request};

/// Starts two controllers that are brokers too, and a broker without a vote.
fn start_cluster(protocol: &str, settings: &[(&str, &str)]) -> [TestBroker; 3] {
    let ports = [free_port(), free_port()];
    let voters = format!("1@127.0.0.1:{},2@127.0.0.1:{}", ports[0], ports[1]);
    let map = format!("PLAINTEXT:PLAINTEXT,SECURE:{protocol},CONTROLLER:{protocol}");
    let start = |id: usize| {
        let folder = Arc::new(tempfile::tempdir().unwrap());
        fs::create_dir(folder.path().join("data")).unwrap();
        let identity = format!("version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAQ\nnode.id={id}\n");
        fs::write(folder.path().join("data/meta.properties"), identity).unwrap();

        let controller = ports
            .get(id - 1)
            .map(|port| format!(",CONTROLLER://127.0.0.1:{port}"));
        let roles = if controller.is_some() {
            "broker,controller"
        } else {
            "broker"
        };
        let listeners = format!(
            "PLAINTEXT://127.0.0.1:0,SECURE://127.0.0.1:0{}",
            controller.unwrap_or_default()
        );
        let id = id.to_string();
        let own = [
            ("node.id", &*id),
            ("process.roles", roles),
            ("listeners", &*listeners),
            ("listener.security.protocol.map", &*map),
            ("inter.broker.listener.name", "SECURE"),
            ("controller.quorum.voters", &*voters),
            ("controlled.shutdown.enable", "false"),
            ("mainstem.admin.listener", "127.0.0.1:0"),
        ];
        TestBroker::in_folder(folder, &[&own, settings].concat()).unwrap()
    };
    thread::scope(|scope| {
        [1, 2, 3]
            .map(|id| scope.spawn(move || start(id)))
            .map(|node| node.join().unwrap())
    })
}

/// A topic is created through the broker without a vote, and a record reaches all its replicas.
fn check_replication(nodes: &[TestBroker; 3]) {
    let topic = CreatableTopic {
        name: text("t"),
        num_partitions: 1,
        replication_factor: 3,
        ..Default::default()
    };
    let create = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 30_000,
        ..Default::default()
    };
    assert_eq!(nodes[2].connect().ask(7, &create).topics[0].error_code, 0);

    let produce = ProduceRequest {
        timeout_ms: 20_000,
        ..produce_request("t", 0, batch(&["x"]))
    };
    let leader = eventually("the record is committed", || {
        nodes.iter().find(|node| {
            node.connect().ask(9, &produce).responses[0].partition_responses[0].error_code == 0
        })
    });
    let metadata = leader.connect().ask(
        9,
        &MetadataRequest {
            topics: None,
            ..Default::default()
        },
    );
    assert_eq!(metadata.topics[0].partitions[0].isr_nodes.len(), 3);
    assert!(metric(leader, "_successful_authentication_total") >= 2.0);
}

#[test]
fn nodes_know_each_other_by_certificates() {
    let authority = Authority::new("authority");
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, content: String| {
        fs::write(folder.path().join(name), content).unwrap();
        folder.path().join(name).display().to_string()
    };
    let keys = write("node.pem", authority.issue("node", |_| ()));
    let trusted = write("ca.pem", authority.pem());
    let settings = [
        ("ssl.keystore.location", &*keys),
        ("ssl.truststore.location", &*trusted),
        ("ssl.client.auth", "required"),
    ];
    let nodes = start_cluster("SSL", &settings);
    check_replication(&nodes);

    // The broker itself tries a change, although the controller stores it.
    let foreign = write(
        "foreign.pem",
        Authority::new("another").issue("node", |_| ()),
    );
    let error = alter(
        &mut nodes[2].connect(),
        "3",
        "listener.name.secure.ssl.keystore.location",
        &foreign,
    );
    assert!(
        error
            .unwrap_err()
            .contains("add its issuer to the trust stores first")
    );
}

#[test]
fn controllers_use_scram_before_there_is_a_user() {
    let authority = Authority::new("authority");
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
    let pem = authority.issue("node", |_| ());
    let trusted = authority.pem();
    let login = format!("{module} required username=\"node\" password=\"secret-n\";");
    let nodes = start_cluster(
        "SASL_SSL",
        &[
            ("ssl.keystore.key", &pem),
            ("ssl.keystore.certificate.chain", &pem),
            ("ssl.truststore.certificates", &trusted),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
            ("sasl.mechanism.controller.protocol", "SCRAM-SHA-256"),
            ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-256"),
            (
                "listener.name.controller.scram-sha-256.sasl.jaas.config",
                &login,
            ),
            (
                "listener.name.secure.scram-sha-256.sasl.jaas.config",
                &login,
            ),
        ],
    );
    add_scram_user(&mut nodes[2].connect(), Hash::Sha256, "node", "secret-n");
    check_replication(&nodes);
}

#[test]
fn nodes_get_their_tokens_from_the_provider() {
    let url = oauthbearer::identity_provider(Arc::new(AtomicU8::new(1)));
    let keys = format!("{url}/keys?v=1");
    let tokens = format!("{url}/token");
    let own = [
        ("sasl.oauthbearer.jwks.endpoint.url", &*keys),
        ("sasl.oauthbearer.token.endpoint.url", &*tokens),
        ("sasl.oauthbearer.client.credentials.client.id", "node"),
        (
            "sasl.oauthbearer.client.credentials.client.secret",
            "secret-n",
        ),
        ("sasl.mechanism.controller.protocol", "OAUTHBEARER"),
        ("sasl.mechanism.inter.broker.protocol", "OAUTHBEARER"),
    ];
    check_replication(&start_cluster(
        "SASL_PLAINTEXT",
        &[&oauthbearer::SETTINGS[..], &own].concat(),
    ));
}
