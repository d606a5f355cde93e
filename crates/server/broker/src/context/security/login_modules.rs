//! Finds the JAAS login module of each mechanism of a listener, where Kafka looks for it.
//!
//! 1. `listener.name.NAME.MECHANISM.sasl.jaas.config`
//! 2. the section `NAME.KafkaServer` of the JAAS file, or else its section `KafkaServer`
//!
//! Kafka ignores `sasl.jaas.config` without a mechanism in its key. Here it is the last resort.
use super::providers::fill;
use config::ServerConfig;
use security::Mechanism;
use std::collections::BTreeMap;
use transport::sasl::{Jaas, JavaOptions, Kerberos};

const PACKAGE: &str = "org.apache.kafka.common.security";

/// The options of a login module, such as `username` and `user_alice`.
pub(super) type Options = BTreeMap<String, String>;

/// The options for each mechanism that has a login module.
#[derive(PartialEq)]
pub(super) struct LoginModules {
    others: Vec<(Mechanism, Options)>,
    /// GSSAPI is the default of settings that may not count, so only its users see an error.
    pub kerberos: Result<Options, String>,
}

impl LoginModules {
    pub(super) fn read(settings: &ServerConfig, listener: &str) -> Result<Self, String> {
        let general = settings.sasl(listener, None);
        let mut modules = Vec::new();
        let in_use = [
            &general.sasl_mechanism_inter_broker_protocol,
            &general.sasl_mechanism_controller_protocol,
        ];
        let in_use: Vec<_> = general
            .sasl_enabled_mechanisms
            .iter()
            .chain(in_use)
            .collect();

        for mechanism in Mechanism::ALL
            .into_iter()
            .filter(|known| in_use.iter().any(|name| *name == known.name()))
        {
            let options = find(settings, listener, mechanism.name())?;
            modules.extend(options.map(|options| (mechanism, options)));
        }

        let kerberos = find(settings, listener, Kerberos::MECHANISM).and_then(|options| {
            let example = r#"useKeyTab=true keyTab="FILE" principal="kafka/HOST@REALM""#;
            let advice = advice(listener, Kerberos::MECHANISM, example);
            options.ok_or_else(|| {
                format!("GSSAPI has no keytab; choose another mechanism, or {advice}")
            })
        });
        Ok(Self {
            others: modules,
            kerberos,
        })
    }

    pub(super) fn get(&self, mechanism: Mechanism) -> Option<&Options> {
        self.others
            .iter()
            .find(|(known, _)| *known == mechanism)
            .map(|(_, options)| options)
    }
}

fn find(
    settings: &ServerConfig,
    listener: &str,
    mechanism: &str,
) -> Result<Option<Options>, String> {
    let key = key(listener, mechanism);
    let class = class(mechanism);
    if let Some(text) = settings
        .properties
        .get(&key)
        .filter(|text| !text.trim().is_empty())
    {
        let module = Jaas::parse(text).map_err(|expected| format!("`{key}` must be {expected}"))?;
        if module.class != class {
            return Err(format!(
                "`{key}` names {}, but Mainstem loads no Java classes; use {class}",
                module.class
            ));
        }
        return Ok(Some(module.options));
    }

    let general = settings.sasl(listener, None);
    let in_file = section(
        general.mainstem_jaas_file.as_deref(),
        &JavaOptions::of_kafka(),
        listener,
    )?;
    let last_resort = general
        .sasl_jaas_config
        .as_deref()
        .and_then(|text| Jaas::parse(text).ok());
    let module = in_file
        .into_iter()
        .chain(last_resort)
        .find(|module| module.class == class);
    Ok(module.map(|module| module.options))
}

/// Says how to set a login module with these options.
pub(super) fn advice(listener: &str, mechanism: &str, options: &str) -> String {
    format!(
        "set `{}={} required {options};`, or name a JAAS file in `mainstem.jaas.file`",
        key(listener, mechanism),
        class(mechanism)
    )
}

fn key(listener: &str, mechanism: &str) -> String {
    format!("listener.name.{listener}.{mechanism}.sasl.jaas.config").to_ascii_lowercase()
}

fn class(name: &str) -> String {
    let Ok(mechanism) = name.parse::<Mechanism>() else {
        return Kerberos::LOGIN_MODULE.to_owned();
    };
    match mechanism {
        Mechanism::Plain => format!("{PACKAGE}.plain.PlainLoginModule"),
        Mechanism::Scram(_) => format!("{PACKAGE}.scram.ScramLoginModule"),
        Mechanism::OauthBearer => format!("{PACKAGE}.oauthbearer.OAuthBearerLoginModule"),
    }
}

/// Returns the modules that the JAAS file has for a listener.
fn section(
    path: Option<&str>,
    java_options: &JavaOptions,
    listener: &str,
) -> Result<Vec<Jaas>, String> {
    let Some(path) = path
        .filter(|path| !path.is_empty())
        .or_else(|| java_options.jaas_file())
    else {
        return Ok(Vec::new());
    };

    let text = base::text::read_file(path)
        .map_err(|error| format!("cannot read the JAAS file {path}: {error}"))?;
    let mut sections =
        Jaas::parse_file(&text).map_err(|expected| format!("{path} must have {expected}"))?;
    let own = sections.remove(&format!("{}.KafkaServer", listener.to_ascii_lowercase()));
    let mut modules = own
        .or_else(|| sections.remove("KafkaServer"))
        .unwrap_or_default();

    for value in modules
        .iter_mut()
        .flat_map(|module| module.options.values_mut())
    {
        *value = fill(value, "${", |name| {
            let value = java_options.property(name).map(str::to_owned);
            value.ok_or_else(|| format!("{path} has `${{{name}}}`, but KAFKA_OPTS has no -D{name}"))
        })?;
    }
    Ok(modules)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn the_file_of_kafka_opts_has_a_section_for_each_listener() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("jaas.conf");
        fs::write(
            &path,
            r#"KafkaServer { M required a="${secret}!"; }; inner.KafkaServer { N required a=b; };"#,
        )
        .unwrap();

        let options = format!(
            "-Xmx1g -Djava.security.auth.login.config={}",
            path.display()
        );
        let value = |options: &str, listener| {
            section(None, &JavaOptions::new(options), listener)
                .map(|all| all[0].options["a"].clone())
        };
        assert_eq!(value(&options, "INNER").as_deref(), Ok("b"));
        assert_eq!(
            value(&format!("{options} -Dsecret=x"), "OUTER").as_deref(),
            Ok("x!")
        );
        assert!(
            value(&options, "OUTER")
                .unwrap_err()
                .ends_with("KAFKA_OPTS has no -Dsecret")
        );
        assert!(
            section(None, &JavaOptions::default(), "OUTER")
                .unwrap()
                .is_empty()
        );
    }
}
