//! Stops an operator whose store another statement has filled, as after an edit of a headless server's file.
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

struct LayoutCheck {
    operator: Box<dyn EventTimeOperator<Key, Input, Row>>,
    layout: Bytes,
    /// Whether the store has the layout; `None` until it has been read.
    is_stored: Option<bool>,
}

/// The text of the layout is stored, and must never change.
pub(super) fn checked(make: Make, plan: &Operator, columns: &[Field], expressions: &[Expression]) -> Make {
    let mut parts: Vec<String> =
        columns.iter().map(|column| format!("{} {}", column.name, column.kind)).collect();
    parts.extend(plan.partition.iter().map(|column| format!("by {column}")));
    parts.extend(
        plan.order.iter().map(|key| format!("order {} {} {}", key.column, key.descending, key.nulls_first)),
    );
    parts.extend(expressions.iter().map(|it| it.without_definitions().to_string()));
    parts.extend(serde_json::to_string(&plan.kind));
    // Entries that were stored without a retention would never expire.
    parts.extend(plan.retention_ms.map(|_| "retention".to_owned()));
    let layout = Bytes::from(parts.join(", "));
    Box::new(move || Box::new(LayoutCheck { operator: make(), layout: layout.clone(), is_stored: None }))
}

impl LayoutCheck {
    fn check(&mut self, context: &Context<'_, '_>) -> Outcome {
        if self.is_stored.is_none() {
            let stored = context.get(KEY)?;
            if stored.as_ref().is_some_and(|stored| *stored != self.layout) {
                return Err(OperatorError::state(
                    "the state was built by another statement; restore that, or give the query a new name",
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
