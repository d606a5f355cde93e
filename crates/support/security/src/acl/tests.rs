use super::{Operation::*, *};
use proptest::prelude::*;

const ALICE: Subject<'_> = Subject {
    principal: "User:alice",
    address: std::net::IpAddr::V4(std::net::Ipv4Addr::new(10, 1, 2, 3)),
};

/// Reads `ALLOW alice * READ orders`. A name that ends with `+` is a prefix.
fn acl(text: &str) -> Acl {
    let [permission, user, host, operation, name] = text.split(' ').collect::<Vec<_>>()[..] else {
        panic!("{text}")
    };
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: name.trim_end_matches('+').to_owned(),
        pattern_type: if name.ends_with('+') {
            PatternType::Prefixed
        } else {
            PatternType::Literal
        },
        principal: format!("User:{user}"),
        host: host.to_owned(),
        operation: *Operation::VALUES
            .iter()
            .find(|value| value.name() == operation)
            .unwrap(),
        permission: *Permission::VALUES
            .iter()
            .find(|value| value.name() == permission)
            .unwrap(),
    }
}

fn index(acls: &[&str]) -> Acls {
    acls.iter().map(|text| acl(text)).collect()
}

#[track_caller]
fn check(acls: &[&str], operation: Operation, topic: &str, expected: bool) {
    let acls = index(acls);
    let verdict =
        Authorizer::default().authorize(&acls, ALICE, operation, ResourceType::Topic, topic);
    assert_eq!(verdict.is_allowed(), expected, "{verdict}");
}

#[test]
fn a_wildcard_opens_reserved_topics_only_with_alter_on_the_cluster() {
    const WIDE: &str = "ALLOW alice * ALL *";
    const ALTER: &str = "ALLOW alice * ALTER kafka-cluster";
    let authorizer = Authorizer::new("", true)
        .unwrap()
        .with_reserved_prefixes("_schemas");
    let reads = |texts: &[&str]| {
        let acls = texts.iter().map(|text| match text.ends_with(CLUSTER_NAME) {
            true => Acl {
                resource_type: ResourceType::Cluster,
                ..acl(text)
            },
            false => acl(text),
        });
        authorizer
            .authorize(
                &acls.collect(),
                ALICE,
                Read,
                ResourceType::Topic,
                "_schemas",
            )
            .is_allowed()
    };

    assert!(reads(&[WIDE, ALTER]));
    assert!(reads(&["ALLOW alice * READ _+", ALTER]));
    assert!(!reads(&[WIDE]));
    assert!(!reads(&[ALTER]));
    assert!(!reads(&["ALLOW alice * WRITE *", ALTER]));
    assert!(!reads(&[WIDE, "ALLOW alice * DESCRIBE kafka-cluster"]));
    assert!(!reads(&[WIDE, "ALLOW alice 10.9.9.9 ALTER kafka-cluster"]));
    assert!(!reads(&[WIDE, ALTER, "DENY alice * READ _+"]));
    assert!(!reads(&[WIDE, ALTER, "DENY * * ALTER kafka-cluster"]));
}

#[test]
fn a_denial_wins_however_wide_it_is() {
    check(&["ALLOW alice * READ orders"], Read, "orders", true);
    check(&["ALLOW alice * READ orders"], Read, "orders2", false);
    check(
        &["ALLOW alice * READ orders", "DENY * * ALL *"],
        Read,
        "orders",
        false,
    );
    check(
        &["ALLOW * * ALL *", "DENY alice * READ o+"],
        Read,
        "orders",
        false,
    );
    check(
        &["ALLOW * * ALL *", "DENY alice * READ o+"],
        Write,
        "orders",
        true,
    );
    check(&["ALLOW alice * READ *+"], Read, "orders", false);
    check(&["ALLOW Alice * READ orders"], Read, "orders", false);
}

#[test]
fn only_an_allowed_operation_implies_describing() {
    for operation in ["READ", "WRITE", "DELETE", "ALTER"] {
        check(
            &[&format!("ALLOW alice * {operation} t")],
            Describe,
            "t",
            true,
        );
        check(
            &[
                &format!("DENY alice * {operation} t"),
                "ALLOW alice * DESCRIBE t",
            ],
            Describe,
            "t",
            true,
        );
    }

    check(&["ALLOW alice * CREATE t"], Describe, "t", false);
    check(
        &["ALLOW alice * ALTER_CONFIGS t"],
        DescribeConfigs,
        "t",
        true,
    );
    check(&["ALLOW alice * ALTER_CONFIGS t"], Describe, "t", false);
}

