//! Says what another choice of a source reveals, and which views it stops.
use super::{connectors::reach, scope::Scope};
use query::{Error, Result, SqlState, quote_identifier};
use sql_catalog::catalog::{
    connectors::{ManagedConnector, Role},
    relation::Relation,
};
use sql_relations::connectors::choice_changes::{
    Exception, exposure_warning, leaves_out, names_in_sql, restricted_tables,
};
use std::collections::BTreeSet;
use table::source::choice::{Choice, TableName};

/// Returns the warnings for giving the source `old` the settings of `new`. It fails if the source
/// would then capture its own copy.
pub fn choice_warnings(
    scope: &Scope<'_>,
    old: &ManagedConnector,
    new: &ManagedConnector,
) -> Result<Vec<String>> {
    refuse_loop(scope, old, new)?;

    let earlier = &old.source().choice;
    let choice = &new.source().choice;

    let exceptions = ended_exceptions(scope, old, new);
    let mut warnings = Vec::from_iter(exposure_warning(&old.name, earlier, choice, &exceptions));

    for name in restricted_tables(choice) {
        if let Some(table) = relation_of(scope, old, name) {
            let is_lost = |it: &str| leaves_out(choice, name, it) && !leaves_out(earlier, name, it);
            warnings.extend(reader_warnings(scope, table, is_lost)?);
        }
    }
    Ok(warnings)
}

/// Returns what `EXCEPT` names in `old`, and `new` takes. An exception that `new` has under its
/// present name goes on.
pub(crate) fn ended_exceptions<'a>(
    scope: &Scope<'_>,
    old: &'a ManagedConnector,
    new: &ManagedConnector,
) -> Vec<Exception<'a>> {
    let earlier = &old.source().choice;
    let choice = &new.source().choice;

    // What was renamed has stayed out, so SQL does not have it under its new name either.
    let mut successors = Exception::only_in(choice, earlier);
    successors.retain(|it| !is_copied(scope, old, *it));
    let mut is_renamed = |exception: Exception<'_>| {
        let found = successors
            .iter()
            .position(|it| exception.may_have_become(*it))
            .filter(|_| is_gone(scope, new, choice, exception));
        found.map(|it| successors.remove(it)).is_some()
    };

    let mut ended = Exception::only_in(earlier, choice);
    ended.retain(|it| it.is_exposed_by(choice) && !is_renamed(*it));
    ended
}

/// Fails if a source is about to capture what a sink of its own schema writes.
fn refuse_loop(scope: &Scope<'_>, old: &ManagedConnector, new: &ManagedConnector) -> Result<()> {
    let is_fed = scope.objects().sinks().any(|sink| {
        matches!(&sink.role, Role::SchemaSink { input, .. } if *input == new.schema)
            && sink
                .jdbc()
                .is_some_and(|it| it.feeds(new.source()) && !it.feeds(old.source()))
    });
    if !is_fed {
        return Ok(());
    }

    let message = format!(
        "{} would capture the tables that a sink of its schema writes, without end",
        new.name
    );
    Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_hint("Drop that sink first, or leave its schema out."))
}

/// Returns a source with another choice.
pub(crate) fn with_choice(source: &ManagedConnector, choice: &Choice) -> ManagedConnector {
    let mut changed = source.source().clone();
    changed.choice.clone_from(choice);
    source.with_source(changed)
}

fn relation_of<'a>(
    scope: &'a Scope<'_>,
    source: &ManagedConnector,
    table: &TableName,
) -> Option<&'a Relation> {
    let names = names_in_sql(table, source.source().is_postgres());
    let objects = scope.objects();
    names
        .iter()
        .find_map(|name| objects.relation(&source.schema, name))
        .map(|it| &**it)
}

fn is_copied(scope: &Scope<'_>, source: &ManagedConnector, exception: Exception<'_>) -> bool {
    let stored = relation_of(scope, source, exception.table).and_then(Relation::stored);
    stored.is_some_and(|table| {
        let columns = &table.versions.current().columns;
        exception
            .column
            .is_none_or(|name| columns.iter().any(|it| it.name == name))
    })
}

/// Whether the database has nothing of that name any more. A choice is then valid only without it.
fn is_gone(
    scope: &Scope<'_>,
    source: &ManagedConnector,
    choice: &Choice,
    exception: Exception<'_>,
) -> bool {
    let client = scope.client;
    let validate = |source: &ManagedConnector| -> Result<()> {
        client
            .control
            .wait(reach(client, source)?.validate_change())?
    };

    let mut stricter = choice.clone();
    exception.add_to(&mut stricter);
    validate(&with_choice(source, &stricter)).is_err() && validate(source).is_ok()
}

/// Names each view and sink that reads a column which its table is about to lose.
fn reader_warnings(
    scope: &Scope<'_>,
    table: &Relation,
    is_lost: impl Fn(&str) -> bool,
) -> Result<Vec<String>> {
    let context = &*scope.context;
    let mut warnings = Vec::new();
    for reader in scope.objects().dependents(table.target(), |_| false) {
        let view = scope.execution.expand(&reader);
        let read =
            view.and_then(|it| query::view_reads(&it, table.oid(), context, &context.options()));
        // One that cannot be bound has stopped already.
        let Ok(read) = read else { continue };

        let mut lost = BTreeSet::new();
        for input in reader.inputs().filter(|it| it.target == table.target()) {
            let present = read.iter().map(|it| input.renamed.get(it).unwrap_or(it));
            lost.extend(
                present
                    .filter(|it| is_lost(it))
                    .map(|it| quote_identifier(it)),
            );
        }
        if lost.is_empty() {
            continue;
        }

        let name = if scope.execution.may_see(&reader)? {
            reader.full_name().to_string()
        } else {
            "a view of somebody else".to_owned()
        };
        warnings.push(format!(
            "{name} stops working, because it reads what the source leaves out of {} from now on: \
             {}; replace it or drop it, because any rows that it has stored keep these values",
            table.full_name(),
            Vec::from_iter(lost).join(", ")
        ));
    }
    Ok(warnings)
}
