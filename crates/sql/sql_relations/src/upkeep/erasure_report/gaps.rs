//! Pure: names each relation and sink that can keep a value beyond the deadline for deletions.
use crate::upkeep::problems::Problem;
use sql_catalog::{
    catalog::{
        definition::{Definition, ViewSource},
        objects::Objects,
        relation::{Relation, RelationId},
    },
    engine::Engine,
};
use std::collections::BTreeMap;
use web::Operation;

/// Why the deadline does not reach something.
#[derive(Clone, Copy, PartialEq)]
enum Gap {
    Delayed,
    Events,
    ForeignTopic,
    Lookups,
    Totals,
    RemovedColumns,
    Frozen,
    MadeFromOthers,
    DeadLetters,
    Target,
    Ksql,
}

impl Gap {
    /// Returns what keeps the value, and what to do about that.
    fn wording(self) -> (&'static str, &'static str) {
        match self {
            Self::Delayed => (
                "what is stopped or far behind, or was so within the deadline",
                "let it run, and wait for another deadline",
            ),
            Self::Events => (
                "the events in topics",
                "they go when the topic's `retention.ms` and `segment.ms` have passed",
            ),
            Self::ForeignTopic => (
                "the records in compacted topics that are not SQL's",
                "give the topic a `max.compaction.lag.ms`",
            ),
            Self::Lookups => (
                "looked-up columns",
                "remove groups with `DELETE FROM view WHERE ...`, or drop it with `DELETE TOPIC`",
            ),
            Self::Totals => (
                "what was computed from events",
                "remove groups with `DELETE FROM view WHERE ...`, or drop it with `DELETE TOPIC`",
            ),
            Self::RemovedColumns => (
                "the columns that a view still stores of its earlier query",
                "drop it with `DELETE TOPIC`, and create it again",
            ),
            Self::Frozen => (
                "the rows of `CREATE TABLE ... AS`",
                "create the table again",
            ),
            Self::MadeFromOthers => (
                "what is made from the rows of uncovered views and tables",
                "it follows when those lose the value",
            ),
            Self::DeadLetters => ("dead letters", "give their topic a `retention.ms`"),
            Self::Target => (
                "the files, logs and backups of other systems",
                "a sink deletes the rows of tables and views; erase the rest there",
            ),
            Self::Ksql => (
                "the streams and tables of ksqlDB's dialect",
                "set their topics' retention or `max.compaction.lag.ms`",
            ),
        }
    }

    fn about(self, problem: Problem) -> Problem {
        let (what, next_step) = self.wording();
        Problem {
            what: what.to_owned(),
            next_step: next_step.to_owned(),
            ..problem
        }
    }
}

/// Returns one entry for each reason of each relation and sink.
pub(super) fn of(engine: &Engine, was_delayed: impl Fn(RelationId) -> bool) -> Vec<Problem> {
    let objects = engine.objects();
    let own_gaps = BTreeMap::from_iter(objects.relations.iter().map(|(id, relation)| {
        let mut gaps = gaps_of(relation);
        gaps.extend(was_delayed(*id).then_some(Gap::Delayed));
        (*id, gaps)
    }));

    let mut found = Vec::new();
    for (id, relation) in &objects.relations {
        let mut gaps = own_gaps[id].clone();
        if gaps.is_empty() && reads_uncovered_rows(objects, relation, &own_gaps) {
            gaps.push(Gap::MadeFromOthers);
        }

        let subject = Problem {
            owner: relation.privileges.owner.clone(),
            ..Problem::of(relation, String::new(), "")
        };
        found.extend(gaps.into_iter().map(|it| it.about(subject.clone())));
    }

    for sink in objects.sinks() {
        found.push(Gap::Target.about(Problem {
            subject: format!("sink `{}`", sink.full_name()),
            connector_right: Some(sink.right(Operation::Describe)),
            owner: sink.privileges.owner.clone(),
            ..Problem::default()
        }));
    }

    let declared = engine.declared_sources();
    for source in declared.filter(|it| objects.by_ksql_name(it.name).is_none()) {
        found.push(Gap::Ksql.about(Problem {
            subject: format!("`{}`", source.name),
            topic: Some(source.topic.to_owned()),
            ..Problem::default()
        }));
    }
    found
}

fn gaps_of(relation: &Relation) -> Vec<Gap> {
    let Some(view) = relation.definition() else {
        return Vec::from_iter(relation.source().and_then(|source| {
            if !source.rows.is_keyed() {
                return Some(Gap::Events);
            }
            source.webhook().is_none().then_some(Gap::ForeignTopic)
        }));
    };

    let reads_events = view.sources.iter().any(ViewSource::is_append_only);
    let gap = if view.is_frozen() {
        Some(Gap::Frozen)
    } else if view.plan.emits() {
        Some(Gap::Events)
    } else if view.plan.stores_looked_up_columns() {
        Some(Gap::Lookups)
    } else {
        reads_events.then_some(Gap::Totals)
    };

    let dead_letters = view.dead_letter_topic.as_ref().map(|_| Gap::DeadLetters);

    // Its table can drop such a column, which then stays in the view's state.
    let has_removed_columns = !view.plan.lingering_columns().is_empty();
    let removed_columns = has_removed_columns.then_some(Gap::RemovedColumns);
    gap.into_iter()
        .chain(removed_columns)
        .chain(dead_letters)
        .collect()
}

/// The rows of a source with a key follow its tombstones, whenever its topic is compacted.
fn reads_uncovered_rows(
    objects: &Objects,
    relation: &Relation,
    gaps: &BTreeMap<RelationId, Vec<Gap>>,
) -> bool {
    let keeps_rows = |gap: &Gap| {
        !matches!(
            gap,
            Gap::ForeignTopic | Gap::RemovedColumns | Gap::DeadLetters
        )
    };
    let below = objects.with_inputs(vec![relation]);
    relation.definition().is_some() && below.keys().any(|id| gaps[id].iter().any(keeps_rows))
}

/// Says what a generation keeps of the tables in which it looks rows up, and what to do about that.
pub fn stored_lookup(relation: &Relation, view: &Definition) -> Option<(String, String)> {
    if view.is_frozen() || !view.plan.stores_looked_up_columns() {
        return None;
    }

    let looked_up = view.plan.looked_up_sources().into_iter();
    let tables = Vec::from_iter(looked_up.map(|it| view.plan.sources()[it].table.name.as_str()));
    let what = format!(
        "stores columns that it has looked up in {}, which no deletion there reaches",
        tables.join(", ")
    );

    let next_step = if relation.is_materialized_view() && !view.plan.emits() {
        let way_to_forget = if view.plan.has_deletable_groups() {
            format!(
                "`DELETE FROM {} WHERE ...` removes groups",
                relation.full_name()
            )
        } else {
            "it forgets when you drop it with `DELETE TOPIC`".to_owned()
        };
        format!(
            "if they are personal, keep only the id, and join the table in a view above; {way_to_forget}"
        )
    } else {
        "if they are personal, pass on only the id, or let its events expire within the deadline"
            .to_owned()
    };
    Some((what, next_step))
}
