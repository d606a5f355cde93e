//! Loads a dropped file as `mainstem load` does. The page uploads it in parts, has it planned until
//! no question is left, and then has it written.

use super::{Reply, body};
use crate::{
    access::Access,
    error::{Error, Result},
    uploads::{MAX_UPLOAD_BYTES, Phase, Upload},
};
use axum::{
    Json,
    body::Bytes,
    extract::{Path, Query},
    http::{Method, StatusCode},
};
use load::{Load, Observer, Options, Plan, Source, SqlServer, Tables, Target};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    io::{Seek, SeekFrom, Write},
    sync::atomic::Ordering::Relaxed,
};
use tokio::{runtime::Handle, task::spawn_blocking};

const MAX_REJECTIONS: usize = 100;
const PREVIEW_ROWS: usize = 3;

#[derive(Deserialize)]
struct NewUpload {
    name: String,
    size: u64,
}

#[derive(Deserialize)]
pub(super) struct Part {
    offset: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    options: Vec<(String, String)>,
    is_dry_run: bool,
    /// Without a SQL server, the file still goes to a topic.
    #[serde(default)]
    prefers_table: bool,
}

pub(super) async fn create(access: Access, bytes: Bytes) -> Reply {
    // The name of the table is chosen later, and checked before it is written.
    access
        .caller
        .require_on_some_topic(web::Operation::Write)
        .await?;

    let NewUpload { name, size } = body(&bytes)?;
    check_size(size)?;
    let id = access
        .console
        .uploads
        .create(&access.caller, format!("{name:.255}"))?;
    Ok(Json(json!({ "id": id })))
}

pub(super) async fn append(
    access: Access,
    Path(id): Path<String>,
    Query(Part { offset }): Query<Part>,
    bytes: Bytes,
) -> Reply {
    let upload = access.console.uploads.get(&access.caller, &id)?;
    check_size(offset.saturating_add(bytes.len() as u64))?;

    spawn_blocking(move || {
        let mut file = upload.file.try_lock().ok_or_else(busy)?;
        let size = file.seek(SeekFrom::End(0)).map_err(load::Error::Io)?;
        if size != offset {
            return Err(Error::bad_request(format!(
                "the part begins at {offset}, but the upload has {size} bytes"
            )));
        }
        file.write_all(&bytes).map_err(load::Error::Io)?;
        Ok(Json(json!({})))
    })
    .await?
}

pub(super) async fn progress(access: Access, Path(id): Path<String>) -> Reply {
    let upload = access.console.uploads.get(&access.caller, &id)?;
    let is_committing = *upload.phase.lock() == Phase::Committing;
    Ok(Json(
        json!({ "rows": upload.rows.load(Relaxed), "isCommitting": is_committing }),
    ))
}

/// Also cancels a running load, unless that has begun to commit.
pub(super) async fn discard(access: Access, Path(id): Path<String>) -> Reply {
    let upload = access.console.uploads.get(&access.caller, &id)?;
    upload.enter(Phase::Cancelled);
    access.console.uploads.remove(&id);
    Ok(Json(json!({})))
}

pub(super) async fn run(access: Access, Path(id): Path<String>, bytes: Bytes) -> Reply {
    let upload = access.console.uploads.get(&access.caller, &id)?;
    let request: Request = body(&bytes)?;

    spawn_blocking(move || {
        let file = upload.file.try_lock().ok_or_else(busy)?;
        let source = file
            .try_clone()
            .and_then(|file| Source::new(file, &upload.name))
            .map_err(load::Error::Io)?;
        let report = Report {
            upload: &upload,
            rejections: Vec::new(),
        };
        let outcome = plan_and_write(&access, &source, &request, report);

        // After a question or an error, the person may try again.
        let mut phase = upload.phase.lock();
        if *phase == Phase::Committing {
            *phase = Phase::Open;
        }
        drop(phase);

        match outcome {
            Err(load::Error::Question(question)) => Ok(Json(json!({ "question": question }))),
            result => Ok(Json(result?)),
        }
    })
    .await?
}

