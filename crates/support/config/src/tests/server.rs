//! What a server makes of its file: its listeners, its controllers, and what it refuses or warns
//! of.

use super::*;

/// Text of the error, or of the listeners: those to listen on, those advertised, and the one
/// between brokers.
fn server(pairs: &[(&str, &str)]) -> String {
    match ServerConfig::from_properties(properties(pairs)) {
        Err(error) => error.to_string(),
        Ok(config) => {
            let list = |listeners: &[Listener]| {
                listeners
                    .iter()
                    .map(Listener::to_string)
                    .collect::<Vec<_>>()
                    .join(",")
            };
            let [own, told] =
                [&config.listeners, &config.advertised_listeners].map(|listeners| list(listeners));
            format!("{own} {told} {}", config.inter_broker_listener)
        }
    }
}

#[test]
fn listeners_are_worked_out() {
    const BOTH: (&str, &str) = ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093");
    let cases: &[(&[(&str, &str)], &str)] = &[
        (&[], "PLAINTEXT://:9092 PLAINTEXT://:9092 PLAINTEXT"),
        (
            &[BOTH],
            "PLAINTEXT://:9092,CONTROLLER://:9093 PLAINTEXT://:9092 PLAINTEXT",
        ),
        (
            &[("listeners", "plaintext://[::1]:9092")],
            "PLAINTEXT://[::1]:9092 PLAINTEXT://[::1]:9092 PLAINTEXT",
        ),
        (
            &[
                ("listeners", "PLAINTEXT://0.0.0.0:9092"),
                ("advertised.listeners", "PLAINTEXT://me:19092"),
            ],
            "PLAINTEXT://0.0.0.0:9092 PLAINTEXT://me:19092 PLAINTEXT",
        ),
        (
            &[
                ("listeners", "IN://:1,OUT://:2"),
                (
                    "listener.security.protocol.map",
                    "IN:PLAINTEXT,OUT:PLAINTEXT",
                ),
                ("inter.broker.listener.name", "in"),
            ],
            "IN://:1,OUT://:2 IN://:1,OUT://:2 IN",
        ),
        (
            &[("listeners", "PLAINTEXT://0.0.0.0:9092")],
            "`advertised.listeners` cannot be `PLAINTEXT://0.0.0.0:9092`: expected an address \
             that clients can connect to; it was taken from `listeners`, so set \
             `advertised.listeners` as well",
        ),
        (
            &[("advertised.listeners", "PLAINTEXT://[::]:1")],
            "`advertised.listeners` cannot be `PLAINTEXT://[::]:1`: expected an address that \
             clients can connect to",
        ),
        (
            &[("listeners", "OTHER://:9092")],
            "`listeners` cannot be `OTHER://:9092`: expected a name from \
             `listener.security.protocol.map`, which does not have `OTHER`",
        ),
        (
            &[("listeners", "PLAINTEXT:9092")],
            "`listeners` cannot be `PLAINTEXT:9092`: expected `NAME://host:port`",
        ),
        (
            &[("listeners", "PLAINTEXT://:70000")],
            "`listeners` cannot be `PLAINTEXT://:70000`: expected `NAME://host:port`",
        ),
        (
            &[("listeners", "PLAINTEXT://:1,plaintext://:2")],
            "`listeners` cannot be `plaintext://:2`: expected a different name for each listener",
        ),
        (
            &[("listeners", "PLAINTEXT://:1,SSL://:1")],
            "`listeners` cannot be `SSL://:1`: expected a different address for each listener",
        ),
        (
            &[("advertised.listeners", "PLAINTEXT://a:1,SSL://a:2")],
            "`advertised.listeners` and `listeners` contradict each other: the second does not \
             have `SSL`",
        ),
        (
            &[("security.inter.broker.protocol", "SSL")],
            "`inter.broker.listener.name` and `advertised.listeners` contradict each other: the \
             second does not have `SSL`",
        ),
    ];

    for (pairs, expected) in cases {
        assert_eq!(server(pairs), *expected, "{pairs:?}");
    }
}

