//! Finds the settings that make a client log in with a secret of its machine.
use super::kerberos::has_jaas_file;
use crate::sasl::{Jaas, Kerberos};

/// Stands for the tickets and the JAAS file of the process.
const OWN_TICKETS: &str = "kerberos";

/// Returns the keytabs, ticket caches and password files that a setting names, or `kerberos` if it
/// can select the login of the process itself. The key can have any prefix.
///
/// A server that takes client settings from its callers must refuse those that its operator has not
/// allowed. `uses_kerberos` says whether any setting of the client [selects it](selects_kerberos).
pub fn local_secrets(key: &str, value: &str, uses_kerberos: bool) -> Vec<String> {
    let value = value.trim();
    let is = |name: &str| key.ends_with(name) && !value.is_empty();

    if is("sasl.jaas.config") {
        Jaas::parse(value)
            .map(|jaas| of_login_module(&jaas))
            .unwrap_or_default()
    } else if selects_kerberos(key, value) {
        vec![OWN_TICKETS.to_owned()]
    } else if uses_kerberos && is("sasl.kerberos.keytab") || is("basic.auth.password.file") {
        vec![value.to_owned()]
    } else {
        Vec::new()
    }
}

/// Whether a setting can make a client authenticate with GSSAPI. The key can have any prefix.
pub fn selects_kerberos(key: &str, value: &str) -> bool {
    let value = value.trim();
    match key.rsplit_once("sasl.").map(|(_, name)| name) {
        Some("mechanism" | "mechanisms") => value.eq_ignore_ascii_case(Kerberos::MECHANISM),
        Some("jaas.config") => {
            Jaas::parse(value).is_ok_and(|it| it.class == Kerberos::LOGIN_MODULE)
        }
        Some("kerberos.service.name") => has_jaas_file(),
        _ => false,
    }
}

fn of_login_module(jaas: &Jaas) -> Vec<String> {
    if jaas.module != "Krb5LoginModule" {
        return jaas
            .options
            .get("passwordFile")
            .cloned()
            .into_iter()
            .collect();
    }

    let kerberos = Kerberos::from_jaas(&jaas.options, None).ok();
    let file = kerberos.and_then(|it| it.keytab.or(it.ticket_cache));
    vec![file.unwrap_or_else(|| OWN_TICKETS.to_owned())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_to_a_secret_of_the_machine_is_found() {
        const JAAS: &str = "producer.override.sasl.jaas.config";
        for (key, value, expected) in [
            ("source.sasl.mechanisms", " gssapi", "kerberos"),
            ("source.sasl.mechanism", "PLAIN", ""),
            ("source.sasl.kerberos.keytab", "a", "a"),
            ("value.converter.basic.auth.password.file", "a", "a"),
            (JAAS, "PlainLoginModule required passwordFile=a;", "a"),
            (JAAS, "PlainLoginModule required password=a;", ""),
            (
                JAAS,
                "Krb5LoginModule required useKeyTab=true keyTab=a;",
                "a",
            ),
            (
                JAAS,
                "Krb5LoginModule required useTicketCache=true keyTab=a;",
                "kerberos",
            ),
            (JAAS, "Krb5LoginModule required;", "kerberos"),
        ] {
            assert_eq!(
                local_secrets(key, value, true).concat(),
                expected,
                "{value}"
            );
        }
        assert!(local_secrets("sasl.kerberos.keytab", "a", false).is_empty());
    }
}
