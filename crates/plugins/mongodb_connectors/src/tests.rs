use super::{
    capture::OffsetFormat,
    client::{Client, Uri},
};
use connect_api::{
    Error,
    record::document,
    resources::{Resource, with_check},
};
use std::sync::Arc;

#[test]
fn a_bad_connection_string_is_refused_without_its_password() {
    for rest in [
        "h:port",
        "",
        "h/?w=0",
        "h/?tls=yes",
        "h/?tsl=true",
        "h/?sslmode=require",
        "h/?proxyHost=p",
        "h/?authMechanism=MONGODB-AWS",
    ] {
        let error = Uri::parse(&format!("mongodb://user:hunter2@{rest}"))
            .err()
            .unwrap();
        assert!(!error.trace().contains("hunter2"), "{error}");
    }

    assert_eq!(
        Uri::parse("mongodb://u:a%40b@[::1],h:1/db?ssl=true")
            .unwrap()
            .password,
        "a@b"
    );
}

#[test]
fn a_team_needs_each_host_and_file() {
    let check = |resource: Resource| {
        if resource == Resource::Address("a:27017".into()) {
            Ok(())
        } else {
            Err(Error::new("no"))
        }
    };

    let is_allowed = |uri: &str| {
        with_check(Arc::new(check), || {
            Client::new(Uri::parse(uri)?, (None, None), (None, None))
        })
        .is_ok()
    };
    assert!(is_allowed("mongodb://a/?replicaSet=r"));

    for uri in [
        "mongodb://a,b",
        "mongodb://a:1",
        "mongodb+srv://a",
        "mongodb://a/?tlsCAFile=ca.pem",
    ] {
        assert!(!is_allowed(uri), "{uri}");
    }
}

#[test]
fn an_old_offset_of_debezium_is_read_and_a_damaged_one_refused() {
    let format = OffsetFormat::Debezium;
    let old = format
        .read(&document([("resume_token", "82000000050000000229".into())]))
        .unwrap()
        .unwrap();
    let new = format.write(&old).unwrap();
    assert_eq!(
        (new["sec"].as_i64(), new["ord"].as_i64()),
        (Some(5), Some(2))
    );
    assert_eq!(
        format.write(&format.read(&new).unwrap().unwrap()),
        Some(new)
    );
    assert!(
        format
            .read(&document([("resume_token", "?".into())]))
            .is_err()
    );
}