#[test]
fn settings_that_contradict_each_other_are_refused() {
    let broker = ("process.roles", "broker");
    let cases: &[(&[(&str, &str)], &str)] = &[
        (
            &[("node.id", "1"), ("broker.id", "2")],
            "`node.id` and `broker.id`",
        ),
        (
            &[
                ("group.min.session.timeout.ms", "2"),
                ("group.max.session.timeout.ms", "1"),
            ],
            "`group.min.session.timeout.ms`",
        ),
        (
            &[("group.consumer.session.timeout.ms", "1")],
            "`group.consumer.min.session.timeout.ms`",
        ),
        (
            &[
                ("group.share.delivery.count.limit", "10"),
                ("group.share.max.delivery.count.limit", "9"),
            ],
            "delivery",
        ),
        (
            &[("queued.max.request.bytes", "1")],
            "`queued.max.request.bytes`",
        ),
        (
            &[("max.connections.per.ip", "0")],
            "`max.connections.per.ip`",
        ),
        (
            &[("replica.fetch.wait.max.ms", "99999")],
            "`replica.lag.time.max.ms`",
        ),
        (
            &[
                ("inter.broker.listener.name", "PLAINTEXT"),
                ("security.inter.broker.protocol", "PLAINTEXT"),
            ],
            "set only one of them",
        ),
        (
            &[broker],
            "`controller.quorum.bootstrap.servers` is required",
        ),
        (
            &[broker, ("controller.quorum.bootstrap.servers", "a:9093,b")],
            "addresses as `host:port`",
        ),
        (
            &[broker, ("controller.quorum.voters", "1@a:1")],
            "is one of the voters",
        ),
        (
            &[("node.id", "2"), ("controller.quorum.voters", "1@a:1")],
            "is not one of the voters",
        ),
        (
            &[("controller.quorum.voters", "1@a:1,2@b:1")],
            "needs a listener for them",
        ),
    ];

    for (pairs, expected) in cases {
        let found = server(pairs);
        assert!(found.contains(expected), "{pairs:?}: {found}");
    }

    let renamed =
        ServerConfig::from_properties([("broker.id", "7")]).expect("one of the names is enough");
    assert_eq!(renamed.node.node_id, base::NodeId(7));
    let good: &[&[(&str, &str)]] = &[
        &[
            ("controller.quorum.voters", "1@localhost:9093"),
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ],
        &[
            broker,
            ("node.id", "2"),
            ("controller.quorum.voters", "1@a:9093"),
            ("controller.listener.names", "CONTROLLER"),
        ],
        &[("broker.id", "7"), ("node.id", "7")],
        &[
            ("max.connections.per.ip", "0"),
            ("max.connections.per.ip.overrides", "::1:5"),
        ],
    ];

    for pairs in good {
        assert!(
            server(pairs).contains("://"),
            "{pairs:?}: {}",
            server(pairs)
        );
    }
}

#[test]
fn a_broker_knows_where_its_controllers_are() {
    let servers = ("controller.quorum.bootstrap.servers", "a:9093,[::1]:9094");
    let voters = ("controller.quorum.voters", "8@b:1,9@c:2");
    for (pairs, expected) in [
        (vec![servers], vec![("a", 9093), ("::1", 9094)]),
        (vec![servers, voters], vec![("b", 1), ("c", 2)]),
    ] {
        let role = ("process.roles", "broker");
        let config =
            ServerConfig::from_properties(pairs.into_iter().chain([role])).expect("good settings");
        let expected: Vec<_> = expected
            .into_iter()
            .map(|(host, port)| (host.to_owned(), port))
            .collect();
        assert_eq!(config.controller_addresses(), expected);
    }
}

