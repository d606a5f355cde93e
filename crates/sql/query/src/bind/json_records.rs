//! Binds a function in `FROM` that has a column definition list, such as
//! `jsonb_to_recordset(items) AS item(price int)`.
use super::{Binder, Relation, column_of, placement::check_in_from, slots};
use crate::{
    Result, Type, Value,
    data::cast,
    error::fail,
    functions::json_records,
    plan::{Expr, Op, Plan, Step},
    syntax::tree::{Alias, Form, Node},
};
use std::{collections::BTreeSet, sync::Arc};

impl<'a> Binder<'a> {
    /// Returns a plan that yields each JSON object, and then converts one member for each column.
    pub(super) fn json_records(&mut self, node: &'a Node, alias: &Alias) -> Result<Relation> {
        let function = match &node.form {
            Form::Call(call) if call.is_plain() => json_records::objects(&call.name),
            _ => None,
        };
        let Some(function) = function else {
            fail!(
                FEATURE_NOT_SUPPORTED @ alias.at,
                "a column definition list is only supported for json[b]_to_record[set]"
            )
        };

        let arguments = self.expressions(&node.operands)?;
        let call = self.resolve(&function.name, std::slice::from_ref(&function), arguments)?;
        check_in_from(&call)?;

        // Each column is a call with two operands.
        self.count_expressions(3 * alias.columns.len())?;

        let slot = self.new_slot()?;
        let field = json_records::field();
        let mut names = BTreeSet::new();
        let mut columns = Vec::new();
        let mut values = Vec::new();
        for (name, &(kind, modifier)) in alias.columns.iter().zip(&alias.types) {
            if !names.insert(name) {
                fail!(
                    DUPLICATE_COLUMN,
                    "column name \"{name}\" specified more than once"
                );
            }

            // These are the categories of pseudo-types and of `unknown`.
            if matches!(kind.category(), 'P' | 'X') || !cast::exists(Type::Text, kind) {
                fail!(
                    FEATURE_NOT_SUPPORTED,
                    "column \"{name}\" cannot have the type {kind}"
                );
            }

            let operands = vec![
                call.stand_in(Op::Column(slot)),
                Expr::constant(Value::text(name), Type::Text),
            ];
            let value =
                Expr::new(Op::Call(Arc::clone(&field)), operands, kind).with_modifier(modifier);
            columns.push(column_of(name, &value));
            values.push(value);
        }

        let columns = self.new_attributes(columns)?;
        let objects = Plan::default()
            .then(Step::Expand, vec![call])
            .writing(vec![slot]);
        Ok(Relation {
            plan: objects.then(Step::Project, values).writing(slots(&columns)),
            columns,
        })
    }
}
