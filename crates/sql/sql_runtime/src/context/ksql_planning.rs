//! What routing, inference and PostgreSQL's statements ask the planner of ksqlDB's dialect.
use sql_catalog::engine::{Engine, Outcome, Refusal, Selection, Session, StatementError, Topics};
use sql_plan::text::{ParsedStatement, Query};

/// It has no state and never waits, so its callers can stay pure. `KsqlBridge` has what awaits.
pub trait KsqlPlanning: Send + Sync {
    /// Validates a statement, and decides what it does. Only the session changes.
    fn prepare(
        &self,
        engine: &Engine,
        statement: &ParsedStatement,
        session: &mut Session,
        topics: &Topics,
        now_ms: i64,
    ) -> Result<Outcome, StatementError>;

    /// Plans a push query or pull query, without calling any of its functions.
    fn select_without_key(
        &self,
        engine: &Engine,
        query: &Query,
        session: &Session,
    ) -> Result<Selection, Refusal>;
}
