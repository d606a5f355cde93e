//! Pure: finds the columns of a stream that a plan uses, so that the others need not be built.
use crate::{plan::Step, text::Expression};
use std::collections::{BTreeMap, BTreeSet};

/// `None` stands for all columns.
type Names<'a> = Option<BTreeSet<&'a str>>;

/// Returns the names of the used columns by topic. A topic is left out if its rows may be stored or sent on whole.
pub(super) fn used_columns(plan: &Step) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut topics = BTreeMap::new();
    visit(plan, None, &mut topics);
    topics.into_iter().filter_map(|(topic, names)| Some((topic, names?))).collect()
}

/// `used` has the columns of the step's result that later steps use.
fn visit<'a>(step: &'a Step, used: Names<'a>, topics: &mut BTreeMap<&'a str, Names<'a>>) {
    let used = match step {
        Step::StreamSource(it) | Step::WindowedStreamSource(it) => {
            // Two sources of one topic share their rows.
            let mut used = used.filter(|_| !topics.contains_key(&*it.topic_name));
            if let Some(used) = &mut used {
                used.extend(it.timestamp_column.iter().map(|timestamp| &*timestamp.column));
            }
            topics.insert(&it.topic_name, used);
            return;
        }
        Step::TableSource(it) | Step::TableSourceV1(it) | Step::WindowedTableSource(it) => {
            topics.insert(&it.topic_name, None);
            return;
        }
        Step::StreamSelect(it) => {
            with(Some(BTreeSet::new()), it.select_expressions.iter().map(|selected| &selected.expression))
        }
        Step::StreamFilter(it) => with(used, [&it.filter_expression]),
        Step::StreamFlatMap(it) => with(used, &it.table_functions),
        Step::StreamSelectKey(it) | Step::StreamSelectKeyV1(it) => with(used, &it.key_expressions),
        _ => None,
    };
    for input in step.inputs() {
        visit(input, used.clone(), topics);
    }
}

fn with<'a>(used: Names<'a>, expressions: impl IntoIterator<Item = &'a Expression>) -> Names<'a> {
    let mut used = used?;
    for expression in expressions {
        expression.walk(&mut |part| {
            if let Expression::Column { name, .. } = part {
                used.insert(name.as_str());
            }
        });
    }
    Some(used)
}