/// What a server that cannot do it yet says instead of starting, or nothing.
#[test]
fn a_server_does_not_start_without_what_matters() {
    const BOTH: (&str, &str) = ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093");
    const ROLES: (&str, &str) = ("process.roles", "broker,controller");
    let three = (
        "controller.quorum.voters",
        "1@10.1.1.1:9093,2@10.1.1.2:9093,3@10.1.1.3:9093",
    );
    const BROKER: [(&str, &str); 2] = [
        ("process.roles", "broker"),
        ("controller.quorum.bootstrap.servers", "10.1.1.1:9093"),
    ];
    const SSL: (&str, &str) = ("listeners", "PLAINTEXT://:1,SSL://:2");
    const SASL: (&str, &str) = ("listeners", "PLAINTEXT://:1,SASL_SSL://:2");
    let cases: [(&[(&str, &str)], &str); 17] = [
        (&[], ""),
        (
            &[BOTH, ROLES, ("controller.quorum.voters", "1@anything:9093")],
            "",
        ),
        (&[("authorizer.class.name", " ")], ""),
        (
            &[("authorizer.class.name", "a.StandardAuthorizer")],
            "loads no Java classes",
        ),
        (
            &[(
                "authorizer.class.name",
                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            )],
            "",
        ),
        (&[SASL], ""),
        (&[SASL, ("sasl.enabled.mechanisms", "PLAIN,GSSAPI")], ""),
        (
            &[
                SASL,
                ("listener.name.sasl_ssl.sasl.enabled.mechanisms", "PLAIN"),
            ],
            "",
        ),
        (
            &[
                ("sasl.kerberos.service.name", "kafka"),
                ("principal.builder.class", "a.B"),
            ],
            "",
        ),
        (
            &[SSL, ("principal.builder.class", "a.B")],
            "`principal.builder.class` is a.B",
        ),
        (
            &[
                SSL,
                (
                    "listener.name.a.plain.sasl.server.callback.handler.class",
                    "a.Ldap",
                ),
            ],
            "is a.Ldap",
        ),
        (
            &[
                SSL,
                ("ssl.trustmanager.algorithm", "SunX509"),
                ("ssl.provider", ""),
            ],
            "",
        ),
        (&[BOTH, ROLES, ("node.id", "2"), three], ""),
        (
            &[
                BOTH,
                ROLES,
                ("node.id", "2"),
                three,
                (
                    "listener.security.protocol.map",
                    "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
                ),
            ],
            "",
        ),
        (&BROKER, ""),
        (
            &[
                BROKER[0],
                BROKER[1],
                (
                    "listener.security.protocol.map",
                    "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
                ),
            ],
            "",
        ),
        (
            &[
                ("process.roles", "controller"),
                ("listeners", "CONTROLLER://:9093"),
            ],
            "",
        ),
    ];

    for (pairs, expected) in cases {
        let config = ServerConfig::from_properties(properties(pairs)).expect("Kafka takes these");
        let missing = config.missing_feature();
        let said = missing.map_or(String::new(), |missing| missing.what);
        assert!(
            said.contains(expected) && said.is_empty() == expected.is_empty(),
            "{pairs:?}: {said}"
        );
    }
}

#[test]
fn a_listener_and_a_mechanism_have_settings_of_their_own() {
    let config = ServerConfig::from_properties([
        ("listeners", "PLAINTEXT://:1,SSL://:2,SASL_SSL://:3"),
        ("ssl.client.auth", "required"),
        ("ssl.keystore.location", "all"),
        ("listener.name.ssl.ssl.keystore.location", "own"),
        ("connections.max.reauth.ms", "1"),
        ("listener.name.sasl_ssl.connections.max.reauth.ms", "2"),
        (
            "listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms",
            "3",
        ),
    ])
    .expect("good settings");

    let ssl = ["SSL", "SASL_SSL"].map(|name| config.ssl(name));
    assert_eq!(
        ssl.each_ref()
            .map(|ssl| ssl.ssl_keystore_location.as_deref()),
        [Some("own"), Some("all")]
    );
    assert_eq!(
        ssl.each_ref().map(|ssl| &*ssl.ssl_client_auth),
        ["required", "none"]
    );

    let lifetimes = [
        ("SSL", "PLAIN"),
        ("SASL_SSL", "PLAIN"),
        ("SASL_SSL", "SCRAM-SHA-256"),
    ]
    .map(|(listener, mechanism)| {
        config
            .sasl(listener, Some(mechanism))
            .connections_max_reauth_ms
    });
    assert_eq!(lifetimes, [1, 2, 3]);
    assert_eq!(config.without_effect(), WithoutEffect::default());
}

