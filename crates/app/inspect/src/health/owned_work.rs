//! Finds the connectors, queries and views that run with the rights of one principal.
use super::{CheckError, Part, Platform, Server, server::json_of};
use serde_json::Value;
use std::collections::BTreeSet;

/// What stops when a principal loses its rights.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct OwnedWork {
    /// The names of connectors.
    pub connectors: BTreeSet<String>,
    /// The ids of persistent queries.
    pub queries: BTreeSet<String>,
    /// The names of materialized views.
    pub views: BTreeSet<String>,
    /// Why there may be more.
    pub unchecked: Vec<String>,
}

impl Platform {
    /// Asks Connect and SQL for the work of a principal, as far as the caller may describe it.
    pub async fn work_of(&self, principal: &str) -> OwnedWork {
        let mut work = OwnedWork::default();
        for (part, name) in [
            (Part::Connectors, "Connect worker"),
            (Part::Queries, "SQL server"),
        ] {
            if self.servers.iter().all(|server| server.part != part) {
                work.unchecked.push(format!("no {name} is known"));
            }
        }

        for server in &self.servers {
            if let Err(error) = Box::pin(work.add(server, principal)).await {
                work.unchecked.push(format!("{} {error}", server.subject()));
            }
        }
        work
    }
}

impl OwnedWork {
    async fn add(&mut self, server: &Server, principal: &str) -> Result<(), CheckError> {
        let name_if_owned = |item: &Value, field: &str| {
            let name = item[field].as_str()?;
            (item["owner"] == principal).then(|| name.to_owned())
        };

        if server.part == Part::Connectors {
            let listing = json_of(&server.get("/connectors?expand=status").await?)?;
            for (_, connector) in listing.as_object().into_iter().flatten() {
                self.connectors
                    .extend(name_if_owned(&connector["status"], "name"));
            }
        } else if server.part == Part::Queries {
            for query in server.queries().await? {
                self.queries.extend(name_if_owned(&query, "id"));
            }

            let listing = json_of(&server.get("/views").await?)?;
            for view in listing["views"].as_array().into_iter().flatten() {
                self.views.extend(name_if_owned(view, "name"));
            }
        }
        Ok(())
    }
}
