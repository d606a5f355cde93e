//! Pure: relates the suites to the files of the checkout.
//!
//! This answers two questions: which suites to run after a change, and which changes make a stored
//! verdict obsolete. A file that no area knows can change every verdict.
//!
//! The constants are the areas that several suites share. Any other stands in its suite's entry.

use super::{SUITES, Set, Suite};
use crate::interop::provision::Need;
use std::sync::LazyLock;

/// Parts of the product, and the files that test them. A suite can be in several areas.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Area {
    /// The folders whose faults its suites are made to find.
    pub(super) covers: &'static [&'static str],
    /// Their scripts and data, and the pages whose examples they run.
    pub(super) reads: &'static [&'static str],
}

/// The areas of all suites. Each is here once, because every file is compared with all of them.
static AREAS: LazyLock<Vec<&Area>> = LazyLock::new(|| {
    let mut areas = Vec::new();
    for area in SUITES.iter().flat_map(|suite| suite.areas) {
        if !areas.contains(&area) {
            areas.push(area);
        }
    }
    areas
});

/// What no suite reads, unless its area says so.
const UNREAD: &[&str] = &[
    ".ci",
    ".git-blame-ignore-revs",
    ".github",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "README.md",
    "SECURITY.md",
    "dev/harness/benchmarks",
    "docs",
    "fuzz",
    "interop/README.md",
    "interop/costs.txt",
    "interop/scale",
];

/// Sources that are compiled only into test programs, apart from the folder `tests` of each crate.
const TEST_CRATES: &[&str] = &["dev/e2e", "dev/fuzz", "dev/simulation", "dev/testkit"];

impl Suite {
    /// Whether a change of this file can change the suite's verdict.
    pub(in crate::interop) fn depends_on(&self, file: &str) -> bool {
        if self.areas.iter().any(|area| is_in_any(file, area.reads)) {
            return true;
        }
        if is_rust_test(file) {
            return self.needs.contains(&Need::TestPrograms) || self.set == Set::Packages;
        }

        let belongs_to_others = AREAS.iter().any(|area| is_in_any(file, area.reads));
        !belongs_to_others && !is_in_any(file, UNREAD)
    }

    /// Whether somebody who has changed this file should run the suite. A file outside all areas,
    /// such as `Cargo.lock`, asks for the gate's suites.
    pub(in crate::interop) fn is_due_after(&self, file: &str) -> bool {
        let has_file = |area: &Area| is_in_any(file, area.covers) || is_in_any(file, area.reads);
        let is_chosen = if AREAS.iter().copied().any(has_file) {
            self.belongs_to(Set::All) && self.areas.iter().any(has_file)
        } else {
            self.belongs_to(Set::Gate)
        };
        is_chosen && self.depends_on(file)
    }
}

fn is_rust_test(file: &str) -> bool {
    let is_beside_sources = file
        .split_once("/tests/")
        .is_some_and(|(package, _)| package.starts_with("crates/") && !package.contains("/src"));
    is_beside_sources || is_in_any(file, TEST_CRATES)
}

/// Whether the file is one of these paths, or lies below one.
fn is_in_any(file: &str, paths: &[&str]) -> bool {
    paths
        .iter()
        .filter_map(|path| file.strip_prefix(path))
        .any(|rest| rest.is_empty() || rest.starts_with('/'))
}

pub(super) const BACKUP: Area = Area {
    covers: &[
        "crates/server/backup",
        "crates/server/storage",
        "crates/server/tier",
        "crates/support/bucket",
    ],
    reads: &["interop/backup", "interop/connect"],
};

pub(super) const BROKER: Area = Area {
    covers: &[
        "crates/kafka",
        "crates/server",
        "crates/support/config",
        "crates/support/host",
    ],
    reads: &[
        "interop/compaction",
        "interop/configs",
        "interop/confluent-rust",
        "interop/coordinators",
        "interop/librdkafka",
    ],
};

pub(super) const CHAOS: Area = Area {
    covers: &["crates/kafka", "crates/server", "dev/history"],
    reads: &["interop/chaos"],
};

pub(super) const COMMAND_LINE: Area = Area {
    covers: &["crates/app", "crates/client", "crates/support/terminal"],
    reads: &["interop/profiles", "interop/tools"],
};