fn plan_and_write(
    access: &Access,
    source: &Source,
    request: &Request,
    mut report: Report<'_>,
) -> Result<Value, load::Error> {
    let mut options = Options::default();
    for (name, value) in &request.options {
        options.set(name, value)?;
    }

    source.check_unpacked_size()?;

    let topics = Target {
        runtime: Handle::current(),
        cluster: access.cluster.clone(),
        sql: None,
    };
    topics.fit_name(source, &mut options);

    let sql = access.console.settings.sql.as_ref();
    let begin_request = sql.filter(|_| request.prefers_table).map(|upstream| {
        |method: Method, path: &str| {
            let request = upstream.request_for(&access.caller, method, path);
            topics
                .runtime
                .block_on(request)
                .map_err(|error| load::Error::Sql(error.message))
        }
    });
    let tables = begin_request.as_ref().map(|request| Tables {
        runtime: Handle::current(),
        request,
    });

    let mut plan = match &tables {
        Some(tables) => tables.plan(source, &options, &mut report)?,
        None => Plan::new(source, &options, &mut report)?,
    };
    let (counts, summary) = match &tables {
        _ if request.is_dry_run => (json!({ "rejected": plan.check(&mut report)? }), None),
        Some(tables) => {
            let counts = tables.write(&plan, &mut report)?;
            access.console.sampler.refresh();
            (json!(counts), Some(counts.summary(&plan.name)))
        }
        None => (json!(write(access, &mut plan, &mut report)?), None),
    };

    let columns = plan
        .columns
        .iter()
        .map(|it| {
            json!({ "field": it.field, "name": it.name(), "type": it.type_name(), "notes": it.notes })
        });
    Ok(json!({
        "name": plan.name,
        "file": plan.file_name(),
        "columns": Vec::from_iter(columns),
        "notes": plan.notes,
        "preview": plan.preview(PREVIEW_ROWS)?,
        "counts": counts,
        "isTable": tables.is_some(),
        "summary": summary,
        "rejections": report.rejections,
        "query": access.console.settings.sql.as_ref().map(|_| plan.first_query() + ";"),
    }))
}

fn write(
    access: &Access,
    plan: &mut Plan,
    report: &mut Report<'_>,
) -> Result<load::Counts, load::Error> {
    let runtime = Handle::current();
    let sql = access.console.settings.sql.as_ref().map(|upstream| {
        |body: String| {
            let sent: Result<_> = runtime.block_on(async {
                let request = upstream
                    .request_for(&access.caller, Method::POST, "/ksql")
                    .await?;
                Ok(request.json(body).send().await?.body.to_vec())
            });
            sent.map_err(|error| load::Error::Sql(error.message))
        }
    });
    let target = Target {
        runtime: runtime.clone(),
        cluster: access.cluster.clone(),
        sql: sql.as_ref().map(|sql| sql as SqlServer<'_>),
    };

    target.fit_existing(plan, report)?;

    // A topic takes its records one by one, so a load into it cannot be undone once it has begun.
    report.begin_commit()?;
    let mut load = Load::start(plan, &target, report)?;
    load.write(report)?;
    access.console.sampler.refresh();
    Ok(load.counts)
}

struct Report<'a> {
    upload: &'a Upload,
    rejections: Vec<String>,
}

impl Observer for Report<'_> {
    fn advance(&mut self, rows: u64, _: Option<u64>) {
        self.upload.rows.store(rows, Relaxed);
    }

    fn reject(&mut self, reason: &str) {
        if self.rejections.len() < MAX_REJECTIONS {
            self.rejections.push(reason.to_owned());
        }
    }

    fn is_cancelled(&self) -> bool {
        *self.upload.phase.lock() == Phase::Cancelled
    }

    fn begin_commit(&mut self) -> Result<(), load::Error> {
        let is_in_time = self.upload.enter(Phase::Committing);
        is_in_time.then_some(()).ok_or(load::Error::Cancelled)
    }
}

fn check_size(size: u64) -> Result<()> {
    if size <= MAX_UPLOAD_BYTES {
        return Ok(());
    }
    let limit = terminal::byte_size(MAX_UPLOAD_BYTES);
    Err(Error::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        format!("the console takes files of up to {limit}; `mainstem load` takes any"),
    ))
}

fn busy() -> Error {
    Error::new(
        StatusCode::CONFLICT,
        "the file is being read; wait for that to end",
    )
}
