//! Pure: finds the columns of a stream that a plan uses, so that the others need not be built.
use crate::{
    plan::{SelectExpression, SelectStep, SourceStep, Step},
    text::Expression,
};
use base::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

/// `None` stands for all columns.
type Names<'a> = Option<BTreeSet<&'a str>>;

/// Whether the rows of a source get another key, although no step of the plan says so.
type ConvertsKeys<'a> = &'a dyn Fn(&Step, &SourceStep) -> bool;

/// Returns the names of the used columns by topic. A topic is left out if its rows may be stored or
/// sent on whole.
pub(super) fn used_columns<'a>(
    plan: &'a Step,
    converts_keys: ConvertsKeys<'_>,
) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut topics = BTreeMap::new();
    visit(plan, None, converts_keys, &mut topics);
    topics
        .into_iter()
        .filter_map(|(topic, names)| Some((topic, names?)))
        .collect_map()
}

/// `used` has the columns of the step's result that later steps use.
fn visit<'a>(
    step: &'a Step,
    used: Names<'a>,
    converts_keys: ConvertsKeys<'_>,
    topics: &mut BTreeMap<&'a str, Names<'a>>,
) {
    let used = match step {
        Step::StreamSource(it) | Step::WindowedStreamSource(it) => {
            // Two sources of one topic share their rows.
            let mut used = used.filter(|_| !topics.contains_key(&*it.topic_name));
            if let Some(used) = &mut used {
                used.extend(
                    it.timestamp_column
                        .iter()
                        .map(|timestamp| &*timestamp.column),
                );
            }
            topics.insert(&it.topic_name, used);
            return;
        }
        Step::TableSource(it) | Step::TableSourceV1(it) | Step::WindowedTableSource(it) => {
            topics.insert(&it.topic_name, None);
            return;
        }
        Step::StreamSelect(it) => {
            // Any other expression may fail, which the processing log shows.
            let is_needed = |selected: &&SelectExpression| {
                !matches!(selected.expression, Expression::Column { .. })
                    || used
                        .as_ref()
                        .is_none_or(|used| used.contains(&*selected.name))
            };
            with(
                Some(BTreeSet::new()),
                it.select_expressions
                    .iter()
                    .filter(is_needed)
                    .map(|it| &it.expression),
            )
        }
        Step::StreamTableJoin(it)
            if step.union_inputs().is_none() && keeps_key(&it.left_source, converts_keys) =>
        {
            visit(&it.left_source, used, converts_keys, topics);
            return visit(&it.right_source, None, converts_keys, topics);
        }
        Step::StreamFilter(it) => with(used, [&it.filter_expression]),
        _ if step.operator().is_some_and(|(it, _)| !it.keeps_key()) => None,
        Step::StreamFlatMap(it) => with(used, &it.table_functions),
        Step::StreamSelectKey(it) | Step::StreamSelectKeyV1(it) => with(used, &it.key_expressions),
        _ => None,
    };

    for input in step.inputs() {
        visit(input, used.clone(), converts_keys, topics);
    }
}

/// Returns the columns that a projection needs of the stream-table join before it, in the order of
/// their first use. There may be a filter between them.
pub(super) fn joined_columns(select: &SelectStep) -> Option<Vec<String>> {
    let (join, condition) = match &*select.source {
        Step::StreamFilter(it) => (&*it.source, Some(&it.filter_expression)),
        source => (source, None),
    };
    if !matches!(join, Step::StreamTableJoin(_)) || join.union_inputs().is_some() {
        return None;
    }

    let expressions = select
        .select_expressions
        .iter()
        .map(|it| &it.expression)
        .chain(condition);
    let mut seen = BTreeSet::new();
    let names = expressions
        .flat_map(Expression::column_names)
        .filter(|name| seen.insert(*name));
    Some(names.map(str::to_owned).collect())
}

