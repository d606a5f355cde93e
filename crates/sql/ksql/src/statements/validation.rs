//! Validates statements, and checks the rights that they need, before anything changes.
use super::dry_run::DryRun;
use crate::{
    inference::Inference,
    persistent::guarantee::Guarantees,
    planner::KsqlPlanner,
    request::{
        failure::ExecutionError,
        statement::{ClassifiedStatement, KsqlText, ParseCache, StatementKind},
    },
    rights::{required, schemas::require_schema},
    state::{Outcome, StatementError},
};
use ksql_plan::text::{Error, ParsedStatement};
use sql_catalog::engine::{Engine, Session, Topics};
use sql_runtime::{
    context::{environment::Environment, shared_engine::SharedEngine},
    request::failure::Failure,
    rights::{access::Access, user_limits::UserLimits},
};
use std::{collections::VecDeque, sync::Arc};

/// What a valid script will do.
pub(crate) enum ScriptEffect {
    WritesCommands,
    /// It writes no command, so the topics that were listed for the dry run still hold.
    KeepsCatalog {
        topics: Topics,
    },
}

/// Plans statements without running them.
pub struct Validator {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub user_limits: Arc<UserLimits>,
    pub guarantees: Arc<Guarantees>,
    pub inference: Arc<Inference>,
}

impl Validator {
    /// Tries statements in a dry run, and checks all rights that they need.
    pub(crate) async fn validate(
        &self,
        access: &Access,
        pieces: &[KsqlText<'_>],
        session: Session,
    ) -> Result<ScriptEffect, ExecutionError> {
        let declarations = self
            .inference
            .declarations(access, pieces, &session)
            .await?;
        let pieces = pieces
            .iter()
            .map(|it| (it.text.to_owned(), it.cache.clone()))
            .collect();
        let mut validation = Box::new(Validation {
            dry_run: self.dry_run(access, session).await?,
            pieces,
            writes: false,
        });
        validation.dry_run.declarations = declarations;

        // The dry run blocks, and checks of rights are async. So it pauses for each of them.
        loop {
            let unchecked;
            (unchecked, validation) = self
                .user_limits
                .compute(access, move || (validation.advance(), validation))
                .await?;
            match unchecked? {
                None => break,
                Some(Need::Right(right)) => {
                    access.require(vec![right.clone()]).await?;
                    validation
                        .dry_run
                        .granted
                        .get_or_insert_default()
                        .insert(right);
                }
                Some(Need::Schema(id)) => {
                    Box::pin(require_schema(&self.environment, access, id)).await?;
                    validation.dry_run.visible_schemas.push(id);
                }
            }
        }

        let DryRun {
            topics,
            exactly_once,
            rights,
            ..
        } = validation.dry_run;
        access.require(rights).await?;
        if let Some(statement) = exactly_once
            && !self.guarantees.has_transactions().await?
        {
            let message = "processing.guarantee cannot be exactly_once_v2 here: this Kafka \
                cluster has no transactions, or does not permit them to this server.";
            return Err(ExecutionError::rejected(
                &statement,
                StatementError::Setting(Error::new(message)),
            ));
        }

        if validation.writes {
            Ok(ScriptEffect::WritesCommands)
        } else {
            Ok(ScriptEffect::KeepsCatalog { topics })
        }
    }

    /// Lets the engine validate a statement.
    pub(crate) async fn prepare(
        &self,
        access: &Access,
        parsed: ParsedStatement,
        session: &mut Session,
        topics: Topics,
    ) -> Result<Result<Outcome, StatementError>, Failure> {
        let engine = self.engine.current();
        let mut own = session.clone();
        let now = self.environment.now();
        if !access.caller.is_unrestricted() {
            access
                .require(required::before_preparing(&engine, &parsed.statement))
                .await?;
        }
        let prepare = move || {
            (
                KsqlPlanner::new(&engine).prepare(&parsed, &mut own, &topics, now),
                own,
            )
        };
        let (outcome, changed) = self.user_limits.compute(access, prepare).await?;
        *session = changed;
        Ok(outcome)
    }

    pub async fn dry_run(&self, access: &Access, session: Session) -> Result<DryRun, Failure> {
        // The dry run needs the caller's principal, which is known once the login is checked.
        access.has_all(&[]).await?;

        let topics = self.environment.cluster.topics().await?;
        let engine = Engine::clone(&self.engine.current());
        Ok(DryRun::new(
            engine,
            topics,
            session,
            &access.caller,
            self.environment.now(),
        ))
    }
}

/// The dry run of a request.
struct Validation {
    dry_run: DryRun,
    /// The statements that are left.
    pieces: VecDeque<(String, ParseCache)>,
    writes: bool,
}

/// What the caller needs before the next statement is tried.
enum Need {
    Right(web::Right),
    Schema(i32),
}

impl Validation {
    /// Tries statements until one needs a right that was not checked yet, and returns that.
    fn advance(&mut self) -> Result<Option<Need>, ExecutionError> {
        while let Some((piece, cache)) = self.pieces.front() {
            let ksql = KsqlText {
                text: piece,
                cache: cache.clone(),
            };
            let ClassifiedStatement { parsed, kind, .. } =
                ksql.classified(&self.dry_run.engine, &self.dry_run.session)?;
            if kind == StatementKind::Query {
                return Err(ExecutionError::rejected(
                    &parsed.text,
                    StatementError::NeedsQueryEndpoint,
                ));
            }

            if let Some(right) = self.dry_run.unchecked_right(&parsed.statement) {
                return Ok(Some(Need::Right(right)));
            }
            if let Some(id) = self.dry_run.unchecked_schema(&parsed.statement) {
                return Ok(Some(Need::Schema(id)));
            }

            self.writes |= self
                .dry_run
                .run(&parsed)
                .map_err(|error| ExecutionError::rejected(piece, error))?;
            self.pieces.pop_front();
        }
        Ok(None)
    }
}
