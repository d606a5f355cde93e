//! Finds the connectors, queries and views that run with the rights of one principal.
use super::{CheckError, Part, Platform, Server, server::json_of};
use serde_json::{Value, json};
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
    /// Those of the sinks that run a query.
    pub sinks: BTreeSet<String>,
    /// The relations that it has granted to others.
    pub granted: BTreeSet<String>,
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

    /// Lets SQL revoke the grants of deleted users. Returns what is still granted to a principal.
    pub async fn expire_grants(&self, principal: &str) -> Result<BTreeSet<String>, CheckError> {
        let mut left = BTreeSet::new();
        for server in &self.servers {
            if server.part == Part::Queries {
                let listing = server.post("/grants/expire", json!({})).await?;
                left.extend(granted_objects(&listing, "grantee", principal));
            }
        }
        Ok(left)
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
                let names = if view["kind"] == "sink" {
                    &mut self.sinks
                } else {
                    &mut self.views
                };
                names.extend(name_if_owned(view, "name"));
            }

            let listing = json_of(&server.get("/grants").await?)?;
            self.granted
                .extend(granted_objects(&listing, "owner", principal));
            self.granted.retain(|it| !it.starts_with("SCHEMA "));
        }
        Ok(())
    }
}

fn granted_objects(listing: &Value, field: &str, principal: &str) -> Vec<String> {
    let grants = listing["grants"].as_array().into_iter().flatten();
    grants
        .filter(|it| it[field] == principal)
        .filter_map(|it| it["object"].as_str().map(str::to_owned))
        .collect()
}
