//! Which crate may use which: the picture in `ARCHITECTURE.md`, as a table.
//!
//! A normal dependency points to a lower rank, never sideways or up. Pure cores reach no runtime by
//! any path. What is built on `client` sees a cluster only through it. Development dependencies are
//! free.

use crate::{
    unify,
    workspace::{Member, Use, Workspace},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Bytes and their meaning, or support that every layer may use.
    Foundation,
    /// Decisions only: no runtime, clock, file, socket or randomness of its own.
    PureCore,
    /// Sockets, files and clocks around the cores.
    Shell,
    /// Knows a cluster only through `client`.
    Part,
    /// Never shipped; others may use it only in tests.
    Development,
}

pub(super) struct Place {
    name: &'static str,
    rank: u8,
    pub(super) kind: Kind,
}

const fn place(name: &'static str, rank: u8, kind: Kind) -> Place {
    Place { name, rank, kind }
}

const PLACES: &[Place] = &[
    place("planted", 0, Kind::Foundation),
    place("base", 0, Kind::Foundation),
    place("java", 0, Kind::Foundation),
    place("host", 0, Kind::Shell),
    place("wire", 1, Kind::Foundation),
    place("config", 1, Kind::Foundation),
    place("telemetry", 1, Kind::Foundation),
    place("records", 2, Kind::Foundation),
    place("protocol", 3, Kind::Foundation),
    place("security", 3, Kind::PureCore),
    place("balance", 4, Kind::PureCore),
    place("copies", 4, Kind::PureCore),
    place("replication", 4, Kind::PureCore),
    place("metadata", 4, Kind::PureCore),
    place("coordinator", 4, Kind::PureCore),
    place("group", 5, Kind::PureCore),
    place("undo", 5, Kind::PureCore),
    place("txn", 5, Kind::PureCore),
    place("transport", 5, Kind::Shell),
    place("storage", 5, Kind::Shell),
    place("web", 6, Kind::Shell),
    place("bucket", 6, Kind::Shell),
    place("quorum", 6, Kind::Shell),
    place("tier", 7, Kind::Shell),
    place("backup", 8, Kind::Shell),
    place("broker", 9, Kind::Shell),
    place("client", 7, Kind::Part),
    place("schema", 6, Kind::Part),
    place("registry", 9, Kind::Part),
    place("streams", 9, Kind::Part),
    place("connect_api", 9, Kind::Part),
    place("wasm", 10, Kind::Part),
    place("connect", 11, Kind::Part),
    place("connect_sql", 11, Kind::Part),
    place("sql_values", 8, Kind::Part),
    place("ksql_plan", 9, Kind::Part),
    place("query", 10, Kind::Part),
    place("incremental", 11, Kind::Part),
    place("table", 10, Kind::Part),
    place("row_formats", 12, Kind::Part),
    place("sql_views", 12, Kind::Part),
    place("ksql_topology", 13, Kind::Part),
    place("connector_support", 10, Kind::Part),
    place("database_connectors", 11, Kind::Part),
    place("http_connectors", 11, Kind::Part),
    place("mirror_connectors", 11, Kind::Part),
    place("mongodb_connectors", 12, Kind::Part),
    place("connectors", 13, Kind::Part),
    place("file_io", 10, Kind::Part),
    place("iceberg_sink", 12, Kind::Part),
    place("files", 13, Kind::Part),
    place("postgres_wire", 11, Kind::Part),
    place("sql_catalog", 14, Kind::Part),
    place("sql_runtime", 15, Kind::Part),
    place("sql_relations", 16, Kind::Part),
    // With one rank, neither dialect can use the other.
    place("sql_statements", 17, Kind::Part),
    place("ksql", 17, Kind::Part),
    place("sql", 18, Kind::Part),
    place("inspect", 11, Kind::Part),
    place("load", 11, Kind::Part),
    place("console", 12, Kind::Part),
    place("terminal", 1, Kind::Foundation),
    place("kafka_tools", 12, Kind::Shell),
    place("test_broker", 14, Kind::Shell),
    place("node", 19, Kind::Shell),
    place("cli", 20, Kind::Shell),
    place("mainstem", 21, Kind::Shell),
    place("unify", 0, Kind::Development),
    place("history", 21, Kind::Development),
    place("testkit", 21, Kind::Development),
    place("e2e", 22, Kind::Development),
    place("fuzz", 22, Kind::Development),
    place("simulation", 22, Kind::Development),
    place("codegen", 21, Kind::Development),
    place("harness", 21, Kind::Development),
    place("xtask", 22, Kind::Development),
];

