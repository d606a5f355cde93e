//! Files of settings, and settings from the environment.

use super::*;

#[test]
fn java_properties_are_read() {
    let cases: &[(&str, &[(&str, &str)])] = &[
        ("", &[]),
        ("# a\n! b\n   \n", &[]),
        (
            "a=1\nb:2\nc 3\nd\t=\t4\ne = 5 ",
            &[("a", "1"), ("b", "2"), ("c", "3"), ("d", "4"), ("e", "5 ")],
        ),
        ("a\nb=\n", &[("a", ""), ("b", "")]),
        ("a=1\r\na=2\r\n", &[("a", "2")]),
        ("a=x\\\n   y,\\\n\tz\nb=1", &[("a", "xy,z"), ("b", "1")]),
        ("a=ends\\\\\nb=1", &[("a", "ends\\"), ("b", "1")]),
        ("a=b=c:d", &[("a", "b=c:d")]),
        ("a\\=b\\:c\\ d=1", &[("a=b:c d", "1")]),
        (
            "a=\\t\\n\\r\\q\\u00e9\\ud83d\\ude00",
            &[("a", "\t\n\rq\u{e9}\u{1f600}")],
        ),
        (
            "listeners=PLAINTEXT://:9092",
            &[("listeners", "PLAINTEXT://:9092")],
        ),
        ("a=last\\", &[("a", "last")]),
        ("\u{feff}a=1\nb=2", &[("a", "1"), ("b", "2")]),
        ("# k\ra=1\rb=2\r", &[("a", "1"), ("b", "2")]),
        ("a=x\\\r\n  y\r\rb=1", &[("a", "xy"), ("b", "1")]),
        ("a=x\\\r  y\rb=1", &[("a", "xy"), ("b", "1")]),
        ("a=x\\\n\nb=1", &[("a", "x"), ("b", "1")]),
        ("a=x\\\n#y\nb=1", &[("a", "x#y"), ("b", "1")]),
    ];

    for (text, expected) in cases {
        assert_eq!(parse_properties(text), Ok(properties(expected)), "{text:?}");
    }
    for (text, line) in [
        ("a=1\nb=\\u12", 2),
        ("a=\\uzzzz", 1),
        ("\n\na=\\ud83d", 3),
        ("\r\n\r\na=\\ud83d", 3),
        ("\r\ra=\\u1", 3),
    ] {
        assert!(
            matches!(parse_properties(text), Err(Error::Syntax { line: at, .. }) if at == line),
            "{text:?}"
        );
    }
}

#[test]
fn a_file_is_read_however_it_was_saved() {
    let cases: [(&[u8], &str); 6] = [
        (b"a=\xc3\xa9", "\u{e9}"),
        (b"\xef\xbb\xbfa=\xc3\xa9\r\n", "\u{e9}"),
        (b"# Schl\xfcssel\na=\xc3\xa9", "\u{e9}"),
        (b"\xff\xfea\0=\0\xe9\0\r\0\n\0", "\u{e9}"),
        (b"a=\\u00e9\r", "\u{e9}"),
        (b"a", ""),
    ];

    for (bytes, value) in cases {
        assert_eq!(
            read_properties(bytes),
            Ok(properties(&[("a", value)])),
            "{bytes:?}"
        );
    }
}

#[test]
fn no_character_set_is_guessed() {
    for (bytes, start) in [
        (&b"# \xfc\na=\xe9"[..], "line 2: the text is not UTF-8"),
        (b"a=b\\\n#\xe9", "line 1: the text is not UTF-8"),
        (b"a\0=\x001\0", "line 1: the text looks like UTF-16LE"),
        (b"\0a\0=\x001", "line 1: the text looks like UTF-16BE"),
    ] {
        let error = read_properties(bytes).unwrap_err().to_string();
        assert!(error.starts_with(start), "{error}");
        assert!(error.ends_with("save the file as UTF-8"), "{error}");
    }
}

#[test]
fn the_environment_follows_the_rule_of_the_images() {
    let cases = [
        ("KAFKA_NUM_PARTITIONS", Some("num.partitions")),
        ("KAFKA_ADVERTISED_LISTENERS", Some("advertised.listeners")),
        (
            "KAFKA_LISTENER_NAME_A__B_SSL_KEY_PASSWORD",
            Some("listener.name.a_b.ssl.key.password"),
        ),
        (
            "KAFKA_LISTENER_NAME_X_SCRAM___SHA___256_SASL_JAAS_CONFIG",
            Some("listener.name.x.scram-sha-256.sasl.jaas.config"),
        ),
        ("KAFKA_MAINSTEM_DURABILITY", Some("mainstem.durability")),
        ("KAFKA_HEAP_OPTS", None),
        ("KAFKA_LOG4J_LOGGERS", None),
        ("KAFKA_JMX_PORT", None),
        ("PATH", None),
        ("kafka_num_partitions", None),
    ];

    for (name, key) in cases {
        let found: Vec<String> = from_environment([(name, "v")]).into_keys().collect();
        assert_eq!(
            found,
            key.map(str::to_owned).into_iter().collect::<Vec<_>>(),
            "{name}"
        );
    }
}

#[test]
fn the_variables_of_a_kubernetes_service_are_no_settings() {
    let variables = [
        ("KAFKA_TLS_SERVICE_HOST", "127.0.0.1"),
        ("KAFKA_TLS_SERVICE_PORT_CLIENTS", "9092"),
        ("KAFKA_TLS_PORT", "tcp://127.0.0.1:9092"),
        ("KAFKA_TLS_PORT_9092_TCP_PROTO", "tcp"),
        ("KAFKA_NODE_ID", "1"),
    ];
    assert_eq!(
        from_environment(variables).into_keys().collect::<Vec<_>>(),
        ["node.id"]
    );
}
