//! Writes the defaults of earlier releases into the statements that those have stored.
//!
//! A changed default must not change what a stored statement does. So each change has a mark, which
//! all later commands carry. A command without the mark gets the old value when it is read, as if
//! its author had written that. All other code knows only today's default.
use super::{
    Command,
    settings::{COLLECT_LIMITS, REOPENS_SESSIONS},
};
use crate::{
    catalog::{
        connectors::{ManagedConnector, Role},
        relation::{Relation, RelationId, ViewQuery},
        waiting_sinks::InputWait,
    },
    options::statements::{REMOVED_LATE_AFTER, REMOVED_ON_CASCADE},
};
use std::collections::BTreeMap;

const HAS_COLLECT_LIMITS: &str = "mainstem.collect.limits";
pub const CLOSES_SESSIONS: &str = "mainstem.closes.sessions";

const OLD_DEFAULTS: &[OldDefault] = &[
    OldDefault {
        mark: HAS_COLLECT_LIMITS,
        place: Place::Setting(Inheritance::None),
        names: &COLLECT_LIMITS,
        value: "1000",
        exempts_ksqldb: true,
    },
    OldDefault {
        mark: CLOSES_SESSIONS,
        place: Place::Setting(Inheritance::ByReplacement),
        names: &[REOPENS_SESSIONS],
        value: "true",
        exempts_ksqldb: false,
    },
];

/// A default that a release has changed.
struct OldDefault {
    /// The entry among the server's settings in each command that has the new default.
    mark: &'static str,
    place: Place,
    /// The settings or options that get the value.
    names: &'static [&'static str],
    value: &'static str,
    /// Whether only our own releases had it, so that the commands of ksqlDB do not get it.
    exempts_ksqldb: bool,
}

/// Where a statement has a value.
#[derive(Clone, Copy)]
pub enum Place {
    /// Among the settings of a persistent query. The value replaces a stored one, because the
    /// earlier release has ignored that setting.
    Setting(Inheritance),
    /// Among the options of each view or sink that passes this test, unless it has that option.
    Option(fn(&Relation) -> bool),
}

/// Whether a query that continues another takes over its value of a setting.
#[derive(Clone, Copy)]
pub enum Inheritance {
    None,
    /// It does, unless it has a value of its own.
    ByReplacement,
}

impl OldDefault {
    fn applies_to(&self, command: &Command) -> bool {
        let is_exempt = self.exempts_ksqldb && command.is_from_ksqldb();
        !is_exempt && !command.original_properties.contains_key(self.mark)
    }

    fn add_to_relation(&self, relation: &mut Relation) {
        if !matches!(self.place, Place::Option(is_affected) if is_affected(relation)) {
            return;
        }

        self.add_to_query(&mut relation.query);
        let generations = relation.generations_mut();
        if let Some(replacement) = generations.and_then(|it| it.replacement.as_mut()) {
            self.add_to_query(&mut replacement.query);
        }
    }

    fn add_to_query(&self, query: &mut ViewQuery) {
        for name in self.names {
            if query.option(name).is_none() {
                let option = ((*name).to_owned(), self.value.to_owned());
                query.options.push(option);
            }
        }
    }
}

/// Returns the marks of a new command.
pub(super) fn marks() -> impl Iterator<Item = &'static str> {
    OLD_DEFAULTS.iter().map(|it| it.mark)
}

/// Adds the old defaults to the settings of a command's query. `replaced` has those of the query
/// that it continues.
pub(super) fn add_to_settings(
    command: &Command,
    settings: &mut BTreeMap<String, String>,
    replaced: Option<&BTreeMap<String, String>>,
) {
    for default in OLD_DEFAULTS {
        let Place::Setting(inheritance) = default.place else {
            continue;
        };
        let inherited = replaced.filter(|_| matches!(inheritance, Inheritance::ByReplacement));

        for &name in default.names {
            if default.applies_to(command) {
                settings.insert(name.to_owned(), default.value.to_owned());
            } else if let Some(value) = inherited.and_then(|it| it.get(name)) {
                settings
                    .entry(name.to_owned())
                    .or_insert_with(|| value.clone());
            }
        }
    }
}

