use super::{Role, Variables, broker, services, storage};
use crate::failure::Failure;
use config::{Properties, ServerConfig};
use std::fs;

fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    let pairs = text
        .split_whitespace()
        .map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// Returns the settings of a broker, which must be valid, and the warnings.
fn translate(text: &str) -> Result<(Properties, String), Failure> {
    let mut variables = Variables::new(pairs(text).chain(pairs("KAFKA_LOG_DIRS=/nonexistent")));
    let (settings, _) = broker::settings(&mut variables, Properties::new(), Role::Broker)?;
    ServerConfig::from_properties(settings.clone()).unwrap();
    Ok((settings, variables.into_warnings().join("\n")))
}

/// An empty value in `expected` stands for a setting that is absent.
#[track_caller]
fn check(variables: &str, expected: &str) {
    let (settings, _) = translate(variables).unwrap();
    for (key, value) in pairs(expected) {
        assert_eq!(
            settings.get(&key).cloned().unwrap_or_default(),
            value,
            "{key}"
        );
    }
}

#[test]
fn the_variables_choose_the_role() {
    for (variables, expected) in [
        ("", Some(Role::Platform)),
        (
            "KAFKA_HEAP_OPTS=x KAFKA_PORT=tcp://a:1 CONNECT_SERVICE_HOST=a SCHEMA_REGISTRY_URL=a",
            Some(Role::Platform),
        ),
        (
            "MAINSTEM_ROLE=platform KAFKA_NUM_PARTITIONS=2",
            Some(Role::Platform),
        ),
        ("KAFKA_CFG_NODE_ID=0", Some(Role::Broker)),
        (
            "KAFKA_LISTENERS=a KAFKA_REST_BOOTSTRAP_SERVERS=a CONNECT_TIMEOUT=1",
            Some(Role::Broker),
        ),
        (
            "CONNECT_BOOTSTRAP_SERVERS=a CONNECT_GROUP_ID=a KAFKA_BOOTSTRAP_SERVERS=a",
            Some(Role::Connect),
        ),
        ("SCHEMA_REGISTRY_HOST_NAME=a", Some(Role::Registry)),
        (
            "KSQL_BOOTSTRAP_SERVERS=a KSQL_CONNECT_GROUP_ID=a",
            Some(Role::Sql),
        ),
        ("KSQL_BOOTSTRAP_SERVERS=a CONNECT_BOOTSTRAP_SERVERS=a", None),
        ("MAINSTEM_ROLE=kafka", None),
        ("ZOOKEEPER_CLIENT_PORT=2181", Some(Role::Zookeeper)),
        ("ZOO_PORT=2181", Some(Role::Zookeeper)),
        ("ZOO_PORT=tcp://a:1", Some(Role::Platform)),
        ("KAFKA_REST_BOOTSTRAP_SERVERS=a", None),
    ] {
        assert_eq!(
            Role::of(&Variables::new(pairs(variables)), false).ok(),
            expected,
            "{variables}"
        );
    }
}

#[test]
fn listeners_are_derived_as_each_image_does() {
    check(
        "KAFKA_ZOOKEEPER_CONNECT=z KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1",
        "listeners=PLAINTEXT://0.0.0.0:1",
    );
    check(
        "KAFKA_CFG_ZOOKEEPER_CONNECT=z KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://a:1",
        "listeners=",
    );
    check("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1", "listeners=");
    check(
        "KAFKA_ADVERTISED_HOST_NAME=a KAFKA_ADVERTISED_PORT=1",
        "listeners=PLAINTEXT://:9092 advertised.listeners=PLAINTEXT://a:1",
    );
    check(
        "KAFKA_LISTENERS=PLAINTEXT://:1,SASL_SSL://:2 \
         KAFKA_LISTENER_NAME_SASL_SSL_SCRAM_SHA_256_SASL_JAAS_CONFIG=x",
        "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=x",
    );
}

#[test]
fn brokers_that_met_in_zookeeper_can_be_their_own_controllers() {
    for sign in [
        "KAFKA_BROKER_ID=2",
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=2",
        "KAFKA_BROKER_ID=1",
    ] {
        let variables =
            format!("KAFKA_ZOOKEEPER_CONNECT=z KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1 {sign}");
        let mut given =
            Variables::new(pairs(&variables).chain(pairs("KAFKA_LOG_DIRS=/nonexistent")));
        let (_, cluster) = broker::settings(&mut given, Properties::new(), Role::Broker).unwrap();
        assert!(cluster.sign_of_others.is_some(), "{sign}");

        check(
            &format!("{variables} KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:2,2@b:2"),
            "listeners=PLAINTEXT://0.0.0.0:1,CONTROLLER://:2",
        );
        check(
            &format!("{variables} KAFKA_PROCESS_ROLES=broker,controller"),
            "listeners=PLAINTEXT://0.0.0.0:1",
        );
    }
}

#[test]
fn an_initial_controller_keeps_its_address() {
    check(
        "KAFKA_LISTENERS=PLAINTEXT://:1,CONTROLLER://:2 \
         KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://:1 KAFKA_INITIAL_CONTROLLERS=11@a:2:x,1@b:2:y",
        "advertised.listeners=PLAINTEXT://:1,CONTROLLER://b:2",
    );
}

