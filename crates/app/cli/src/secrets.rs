//! Makes passwords, and the files that hold secrets.
use crate::{
    cluster::ClusterArguments,
    failure::{Exit, Failure},
    profiles,
};
use client::admin::ScramMechanism;
use config::Properties;
use std::{
    io::{self, Write as _},
    path::Path,
};

/// Returns 128 random bits as hexadecimal digits, which need no quoting in any file, URL or shell.
pub(crate) fn new_password() -> String {
    base::hex::to_hex(&rand::random::<[u8; 16]>())
}

/// Creates a file that only its owner can read. Never replaces one.
pub(crate) fn write_private(path: &Path, text: &str) -> Result<(), Failure> {
    let file = host::fs::options_with_mode(0o600)
        .write(true)
        .create_new(true)
        .open(path);
    let written = file.and_then(|mut file| {
        file.write_all(text.as_bytes())
            .and_then(|()| file.sync_all())
    });
    written.map_err(|error| unwritable(path, &error))
}

pub(crate) fn unwritable(path: &Path, error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::AlreadyExists => {
            Failure::new(Exit::Exists, format!("{} already exists", path.display()))
                .next_step("remove it, or choose another name")
        }
        _ => Failure::new(
            Exit::Other,
            format!("cannot write {}: {error}", path.display()),
        ),
    }
}

/// How a client logs in with SCRAM.
#[derive(Clone, Copy)]
pub(crate) struct Login<'a> {
    pub(crate) mechanism: ScramMechanism,
    pub(crate) name: &'a str,
    pub(crate) password: &'a str,
    /// Whether name and password are the id and the secret of a delegation token.
    pub(crate) is_token: bool,
}

impl Login<'_> {
    /// Returns a client's settings file with this login, and with the address of `connection` and
    /// the certificates that it trusts.
    pub(crate) fn settings(self, connection: Properties) -> String {
        profiles::to_text(&self.settings_with("password", self.password, connection))
    }

    /// As [`Self::settings`], for a client of Mainstem that reads its password from a file.
    pub(crate) fn settings_with_file(self, file: &Path, connection: Properties) -> Properties {
        self.settings_with("passwordFile", &file.to_string_lossy(), connection)
    }

    fn settings_with(self, option: &str, value: &str, mut connection: Properties) -> Properties {
        const SHARED: [&str; 4] = [
            "bootstrap.servers",
            "ssl.truststore.",
            "ssl.ca.",
            "ssl.endpoint.",
        ];
        let has_tls = connection
            .get("security.protocol")
            .is_some_and(|it| it.to_ascii_uppercase().contains("SSL"));

        // The rest may be the identity of whoever runs the command.
        connection.retain(|key, _| SHARED.iter().any(|start| key.starts_with(start)));
        let quoted =
            |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        let jaas = format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required username={} \
             {option}={}{};",
            quoted(self.name),
            quoted(value),
            if self.is_token {
                " tokenauth=\"true\""
            } else {
                ""
            }
        );

        let own = [
            (
                "security.protocol",
                if has_tls {
                    "SASL_SSL"
                } else {
                    "SASL_PLAINTEXT"
                },
            ),
            ("sasl.mechanism", self.mechanism.word()),
            ("sasl.jaas.config", &jaas),
        ];
        connection.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
        connection
    }

    /// Writes the settings for the cluster that the command works with.
    pub(crate) fn save(self, path: &Path, cluster: &ClusterArguments) -> Result<(), Failure> {
        write_private(path, &self.settings(cluster.merged()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_have_the_new_login_and_no_other() {
        let given = "bootstrap.servers=h:1\nsecurity.protocol=SSL\nssl.truststore.location=ca.pem\n\
                     ssl.keystore.key=hush\nsasl.password=hush\nssl.key.password=hush";
        let login = Login {
            mechanism: ScramMechanism::ScramSha512,
            name: "a\"b",
            password: "c\\d",
            is_token: false,
        };
        let text = login.settings(config::parse_properties(given).unwrap());
        assert!(!text.contains("hush"), "{text}");

        let found = config::parse_properties(&text).unwrap();
        assert_eq!(
            (
                &*found["security.protocol"],
                &*found["ssl.truststore.location"]
            ),
            ("SASL_SSL", "ca.pem")
        );
        assert!(
            found["sasl.jaas.config"].ends_with(r#"username="a\"b" password="c\\d";"#),
            "{text}"
        );
    }
}