#[test]
fn hosts_are_addresses_or_ranges() {
    for (host, address, expected) in [
        ("10.1.2.3", "10.1.2.3", Some(true)),
        ("10.1.2.3", "::ffff:10.1.2.3", Some(true)),
        ("10.1.2.3", "10.1.2.2", Some(false)),
        ("10.1.0.0/16", "10.1.255.255", Some(true)),
        ("10.1.0.0/16", "10.2.0.0", Some(false)),
        ("0.0.0.0/0", "200.1.1.1", Some(true)),
        ("::/0", "200.1.1.1", Some(false)),
        ("0:0:0:0:0:0:0:1", "::1", Some(true)),
        ("2001:db8::/32", "2001:db8:1::7", Some(true)),
        ("10.0.0.0/33", "10.0.0.0", None),
        ("::ffff:10.0.0.0/104", "10.0.0.0", None),
        ("localhost", "127.0.0.1", None),
    ] {
        let found = Hosts::parse(host).map(|hosts| hosts.contains(address.parse().unwrap()));
        assert_eq!(found, expected, "{host} {address}");
    }

    check(&["ALLOW alice 10.0.0.0/8 READ t"], Read, "t", true);
    check(
        &[
            "ALLOW alice 10.0.0.0/8 READ t",
            "DENY alice 10.1.2.3 READ t",
        ],
        Read,
        "t",
        false,
    );
}

#[test]
fn the_verdict_gives_its_reason() {
    let acls = index(&[
        "ALLOW alice * READ a+",
        "DENY * * READ ab",
        "ALLOW bob * READ b",
    ]);
    let authorizer = Authorizer::new(" User:root ; User:CN=a,O=b;", true).unwrap();
    let reason = |principal, topic| {
        authorizer
            .authorize(
                &acls,
                Subject { principal, ..ALICE },
                Read,
                ResourceType::Topic,
                topic,
            )
            .to_string()
    };
    assert_eq!(
        reason("User:alice", "ac"),
        "the ACL `ALLOW User:alice from * to READ TOPIC:PREFIXED:a` allows it"
    );
    assert_eq!(
        reason("User:alice", "ab"),
        "the ACL `DENY User:* from * to READ TOPIC:LITERAL:ab` denies it"
    );
    assert_eq!(
        reason("User:alice", "b"),
        "no ACL of the resource allows it"
    );
    assert_eq!(
        reason("User:alice", "c"),
        "the resource has no ACL, and allow.everyone.if.no.acl.found is true"
    );
    assert_eq!(
        reason("User:CN=a,O=b", "ab"),
        "the principal is in super.users"
    );
    assert_eq!(
        Authorizer::new("User:a;root", false),
        Err(InvalidPrincipal("root".to_owned()))
    );
}

#[test]
fn some_resource_is_allowed_unless_denials_cover_all_that_is() {
    for (acls, expected) in [
        (&[][..], false),
        (&["ALLOW alice * WRITE a"], true),
        (&["ALLOW alice * READ a"], false),
        (&["ALLOW alice 10.9.9.9 WRITE a"], false),
        (&["ALLOW alice * WRITE a", "DENY alice * WRITE a"], false),
        (&["ALLOW alice * WRITE a+", "DENY alice * WRITE a"], true),
        (&["ALLOW alice * WRITE ab+", "DENY * * ALL a+"], false),
        (&["ALLOW alice * WRITE a+", "DENY * * ALL ab+"], true),
        (
            &[
                "ALLOW alice * WRITE *",
                "DENY alice * WRITE h+",
                "DENY alice * WRITE *+",
            ],
            true,
        ),
        (
            &[
                "ALLOW alice * WRITE *",
                "ALLOW alice * WRITE a+",
                "DENY alice * WRITE *",
            ],
            false,
        ),
    ] {
        let found =
            Authorizer::default().allows_on_some(&index(acls), ALICE, Write, ResourceType::Topic);
        assert_eq!(found, expected, "{acls:?}");
    }
}

#[test]
fn a_filter_compares_names_unless_it_asks_for_matches() {
    let acls = [
        "ALLOW a * READ foo",
        "ALLOW a * READ foo+",
        "ALLOW a * READ f+",
        "ALLOW a * READ *",
    ]
    .map(acl);

    for (pattern, expected) in [
        (PatternFilter::Any, [true, true, false, false]),
        (PatternFilter::Match, [true; 4]),
        (
            PatternFilter::Exactly(PatternType::Prefixed),
            [false, true, false, false],
        ),
    ] {
        let filter = AclFilter {
            resource_name: Some("foo"),
            pattern,
            ..Default::default()
        };
        assert_eq!(
            acls.each_ref().map(|acl| filter.matches(acl)),
            expected,
            "{pattern:?}"
        );
    }
}

