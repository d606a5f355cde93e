//! What `mainstem dev` prints when it is ready.
use crate::commands::{
    build_note,
    server::{embedded::PartAddresses, ports::KAFKA_PORT},
};
use host::machine::tilde_folder;
use node::sql;
use serde_json::json;
use std::{
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    time::Duration,
};

/// The log, in the data directory.
pub(super) const LOG_FILE: &str = "mainstem.log";

pub(super) struct Banner<'a> {
    pub(super) kafka: SocketAddr,
    pub(super) admin: Option<SocketAddr>,
    pub(super) parts: PartAddresses,
    pub(super) data_dir: &'a Path,
    pub(super) is_kept: bool,
    pub(super) has_log_file: bool,
    pub(super) after: Duration,
}

impl Banner<'_> {
    /// A part that does not run has the address `null`.
    pub(super) fn json(&self) -> String {
        let line = json!({
            "kafka": self.kafka.to_string(),
            "admin": self.admin.map(|address| address.to_string()),
            "connect": self.parts.connect.map(url),
            "sql": self.parts.sql.map(url),
            "registry": self.parts.registry.map(url),
            "console": self.parts.console.map(url),
            "data_dir": self.data_dir.to_string_lossy(),
            "postgres": self.parts.postgres.map(sql::postgres_url),
        });
        format!("{line}\n")
    }

    pub(super) fn screen(&self) -> String {
        let mut lines = vec![
            format!(
                "Mainstem {}  ready in {:.2} s",
                env!("CARGO_PKG_VERSION"),
                self.after.as_secs_f64()
            ),
            String::new(),
        ];

        let parts = self.parts;
        let addresses = [
            ("Console", parts.console.map(url)),
            ("Kafka", Some(self.kafka.to_string())),
            ("Admin", self.admin.map(|admin| url(admin) + "/metrics")),
            ("Schemas", parts.registry.map(url)),
            ("Connect", parts.connect.map(url)),
            ("SQL", parts.sql.map(url)),
            ("psql", parts.postgres.map(sql::postgres_url)),
        ];
        for (name, address) in addresses {
            lines.extend(address.map(|address| format!("  {name:<8} {address}")));
        }

        let fate = if self.is_kept {
            ""
        } else {
            "  (deleted at the end)"
        };
        lines.push(format!(
            "  Data     {}{fate}",
            in_home(self.data_dir, tilde_folder().as_deref())
        ));

        if self.has_log_file {
            let log = self.data_dir.join(LOG_FILE);
            lines.push(format!(
                "  Log      {}",
                in_home(&log, tilde_folder().as_deref())
            ));
        }

        if let Some(text) = build_note::unoptimised() {
            lines.extend([String::new(), text.to_owned()]);
        }

        let at = match self.kafka.port() {
            _ if self.kafka.ip() != Ipv4Addr::LOCALHOST => {
                format!(" --bootstrap-server {}", self.kafka)
            }
            KAFKA_PORT => String::new(),
            port => format!(" --bootstrap-server localhost:{port}"),
        };
        let invitation = match parts.console {
            Some(_) => "Open the console in a browser, or try this in another terminal:",
            None => "Try this in another terminal:",
        };
        lines.extend([
            String::new(),
            invitation.to_owned(),
            format!("  mainstem produce greetings 'hello, world'{at}"),
            format!("  mainstem consume greetings{at}"),
            String::new(),
            "Press Ctrl-C to stop the broker.\n".to_owned(),
        ]);
        lines.join("\n")
    }
}

fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}

/// Shortens a path in the user's home to `~/...`, which a shell understands.
fn in_home(path: &Path, home: Option<&Path>) -> String {
    match home.and_then(|home| path.strip_prefix(home).ok()) {
        Some(inside) => format!("~/{}", inside.display()),
        None => path.display().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn banner(port: u16) -> Banner<'static> {
        Banner {
            kafka: SocketAddr::from(([127, 0, 0, 1], port)),
            admin: Some(SocketAddr::from(([127, 0, 0, 1], 9644))),
            parts: PartAddresses {
                registry: Some(SocketAddr::from(([127, 0, 0, 1], 8081))),
                connect: Some(SocketAddr::from(([127, 0, 0, 1], 8083))),
                sql: Some(SocketAddr::from(([127, 0, 0, 1], 8088))),
                postgres: Some(SocketAddr::from(([127, 0, 0, 1], 15432))),
                console: Some(SocketAddr::from(([127, 0, 0, 1], 8080))),
            },
            data_dir: Path::new("/d"),
            is_kept: true,
            has_log_file: true,
            after: Duration::from_millis(42),
        }
    }

    #[test]
    fn a_path_in_the_home_is_short() {
        let home = Some(Path::new("/h"));
        for (path, home, expected) in [
            ("/h/.local/share", home, "~/.local/share"),
            ("/hh/x", home, "/hh/x"),
            ("/x", None, "/x"),
        ] {
            assert_eq!(in_home(Path::new(path), home), expected);
        }
    }

    #[test]
    fn json_is_one_line_of_addresses() {
        let expected = r#"{"kafka":"127.0.0.1:9092","admin":"127.0.0.1:9644","connect":"http://127.0.0.1:8083","sql":"http://127.0.0.1:8088","registry":"http://127.0.0.1:8081","console":"http://127.0.0.1:8080","data_dir":"/d","postgres":"postgresql://127.0.0.1:15432/mainstem"}"#;
        assert_eq!(banner(9092).json().trim_end(), expected);
    }

    #[test]
    fn the_commands_to_try_work_as_they_stand() {
        assert!(
            banner(9092)
                .screen()
                .contains("\n  mainstem consume greetings\n")
        );
        assert!(
            banner(9093)
                .screen()
                .contains("\n  mainstem consume greetings --bootstrap-server localhost:9093\n")
        );
    }
}
