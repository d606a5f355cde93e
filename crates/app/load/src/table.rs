//! Loads a file into a stored table, through the SQL server.
//!
//! The client reads the file with the types that the table has, and sends all its rows in one
//! request. The server alters the table, finds the difference to the file's earlier rows, and
//! commits it as a whole.

pub(crate) mod columns;
mod rows;

use crate::{
    Error, Observer, Options, Plan, Result, Source, rejection::Losses, rows::Rows,
    source::stem_and_ending,
};
use bytes::Bytes;
use columns::ExistingTable;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use terminal::counted;
use tokio::{runtime::Handle, sync::mpsc};
use web::{Method, percent_encode};

const CHUNK_BYTES: usize = 256 << 10;
const QUEUED_CHUNKS: usize = 4;

/// The SQL server that has the tables.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct Tables<'a> {
    /// It must have threads of its own, because a load blocks.
    pub runtime: Handle,
    /// Begins a request for a path, with the person's rights.
    pub request: &'a dyn Fn(Method, &str) -> Result<web::Request>,
}

/// What a load has done to its table.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct TableCounts {
    inserted: u64,
    updated: u64,
    unchanged: u64,
    deleted: u64,
    /// The rows that the table had from this file.
    previous: u64,
    total: u64,
    #[serde(flatten, skip_deserializing)]
    read: ReadCounts,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReadCounts {
    sent: u64,
    rejected: u64,
    odd_cells: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LoadResponse {
    is_committed: bool,
    counts: TableCounts,
    warnings: Vec<String>,
}

impl Tables<'_> {
    /// Returns the name of each of these files that a stream of ksqlDB's dialect already has.
    pub fn streams_for(&self, file_names: &[String], options: &Options) -> Result<Vec<String>> {
        let body = json!({ "ksql": "SHOW STREAMS;" }).to_string();
        let request = (self.request)(Method::POST, "/ksql")?.json(body);
        let listed: Value = read_response(&self.runtime.block_on(request.send())?)?;
        let streams = listed[0]["streams"].as_array().into_iter().flatten();
        let taken = Vec::from_iter(streams.filter_map(|it| it["name"].as_str()));

        let names = file_names
            .iter()
            .map(|it| options.name_for_stem(stem_and_ending(it).0));
        let is_taken = |name: &String| taken.contains(&name.to_ascii_uppercase().as_str());
        Ok(names.filter(is_taken).collect())
    }

    /// Reads the whole file with the types of its table, if that exists. It writes nothing.
    pub fn plan(
        &self,
        source: &Source,
        options: &Options,
        observer: &mut dyn Observer,
    ) -> Result<Plan> {
        let name = options.name_for(source).to_ascii_lowercase();
        let path = format!(
            "/load/{}/{}",
            percent_encode(options.schema()),
            percent_encode(&name)
        );
        let request = (self.request)(Method::GET, &path)?.without_timeout();
        let existing: Option<ExistingTable> =
            read_response(&self.runtime.block_on(request.send())?)?;
        Plan::for_table(source, options, &existing.unwrap_or_default(), observer)
    }

    /// Makes the file's rows in the table equal to the file. After a question, nothing has changed.
    pub fn write(&self, plan: &Plan, observer: &mut dyn Observer) -> Result<TableCounts> {
        let (sender, chunks) = mpsc::channel(QUEUED_CHUNKS);
        let request = (self.request)(Method::POST, "/load")?
            .header("Content-Type", "application/x-ndjson")
            .chunks(chunks)
            .without_timeout();
        let exchange = self.runtime.spawn(request.send());

        // After an error, the body lacks its last line, so the server discards it.
        let read = send_rows(plan, &sender, observer)?;
        drop(sender);
        let response = self
            .runtime
            .block_on(exchange)
            .map_err(std::io::Error::other)?;
        let LoadResponse {
            is_committed,
            counts,
            warnings,
        } = read_response(&response.map_err(Error::Interrupted)?)?;

        if !is_committed {
            let message = format!(
                "this would delete or replace {} of the {} that {} has from {}; if it is another \
                 file with that name, tell them apart with --as",
                counts.deleted,
                counted(counts.previous, "row"),
                plan.name,
                plan.file_name()
            );
            return Err(Error::question(
                message,
                "deletions",
                &[("allow", "replace them")],
            ));
        }

        for warning in &warnings {
            observer.reject(warning);
        }
        Ok(TableCounts { read, ..counts })
    }
}

