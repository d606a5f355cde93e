//! The one step in the removal of the demo that no public API offers.
use super::Reply;
use crate::{Shared, error::Error};
use axum::{Json, extract::State};
use serde_json::json;
use std::{fs, io::ErrorKind};
use tokio::task::spawn_blocking;

/// SQLite keeps its logs beside the database, in files with these endings.
const ENDINGS: [&str; 4] = ["", "-wal", "-shm", "-journal"];

/// Deletes the file of the demo's sink, if it exists.
pub(super) async fn delete_database(State(console): State<Shared>) -> Reply {
    let Some(database) = console.settings.demo_database.clone() else {
        return Ok(Json(json!({})));
    };

    spawn_blocking(move || {
        for ending in ENDINGS {
            let mut path = database.clone().into_os_string();
            path.push(ending);
            if let Err(error) = fs::remove_file(&path)
                && error.kind() != ErrorKind::NotFound
            {
                let message = format!("{} cannot be deleted: {error}", path.display());
                return Err(Error::unavailable(message));
            }
        }
        Ok(Json(json!({})))
    })
    .await?
}
