//! Pure: finds the views that still run after a migration, but no longer equal their queries.

use super::{
    objects::Objects,
    relation::{Relation, RelationId, ViewQuery},
};
use query::Collation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The labels that a column of a source had when a plan took their order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct EnumOrder {
    table: RelationId,
    column: u32,
    labels: Vec<String>,
}

impl Relation {
    /// Returns those of a source's table, by the ids of its columns.
    pub(crate) fn collations(&self) -> Option<&BTreeMap<u32, Collation>> {
        Some(&self.stored()?.captured.as_ref()?.collations)
    }
}

impl Objects {
    /// Returns the columns behind a view that have one of these lists of labels.
    pub(crate) fn enum_orders(&self, view: &Relation, lists: &[Vec<String>]) -> Vec<EnumOrder> {
        let mut orders = Vec::new();
        for (table, relation) in self.with_inputs(vec![view]) {
            for (&column, collation) in relation.collations().into_iter().flatten() {
                let labels = collation.labels().filter(|it| lists.contains(it)).cloned();
                orders.extend(labels.map(|labels| EnumOrder {
                    table,
                    column,
                    labels,
                }));
            }
        }
        orders
    }

    /// Whether a query was planned with labels that its enum no longer has in that order.
    pub(crate) fn has_old_enum_order(&self, query: &ViewQuery) -> bool {
        let present = |order: &EnumOrder| {
            let table = self.relations.get(&order.table)?;
            table.collations()?.get(&order.column)?.labels()
        };
        query
            .enum_orders
            .iter()
            .any(|it| present(it) != Some(&it.labels))
    }

    /// Returns a warning for each way in which a view differs from its statement.
    pub(crate) fn drift_of(&self, view: &Relation) -> Vec<String> {
        let mut warnings = Vec::from_iter(view.loss_warning());
        if self.has_old_enum_order(&view.query) {
            warnings.push(format!(
                "{} orders the new labels of an enum last, until it is rebuilt; if this lasts, \
                 repeat its statement with OR REPLACE",
                view.full_name()
            ));
        }

        for input in view.query.inputs.iter().filter(|it| !it.renamed.is_empty()) {
            let Some(table) = self.by_target(&input.target) else {
                continue;
            };
            for (written, present) in &input.renamed {
                let is_taken = table.query.columns.iter().any(|it| it.name == *written);
                if is_taken && may_read(&view.query, written) {
                    warnings.push(format!(
                        "{} still reads the column of {} that is now \"{present}\", although \
                         another one is called \"{written}\"; to read that, repeat its statement \
                         with OR REPLACE",
                        view.full_name(),
                        table.full_name()
                    ));
                }
            }
        }
        warnings
    }
}

/// Whether a query has a column's name, or one of the ways to read columns without naming them.
fn may_read(query: &ViewQuery, column: &str) -> bool {
    let text = query.text.to_lowercase().replace("(*)", "");
    let signs = [&column.to_lowercase(), "*", "natural", "to_json", "_agg"];
    query.columns.iter().any(|it| it.name == column) || signs.iter().any(|it| text.contains(it))
}
