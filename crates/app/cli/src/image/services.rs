//! The settings of Confluent's images for the schema registry, Kafka Connect and ksqlDB. They
//! listen on all addresses.
use super::variables::{Variables, set_default};
use config::Properties;

/// Returns the settings of a schema registry.
pub(crate) fn registry(variables: &mut Variables) -> Properties {
    let mut settings = registry_variables(variables);
    add_registry_users(variables, &mut settings);
    set_default(&mut settings, "listeners", "http://0.0.0.0:8081");
    settings
}

/// Returns only what the variables of a schema registry say. Its port is in `listeners`.
pub(crate) fn registry_variables(variables: &mut Variables) -> Properties {
    variables.take_settings_except(
        "SCHEMA_REGISTRY_",
        &["SCHEMA_REGISTRY_PORT", "SCHEMA_REGISTRY_SERVICE_"],
    )
}

/// Names the file of users that a registry with basic authentication has in its options for Java.
pub(crate) fn add_registry_users(variables: &Variables, settings: &mut Properties) {
    let method = settings.get("authentication.method");
    if method.is_some_and(|method| method.trim().eq_ignore_ascii_case("BASIC"))
        && let Some(file) = variables.jaas_file("SCHEMA_REGISTRY_OPTS")
    {
        set_default(settings, "mainstem.jaas.file", file);
    }
}

/// Returns the settings of a Connect worker whose variables have this prefix.
pub(crate) fn connect(variables: &mut Variables, prefix: &str) -> Properties {
    let mut settings = variables.take_settings(prefix);
    if !settings.contains_key("listeners") {
        let port = settings
            .remove("rest.port")
            .unwrap_or_else(|| "8083".to_owned());
        set_default(
            &mut settings,
            "listeners",
            &format!("http://0.0.0.0:{}", port.trim()),
        );
    }
    settings
}

/// Returns the settings of the worker that ksqlDB's image runs beside its server, if the variables
/// ask for one.
pub(crate) fn connect_beside_sql(variables: &mut Variables) -> Option<Properties> {
    variables.get("KSQL_CONNECT_GROUP_ID")?;
    Some(connect(variables, "KSQL_CONNECT_"))
}

/// Returns the settings of a SQL server.
pub(crate) fn sql(variables: &mut Variables) -> Properties {
    let mut settings = variables.take_settings("KSQL_");
    set_default(&mut settings, "listeners", "http://0.0.0.0:8088");
    settings
}
