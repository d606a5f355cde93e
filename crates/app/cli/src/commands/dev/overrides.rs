//! Which role a setting of `mainstem dev --override`, or of the platform's container, belongs to.
use crate::failure::{Exit, Failure};
use config::Properties;

/// Parts of the keys that say where a role listens, what it connects to, and who may use it.
const FIXED: [&str; 9] = [
    "listener",
    "log.dir",
    "bootstrap.",
    "controller.quorum.voters",
    "process.roles",
    "ksql.connect.url",
    "connect.group.id",
    "mainstem.http.",
    "rest.extension.",
];
/// How the keys of SQL begin.
const OF_SQL: [&str; 3] = ["ksql.", "mainstem.sql.", "mainstem.postgres."];

/// The settings of each role.
#[derive(Debug, Default)]
pub(crate) struct Overrides {
    pub(crate) broker: Properties,
    pub(crate) connect: Properties,
    pub(crate) sql: Properties,
}

impl Overrides {
    pub(super) fn split(given: &[(String, String)]) -> Result<Self, Failure> {
        if let Some((key, _)) = given.iter().find(|(key, _)| is_fixed(key)) {
            return Err(Failure::new(
                Exit::Usage,
                format!("`mainstem dev` sets `{key}` itself"),
            )
            .next_step(
                "use --listen, --advertise and its options for ports and the data directory, or \
                 run the role by itself, as with `mainstem server`",
            ));
        }

        let all = Self::by_role(given.iter().cloned());
        for key in all.broker.keys() {
            config::lookup(config::Scope::Broker, key).map_err(|error| {
                Failure::new(Exit::Usage, error.to_string())
                    .next_step("a setting of the Connect worker needs `connect.` in front")
            })?;
        }
        Ok(all)
    }

    /// Splits the settings of a container. Those of the broker are free, as they are without parts.
    pub(crate) fn of_container(given: Properties) -> Result<Self, Failure> {
        let all = Self::by_role(given);

        let of_connect = all.connect.keys().map(|key| format!("connect.{key}"));
        let mut of_parts = of_connect.chain(all.sql.keys().cloned());
        if let Some(key) = of_parts.find(|key| is_fixed(key)) {
            return Err(
                Failure::new(Exit::Usage, format!("the platform sets `{key}` itself"))
                    .next_step("remove its variable, or run that part in a container of its own"),
            );
        }
        Ok(all)
    }

    fn by_role(given: impl IntoIterator<Item = (String, String)>) -> Self {
        let mut all = Self::default();
        for (key, value) in given {
            if let Some(key) = key.strip_prefix("connect.") {
                all.connect.insert(key.to_owned(), value);
            } else if key.starts_with("mainstem.wasm.") {
                all.connect.insert(key.clone(), value.clone());
                all.sql.insert(key, value);
            } else if OF_SQL.iter().any(|prefix| key.starts_with(prefix)) {
                all.sql.insert(key, value);
            } else {
                all.broker.insert(key, value);
            }
        }
        all
    }
}

fn is_fixed(key: &str) -> bool {
    FIXED.iter().any(|part| key.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(keys: &[&str]) -> Result<Overrides, Failure> {
        Overrides::split(
            &keys
                .iter()
                .map(|key| ((*key).to_owned(), "1".to_owned()))
                .collect::<Vec<_>>(),
        )
    }

    #[test]
    fn each_role_gets_its_settings() {
        let all = split(&[
            "connections.max.idle.ms",
            "connect.value.converter",
            "ksql.service.id",
        ])
        .unwrap();
        let keys =
            [all.broker, all.connect, all.sql].map(|role| role.into_keys().collect::<Vec<_>>());
        assert_eq!(
            keys,
            [
                ["connections.max.idle.ms"],
                ["value.converter"],
                ["ksql.service.id"]
            ]
        );

        let shared = split(&["mainstem.wasm.fuel"]).unwrap();
        assert_eq!((shared.connect.len(), shared.sql.len()), (1, 1));
        for key in [
            "listeners",
            "advertised.listeners",
            "log.dirs",
            "connect.listeners",
            "connect.group.id",
            "value.converter",
        ] {
            assert!(split(&[key]).is_err(), "{key}");
        }
    }
}
