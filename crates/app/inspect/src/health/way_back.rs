//! Asks each SQL service for the objects that the previous release would lose or misread.
use super::{CheckError, Part, Platform, Server, server::json_of};
use serde::Deserialize;
use std::collections::BTreeMap;
use transport::http::StatusCode;

const COMMAND_TOPIC_PREFIX: &str = "_confluent-ksql-";
const COMMAND_TOPIC_SUFFIX: &str = "_command_topic";

/// An object of a SQL service, as `GET /upgrade` lists it.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct SqlObstacle {
    /// Its kind and its name.
    pub object: String,
    /// `feature`, `skippedChange` or `skippedDrop`.
    pub cause: String,
    /// What a user calls the feature.
    pub feature: Option<String>,
    /// `unreadable` or `ignored`.
    pub effect: Option<String>,
    /// What to do, if defining the object without its feature is not the remedy.
    pub remedy: Option<String>,
}

/// The obstacles of each service by its id, or why none of its servers has listed them.
pub type SqlObstacles = BTreeMap<String, Result<Vec<SqlObstacle>, String>>;

/// Returns an entry for each service that has a command topic or a server of this platform.
pub async fn sql_obstacles(platform: &Platform) -> Result<SqlObstacles, client::Error> {
    let mut services = SqlObstacles::new();
    let mut last_failure = "none of its servers is known".to_owned();
    for server in &platform.servers {
        if server.part != Part::Queries || platform.is_dormant(server).await? {
            continue;
        }

        match Box::pin(ask(server)).await {
            Ok((id, Some(obstacles))) => drop(services.insert(id, Ok(obstacles))),
            // It runs an earlier release, and another server of its service may know more.
            Ok((id, None)) => drop(services.entry(id).or_insert(Ok(Vec::new()))),
            Err(error) => last_failure = format!("{} {error}", server.subject()),
        }
    }

    for topic in platform.cluster.all_topics().await? {
        let id = topic.name.strip_prefix(COMMAND_TOPIC_PREFIX);
        if let Some(id) = id.and_then(|id| id.strip_suffix(COMMAND_TOPIC_SUFFIX)) {
            services
                .entry(id.to_owned())
                .or_insert_with(|| Err(last_failure.clone()));
        }
    }
    Ok(services)
}

/// Returns the id of a server's service, and its obstacles if it has that route.
async fn ask(server: &Server) -> Result<(String, Option<Vec<SqlObstacle>>), CheckError> {
    let info = json_of(&server.get("/info").await?)?;
    let Some(id) = info["KsqlServerInfo"]["ksqlServiceId"].as_str() else {
        return Err(CheckError::Failed("it names no service".to_owned()));
    };

    let response = server.get("/upgrade").await?;
    if response.status == StatusCode::NOT_FOUND {
        return Ok((id.to_owned(), None));
    }
    let obstacles = serde_json::from_value(json_of(&response)?["obstacles"].take())
        .map_err(|error| CheckError::Failed(error.to_string()))?;
    Ok((id.to_owned(), Some(obstacles)))
}