/// Whether a step only renames the columns of a table's source, and none of the `used` ones is a
/// part of its key.
pub(super) fn ignores_key(table: &Step, used: &[String]) -> bool {
    let Step::TableSelect(select) = table else {
        return false;
    };
    let Step::TableSource(source) = &*select.source else {
        return false;
    };

    select
        .select_expressions
        .iter()
        .all(|selected| match &selected.expression {
            Expression::Column { name, .. } => {
                !used.contains(&selected.name)
                    || source.source_schema.key().all(|key| key.name != *name)
            }
            _ => false,
        })
}

/// Whether a stream has the key of its source, so that a join does not write it to a repartition
/// topic.
fn keeps_key(step: &Step, converts_keys: ConvertsKeys<'_>) -> bool {
    match step {
        Step::StreamSelect(it) => keeps_key(&it.source, converts_keys),
        Step::StreamFilter(it) => keeps_key(&it.source, converts_keys),
        Step::StreamSource(it) => !converts_keys(step, it),
        _ => false,
    }
}

fn with<'a>(used: Names<'a>, expressions: impl IntoIterator<Item = &'a Expression>) -> Names<'a> {
    let mut used = used?;
    used.extend(expressions.into_iter().flat_map(Expression::column_names));
    Some(used)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::plan_of;

    /// Expects the value columns of `s` that are built.
    #[track_caller]
    fn check(query: &str, expected: &str) {
        let sources = "CREATE STREAM s (k INT KEY, a INT, b ARRAY<INT>, c INT, d BIGINT)
                WITH (kafka_topic='s', value_format='JSON', timestamp='d');
            CREATE TABLE t (k INT PRIMARY KEY, a INT) WITH (kafka_topic='t', value_format='JSON');";
        let plan = plan_of(&format!("{sources} {query} EMIT CHANGES;")).physical_plan;
        let used = used_columns(&plan, &|_, _| false);
        let is_used = |name: &&str| used.get("s").is_none_or(|used| used.contains(name));
        assert_eq!(
            ["A", "B", "C", "D"]
                .into_iter()
                .filter(is_used)
                .collect::<String>(),
            expected
        );
        assert!(!used.contains_key("t"));
    }

    #[test]
    fn a_lookup_builds_the_key_of_a_table_only_if_it_is_used() {
        for (columns, condition, expected) in [
            ("s.k, t.a", "", true),
            ("t.k + 1", "", false),
            ("t.a", "WHERE t.k IS NULL", false),
        ] {
            let sources = "CREATE STREAM s (k INT KEY, a INT) WITH (kafka_topic='s', value_format='JSON');
                CREATE TABLE t (k INT PRIMARY KEY, a INT) WITH (kafka_topic='t', value_format='JSON');";
            let query = format!(
                "{sources} SELECT {columns} FROM s LEFT JOIN t ON s.k = t.k {condition} EMIT \
                 CHANGES;"
            );
            let plan = plan_of(&query).physical_plan;
            let Step::StreamSelect(select) = &plan else {
                panic!("a plan ends with its projection")
            };

            let table = plan
                .steps()
                .into_iter()
                .find(|step| matches!(step, Step::TableSelect(_)))
                .unwrap();
            assert_eq!(
                ignores_key(table, &joined_columns(select).unwrap()),
                expected,
                "{query}"
            );
        }
    }

    #[test]
    fn only_columns_that_somebody_can_see_are_used() {
        check("SELECT * FROM s", "ABCD");
        check("SELECT a FROM s WHERE c > 0", "ACD");
        check("SELECT TRANSFORM(ARRAY[1], x => x + a) FROM s", "AD");
        check("SELECT EXPLODE(b) FROM s", "BD");
        check("SELECT a, COUNT(*) FROM s WHERE c > 0 GROUP BY a", "ACD");
        check(
            "SELECT s.c, t.a FROM s JOIN t ON s.k = t.k WHERE s.b[1] > 0",
            "BCD",
        );
        // Its repartition topic has all columns.
        check("SELECT s.c FROM s JOIN t ON s.a = t.k", "ABCD");
    }
}
