//! How the shared servers are set up. `cargo xtask interop database-setups` runs all tests once
//! with each setup.

use super::server::Kind;
use std::path::PathBuf;

fn setup() -> String {
    std::env::var("MAINSTEM_TEST_DATABASES").unwrap_or_default()
}

/// Returns the mode of the PgBouncer through which connectors reach PostgreSQL.
pub(crate) fn pool_mode() -> Option<String> {
    setup().strip_prefix("pgbouncer-").map(str::to_owned)
}

/// Returns the server of MySQL that takes the place of MariaDB.
pub(crate) fn mysqld() -> Option<PathBuf> {
    std::env::var_os("MAINSTEM_TEST_MYSQLD").map(PathBuf::from)
}

pub(crate) fn options(kind: Kind) -> Vec<&'static str> {
    let idle_timeout = if kind == Kind::Postgres {
        "--idle_session_timeout=2s"
    } else {
        "--wait-timeout=2"
    };
    if setup() == "unusual" {
        [unusual(kind), vec![idle_timeout]].concat()
    } else {
        Vec::new()
    }
}

/// Returns settings that servers have in production, and that a client must not rely on.
pub(crate) fn unusual(kind: Kind) -> Vec<&'static str> {
    match kind {
        Kind::Postgres => vec![
            "--timezone=Asia/Tokyo",
            "--datestyle=SQL,DMY",
            "--client_encoding=LATIN1",
            "--bytea_output=escape",
            "--default_transaction_isolation=repeatable read",
            "--statement_timeout=20s",
        ],
        Kind::Mariadb => vec![
            "--default-time-zone=-05:00",
            "--autocommit=0",
            "--completion-type=CHAIN",
            "--sql-mode=ANSI_QUOTES",
            "--character-set-server=latin1",
            "--loose-skip-character-set-client-handshake",
            "--max-allowed-packet=1M",
        ],
    }
}
