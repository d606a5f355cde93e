//! Tries statements on a copy of the engine, so that a mistake is found before anything changes.
use crate::{
    inference::Declarations,
    planner::KsqlPlanner,
    registry::unregistered,
    rights::{read_only::check_writable, required, schemas::schema_ids},
    state::{KsqlEngine, Outcome, StatementError, Write},
};
use ksql_plan::{
    plan::Sorting,
    text::{ParsedStatement, Statement},
};
use sql_catalog::engine::{Engine, Session, TopicInfo, Topics, is_exactly_once};
use std::collections::BTreeSet;

/// A copy of the engine, which statements change as they would change the server.
#[derive(Debug)]
pub struct DryRun {
    pub engine: Engine,
    pub(crate) topics: Topics,
    pub session: Session,
    /// The streams for topics that the statements read by name.
    pub declarations: Declarations,
    now: i64,
    /// What the caller needs for the statements so far.
    pub(crate) rights: Vec<web::Right>,
    /// The caller, if they have logged in.
    principal: Option<String>,
    /// The rights that the caller is known to have, for statements that need one to be prepared.
    /// `None` stands for all.
    pub(crate) granted: Option<BTreeSet<web::Right>>,
    /// The ids of the schemas that the caller is known to be allowed to see.
    pub(crate) visible_schemas: Vec<i32>,
    /// The rights that statements were tried without. An editor may show their errors only if the
    /// caller has them.
    pub assumed: BTreeSet<web::Right>,
    /// The rights that the caller is known to lack.
    pub denied: BTreeSet<web::Right>,
    /// Whether a statement was passed over for a schema or a right, so that those after it cannot
    /// be judged.
    is_incomplete: bool,
    /// The first statement whose query wants to count each record once.
    pub(crate) exactly_once: Option<String>,
}

impl DryRun {
    pub(crate) fn new(
        engine: Engine,
        topics: Topics,
        session: Session,
        caller: &web::Caller,
        now: i64,
    ) -> Self {
        Self {
            engine,
            topics,
            session,
            declarations: Declarations::default(),
            now,
            rights: Vec::new(),
            principal: caller.principal(),
            granted: (!caller.is_unrestricted()).then(BTreeSet::new),
            visible_schemas: Vec::new(),
            assumed: BTreeSet::new(),
            denied: BTreeSet::new(),
            is_incomplete: false,
            exactly_once: None,
        }
    }

    /// Returns the next right that must be checked before a statement is tried.
    pub(crate) fn unchecked_right(&self, statement: &Statement) -> Option<web::Right> {
        let granted = self.granted.as_ref()?;
        required::before_preparing(&self.engine, statement)
            .into_iter()
            .find(|right| !granted.contains(right))
    }

    /// The same for the id of a schema.
    pub(crate) fn unchecked_schema(&self, statement: &Statement) -> Option<i32> {
        self.granted.as_ref()?;
        schema_ids(statement)
            .into_iter()
            .find(|id| !self.visible_schemas.contains(id))
    }

    /// Tries a statement with all before it. Returns whether it changes something for all.
    pub fn run(&mut self, parsed: &ParsedStatement) -> Result<bool, StatementError> {
        self.note_unchecked_needs(&parsed.statement);
        if self.is_incomplete && !matches!(parsed.statement, Statement::Define { .. }) {
            return Ok(false);
        }

        match &parsed.statement {
            Statement::Query(query) => {
                let sorting = Sorting::of(query)?;
                let query = sorting.as_ref().map_or(query, Sorting::query);
                let engine = self.declarations.engine_for(
                    query,
                    &parsed.text,
                    &self.engine,
                    &self.topics,
                )?;
                return KsqlPlanner::new(&engine)
                    .select_without_key(query, &self.session)
                    .map(|_| false)
                    .map_err(|refusal| refusal.error.into());
            }
            // Its topic may come later.
            Statement::Print(_) => return Ok(false),
            // An editor checks no rights, so it computes no values and registers no schemas.
            Statement::InsertValues(_) if self.unchecked_right(&parsed.statement).is_some() => {
                return Ok(false);
            }
            // Nor does it load modules.
            other
                if other
                    .as_function_text()
                    .is_some_and(|text| text.contains("LANGUAGE WASM"))
                    && self.unchecked_right(other).is_some() =>
            {
                return Ok(false);
            }
            other @ Statement::Describe(_) => {
                self.declarations.check_described(other, &self.engine)?;
            }
            other => self.declarations.check_declared(other, &self.engine)?,
        }

        let outcome = KsqlPlanner::new(&self.engine).prepare(
            parsed,
            &mut self.session,
            &self.topics,
            self.now,
        )?;
        check_writable(&outcome, &self.engine)?;
        self.rights.extend(required::of_outcome(
            &self.engine,
            &parsed.statement,
            &outcome,
        ));
        self.rights.extend(required::of_protection(
            &self.engine,
            &parsed.statement,
            &outcome,
            self.principal.as_deref(),
        ));

        let Outcome::Write(write) = outcome else {
            return Ok(false);
        };

        self.apply(&parsed.text, &write)?;
        Ok(true)
    }

    /// An editor passes over what its user may not run, because an error would show the columns.
    fn note_unchecked_needs(&mut self, statement: &Statement) {
        if let Some(granted) = &self.granted
            && statement.as_function_text().is_none()
        {
            for right in required::before_preparing(&self.engine, statement) {
                self.is_incomplete |= self.denied.contains(&right);
                if !granted.contains(&right) {
                    self.assumed.insert(right);
                }
            }
        }

        self.is_incomplete |= self.unchecked_schema(statement).is_some();
    }

    /// Checks a command, and applies it to the copies of the engine and of the topics.
    fn apply(&mut self, text: &str, write: &Write) -> Result<(), StatementError> {
        // The file of a headless server is not checked, because its queries may have run before.
        if let Some(query) = write.query() {
            KsqlPlanner::new(&self.engine).check_memory(&query.physical_plan)?;
        }

        if let (Some(registry), Some(plan)) = (self.engine.ksql().registry(), &write.command.plan) {
            // While the statement is written, others wait. So a registry that is away must show
            // before.
            unregistered(plan, registry)?;
        }

        if write.query().is_some()
            && self.exactly_once.is_none()
            && is_exactly_once(&self.engine.settings_for(&self.session).0)
        {
            self.exactly_once = Some(text.to_owned());
        }

        if let Some(topic) = &write.creates {
            let replicas = topic.replicas.map_or(1, i32::from);
            self.topics.insert(
                topic.name.clone(),
                TopicInfo {
                    partitions: topic.partitions,
                    replicas,
                },
            );
        }

        self.engine.apply_next(write);
        Ok(())
    }
}
