//! The methods of the engine that plan statements, for other programs.
use crate::{
    engine::{Engine, Outcome, Refusal, Selection, Session, StatementError, Topics},
    ksql::{entities::Reply, planner::KsqlPlanner},
    text::{Error, ParsedStatement, Query},
};

impl Engine {
    /// Validates a statement, and decides what it does. Only the session changes. `now_ms` is the
    /// time for rows that are inserted without one.
    pub fn prepare(
        &self,
        parsed: &ParsedStatement,
        session: &mut Session,
        topics: &Topics,
        now_ms: i64,
    ) -> Result<Outcome, StatementError> {
        KsqlPlanner::new(self).prepare(parsed, session, topics, now_ms)
    }

    /// Like [`Engine::prepare`], but returns a response as ksqlDB's JSON.
    pub fn ask(
        &self,
        parsed: &ParsedStatement,
        session: &mut Session,
        topics: &Topics,
        now_ms: i64,
    ) -> Result<Reply, Error> {
        KsqlPlanner::new(self).ask(parsed, session, topics, now_ms)
    }

    /// Plans a push query or pull query.
    pub fn select(&self, query: &Query, session: &Session) -> Result<Selection, Refusal> {
        KsqlPlanner::new(self).select(query, session)
    }
}