proptest! {
    #[test]
    fn the_index_decides_like_a_scan(
        texts in prop::collection::vec(
            "(ALLOW|ALLOW|DENY) (alice|bob|\\*) (\\*|10\\.1\\.2\\.[34]) (READ|DESCRIBE|ALL) [aéè*]{0,3}\\+?", 0..24),
        removed in 0..8usize,
        topic in "[aéè*]{0,4}",
    ) {
        let all: Vec<_> = texts.iter().map(|text| acl(text)).collect();
        let (removed, kept) = all.split_at(removed.min(all.len()));
        let mut acls: Acls = all.iter().cloned().collect();
        removed.iter().for_each(|acl| acls.remove(acl));
        prop_assert_eq!(&acls, &kept.iter().rev().cloned().collect());

        let of_topic: Vec<_> = kept.iter().filter(|acl| acl.matches_name(&topic)).collect();
        let has = |permission| of_topic.iter().any(|acl| {
            acl.principal != "User:bob" && acl.host != "10.1.2.4" && acl.covers(Describe) && acl.permission == permission
        });
        let expected = of_topic.is_empty() || has(Permission::Allow) && !has(Permission::Deny);
        let verdict = Authorizer::new("", true).unwrap().authorize(&acls, ALICE, Describe, ResourceType::Topic, &topic);
        prop_assert_eq!(verdict.is_allowed(), expected);
    }
}

#[test]
fn groups_of_the_login_and_of_the_cluster_count_alike() {
    let of_group = |text| Acl {
        principal: acl(text).principal.replace("User:", GROUP_PREFIX),
        ..acl(text)
    };
    let rules = [
        "ALLOW shop * READ shop-+",
        "DENY guests * ALL shop-+",
        "ALLOW hr * READ *",
    ]
    .map(of_group);
    let authorizer = Authorizer::new("Group:root", false).unwrap();

    for (login, kept, expected) in [
        ("", "ALLOW bob * READ Group:shop", false),
        ("shop", "ALLOW bob * READ Group:guests", true),
        ("", "ALLOW alice * READ Group:shop", true),
        ("guests", "ALLOW alice * READ Group:shop", false),
        ("shop", "ALLOW alice * READ Group:guests", false),
        ("guests", "ALLOW alice * READ Group:root", true),
        ("", "ALLOW alice 10.9.9.9 READ Group:shop", false),
        ("", "DENY alice * READ Group:shop", false),
        ("", "ALLOW alice * ALL Group:shop", false),
        ("", "ALLOW alice * READ Group:+", false),
        ("", "ALLOW alice * READ *", false),
    ] {
        let acls: Acls = rules
            .iter()
            .cloned()
            .chain([Acl {
                resource_type: ResourceType::User,
                ..acl(kept)
            }])
            .collect();

        let identity = Identity::new(ALICE.principal.to_owned(), &[login]);
        let member = ALICE.in_groups(&identity.groups);
        let verdict =
            authorizer.authorize_member(&acls, member, Read, ResourceType::Topic, "shop-orders");
        let on_some = authorizer.allows_member_on_some(&acls, member, Read, ResourceType::Topic);
        assert_eq!(
            (verdict.is_allowed(), on_some),
            (expected, expected),
            "{login} {kept}"
        );
    }

    let mut acls: Acls = rules.iter().cloned().collect();
    rules.iter().for_each(|acl| acls.remove(acl));
    assert_eq!(acls, Acls::default());
}

#[test]
fn the_topics_of_the_platform_are_reserved_unless_everyone_is_allowed() {
    let is_reserved = |allows_everyone: bool, topic: &str| {
        Authorizer::new("", allows_everyone)
            .unwrap()
            .with_reserved_prefixes("@platform,own-")
            .reserved_prefix(Operation::Read, ResourceType::Topic, topic)
            .is_some()
    };

    assert!(is_reserved(false, "_connect-config"));
    assert!(!is_reserved(false, "orders"));
    assert!(!is_reserved(true, "_connect-config"));
    assert!(is_reserved(true, "own-config"));
}

#[test]
fn the_usual_topics_of_a_worker_are_reserved_up_to_the_word_connect() {
    let authorizer = Authorizer::default().with_reserved_prefixes("@platform");
    for (topic, expected) in [
        ("connect-configs", Some("connect")),
        ("docker-connect-offsets", Some("docker-connect")),
        ("connect-cluster-configs", Some("connect")),
        ("my_connect_configs", Some("my_connect")),
        ("_connect-configs", Some("_connect-")),
        ("disconnect-config", None),
        ("connect-test", None),
    ] {
        let prefix = authorizer.reserved_prefix(Operation::Read, ResourceType::Topic, topic);
        assert_eq!(prefix, expected, "{topic}");
    }
}
