//! The settings of the source and the sink: Confluent's names, defaults and meanings. Here are
//! those that both have.
mod definitions;
mod sink;
mod source;
#[cfg(test)]
mod tests;
mod vendors;

use crate::database::{
    address::{Address, with_jdbc_scheme},
    cell::Zone,
    names::Quoting,
};
use connect_api::{
    config_def::{Config, Settings, with_prefix},
    connector::Finding,
    table_sink::{EVENT_TARGET, MANIFEST},
};
pub(crate) use definitions::{sink_definition, source_definition};
use jiff::tz::TimeZone;
pub(crate) use sink::Sink;
pub(crate) use source::{Mode, Source};
use std::time::Duration;
pub(crate) use vendors::Vendor;

/// Returns `connection.url`. A sink of SQL needs no `jdbc:` before it.
fn url_of(settings: &connect_api::config_def::Settings) -> String {
    let url = settings.get("connection.url").map_or("", String::as_str);
    if settings.contains_key(MANIFEST) || settings.contains_key(EVENT_TARGET) {
        with_jdbc_scheme(url)
    } else {
        url.to_owned()
    }
}

/// How to reach the database.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    pub(crate) address: Address,
    pub(crate) quoting: Quoting,
    pub(crate) zone: Zone,
    /// Whether somebody has chosen that zone. It then also counts for MySQL's `TIMESTAMP`.
    pub(crate) is_zone_set: bool,
    pub(crate) attempts: u32,
    pub(crate) backoff: Duration,
}

impl Access {
    fn new(config: &Config) -> Result<Self, Finding> {
        let address = Address::parse(&url_of(config.settings()));
        let mut address =
            address.map_err(|error| Finding::new("connection.url", error.to_string()))?;
        address
            .parameters
            .extend(driver_settings(config.settings()));
        address
            .require_resources()
            .map_err(|error| Finding::new("connection.url", error.to_string()))?;
        address.user = optional(config, "connection.user").or(address.user);
        address.password = config
            .password("connection.password")
            .map(|secret| secret.reveal().to_owned())
            .or(address.password);
        Ok(Self {
            quoting: Quoting {
                dialect: address.dialect,
                always: config
                    .string("quote.sql.identifiers")
                    .eq_ignore_ascii_case("always"),
            },
            zone: zone(config.string("db.timezone"))
                .map_err(|reason| Finding::new("db.timezone", reason))?,
            is_zone_set: config.settings().contains_key("db.timezone"),
            attempts: u32::try_from(config.int("connection.attempts")).unwrap_or(1),
            backoff: config.millis("connection.backoff.ms").unwrap_or_default(),
            address,
        })
    }
}

/// Settings behind `connection.` that are not parameters for the driver.
const CONNECTION: [&str; 5] = ["url", "user", "password", "attempts", "backoff.ms"];

/// Returns the parameters for the driver that are settings of the connector.
fn driver_settings(settings: &Settings) -> impl Iterator<Item = (String, String)> {
    let is_debezium = settings
        .get("connector.class")
        .is_some_and(|class| class.starts_with("io.debezium."));
    let is_own = move |key: &str| {
        CONNECTION.contains(&key) || is_debezium && vendors::is_own_connection_setting(key)
    };
    with_prefix(settings, "connection.")
        .into_iter()
        .filter(move |(key, _)| !is_own(key))
}

fn zone(name: &str) -> Result<Zone, String> {
    if matches!(name, "UTC" | "Etc/UTC" | "GMT" | "Z") {
        return Ok(Zone::new(TimeZone::UTC));
    }
    TimeZone::get(name)
        .map(Zone::new)
        .map_err(|_| format!("`{name}` is not a time zone; write it as in Europe/Berlin"))
}

fn optional(config: &Config, key: &str) -> Option<String> {
    config
        .optional_string(key)
        .map(str::trim)
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}
