//! Starts push queries, pull queries and PRINT.
mod query;

use super::{metrics::PullMetrics, print, workers};
use crate::{
    inference::Inference,
    persistent::applications::Queries,
    planner::KsqlPlanner,
    reading::{
        ordered::{self, Extent, Input},
        shared_readers::SharedReaders,
    },
    request::{reply::Rows, statement::ClassifiedStatement},
    runtime::{inline::InlineSlot, selects::Selects, services::Services},
    tables::reader::TableReader,
};
use futures_util::FutureExt as _;
use ksql_plan::text::{self, Print, Statement};
use sql_catalog::engine::Session;
use sql_runtime::{
    cluster::interface::{BoxFuture, StartAt},
    context::{
        environment::Environment, session_review::SessionReview, shared_engine::SharedEngine,
    },
    request::{
        dialect::Dialect,
        failure::Failure,
        reply::{MAX_BUFFERED_ROWS, Warnings},
    },
    rights::{
        access::Access,
        credentials::PeerCredentials,
        user_limits::{Activity, UserLimits},
    },
};
use std::sync::Arc;
use tokio::sync::mpsc;

/// What a port wants of a query beyond its text and its session.
#[derive(Debug, Default)]
pub struct SelectOptions {
    /// For the other servers that have parts of a table.
    pub credentials: PeerCredentials,
    /// Whether the rows of a table end with a final item too, so that their end differs from that
    /// of a closed query.
    pub needs_final_item: bool,
    /// Set if the caller polls its pull query itself.
    pub inline: Option<InlineSlot>,
    /// The dialect if the session sets none. `None` is ksqlDB's.
    pub dialect: Option<Dialect>,
    /// Whether PostgreSQL's dialect sends values as psql prints them.
    pub wants_text: bool,
    /// Whether the session has written, so that views must first cover what their inputs have.
    pub follows_writes: bool,
    /// Where the query leaves its warnings.
    pub warnings: Warnings,
}

/// Starts the queries that live only as long as their request.
pub struct TransientQueries {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub services: Arc<Services>,
    pub queries: Arc<dyn Queries>,
    pub session_review: Arc<SessionReview>,
    pub pull_metrics: Arc<PullMetrics>,
    pub user_limits: Arc<UserLimits>,
    pub tables: Arc<TableReader>,
    pub inference: Arc<Inference>,
    pub selects: Arc<Selects>,
    pub readers: SharedReaders,
}

impl TransientQueries {
    /// Starts a SELECT or PRINT, and refuses any other statement.
    pub fn start<'a>(
        &'a self,
        access: &'a Access,
        statement: &'a ClassifiedStatement<'_>,
        session: &'a Session,
        options: &'a SelectOptions,
    ) -> BoxFuture<'a, Result<Rows, Failure>> {
        Box::pin(async move {
            let text = statement.text;
            match &statement.parsed.statement {
                Statement::Query(query) => {
                    Box::pin(self.start_query(access, text, query, session, options)).await
                }
                Statement::Print(print) => {
                    Box::pin(self.start_print(access, text, print.clone(), session)).await
                }
                _ => {
                    let message = "Statement type not supported here: send it to '/ksql'";
                    Err(Failure::bad_request(message).in_statement(text))
                }
            }
        })
    }

    /// Starts a SELECT or PRINT so that missing rows are an error, unless the session says
    /// otherwise.
    pub async fn start_without_gaps(
        &self,
        access: &Access,
        statement: &ClassifiedStatement<'_>,
        session: &Session,
        inline: Option<InlineSlot>,
        warnings: Warnings,
    ) -> Result<Rows, Failure> {
        let mut session = session.clone();
        if self
            .engine
            .current()
            .setting(&session, ordered::FAILS_ON_GAP)
            .is_none()
        {
            session
                .properties
                .insert(ordered::FAILS_ON_GAP.to_owned(), "true".to_owned());
        }
        // The server's denylist applies to the added setting, too.
        self.session_review.review_session(&session)?;

        let options = SelectOptions {
            follows_writes: false,
            wants_text: false,
            credentials: PeerCredentials::of(&access.caller),
            needs_final_item: true,
            inline,
            dialect: None,
            warnings,
        };
        self.start(access, statement, &session, &options).await
    }

    async fn start_print(
        &self,
        access: &Access,
        piece: &str,
        print: Print,
        session: &Session,
    ) -> Result<Rows, Failure> {
        access
            .require(vec![web::Operation::Read.on_topic(&print.topic)])
            .await?;
        let cluster = &self.environment.cluster;
        let topics = cluster.topics().await?;
        if !topics.contains_key(&print.topic) {
            let near = text::nearest(&print.topic, topics.keys().map(String::as_str));
            let near = near.map_or_else(String::new, |near| format!("\nDid you mean {near}?"));
            let message = format!(
                "Could not find topic '{}'. Check its upper and lower case, and that the \
                 server's user may describe it.{near}",
                print.topic
            );
            return Err(Failure::bad_request(message).in_statement(piece));
        }

        let permit = self.user_limits.admit(access, Activity::PushQuery).await?;
        access.caller.audit_read(&print.topic);

        let from = if print.from_beginning {
            StartAt::Beginning
        } else {
            StartAt::End
        };
        let fails_on_gap = self
            .engine
            .current()
            .is_enabled(session, ordered::FAILS_ON_GAP);
        let input = Input {
            fails_on_gap,
            ..Input::stream(&print.topic, from)
        };
        let buffer_bytes = KsqlPlanner::new(&self.engine.current()).push_buffer_bytes();
        let reader =
            ordered::read(cluster, vec![input], Extent::Endless, buffer_bytes, None).await?;

        let id = self.selects.new_id(access, "print", &print.topic);
        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let printing = print::run(
            reader,
            print,
            self.environment.host.registry.clone(),
            sender.clone(),
        );
        self.selects.spawn(
            &workers::runtime(),
            id.clone(),
            &access.caller,
            sender,
            Box::pin(printing.map(move |()| drop(permit))),
        );
        Ok(Rows {
            id,
            schema: None,
            items,
        })
    }
}