#[test]
fn key_stores_and_passwords_come_from_files() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "secret\n").unwrap();
    let path = file.path().display();
    check(
        &format!("KAFKA_SSL_KEYSTORE_FILENAME=a.jks KAFKA_SSL_KEY_CREDENTIALS={path}"),
        "ssl.keystore.location=/etc/kafka/secrets/a.jks ssl.key.password=secret \
         ssl.key.credentials=",
    );
    check(
        &format!(
            "KAFKA_CFG_LISTENERS=PLAINTEXT://:1,SSL://:2 KAFKA_CERTIFICATE_PASSWORD_FILE={path}"
        ),
        "ssl.keystore.location=/bitnami/kafka/config/certs/kafka.keystore.jks \
         ssl.keystore.password=secret ssl.client.auth=required",
    );
}

#[test]
fn only_files_for_bitnami_get_its_default_user() {
    let listeners = "LISTENERS=PLAINTEXT://:1,SASL_PLAINTEXT://:2";
    let (settings, warnings) = translate(&format!("KAFKA_CFG_{listeners}")).unwrap();
    let key = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
    assert!(
        settings[key].ends_with("user_user=\"bitnami\";") && warnings.contains("default password")
    );
    check(
        &format!("KAFKA_{listeners} ALLOW_PLAINTEXT_LISTENER=yes KAFKA_CFG_NUM_PARTITIONS=2"),
        &format!("{key}="),
    );
}

#[test]
fn no_variable_is_dropped_silently() {
    for name in [
        "KAFKA_HEAP_OPTS",
        "KAFKA_JMX_PORT",
        "KAFKA_CLIENT_USERS",
        "KAFKA_TLS_TYPE",
        "KAFKA_REST_LISTENERS",
        "CONFLUENT_METRICS_ENABLE",
        "KSQL_A",
    ] {
        let (_, warnings) =
            translate(&format!("{name}=secret PATH=/bin KAFKA_SERVICE_HOST=a")).unwrap();
        assert!(
            warnings.ends_with(&format!("variables without effect here: {name}")),
            "{warnings}"
        );
    }

    let (_, warnings) = translate("KAFKA_NUM_PARTITIONS=2 KAFKA_CFG_NUM_PARTITIONS=3").unwrap();
    assert!(warnings.contains("`num.partitions` is set twice"));
}

#[test]
fn sql_and_its_worker_get_their_own_settings() {
    let mut variables = Variables::new(pairs(
        "KSQL_KSQL_SERVICE_ID=a KSQL_CONNECT_GROUP_ID=b KSQL_CONNECT_REST_PORT=1",
    ));
    let worker = services::connect_beside_sql(&mut variables);
    assert_eq!(
        worker,
        Some(pairs("group.id=b listeners=http://0.0.0.0:1").collect())
    );
    assert_eq!(
        services::sql(&mut variables),
        pairs("ksql.service.id=a listeners=http://0.0.0.0:8088").collect()
    );
}

#[test]
fn data_goes_into_the_volume() {
    for (volume, expected) in [
        ("/bitnami", "/bitnami/kafka/data"),
        ("/var/lib/kafka", "/var/lib/kafka/data"),
        ("/bitnami/kafka/config", storage::OWN_FOLDER),
        ("/tmp", storage::OWN_FOLDER),
    ] {
        assert_eq!(
            storage::folder_in_volume(vec!["/".to_owned(), volume.to_owned()]),
            expected
        );
    }
}

#[test]
fn a_file_and_kafkas_variables_win_over_bitnamis() {
    let mut settings = pairs("a=file").collect();
    let mut variables =
        Variables::new(pairs("KAFKA_CFG_A=1 KAFKA_CFG_B=1 KAFKA_CFG_C=1 KAFKA_B=2"));
    broker::add_variables(&mut variables, &mut settings);
    assert_eq!(settings, pairs("a=file b=2 c=1").collect());
}

#[test]
fn a_platform_without_listeners_reads_no_id_of_a_cluster() {
    let mut variables = Variables::new(pairs(
        "CLUSTER_ID_FILE=/nonexistent KAFKA_LOG_DIRS=/nonexistent",
    ));
    broker::settings(&mut variables, Properties::new(), Role::Platform).unwrap();
    assert!(
        variables
            .into_warnings()
            .join("\n")
            .contains("without effect here: CLUSTER_ID_FILE")
    );
}

#[test]
fn the_volume_of_a_broker_is_told_from_that_of_the_platform() {
    let folder = tempfile::tempdir().unwrap();
    assert!(!storage::is_of_broker_alone(folder.path()));
    fs::write(folder.path().join("meta.properties"), "").unwrap();
    assert!(storage::is_of_broker_alone(folder.path()));
    crate::schema_registry::announce(
        folder.path(),
        inspect::health::Part::Registry,
        Some(([127, 0, 0, 1], 1).into()),
    )
    .unwrap();
    assert!(!storage::is_of_broker_alone(folder.path()));
}

#[test]
fn a_platform_that_was_killed_after_formatting_stays_a_platform() {
    let folder = tempfile::tempdir().unwrap();
    storage::mark_for_platform(folder.path()).unwrap();
    fs::write(folder.path().join("meta.properties"), "").unwrap();
    assert!(!storage::is_of_broker_alone(folder.path()));
}
