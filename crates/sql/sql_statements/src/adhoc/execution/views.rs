//! The views in PostgreSQL's dialect, as one query sees and reads them.
use super::{Execution, key_of, one_moment::MeetingTables, scan::RecordScan};
use crate::adhoc::guest::GuestTable;
use incremental::Coverage;
use parking_lot::Mutex;
use postgres_wire::{Index, ViewDetails, codes, system_table};
use query::{Error, Result, Scan, SqlState, Table, Value, ViewInput, Zone, definition::Kind};
use sql_catalog::catalog::{
    definition::Definition,
    relation::{Relation, RelationId, Target},
};
use sql_relations::views::{
    copy::ViewSnapshot, read::common_moment::ViewRead, rights::to_read_sources,
};
use sql_runtime::rights::roles::{Roles, role_of};
use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::{Arc, OnceLock, atomic::Ordering::Relaxed},
};
use table::{ForeignCommits, copy::IndexList};
use web::{GrantRefusal, Operation, Owners, Right};

/// What an execution has looked up for views.
#[derive(Default)]
pub(super) struct ViewReads {
    roles: OnceLock<Roles>,
    /// The tables behind plain views. The caller may have no right to name them.
    sources: Mutex<BTreeMap<Target, Arc<GuestTable>>>,
    /// The relations that the statement reads, also through plain views.
    pub named: Mutex<BTreeSet<RelationId>>,
    /// Is emptied when the snapshots are taken.
    pub meeting_tables: Mutex<MeetingTables>,
    /// All scans of a materialized view see the same epoch.
    snapshots: Mutex<BTreeMap<RelationId, Result<ViewSnapshot>>>,
    /// The views whose warnings the caller has got.
    warned: Mutex<BTreeSet<RelationId>>,
    /// The indexes that those snapshots must have.
    pub needed_indexes: Mutex<BTreeMap<RelationId, IndexList>>,
}

impl ViewReads {
    pub(super) fn sources(&self) -> Vec<Arc<GuestTable>> {
        self.sources.lock().values().cloned().collect()
    }

    pub(super) fn source_of(&self, table: &Table) -> Option<Arc<GuestTable>> {
        self.sources
            .lock()
            .values()
            .find(|it| *it.table == *table)
            .cloned()
    }
}

impl Execution {
    /// Returns the reader of the cluster's ACLs, if there is a cluster.
    pub(crate) fn owners(&self) -> Option<&Owners> {
        Some(self.runner.service.member.applications()?.owners())
    }

    pub fn roles(&self) -> Result<&Roles> {
        if let Some(roles) = self.views.roles.get() {
            return Ok(roles);
        }
        let look_up = Roles::of(&self.access.caller, self.owners(), &self.engine);
        let roles = self.wait(pin!(async { Ok(look_up.await?) }))?;
        Ok(self.views.roles.get_or_init(|| roles))
    }

    /// Returns the caller's roles, if the caller acts for the owner of a view.
    pub(crate) fn roles_as_owner(&self, view: &Relation) -> Result<Option<&Roles>> {
        let roles = self.roles()?;
        Ok(roles.owns(&view.privileges).then_some(roles))
    }

    pub fn require(&self, rights: Vec<Right>) -> Result<()> {
        self.wait(pin!(self.access.require(rights)))
    }

    pub(crate) fn may_see(&self, view: &Relation) -> Result<bool> {
        let roles = self.roles()?;
        if roles.manages(self.engine.objects(), view) {
            return Ok(true);
        }

        // A grantee is told when the owner has lost a right.
        let reads = roles.reads(&self.engine, view);
        let is_grantee = matches!(reads.refusal, Some(GrantRefusal::Unbacked(_)))
            && view
                .privileges
                .grantees
                .iter()
                .any(|it| roles.may_act_as(it));
        Ok(is_grantee
            || !self
                .has(&reads.rights(Operation::Describe))?
                .contains(&false))
    }

    fn may(&self, operation: Operation, view: &Relation) -> Result<bool> {
        let rights = self.roles()?.reads(&self.engine, view).rights(operation);
        Ok(!self.has(&rights)?.contains(&false))
    }

    pub(crate) fn view_of(&self, table: &Table) -> Option<&Relation> {
        let view = self.engine.objects().relation(&table.schema, &table.name)?;
        (view.oid() == table.oid).then_some(&**view)
    }

