//! Completes a planned command with what only a running server knows, and writes it.
use super::{
    names::claim_name,
    risks::{compaction_risks, envelope_risk, retention_risk},
};
use crate::{
    commands::write_command,
    persistent::{
        guarantee::Guarantees,
        ownership::QueryOwners,
        result_retention::{expiry_risk, protect_results},
        start_offsets::fix_start_offsets,
    },
    planner::{KsqlPlanner, with_clause_notices},
    rebuilds::check_rebuild,
    registry::message_notices,
    request::reply::StatementResponse,
    state::{KsqlEngine, Write, dialect_warning},
};
use config::policy::Notice;
use ksql_plan::text::{Emit, Statement};
use sql_catalog::engine::Session;
use sql_runtime::{
    commands::log::CommandLog,
    context::{
        environment::Environment, session_review::SessionReview, shared_engine::SharedEngine,
    },
    request::failure::Failure,
    rights::{access::Access, user_limits::UserLimits},
};
use std::sync::Arc;

/// A command as the engine has planned it.
pub(super) struct PlannedCommand<'a> {
    pub text: &'a str,
    pub statement: &'a Statement,
    pub write: Box<Write>,
    /// The plan has taken all commands before this offset into account.
    pub next_offset: i64,
    /// Whether the statement creates the topic of its query, or did so in an earlier attempt.
    pub creates_sink: bool,
}

/// Turns planned commands into stored ones.
pub struct CommandWriter {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub session_review: Arc<SessionReview>,
    pub user_limits: Arc<UserLimits>,
    pub guarantees: Arc<Guarantees>,
    pub owners: QueryOwners,
    pub commands: Arc<CommandLog>,
}

impl CommandWriter {
    /// Writes a command and waits until it is applied. Returns `None` if another server's command
    /// came first, so that the statement must be planned again.
    pub(super) async fn submit(
        &self,
        access: &Access,
        command: PlannedCommand<'_>,
        session: &Session,
    ) -> Result<Option<StatementResponse>, Failure> {
        let PlannedCommand {
            text,
            statement,
            mut write,
            next_offset,
            creates_sink,
        } = command;
        self.commands.check_takes_statements(access)?;
        self.commands.check_releases()?;

        let mut risks = Box::pin(compaction_risks(&self.environment, &write)).await;
        Box::pin(claim_name(
            &self.environment,
            &self.owners,
            access,
            statement,
            &mut write,
        ))
        .await?;
        risks.extend(dialect_warning(&self.engine.current(), statement));
        risks.extend(envelope_risk(&write));
        risks.extend(retention_risk(&write));
        risks.extend(grace_risk(statement));

        let mut warnings = with_clause_notices(statement, &write);
        if write.query().is_some() {
            warnings.extend(self.session_review.review_session(session)?);
            warnings
                .extend(Box::pin(self.user_limits.limit_query(access, &mut write.command)).await?);
            write.command.set_created_sink(creates_sink);
        }
        warnings.extend(self.schema_notices(statement, &write).await?);

        // These choices are stored, so that every server runs the query alike, also after a
        // restart.
        risks.extend(Box::pin(self.set_owner(access, statement, &mut write)).await?);
        self.guarantees
            .choose_guarantee(&mut write, session)
            .await?;
        fix_start_offsets(
            &self.environment,
            &self.engine.current(),
            &mut write,
            session,
        )
        .await?;

        risks.extend(Box::pin(check_rebuild(&self.guarantees, text, &write)).await?);
        risks.extend(KsqlPlanner::new(&self.engine.current()).warnings(&write));
        if let Some(client) = self.environment.cluster.client() {
            Box::pin(protect_results(client, &mut write)).await?;
            risks.extend(Box::pin(expiry_risk(client, &write)).await);
        }

        let response = write_command(&self.commands, access, text, *write, next_offset).await?;
        Ok(response.map(|response| StatementResponse {
            warnings,
            risks,
            ..response
        }))
    }

    /// Stores the owner in a command, unless that would have too many queries. Returns a warning
    /// if a replacement changes the owner.
    async fn set_owner(
        &self,
        access: &Access,
        statement: &Statement,
        write: &mut Write,
    ) -> Result<Option<String>, Failure> {
        let Some(owner) = self.owners.set_owner(access, statement, write).await? else {
            return Ok(None);
        };

        let engine = self.engine.current();
        let handed_over = statement.as_owner_change().map(|(id, _)| id);
        let query_id = write.query().map(|it| it.query_id.as_str()).or(handed_over);
        if query_id.is_some() && !access.is_administrator().await? {
            self.user_limits.check_room(&engine, &owner, query_id)?;
        }

        let earlier = engine
            .ksql()
            .replaced_owner(write)
            .filter(|it| it.principal() != owner.principal());
        Ok(earlier.map(|earlier| {
            format!(
                "The query now belongs to {owner}, and no longer to {earlier}. ALTER QUERY ... \
                 OWNER TO changes that."
            )
        }))
    }

    /// Returns the notices about the registered schemas of a declared stream or table.
    async fn schema_notices(
        &self,
        statement: &Statement,
        write: &Write,
    ) -> Result<Vec<Notice>, Failure> {
        if let Statement::CreateSource(create) = statement
            && let Some(created) = write.created()
            && let Some(registry) = self.environment.host.registry.clone()
        {
            let columns = create.columns.clone();
            let formats = created.formats.clone();
            let notices = move || message_notices(&columns, &formats, &registry);
            return self.environment.with_registry(notices).await;
        }

        Ok(Vec::new())
    }
}

/// Warns of EMIT FINAL without a grace period, which loses every row that comes a little late.
fn grace_risk(statement: &Statement) -> Option<String> {
    let Statement::CreateAs(create) = statement else {
        return None;
    };

    let window = create.query.window.as_ref()?;
    (create.query.emit == Some(Emit::Final) && window.grace.is_none()).then(|| {
        "EMIT FINAL without GRACE PERIOD closes each window at its end, and does not count rows \
         that come later. Name a GRACE PERIOD in the window to wait for them."
            .to_owned()
    })
}
