//! ACLs between the nodes of a cluster.
use super::{Secured, acl, add, create_acls, delete_acls, log_in, settings};
use crate::controllers::{formatted, free_ports};
use bytes::Bytes;
use protocol::*;
use std::{net::SocketAddr, thread, time::Duration};
use testkit::{TestBroker, Wire, batch, eventually, text};

fn create_topic(name: &str) -> CreateTopicsRequest {
    let mut request = CreateTopicsRequest::default();
    let topic = add(&mut request.topics);
    (topic.name, topic.num_partitions, topic.replication_factor) = (text(name), 1, 1);
    request
}

#[test]
fn a_forwarded_request_is_judged_for_its_client_and_only_a_node_can_forward() {
    let node = Secured::start(&[]);
    let from_office = create_acls::request::AclCreation {
        host: text("10.0.0.7"),
        ..acl("ALLOW a CREATE TOPIC *")
    };
    create_acls(
        &mut log_in(node.users(), "admin"),
        vec![
            from_office,
            acl("ALLOW node CLUSTER_ACTION CLUSTER kafka-cluster"),
        ],
    );

    let forward = |sender: &str, principal: &'static [u8], host: u8| {
        let frame = encode_request(1, None, &create_topic("t"), 7)
            .unwrap()
            .concat();
        let envelope = EnvelopeRequest {
            request_data: Bytes::from(frame).slice(4..),
            request_principal: Some(Bytes::from_static(principal)),
            client_host_address: vec![10, 0, 0, host].into(),
        };
        let response = log_in(node.tools, sender).ask(0, &envelope);
        let inner = response
            .response_data
            .map(|data| decode_response::<CreateTopicsRequest>(data, 7).unwrap().1);
        ErrorCode(inner.map_or(response.error_code, |inner| inner.topics[0].error_code))
    };

    let a = b"\0\0\x05User\x02a\0\0";
    let b = b"\0\0\x05User\x02b\0\0";
    assert_eq!(
        forward("owner", a, 7),
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED
    );
    assert_eq!(
        forward("admin", b, 7),
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
    );
    assert_eq!(
        forward("admin", a, 8),
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
    );
    assert_eq!(
        forward("admin", b"\0\0\x05Us", 7),
        ErrorCode::PRINCIPAL_DESERIALIZATION_FAILURE
    );
    assert_eq!(forward("node", a, 7), ErrorCode::NONE);
}

/// The broker is no super user, and `User:ANONYMOUS` is nobody.
#[test]
fn a_broker_forwards_for_its_clients_and_creates_internal_topics_in_its_own_name() {
    let supers = ("super.users", "User:admin");
    let controller = Secured::start(&[supers]);
    let rights = ["CLUSTER_ACTION", "CREATE"]
        .map(|operation| acl(&format!("ALLOW node {operation} CLUSTER kafka-cluster")));
    create_acls(&mut log_in(controller.users(), "admin"), rights.into());
    let tools = controller.tools.to_string();
    let login = r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="p";"#;
    let own = [
        supers,
        ("node.id", "2"),
        ("process.roles", "broker"),
        ("listeners", "PLAINTEXT://127.0.0.1:0,USERS://127.0.0.1:0"),
        ("controller.listener.names", "TOOLS"),
        ("controller.quorum.bootstrap.servers", &tools),
        ("controlled.shutdown.enable", "false"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.tools.plain.sasl.jaas.config", login),
    ];
    let broker = TestBroker::with(&settings().chain(own).collect::<Vec<_>>());
    let mut admin = log_in(broker.address_of("USERS"), "admin");
    let mut owner = log_in(broker.address_of("USERS"), "owner");
    assert_eq!(
        owner.latest(&create_topic("t")).topics[0].error_code,
        ErrorCode::TOPIC_AUTHORIZATION_FAILED.0
    );

    create_acls(
        &mut admin,
        vec![
            acl("ALLOW owner ALL TOPIC t"),
            acl("ALLOW owner READ GROUP g"),
        ],
    );
    eventually("the ACLs hold", || {
        (owner.latest(&create_topic("t")).topics[0].error_code == 0).then_some(())
    });
    // The user may not create the topic of the group coordinator.
    let find = FindCoordinatorRequest {
        coordinator_keys: vec![text("g")],
        ..Default::default()
    };
    eventually("the group has a coordinator", || {
        (owner.latest(&find).coordinators[0].error_code == 0).then_some(())
    });
    let token = owner.latest(&CreateDelegationTokenRequest::default());
    assert_eq!((token.error_code, &*token.principal_name), (0, "owner"));

    assert_eq!(delete_acls(&mut admin, "t"), 1);
    eventually("the ACL is gone", || {
        (owner.produce("t", 0, batch(&["x"])).error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED.0)
            .then_some(())
    });
}

/// A controller without a quorum has no ACLs yet, and would take every resource for one that is
/// open to everybody.
#[test]
fn a_controller_answers_only_super_users_until_it_has_the_acls() {
    let ports = free_ports(4);
    let voters = format!("1@127.0.0.1:{},2@127.0.0.1:{}", ports[0], ports[1]);
    let start = |id: usize| {
        let listeners = format!(
            "CONTROLLER://127.0.0.1:{},TOOLS://127.0.0.1:{}",
            ports[id - 1],
            ports[id + 1]
        );
        let node_id = id.to_string();
        let own = [
            ("node.id", &*node_id),
            ("process.roles", "controller"),
            ("listeners", &*listeners),
            ("controller.quorum.voters", &*voters),
            ("allow.everyone.if.no.acl.found", "true"),
        ];

        let shared = settings()
            .filter(|(key, _)| !key.contains("inter.broker") && !key.contains(".users.plain"));
        TestBroker::in_folder(formatted(id as i32), &shared.chain(own).collect::<Vec<_>>()).unwrap()
    };
    thread::scope(|scope| {
        let first = scope.spawn(|| start(1));
        let tools = SocketAddr::from(([127, 0, 0, 1], ports[2]));
        eventually("the listener is open", || Wire::try_to(tools).ok());
        let request = DescribeUserScramCredentialsRequest::default();
        let mut waiting = log_in(tools, "nobody");
        waiting.send(0, &request);

        let for_super_user = log_in(tools, "admin").ask(0, &request).error_code;
        let is_early = waiting.has_bytes_within(Duration::from_millis(100));
        let _nodes = (start(2), first.join().unwrap());
        assert_eq!((for_super_user, is_early), (0, false));
        assert_eq!(
            waiting
                .receive::<DescribeUserScramCredentialsRequest>(0)
                .1
                .error_code,
            0
        );
    });
}