    pub(super) fn visible_table(&self, view: &Relation) -> Result<Option<Arc<Table>>> {
        if (view.is_unlisted() && !view.is_inlined()) || !self.may_see(view)? {
            return Ok(None);
        }

        // A subscription needs to know how ksqlDB's dialect spells the columns.
        if let Some(declared) = self.declared(&view.ksql_name()) {
            self.resolved
                .lock()
                .insert(key_of(&declared.table), declared);
        }
        Ok(Some(Arc::new(view.table())))
    }

    /// Returns what the caller needs to read a table that a statement names. It fails if the caller
    /// relies on a grant that gives nothing.
    pub(super) fn rights_to_read(&self, table: &Table) -> Result<Vec<Right>> {
        if let Some(topic) = self.topics.of(table) {
            return Ok(vec![Operation::Read.on_topic(topic.topic())]);
        }
        let Some(view) = self.view_of(table) else {
            return Ok(self.source_of(table).rights(Operation::Read));
        };

        self.rights_to_read_view(view)
    }

    pub(crate) fn rights_to_read_view(&self, view: &Relation) -> Result<Vec<Right>> {
        let roles = self.roles()?;
        let reads = roles.reads(&self.engine, view);
        let rights = reads.rights(Operation::Read);
        if let Some(reason) = &reads.refusal
            && self.has(&rights)?.contains(&false)
        {
            let message = format!("permission denied for view {}: {reason}", view.name);
            return Err(Error::new(codes::INSUFFICIENT_PRIVILEGE, message));
        }

        self.control
            .hides_records
            .fetch_or(reads.uses_grant(), Relaxed);
        Ok(rights)
    }

    /// Returns the query of a view with the tables that it reads. Rights are checked when it runs.
    pub(crate) fn expand(&self, view: &Relation) -> Result<query::View> {
        let mut inputs = Vec::new();
        for input in &view.query.inputs {
            // The binder reports a topic that was deleted.
            inputs.extend(self.table_of(&input.target)?.map(|table| ViewInput {
                schema: input.schema.clone(),
                name: input.name.clone(),
                table,
                columns: input.columns.clone(),
                renamed: input.renamed.clone(),
            }));
        }

        Ok(query::View {
            query: view.query.text.clone(),
            zone: Zone::parse(&view.query.zone)?,
            inputs,
            is_barrier: !view.privileges.grantees.is_empty()
                && !self.roles()?.owns(&view.privileges),
        })
    }

    fn table_of(&self, target: &Target) -> Result<Option<Arc<Table>>> {
        if let Some(view) = self.engine.objects().by_target(target) {
            return Ok(Some(Arc::new(view.table())));
        }
        if let Some(known) = self.views.sources.lock().get(target) {
            return Ok(Some(Arc::clone(&known.table)));
        }

        let found = match target {
            Target::View(_) => None,
            Target::System { schema, name } => return Ok(system_table(schema, name)),
            Target::Declared(name) => self.declared(name),
            Target::BareTopic(_) | Target::Topic(_) | Target::Records(_) => {
                return self.input_topic(target);
            }
        };

        Ok(found.map(|source| {
            let table = Arc::clone(&source.table);
            self.views.sources.lock().insert(target.clone(), source);
            table
        }))
    }

    fn declared(&self, name: &str) -> Option<Arc<GuestTable>> {
        let tables = self.runner.guest.tables(&self.engine);
        tables.values().find(|it| it.name == name).cloned()
    }

    /// Returns the rows of a materialized view. They include what this user has committed.
    pub(super) fn snapshot(&self, id: RelationId) -> Result<ViewSnapshot> {
        if !self.views.snapshots.lock().contains_key(&id) {
            self.views.named.lock().insert(id);
            self.take_snapshots()?;
        }

        let taken = self.views.snapshots.lock()[&id].clone();
        let snapshot = taken.or_else(|error| Err(self.with_failing_row(id, error)?))?;
        if self.views.warned.lock().insert(id) {
            for warning in &snapshot.warnings {
                self.control.warnings.push(warning.clone());
            }
        }
        Ok(snapshot)
    }

