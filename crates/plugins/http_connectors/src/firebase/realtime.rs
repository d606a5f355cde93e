//! Writes records to the Realtime Database, with one `PATCH` for many of them.
//!
//! The database has no conditions for such an update, so a task that was replaced is not fenced.

use super::{
    credentials::Session,
    tree::{self, Change, Mode},
};
use base::ColdSort;
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    connector::{Connector, Finding, SinkReply, SinkTask, Step},
    payload::Parts,
    record::SinkRecord,
};
use connector_support::service::{self, refusal};
use web::{Method, Response, StatusCode, Url};

const REFERENCE: &str = "gcp.firebase.database.reference";
const SCOPES: &str = "https://www.googleapis.com/auth/firebase.database \
     https://www.googleapis.com/auth/userinfo.email";
/// An update takes no further record beyond this size. The database does nothing else while it
/// writes one.
const MAX_UPDATE_BYTES: usize = 1 << 20;

pub(super) struct Task {
    settings: Settings,
    session: Session,
    mode: Mode,
    /// The path and query of the reference, which end where a parameter can follow.
    target: String,
    /// The number of levels in the reference.
    depth: usize,
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let reference = config.string(REFERENCE);
        let (address, query) = reference.split_once('?').unwrap_or((reference, ""));
        let invalid = |error| {
            refusal(
                REFERENCE,
                format!("must look like https://NAME.firebaseio.com/PATH: {error}"),
            )
        };
        let url = Url::parse(address).map_err(invalid)?;
        let scheme = if url.is_https() { "https" } else { "http" };
        let server = Url::parse(&format!("{scheme}://{}", url.authority())).map_err(invalid)?;
        let parts = url.path().split('/').filter(|part| !part.is_empty());
        let parts: Vec<_> = parts
            .map(|part| web::percent_encode(&web::percent_decode(part)))
            .collect();
        let separator = if query.is_empty() { "" } else { "&" };
        let mode = match config.string("insert.mode") {
            "set" => Mode::Set,
            "push" => Mode::Push,
            _ => Mode::Update,
        };
        Ok(Self {
            settings: config.settings().clone(),
            session: Session::new(config, "the Realtime Database", server, SCOPES)?,
            mode,
            target: format!("/{}.json?{query}{separator}", parts.join("/")),
            depth: parts.len(),
        })
    }

    /// Writes changes in order. If the database finds an update invalid, halves of it show which
    /// record is to blame.
    async fn write(
        &mut self,
        mut changes: &[(usize, Change)],
        reply: &mut SinkReply,
    ) -> Result<()> {
        let mut max_changes = changes.len();
        while let Some((first, _)) = changes.first() {
            let next = changes.iter().take(max_changes).map(|(_, change)| change);
            let fitting = service::leading(next.clone().map(Change::size), MAX_UPDATE_BYTES);
            let (body, count) = tree::update(next.take(fitting));
            let response = self
                .session
                .send(Method::PATCH, &format!("{}print=silent", self.target), body)
                .await?;

            match response.status {
                status if status.is_success() => max_changes = max_changes.saturating_mul(2),
                StatusCode::BAD_REQUEST if count > 1 => {
                    max_changes = count / 2;
                    continue;
                }
                StatusCode::BAD_REQUEST => {
                    // A wrong reference gets the same status, and is no fault of a record.
                    self.probe().await?;
                    reply.rejected.push((*first, failure(&response)));
                }
                _ => return Err(failure(&response)),
            }
            changes = &changes[count..];
        }
        Ok(())
    }

    /// Sends an update that changes nothing.
    async fn probe(&mut self) -> Result<()> {
        let response = self
            .session
            .send(
                Method::PATCH,
                &format!("{}print=silent", self.target),
                "{}".to_owned(),
            )
            .await?;
        if response.status.is_success() {
            Ok(())
        } else {
            Err(failure(&response).for_setting(REFERENCE))
        }
    }
}

impl SinkTask for Task {
    fn looks_at(&self) -> Parts {
        Parts::KEY | Parts::VALUE
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            let mut reply = SinkReply::default();
            let mut changes = Vec::new();
            for (index, record) in records.iter().enumerate() {
                match Change::new(record, self.mode, self.depth) {
                    Ok(change) => changes.push((index, change)),
                    Err(error) => reply.rejected.push((index, error)),
                }
            }
            self.write(&changes, &mut reply).await?;
            reply.rejected.cold_sort_by_key(|(index, _)| *index);
            Ok(reply)
        })
    }
}

impl Connector for Task {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move { Ok(vec![self.settings.clone(); max_tasks]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        let blame = |error: Error| {
            if error.is_retriable() {
                error.for_setting(REFERENCE)
            } else {
                error
            }
        };
        Box::pin(async move {
            self.probe()
                .await
                .err()
                .map(|error| blame(error).into_finding())
                .into_iter()
                .collect()
        })
    }

    fn check_record(&self, record: &SinkRecord) -> Vec<Finding> {
        let error = Change::new(record, self.mode, self.depth).err();
        error
            .map(|error| error.for_setting("value.converter").into_finding())
            .into_iter()
            .collect()
    }
}

fn failure(response: &Response) -> Error {
    Error::new(format!(
        "the Realtime Database refuses the request: {}",
        service::describe(response)
    ))
}
