//! `mainstem dev --override`: which role a setting belongs to.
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

/// The settings of each role.
#[derive(Debug, Default)]
pub(super) struct Overrides {
    pub(super) broker: Properties,
    pub(super) connect: Properties,
    pub(super) sql: Properties,
}

impl Overrides {
    pub(super) fn split(given: &[(String, String)]) -> Result<Self, Failure> {
        let mut all = Self::default();
        for (key, value) in given {
            if FIXED.iter().any(|part| key.contains(part)) {
                return Err(Failure::new(
                    Exit::Usage,
                    format!("`mainstem dev` sets `{key}` itself"),
                )
                .next_step(
                    "use --listen, --advertise and its options for ports and the data directory, \
                     or run the role by itself, as with `mainstem server`",
                ));
            }

            let (role, key) = match key.strip_prefix("connect.") {
                Some(key) => (&mut all.connect, key),
                None if key.starts_with("mainstem.wasm.") => {
                    all.connect.insert(key.clone(), value.clone());
                    (&mut all.sql, key.as_str())
                }
                None if ["ksql.", "mainstem.sql.", "mainstem.postgres."]
                    .iter()
                    .any(|it| key.starts_with(it)) =>
                {
                    (&mut all.sql, key.as_str())
                }
                None => {
                    config::lookup(config::Scope::Broker, key).map_err(|error| {
                        Failure::new(Exit::Usage, error.to_string())
                            .next_step("a setting of the Connect worker needs `connect.` in front")
                    })?;
                    (&mut all.broker, key.as_str())
                }
            };
            role.insert(key.to_owned(), value.clone());
        }
        Ok(all)
    }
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