    /// Fails while a failing row keeps changes from the topic of a view or a sink.
    pub(crate) fn check_published(&self, view: &Relation) -> Result<()> {
        let Some(definition) = view.definition().filter(|_| !view.emits()) else {
            return Ok(());
        };
        let lookup = Box::pin(self.runner.relations.views.withholding_error(definition));
        let Some(error) = self.control.wait(lookup)?? else {
            return Ok(());
        };

        // The error can quote a value.
        let may_read = if view.is_unlisted() {
            self.roles_as_owner(view)?.is_some()
        } else {
            self.may(Operation::Read, view)?
        };
        if !may_read {
            let name = view.full_name();
            let message = format!("the query of {name} fails for a row, so its result is withheld");
            let error = Error::new(SqlState::DATA_EXCEPTION, message);
            return Err(error.with_hint("Its owner gets the reason with FLUSH."));
        }
        Err(self.with_failing_row(view.id, error)?)
    }

    /// A failing row can have columns that its view hides, so only readers of the sources see it.
    fn with_failing_row(&self, id: RelationId, error: Error) -> Result<Error> {
        let relation = &self.engine.objects().relations[&id];
        let code = error.code();
        let is_of_row = code.is_caused_by_data() || code == SqlState::PROGRAM_LIMIT_EXCEEDED;
        let Some(view) = relation.definition().filter(|_| is_of_row) else {
            return Ok(error);
        };

        let owner = self.roles_as_owner(relation)?;
        let rights = to_read_sources(&self.engine, view, owner);
        if self.has(&rights)?.contains(&false) {
            return Ok(error);
        }

        let lookup = Box::pin(self.runner.relations.views.detailed_error(relation, view));
        Ok(self.control.wait(lookup)??.unwrap_or(error))
    }

    /// Takes all materialized views of the statement together, so that they are at one moment.
    pub(super) fn take_snapshots(&self) -> Result<()> {
        let named = std::mem::take(&mut *self.views.named.lock());
        let mut ids = Vec::new();
        let mut reads = Vec::new();
        for id in named {
            let view = &self.engine.objects().relations[&id];
            let Some(definition) = view.definition().filter(|_| !view.emits()) else {
                continue;
            };

            self.await_own_writes(id, definition)?;
            let indexes = self
                .views
                .needed_indexes
                .lock()
                .entry(id)
                .or_default()
                .clone();
            ids.push(id);
            reads.push(ViewRead {
                name: &view.name,
                definition,
                indexes,
                journals: self.journals_below(view)?,
            });
        }

        let meeting = std::mem::take(&mut *self.views.meeting_tables.lock());
        let earliest = self.moments_of(&meeting)?;
        let take = self.runner.relations.views.snapshots(&reads, &earliest);
        let taken = self.control.wait_checking(take, &|| self.check())?;
        self.advance_tables(&meeting, &earliest, &taken)?;

        let mut snapshots = self.views.snapshots.lock();
        for (id, snapshot) in ids.into_iter().zip(taken) {
            snapshots.entry(id).or_insert(snapshot);
        }
        Ok(())
    }

    /// Returns the journals of the tables that a view reads, also through other views. A database's
    /// commits are not those of a user.
    fn journals_below(&self, view: &Relation) -> Result<Vec<Arc<ForeignCommits>>> {
        let inputs = self.engine.objects().with_inputs(vec![view]);
        let tables = inputs.values().filter_map(|it| it.written_table());
        let journals = BTreeSet::from_iter(tables.map(|(_, topics)| &topics.journal));

        let tables = &self.runner.relations.tables;
        journals
            .into_iter()
            .map(|it| tables.foreign_commits(it))
            .collect()
    }

    /// Waits until a view has what other servers have committed to its tables, as a query does.
    pub(crate) fn await_foreign_commits(
        &self,
        view: &Relation,
        definition: &Definition,
    ) -> Result<()> {
        let journals = self.journals_below(view)?;
        if journals.is_empty() || view.emits() {
            return Ok(());
        }

        let reads = [ViewRead {
            name: &view.name,
            definition,
            indexes: IndexList::new(),
            journals,
        }];
        let earliest = Coverage::default();
        let take = self.runner.relations.views.snapshots(&reads, &earliest);
        self.control.wait_checking(take, &|| self.check())?;
        Ok(())
    }