pub(super) const CONNECT: Area = Area {
    covers: &[
        "crates/client",
        "crates/connect",
        "crates/connect_api",
        "crates/connectors",
        "crates/plugins/connect_sql",
        "crates/plugins/connector_support",
    ],
    reads: &[
        "crates/connect/tests/vectors",
        "docs/connect",
        "interop/connect",
        "interop/mongodb",
        "interop/plugins",
    ],
};

pub(super) const COORDINATORS: Area = Area {
    covers: &[
        "crates/server/broker",
        "crates/server/coordinator",
        "crates/server/group",
        "crates/server/txn",
    ],
    reads: &["interop/coordinators", "interop/kafka-tests"],
};

pub(super) const DATABASES: Area = Area {
    covers: &[
        "crates/connect",
        "crates/connect_api",
        "crates/connectors",
        "crates/plugins/connector_support",
        "crates/plugins/database_connectors",
    ],
    reads: &["docs/connect", "interop/connect"],
};

pub(super) const EVENTS: Area = Area {
    covers: &[],
    reads: &["docs/sql", "interop/events"],
};

pub(super) const FILES: Area = Area {
    covers: &[
        "crates/connect",
        "crates/connect_api",
        "crates/files",
        "crates/plugins/connector_support",
        "crates/plugins/file_io",
        "crates/plugins/iceberg_sink",
        "crates/support/bucket",
    ],
    reads: &["docs/connect", "interop/connect"],
};

pub(super) const FUNCTIONS: Area = Area {
    covers: &[
        "crates/plugins/connect_sql",
        "crates/sql/ksql_plan",
        "crates/sql/wasm",
        "examples/functions",
    ],
    reads: &["interop/functions"],
};

pub(super) const FUNCTION_REFERENCE: Area = Area {
    covers: &[],
    reads: &["docs/reference/postgres-functions.md"],
};

pub(super) const HTTP_CONNECTORS: Area = Area {
    covers: &[
        "crates/connect",
        "crates/connect_api",
        "crates/connectors",
        "crates/plugins/connector_support",
        "crates/plugins/http_connectors",
    ],
    reads: &["docs/connect", "interop/connect"],
};

pub(super) const KSQL: Area = Area {
    covers: &[
        "crates/client",
        "crates/services/sql",
        "crates/sql/ksql",
        "crates/sql/ksql_plan",
        "crates/sql/ksql_topology",
        "crates/sql/sql_catalog",
        "crates/sql/sql_relations",
        "crates/sql/sql_runtime",
        "crates/sql/sql_statements",
        "crates/sql/sql_views",
        "crates/streams",
    ],
    reads: &["docs/ksqldb", "interop/ksql"],
};

pub(super) const LIBRARIES: Area = Area {
    covers: &[],
    reads: &["README.md", "docs", "interop/libraries", "interop/systems"],
};

pub(super) const LIFE: Area = Area {
    covers: &[
        "crates/app",
        "crates/connect",
        "crates/plugins/database_connectors",
        "crates/server",
        "crates/services/sql",
        "crates/sql",
    ],
    reads: &[
        "interop/life",
        "interop/machines",
        "interop/sources",
        "interop/undo",
    ],
};

pub(super) const MONGODB: Area = Area {
    covers: &[
        "crates/connect",
        "crates/connect_api",
        "crates/plugins/connector_support",
        "crates/plugins/mongodb_connectors",
    ],
    reads: &["docs/connect/mongodb.md", "interop/mongodb"],
};

pub(super) const MOVING: Area = Area {
    covers: &[
        "crates/app/inspect",
        "crates/connect",
        "crates/connect_api",
        "crates/kafka/copies",
        "crates/plugins/connector_support",
        "crates/plugins/mirror_connectors",
        "crates/server/broker",
        "crates/server/replication",
    ],
    reads: &["interop/mirror", "interop/moving"],
};

pub(super) const PACKAGING: Area = Area {
    covers: &["crates/app/node", "packaging"],
    reads: &[
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "README.md",
        "SECURITY.md",
        "docs",
        "interop/dist",
    ],
};

pub(super) const PAGES: Area = Area {
    covers: &[
        "crates/app/inspect",
        "crates/services/console",
        "crates/services/sql/page",
        "crates/support/web",
    ],
    reads: &["interop/console", "interop/page"],
};

pub(super) const POSTGRES_SQL: Area = Area {
    covers: &["crates/app/load", "crates/services/sql", "crates/sql"],
    reads: &["interop/postgres-clients"],
};