/// Up to release 0.5.0, only a sink with `on_cascade = 'wait'` has stored the name of its input.
pub(super) fn let_sink_wait(
    sink: &mut ManagedConnector,
    name_of: impl Fn(RelationId) -> Option<String>,
) {
    for value in ["wait", "drop"] {
        let option = format!("{REMOVED_ON_CASCADE} = '{value}'");
        for item in [format!(", {option}"), format!("{option}, ")] {
            sink.clause = sink.clause.replace(&item, "");
        }
    }

    if let Role::RelationSink { input, .. } = sink.role {
        sink.wait.get_or_insert_with(|| InputWait {
            written_name: name_of(input),
            ..InputWait::default()
        });
    }
}

/// Up to release 0.5.0, a sink has merged the schemas of its database unless it said otherwise.
/// Its stored form still means that, so its connector keeps its settings.
pub(super) fn pin_merged_schemas(sink: &mut ManagedConnector) {
    let is_affected = sink.needs_merge_option() && !sink.clause.contains("schemas = ");
    if is_affected && let Some(start) = sink.clause.strip_suffix(')') {
        sink.clause = format!("{start}, schemas = 'merge')");
    }
}

/// Up to release 0.5.0, SQLite has got decimals as text unless the statement said otherwise.
pub(super) fn pin_text_decimals(sink: &mut ManagedConnector) {
    let needs_option = sink.sink().is_some_and(|it| it.needs_exact_option());
    let is_affected = needs_option && !sink.clause.contains("decimals = ");
    if is_affected && let Some(start) = sink.clause.strip_suffix(')') {
        sink.clause = format!("{start}, decimals = 'exact')");
    }
}

/// Takes from a stored relation the options that no statement has any more.
fn drop_removed_options(relation: &mut Relation) {
    let drop_from = |query: &mut ViewQuery| {
        let options = &mut query.options;
        for removed in [REMOVED_LATE_AFTER, REMOVED_ON_CASCADE] {
            options.retain(|(name, _)| !name.eq_ignore_ascii_case(removed));
        }
    };

    drop_from(&mut relation.query);
    let generations = relation.generations_mut();
    if let Some(replacement) = generations.and_then(|it| it.replacement.as_mut()) {
        drop_from(&mut replacement.query);
    }
}

/// Adds the old defaults to the options of a relation that a command stores.
pub(super) fn add_to_options(command: &Command, relation: &mut Relation) {
    drop_removed_options(relation);
    for default in OLD_DEFAULTS.iter().filter(|it| it.applies_to(command)) {
        default.add_to_relation(relation);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        catalog::{
            objects::Privileges,
            relation::{Generations, RelationKind},
        },
        engine::{Catalog, Session},
    };

    const OLD_FORMAT: OldDefault = OldDefault {
        mark: "mainstem.keeps.formats",
        place: Place::Option(Relation::is_materialized_view),
        names: &["format"],
        value: "json",
        exempts_ksqldb: false,
    };

    fn format_after_reading(kind: RelationKind, written: Option<&str>) -> Option<String> {
        let mut relation = Relation::new(1, ("public", "v"), Privileges::default(), kind);
        let option = written.map(|value| ("format".to_owned(), value.to_owned()));
        relation.query.options.extend(option);

        OLD_FORMAT.add_to_relation(&mut relation);
        relation.query.option("format").map(str::to_owned)
    }

    #[test]
    fn an_affected_relation_gets_the_old_option_unless_it_has_one() {
        let view = || RelationKind::MaterializedView(Generations::default());

        assert_eq!(format_after_reading(view(), None).unwrap(), "json");
        assert_eq!(format_after_reading(view(), Some("avro")).unwrap(), "avro");
        assert_eq!(format_after_reading(RelationKind::View, None), None);
    }

    #[test]
    fn only_a_command_without_the_mark_gets_an_old_setting() {
        let settings_of = |command: &Command| {
            let mut settings = BTreeMap::new();
            add_to_settings(command, &mut settings, None);
            Vec::from_iter(settings)
        };

        let mut command = Catalog::default().new_command("", &Session::default());
        assert_eq!(settings_of(&command), []);

        command.original_properties.remove(CLOSES_SESSIONS);
        let reopens = (REOPENS_SESSIONS.to_owned(), "true".to_owned());
        assert_eq!(settings_of(&command), [reopens]);
    }
}
