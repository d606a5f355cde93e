//! The pages in `docs/sql` are true: the list of functions is fresh, and the examples run.
//!
//! `MAINSTEM_WRITE_DOCS=1 cargo test -p mainstem-sql --test all manual` writes the list of functions again.

use ksql::tester::script_tests;
use ksql_plan::{
    functions::{Functions, reference},
    text::{self, Statement},
};
use ksql_topology::topology::Host;
use mainstem_sql::server::{MemoryCluster, Parts, Server};
use schema::registry::Memory;
use sql_catalog::engine::Session;
use std::{collections::BTreeMap, fs, path::Path, sync::Arc};

#[test]
fn the_list_of_functions_is_fresh() {
    let page = reference(Functions::built_in());
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/ksqldb-functions.md");
    if std::env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, &page).unwrap();
    }
    let committed = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == page,
        "docs/reference/ksqldb-functions.md is stale: run this test with MAINSTEM_WRITE_DOCS=1"
    );
}

const PAGES: [&str; 10] = [
    "README.md",
    "statements.md",
    "queries.md",
    "types.md",
    "formats.md",
    "functions.md",
    "joins.md",
    "windows.md",
    "over.md",
    "../reference/sql-settings.md",
];

/// Each page's SQL blocks run in order on a new server. A block with `--@test` is a test script.
#[tokio::test]
async fn the_examples_run() {
    for name in PAGES {
        let page = fs::read_to_string(
            Path::new(env!("CARGO_MANIFEST_DIR"))
                .join("../../../docs/ksqldb")
                .join(name),
        )
        .unwrap();
        let blocks: Vec<&str> = page
            .split("```sql\n")
            .skip(1)
            .filter_map(|rest| rest.split("```").next())
            .collect();
        assert!(!blocks.is_empty(), "{name} has no examples");

        let server = server().await;
        let mut session = Session::default();
        for block in blocks {
            if let Err(error) = run(block, &server, &mut session).await {
                panic!("{name}:\n{block}\n{error}");
            }
        }
    }
}

async fn server() -> Server {
    let host = Arc::new(Host {
        registry: Some(Arc::new(Memory::default())),
        ..Host::of_this_machine()
    });
    let cluster = Arc::new(MemoryCluster::new(Arc::clone(&host)));
    Server::start(Parts {
        cluster: cluster.clone(),
        queries: cluster,
        host,
        settings: BTreeMap::new(),
    })
    .await
    .unwrap()
}

async fn run(block: &str, server: &Server, session: &mut Session) -> Result<(), String> {
    if block.starts_with("--@test") {
        return script_tests(block).iter().try_for_each(|test| test.run());
    }
    let script = text::split(block);
    assert_eq!(script.unfinished, None);
    for statement in script.statements {
        let substituted =
            text::substitute(statement, &session.variables).map_err(|error| error.to_string())?;
        let result = match text::parse(&substituted)
            .map_err(|error| error.to_string())?
            .remove(0)
            .statement
        {
            Statement::Query(_) | Statement::Print(_) => {
                server.select(statement, session).await.map(drop)
            }
            _ => server.execute(statement, session).await.map(drop),
        };
        result.map_err(|failure| format!("{statement}\n{}", failure.message))?;
    }
    Ok(())
}