impl TableCounts {
    /// Says in a few sentences what has happened to the table with this name.
    pub fn summary(&self, table: &str) -> String {
        let ReadCounts {
            sent,
            rejected,
            odd_cells,
        } = self.read;
        let mut text = format!("Loaded {} into {table}", counted(sent, "row"));
        if self.previous + self.updated > 0 {
            let kinds = [
                (self.inserted, "added"),
                (self.updated, "updated"),
                (self.deleted, "deleted"),
                (self.unchanged, "unchanged"),
            ];
            let parts = kinds
                .iter()
                .filter(|(count, _)| *count > 0)
                .map(|(count, kind)| format!("{count} {kind}"));
            text += &format!(": {}", Vec::from_iter(parts).join(", "));
        }

        text += &format!(". Rejected {}.", counted(rejected, "row"));
        if odd_cells > 0 {
            text += &format!(" Took NULL for {}.", counted(odd_cells, "cell"));
        }
        // This reveals a correction that was saved under another name.
        if self.total > sent {
            text += &format!(
                " The table also has {} from elsewhere.",
                counted(self.total - sent, "row")
            );
        }
        text
    }
}

/// It stops early if the request has ended, whose outcome then says why.
fn send_rows(
    plan: &Plan,
    sender: &mpsc::Sender<Bytes>,
    observer: &mut dyn Observer,
) -> Result<ReadCounts> {
    let mut rows = Rows::open(&plan.source, &plan.options)?;
    let mut counts = ReadCounts::default();
    let mut losses = Losses::default();
    let mut chunk = format!("{}\n", plan.table_header());

    while let Some(row) = rows.next_row()? {
        let start = chunk.len();
        match row.and_then(|row| plan.write_table_row(&row, &mut chunk)) {
            Ok(odd_cells) => {
                counts.sent += 1;
                counts.odd_cells += odd_cells.len() as u64;
                crate::plan::report_odd_cells(&odd_cells, observer);
            }
            Err(reason) => {
                chunk.truncate(start);
                counts.rejected += 1;
                observer.reject(&reason.to_string());
                losses.add(reason);
            }
        }

        if chunk.len() >= CHUNK_BYTES {
            if sender
                .blocking_send(Bytes::copy_from_slice(chunk.as_bytes()))
                .is_err()
            {
                return Ok(counts);
            }
            chunk.clear();
            if observer.is_cancelled() {
                return Err(Error::Cancelled);
            }
            observer.advance(rows.count, rows.bookmark().map(|it| it.position));
        }
    }

    if !plan.options.allows_rejections {
        losses.require_none()?;
    }

    observer.begin_commit()?;
    chunk += &format!("{}\n", json!({ "rows": counts.sent }));
    let _ = sender.blocking_send(chunk.into());
    Ok(counts)
}

fn read_response<T: DeserializeOwned>(response: &web::Response) -> Result<T> {
    let status = response.status;
    if status.is_success()
        && let Ok(body) = serde_json::from_slice(&response.body)
    {
        return Ok(body);
    }

    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let message = match body["message"].as_str() {
        Some(message) if status != web::StatusCode::NOT_FOUND => message.replace('\n', ". "),
        _ => format!(
            "the SQL server takes no file for a table ({status}); check its URL and its version"
        ),
    };
    Err(Error::Refused { status, message })
}