/// What a part must not see, because it would then not run on a cluster that is not ours.
const CLUSTER_INTERNALS: &[&str] = &[
    "broker",
    "quorum",
    "storage",
    "tier",
    "metadata",
    "coordinator",
    "group",
    "txn",
    "replication",
];

/// Connect with all its connectors. An edit of the query engine must not rebuild them.
const CONNECT: &[&str] = &["connect", "connectors", "database_connectors", "files"];

/// ksqlDB's dialect, and the WebAssembly that its expressions call.
const GUEST: &[&str] = &["ksql", "ksql_plan", "ksql_topology", "wasm"];

/// PostgreSQL's dialect, and what both dialects share. Of SQL's crates, only `sql` knows the guest too.
const WITHOUT_GUEST: &[&str] = &[
    "sql_values",
    "query",
    "incremental",
    "table",
    "row_formats",
    "postgres_wire",
    "sql_views",
    "sql_catalog",
    "sql_runtime",
    "sql_relations",
    "sql_statements",
];

/// Packages that bring a runtime, sockets or randomness into whoever depends on them.
const RUNTIMES: &[&str] = &["tokio", "mio", "async-std", "smol", "openraft"];

pub(super) fn place_of(name: &str) -> Option<&'static Place> {
    PLACES.iter().find(|place| place.name == name)
}

pub(super) fn problems(workspace: &Workspace) -> Vec<String> {
    let mut problems = Vec::new();
    for member in &workspace.members {
        let Some(place) = place_of(&member.name) else {
            problems.push(format!(
                "crate `{}`: has no rank in the table of layers of xtask's tidy",
                member.name
            ));
            continue;
        };

        let used = member
            .dependencies
            .iter()
            .filter(|dependency| dependency.usage == Use::Normal);
        let used = used.filter_map(|dependency| {
            workspace
                .members
                .iter()
                .find(|m| m.package == dependency.package)
        });
        problems.extend(used.filter_map(|used| wrong_arrow(place, used)));

        let has_reqwest = member
            .dependencies
            .iter()
            .any(|dependency| dependency.package == "reqwest");
        if has_reqwest && !["transport", unify::NAME].contains(&place.name) {
            problems.push(format!(
                "crate `{}`: only `transport` depends on `reqwest`",
                member.name
            ));
        }

        // Each other crate of the guest uses this one.
        if WITHOUT_GUEST.contains(&place.name)
            && let Some(path) = workspace.path(&member.package, "mainstem-ksql-plan")
        {
            problems.push(format!(
                "crate `{}`: reaches ksqlDB's dialect, which is a guest: {}",
                member.name,
                path.join(" -> ")
            ));
        }

        if CONNECT.contains(&place.name)
            && let Some(path) = workspace.path(&member.package, "mainstem-query")
        {
            problems.push(format!(
                "crate `{}`: reaches the query engine; use `sql_values`: {}",
                member.name,
                path.join(" -> ")
            ));
        }

        if place.kind == Kind::PureCore {
            problems.extend(
                RUNTIMES
                    .iter()
                    .filter_map(|runtime| runtime_problem(workspace, member, runtime)),
            );
        }
    }
    problems
}

fn wrong_arrow(from: &Place, used: &Member) -> Option<String> {
    let to = place_of(&used.name)?;
    arrow_problem(from, to)
}

pub(super) fn arrow_problem(from: &Place, to: &Place) -> Option<String> {
    let arrow = format!("crate `{}`: {} -> {}", from.name, from.name, to.name);
    if to.kind == Kind::Development && from.kind != Kind::Development {
        return Some(format!("{arrow}: only tests may use `{}`", to.name));
    }
    if to.rank >= from.rank {
        return Some(format!("{arrow}: an arrow points to a lower layer only"));
    }
    if WITHOUT_GUEST.contains(&from.name) && GUEST.contains(&to.name) {
        return Some(format!(
            "{arrow}: ksqlDB's dialect is a guest; reach it through `Guest` or `GuestDialect`"
        ));
    }
    if from.kind == Kind::Part && CLUSTER_INTERNALS.contains(&to.name) {
        return Some(format!(
            "{arrow}: parts know a cluster through `client` only"
        ));
    }
    None
}

fn runtime_problem(workspace: &Workspace, member: &Member, runtime: &str) -> Option<String> {
    let path = workspace.path(&member.package, runtime)?;
    Some(format!(
        "crate `{}`: a pure core reaches {runtime}: {}",
        member.name,
        path.join(" -> ")
    ))
}