pub(super) const SCHEMAS: Area = Area {
    covers: &["crates/schema", "crates/services/registry"],
    reads: &["docs/registry", "interop/registry", "interop/schemas"],
};

pub(super) const SECURITY: Area = Area {
    covers: &[
        "crates/server/broker",
        "crates/support/security",
        "crates/support/transport",
        "crates/support/web",
    ],
    reads: &["interop/security"],
};

pub(super) const SINKS: Area = Area {
    covers: &[
        "crates/connect",
        "crates/connect_api",
        "crates/files",
        "crates/plugins",
        "crates/services/sql",
        "crates/sql",
    ],
    reads: &[
        "README.md",
        "interop/connect",
        "interop/postgres-clients",
        "interop/sinks",
        "interop/undo",
    ],
};

pub(super) const SOURCES: Area = Area {
    covers: &[
        "crates/connect",
        "crates/connect_api",
        "crates/plugins/connector_support",
        "crates/plugins/database_connectors",
        "crates/services/sql",
        "crates/sql",
    ],
    reads: &["interop/sources", "interop/undo"],
};

pub(super) const SQL_GUIDES: Area = Area {
    covers: &[],
    reads: &["docs/sql", "docs/tasks"],
};

pub(super) const STREAMS: Area = Area {
    covers: &["crates/client", "crates/streams"],
    reads: &["interop/streams"],
};

pub(super) const TUTORIALS: Area = Area {
    covers: &["crates/app", "crates/support/telemetry"],
    reads: &["interop/tutorials"],
};

pub(super) const UNDO: Area = Area {
    covers: &["crates/server/storage", "crates/server/undo"],
    reads: &["interop/undo"],
};

pub(super) const UPGRADES: Area = Area {
    covers: &[
        "crates/connect",
        "crates/connect_api",
        "crates/kafka",
        "crates/server",
        "crates/services",
        "crates/sql",
        "crates/streams",
    ],
    reads: &["interop/released", "interop/upgrade"],
};

pub(super) const ZONES: Area = Area {
    covers: &[
        "crates/server/broker",
        "crates/server/replication",
        "crates/support/bucket",
    ],
    reads: &[
        "interop/backup",
        "interop/connect/files",
        "interop/machines",
        "interop/moving",
        "interop/undo",
        "interop/zones",
    ],
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{interop::suites, workspace};

    #[test]
    fn areas_name_only_what_exists() {
        for area in AREAS.iter() {
            for path in [area.covers, area.reads].concat() {
                assert!(workspace::root().join(path).exists(), "{path}");
            }
        }
    }

    #[test]
    fn a_verdict_depends_on_the_product_and_on_its_own_files() {
        for (suite, file, expected) in [
            ("kcat", "crates/services/sql/src/lib.rs", true),
            ("kcat", "Cargo.lock", true),
            ("kcat", "interop/unknown/run.py", true),
            ("kcat", "interop/sinks/sinks.py", false),
            ("kcat", "docs/tutorial.md", false),
            ("kcat", "crates/client/tests/cluster/main.rs", false),
            ("client", "crates/client/tests/cluster/main.rs", true),
            ("guides", "docs/tutorial.md", true),
            (
                "views",
                "crates/sql/incremental/src/tests/queries.sql",
                true,
            ),
            ("tables-quick", "interop/postgres-clients/servers.py", true),
        ] {
            let found = suites::find(suite).unwrap().depends_on(file);
            assert_eq!(found, expected, "{suite}: {file}");
        }
    }

    #[test]
    fn a_change_asks_for_the_whole_suites_of_its_folder() {
        for (suite, file, expected) in [
            ("tables", "crates/sql/table/src/lib.rs", true),
            ("sql", "crates/sql/ksql/src/lib.rs", true),
            ("tables-quick", "crates/sql/table/src/lib.rs", false),
            ("chaos", "crates/sql/table/src/lib.rs", false),
            ("stalls", "crates/server/broker/src/lib.rs", false),
            ("access", "crates/connectors/src/lib.rs", false),
            ("tables-quick", "Cargo.lock", true),
            ("tables", "Cargo.lock", false),
            ("kcat", "CHANGELOG.md", false),
        ] {
            let found = suites::find(suite).unwrap().is_due_after(file);
            assert_eq!(found, expected, "{suite}: {file}");
        }
    }
}