#[test]
fn a_new_node_founds_no_cluster_beside_other_controllers() {
    for (servers, expected) in [
        ("here:9093", ""),
        ("here:9093,HERE:9093, here:9093", ""),
        (
            "10.1.1.1:9093",
            "names 10.1.1.1:9093, which is another node",
        ),
        ("here:9093,10.1.1.1:9093", "names 10.1.1.1:9093"),
        ("here:9094", "names here:9094"),
        ("here", "names here,"),
    ] {
        let settings = [
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("process.roles", "broker,controller"),
            ("node.id", "2"),
            ("controller.quorum.bootstrap.servers", servers),
        ];
        let config =
            ServerConfig::from_properties(properties(&settings)).expect("Kafka takes these");
        let others = config.other_controllers(|host| host.eq_ignore_ascii_case("here"));
        let said = others.map_or(String::new(), |others| others.what);
        assert!(
            said.contains(expected) && said.is_empty() == expected.is_empty(),
            "{servers}: {said}"
        );
    }
}

#[test]
fn settings_in_vain_are_known() {
    let file = [
        ("log.preallocate", "true"),
        // Kafka's defaults, in whatever form.
        ("replica.lag.time.max.ms", " 30000"),
        ("sasl.login.refresh.window.factor", "0.80"),
        ("controlled.shutdown.enable", "TRUE"),
        ("sasl.enabled.mechanisms", "GSSAPI,GSSAPI"),
        ("ssl.keystore.location", ""),
        ("num.io.threads", "8"),
        ("num.network.threads", "9"),
        ("num.partitions", "9"),
        ("listener.name.a.max.connections", "9"),
        ("listener.name.a.socket.request.max.bytes", "9"),
        ("allow.everyone.if.no.acl.found", "false"),
        ("unknown.to.all", "1"),
    ];

    let config = ServerConfig::from_properties(file).expect("good settings");
    let WithoutEffect { yet, ever } = config.without_effect();
    assert_eq!(
        yet,
        [
            "listener.name.a.socket.request.max.bytes",
            "log.preallocate"
        ]
    );
    assert_eq!(ever, ["num.network.threads"]);
    assert_eq!(config.unknown.len(), 1);
}

/// The file that comes with Kafka 4, without its comments.
#[test]
fn kafkas_own_file_has_nothing_in_vain() {
    let text = "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
                listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ninter.broker.listener.name=PLAINTEXT\n\
                advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
                controller.listener.names=CONTROLLER\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT,\
                PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\nnum.network.threads=3\n\
                num.io.threads=8\nsocket.send.buffer.bytes=102400\nsocket.receive.buffer.bytes=102400\n\
                socket.request.max.bytes=104857600\nlog.dirs=/tmp/kraft-combined-logs\nnum.partitions=1\n\
                num.recovery.threads.per.data.dir=2\noffsets.topic.replication.factor=1\n\
                share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n\
                transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
                log.retention.hours=168\nlog.segment.bytes=1073741824\nlog.retention.check.interval.ms=300000\n";
    let config = ServerConfig::from_properties(parse_properties(text).expect("a file"))
        .expect("good settings");
    assert_eq!((config.missing_feature(), config.unknown.len()), (None, 0));
    assert_eq!(config.without_effect(), WithoutEffect::default());
}

#[test]
fn a_wrong_ldap_setting_is_an_error_only_if_ldap_is_on() {
    let wrong = ("ldap.user.search.scope", "SUBTREE");
    let config = ServerConfig::from_properties([wrong]).expect("a warning");
    assert_eq!(config.unknown.len(), 1);

    let turned_on = ServerConfig::from_properties([wrong, ("mainstem.ldap.mechanisms", "PLAIN")]);
    assert_eq!(turned_on.err().as_ref(), config.unknown.first());

    let of_listener = ("listener.name.ldap.max.connections", "many");
    assert!(ServerConfig::from_properties([of_listener]).is_err());
}

#[test]
fn an_unknown_key_is_a_warning_in_a_file_and_an_error_in_an_override() {
    let config = ServerConfig::from_properties([("num.partition", "3"), ("num.partitions", "4")])
        .expect("a warning");
    assert_eq!(config.node.num_partitions, 4);
    assert_eq!(
        config.unknown,
        [Error::UnknownKey {
            key: "num.partition".into(),
            nearest: Some("num.partitions")
        }]
    );
    assert!(check_override("num.partition", "3").is_err());
    assert!(check_override("num.partitions", "0").is_err());
    assert_eq!(check_override("num.partitions", "3"), Ok(()));
}
