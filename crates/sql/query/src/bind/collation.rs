//! Orders the enums of other databases, and reports what those databases compare differently.
//!
//! Such values are text, and only the binder knows where they came from. Wherever the order of an
//! enum counts, it compares *ranked labels*, which begin with a character for their position:
//!
//! ```text
//! p >= 'high'   becomes   ranked(p) >= ranked('high')
//! max(p)        becomes   substr(max(ranked(p)), 2)
//! ```
//!
//! So plans have only ordinary functions. A label that is newer than the plan comes last.
use super::{Binder, intern, scope::Attribute};
use crate::{
    Collation, Result, Table, Type, Value,
    error::error,
    functions::{self, Function, Pattern},
    plan::{CollationId, Expr, Op},
};

/// Gives what `greatest`, `least`, `max` or `min` has returned its label back.
#[derive(Clone, Copy)]
pub(super) struct Ranking(Option<CollationId>);

impl Binder<'_> {
    pub(super) fn add_collations(
        &mut self,
        table: &Table,
        columns: &mut [Attribute],
    ) -> Result<()> {
        let known = &mut self.program.collations.columns;
        for (attribute, collation) in columns.iter_mut().zip(self.catalog.collations(table)?) {
            if let Some(collation) = collation {
                attribute.collation = CollationId::try_from(known.len()).ok();
                known.push((attribute.column.name.clone(), collation));
            }
        }
        Ok(())
    }

    pub(super) fn collation(&self, id: Option<CollationId>) -> Option<&Collation> {
        Some(&self.program.collations.columns.get(usize::from(id?))?.1)
    }

    /// Returns that of a result which is one of these values. An enum among other texts is text.
    pub(super) fn common_collation<'e>(
        &self,
        values: impl IntoIterator<Item = &'e Expr> + Clone,
    ) -> Option<CollationId> {
        let id = values.clone().into_iter().find_map(|it| it.collation);
        let collation = self.collation(id)?;
        let Some(labels) = collation.labels() else {
            return id;
        };

        let is_label = |value: &Expr| match &value.op {
            Op::Constant(text @ Value::Text(_)) => labels.iter().any(|it| it == text.as_str()),
            Op::Constant(Value::Null) | Op::Parameter(_) => true,
            _ => self.collation(value.collation) == Some(collation),
        };
        id.filter(|_| values.into_iter().all(is_label))
    }

    /// Returns that of a call's result.
    pub(super) fn result_collation(&self, function: &Function, call: &Expr) -> Option<CollationId> {
        let id = call.operands.iter().find_map(|it| it.collation);
        let collation = self.collation(id)?;

        let is_generic = |pattern| matches!(pattern, Pattern::Element | Pattern::Array);
        if is_generic(function.results[0].1) {
            let generic = (0..call.operands.len()).filter(|at| is_generic(function.parameter(*at)));
            return self.common_collation(generic.map(|at| &call.operands[at]));
        }

        // Changing the case is how a query asks to ignore it.
        let is_kept = call.kind.is_string()
            && collation.labels().is_none()
            && !matches!(function.name.as_str(), "lower" | "upper");
        id.filter(|_| is_kept)
    }

    /// Returns what a sort compares for a key.
    pub(super) fn sort_key(&mut self, mut key: Expr) -> Result<Expr> {
        match self
            .collation(key.collation)
            .and_then(Collation::labels)
            .cloned()
        {
            Some(labels) if key.kind == Type::Text => self.rank(&mut key, &labels)?,
            _ => self.check_order(key.collation)?,
        }
        Ok(key)
    }

    /// Prepares values of one type for `<` and its relatives. Returns whether it has ranked them.
    pub(super) fn order_operands(&mut self, values: &mut [&mut Expr]) -> Result<Option<Ranking>> {
        let id = self.common_collation(values.iter().map(|it| &**it));
        if let Some(Collation::Enum(labels)) = self.collation(id).cloned()
            && values.iter().all(|it| it.kind == Type::Text)
        {
            for value in values {
                self.rank(value, &labels)?;
            }
            return Ok(Some(Ranking(id)));
        }

        for value in values {
            if !matches!(
                self.collation(value.collation),
                Some(Collation::MysqlEnum(_))
            ) {
                self.check_order(value.collation)?;
            }
        }
        Ok(None)
    }

    pub(super) fn without_rank(&mut self, value: Expr, ranking: Option<Ranking>) -> Result<Expr> {
        let Some(Ranking(collation)) = ranking else {
            return Ok(value);
        };
        let after_rank = Expr::constant(Value::Int(2), Type::Int4);
        Ok(self
            .built_in("substr", vec![value, after_rank])?
            .with_collation(collation))
    }

    /// Refuses to test a `citext` for equality, because that type exists to ignore the case. Any other
    /// values that the database may find equal get a warning, because MySQL has few others.
    pub(super) fn check_equality<'e>(
        &self,
        values: impl IntoIterator<Item = &'e Expr>,
    ) -> Result<()> {
        for id in values.into_iter().map(|it| it.collation) {
            if matches!(self.collation(id), Some(Collation::OtherEquality(_))) {
                self.refuse_citext(id)?;
                self.warn_of_comparison(id);
            }
        }
        Ok(())
    }

    /// Refuses to order a `citext` or a `money`, and warns of any other order that the database has.
    pub(super) fn check_order(&self, id: Option<CollationId>) -> Result<()> {
        self.refuse_citext(id)?;
        self.refuse_money(id)?;
        self.warn_of_comparison(id);
        Ok(())
    }

    fn refuse_citext(&self, id: Option<CollationId>) -> Result<()> {
        let Some(column) = self.newly_compared_column(id, "citext") else {
            return Ok(());
        };
        let error = error!(
            FEATURE_NOT_SUPPORTED,
            "the database ignores the case of the citext \"{column}\", but this query would \
             compare its bytes"
        );
        Err(error
            .with_hint("Ignore the case with lower(), or accept the bytes with a cast to text."))
    }

    /// Its text is like `$1,000.00`, which comes before `$9.00`, and differs from `1000`.
    pub(super) fn refuse_money(&self, id: Option<CollationId>) -> Result<()> {
        let Some(column) = self.newly_compared_column(id, "money") else {
            return Ok(());
        };
        let error = error!(
            FEATURE_NOT_SUPPORTED,
            "the database compares the money \"{column}\" as a number, but this query would \
             compare its text"
        );
        Err(error.with_hint(
            "Convert it, as in translate(price, '$,', '')::numeric, or accept the bytes with a \
             cast to text.",
        ))
    }

    /// Returns the name of a column of this type, unless a stored view compares it. That goes on as
    /// it was accepted.
    fn newly_compared_column(&self, id: Option<CollationId>, type_name: &str) -> Option<&str> {
        let (column, collation) = self.program.collations.columns.get(usize::from(id?))?;
        let has_type = matches!(collation, Collation::OtherEquality(name) if name == type_name);
        (has_type && self.view_inputs.is_none()).then_some(column.as_str())
    }

    fn warn_of_comparison(&self, id: Option<CollationId>) {
        let collations = &self.program.collations;
        let found = id.and_then(|it| collations.columns.get(usize::from(it)));
        let Some((column, collation)) = found.filter(|_| !collations.is_quiet) else {
            return;
        };

        let rule = match collation {
            Collation::Enum(_) | Collation::MysqlEnum(_) => "an enum",
            Collation::OtherOrder(name) | Collation::OtherEquality(name) => name,
        };
        self.catalog.warn(&format!(
            "the result may differ from the database's, which compares \"{column}\" as {rule}, \
             while this query compares its bytes; say what you mean with lower() or a cast, such \
             as ::text"
        ));
    }

    fn rank(&mut self, value: &mut Expr, labels: &[String]) -> Result<()> {
        intern(&mut self.program.collations.enum_orders, labels.to_vec());
        let list = Value::array(labels.iter().map(|it| Value::text(it)).collect());
        self.count_literal(&list)?;

        let label = value
            .replace(Op::Constant(Value::Null))
            .with_collation(None);
        *value = self.with_subject(label, &mut |binder, label| {
            let list = Expr::constant(list.clone(), Type::Array(&Type::Text));
            let position = binder.built_in("array_position", vec![list, label.clone()])?;
            let known = binder.built_in("chr", vec![position])?;
            let last = Expr::constant(Value::text(&char::MAX.to_string()), Type::Text);

            let rank = Expr::new(Op::Coalesce, vec![known, last], Type::Text);
            binder.built_in("||", vec![rank, label.clone()])
        })?;
        Ok(())
    }

    fn built_in(&mut self, name: &str, arguments: Vec<Expr>) -> Result<Expr> {
        self.resolve(name, functions::overloads(name), arguments)
    }
}
