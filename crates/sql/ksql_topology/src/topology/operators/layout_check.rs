//! Stops an operator whose store another statement has filled, as after an edit of a headless
//! server's file.
//!
//! Stored rows have no names, so their columns would be mixed up silently.
use super::{Context, Input, Make, Outcome};
use crate::{
    plan::Operator,
    text::{Expression, Field},
    topology::{edges::Key, rows::Row},
};
use bytes::Bytes;
use streams::{EventTimeOperator, OperatorError, Record};

const KEY: &[u8] = b"#";
/// The version of the entries in the stores.
const FORMAT: &str = "format 1";

struct LayoutCheck {
    operator: Box<dyn EventTimeOperator<Key, Input, Row>>,
    layout: Bytes,
    /// Whether the store has the layout; `None` until it has been read.
    is_stored: Option<bool>,
}

/// The text of the layout is stored, and must never change.
pub(super) fn checked(
    make: Make,
    plan: &Operator,
    columns: &[Field],
    expressions: &[Expression],
) -> Make {
    let mut parts: Vec<String> = columns
        .iter()
        .map(|column| format!("{} {}", column.name, column.kind))
        .collect();
    parts.extend(plan.partition.iter().map(|column| format!("by {column}")));
    parts.extend(plan.order.iter().map(|key| {
        format!(
            "order {} {} {}",
            key.column, key.descending, key.nulls_first
        )
    }));
    parts.extend(
        expressions
            .iter()
            .map(|it| it.without_definitions().to_string()),
    );
    parts.extend(serde_json::to_string(&plan.kind));

    // Entries that were stored without a retention would never expire.
    parts.extend(plan.retention_ms.map(|_| "retention".to_owned()));
    parts.push(FORMAT.to_owned());
    let layout = Bytes::from(parts.join(", "));
    Box::new(move || {
        Box::new(LayoutCheck {
            operator: make(),
            layout: layout.clone(),
            is_stored: None,
        })
    })
}

impl LayoutCheck {
    fn check(&mut self, context: &Context<'_, '_>) -> Outcome {
        if self.is_stored.is_none() {
            let stored = context.get(KEY)?;
            if stored.as_ref().is_some_and(|stored| *stored != self.layout) {
                return Err(OperatorError::state(
                    "the state was built by another statement; restore that, or give the query a \
                     new name",
                ));
            }
            self.is_stored = Some(stored.is_some());
        }
        Ok(())
    }
}

impl EventTimeOperator<Key, Input, Row> for LayoutCheck {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        self.check(context)?;
        if self.is_stored.replace(true) == Some(false) {
            context.put(&Bytes::from_static(KEY), Some(self.layout.clone()))?;
        }
        self.operator.process(context, record)
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        self.check(context)?;
        self.operator.advance(context)
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        self.operator.flush(context)
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        functions::Functions,
        topology::{Host, plan_of, transient},
    };
    use std::{collections::BTreeMap, sync::Arc};
    use streams::{InputRecord, Part, Task, TaskOptions, TopicPartition};

    #[test]
    fn an_edited_statement_does_not_take_over_a_store() {
        let options = TaskOptions::new("app");
        for (offset, column, is_accepted) in [(0, "a", true), (1, "a", true), (2, "b", false)] {
            let plan = plan_of(&format!("CREATE STREAM s (k STRING KEY, a INT, b INT) WITH (kafka_topic='s', value_format='JSON');
                 SELECT k, {column} FROM s QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY {column}) = 1 EMIT CHANGES;"));
            let host = Host {
                now: Box::new(|| 0),
                log: Box::new(drop),
                registry: None,
            };
            let topology = transient(&plan, Functions::built_in(), Arc::new(host), drop).unwrap();
            let mut task = Task::open(&topology, Part::Whole, 0, options.clone()).unwrap();
            let record = InputRecord {
                offset,
                key: Some("k".into()),
                value: Some("{}".into()),
                ..InputRecord::default()
            };
            task.offer(&TopicPartition::new("s", 0), vec![record])
                .unwrap();

            let outcome = task.step(0, 1, &mut Vec::new());
            assert_eq!(
                format!("{outcome:?}").contains("another statement"),
                !is_accepted,
                "{outcome:?}"
            );
            if is_accepted {
                let commit = task.prepare_commit().unwrap();
                task.committed(commit, &BTreeMap::new()).unwrap();
            }
        }
    }
}