    /// Does for a view with retention what a snapshot does for any other.
    pub(super) fn prepare_events(&self, view: &Relation) -> Result<()> {
        let Some(definition) = view
            .definition()
            .filter(|_| self.views.warned.lock().insert(view.id))
        else {
            return Ok(());
        };
        self.await_own_writes(view.id, definition)?;
        for warning in self
            .control
            .wait(Box::pin(self.runner.relations.views.gaps_in(view)))?
        {
            self.control.warnings.push(warning);
        }
        Ok(())
    }

    /// Waits until a view has the writes of this session, and the commits of its user's others.
    pub(crate) fn await_own_writes(&self, id: RelationId, definition: &Definition) -> Result<()> {
        let objects = self.engine.objects();
        let user = self.access.caller.principal();
        let commits = &self.runner.user_commits;
        let view = objects.relations.get(&id);
        let awaited = view.and_then(|it| commits.awaited(&user, objects, it));

        let flushed = &self.control.flushed_views;
        let lacks_session_writes = flushed
            .lock()
            .as_ref()
            .is_some_and(|all| !all.contains(&id));

        // A view that lags would be at an earlier moment than the transaction's other reads.
        let must_be_current = self.control.has_repeatable_reads();
        if awaited.is_none() && !lacks_session_writes && !must_be_current {
            return Ok(());
        }

        let flush = self.runner.relations.views.flush_unless_stalled(definition);
        match self.control.wait_checking(flush, &|| self.check())? {
            Ok(()) => {
                if let Some(all) = flushed.lock().as_mut() {
                    all.insert(id);
                }
                if let Some(commit) = awaited {
                    commits.note_flush(&user, id, commit);
                }
            }
            Err(error) if error.code() == codes::NOT_IN_PREREQUISITE_STATE => {
                let warning = format!("the rows may lack your latest writes, because {error}");
                self.control.warnings.push(warning);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Returns the views that the catalog lists.
    pub(super) fn view_relations(&self) -> Result<Vec<postgres_wire::Relation>> {
        let mut relations = Vec::new();
        for view in self.engine.objects().relations.values() {
            if !view.is_unlisted() && self.may_see(view)? {
                let mut table = view.table();
                if view.definition().is_some() {
                    // The key of a view can be NULL, so it is no primary key.
                    table.key.clear();
                }
                let write = Vec::from_iter(view.topic().map(|it| Operation::Write.on_topic(it)));

                relations.push(postgres_wire::Relation {
                    table: Arc::new(table),
                    listed_columns: view.query.columns.len(),
                    view: (!matches!(view.keyword(), Kind::Table | Kind::Source))
                        .then(|| view.query.text.clone()),
                    comment: view.notes.comment.clone(),
                    may_select: self.may(Operation::Read, view)?,
                    may_insert: view.is_stored_table() && !self.has(&write)?.contains(&false),
                });
            }
        }
        Ok(relations)
    }

    pub(super) fn details(&self, view: &Relation) -> ViewDetails {
        let oid_of = |target: &Target| match (self.engine.objects().by_target(target), target) {
            (Some(view), _) => Some(view.oid()),
            (None, Target::Declared(name)) => self.declared(name).map(|it| it.table.oid),
            _ => None,
        };
        let position = |name: &String| view.query.columns.iter().position(|it| it.name == *name);
        let indexes = view.notes.indexes.iter().map(|(name, index)| Index {
            name: name.clone(),
            is_unique: index.is_unique,
            columns: index.columns.iter().filter_map(position).collect(),
            directions: index.all_directions(),
        });

        ViewDetails {
            kind: view.keyword(),
            owner: view.privileges.owner().map(|it| role_of(it.principal())),
            grantees: view
                .privileges
                .grantees
                .iter()
                .map(|it| role_of(it))
                .collect(),
            inputs: view.inputs().filter_map(|it| oid_of(&it.target)).collect(),
            indexes: indexes.collect(),
            comments: view.notes.column_comments.clone(),
            rules: view
                .stored()
                .map_or(Vec::new(), |it| it.versions.current().rules().columns),
        }
    }
}

/// A scan whose errors quote no record, because a granted view may hide that one.
pub(super) struct ConcealedScan(pub RecordScan);

impl Scan for ConcealedScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        const DATA_CLASS: &str = "22";
        self.0.next(row).map_err(|error| {
            if !error.code().0.starts_with(DATA_CLASS) {
                return error;
            }
            Error::new(SqlState::DATA_EXCEPTION, "a record cannot be read")
                .with_hint("This session has read a granted view. Its owner sees the reason.")
        })
    }
}
