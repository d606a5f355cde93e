//! Finds the columns and tables that names refer to.
use super::{Binder, column_of, intern, records::DISSIMILAR};
use crate::{
    Column, Error, RECORD_PART, Result, Type, Value,
    error::{error, fail},
    plan::{CollationId, Expr, Op, Plan, Slot, Step},
    syntax::tree::{Alias, Form, Node},
};

/// A column that is true unless an outer join has made it NULL. No query can name it.
pub(super) const PRESENCE: &str = "\0";

/// A column of a relation in the query.
#[derive(Clone)]
pub(super) struct Attribute {
    pub column: Column,
    pub slot: Slot,
    /// The expression that a set operation casts to the common type. It is the column with its
    /// position in the query's text, or a literal that has no type yet.
    pub target: Option<Box<Expr>>,
    pub collation: Option<CollationId>,
}

impl Attribute {
    pub(super) fn reference(&self) -> Expr {
        Expr::column(self.slot, self.column.kind)
            .with_modifier(self.column.modifier)
            .with_collation(self.collation)
    }
}

/// What a name in an expression refers to.
enum Meaning<'c> {
    Column(&'c Attribute),
    /// A column whose name differs in case.
    OtherCase(&'c Attribute),
    WholeRow,
}

/// An item of `FROM` that can qualify a name.
#[derive(Clone, Default)]
pub(super) struct RangeVariable {
    pub name: String,
    pub schema: Option<String>,
    pub columns: Vec<Attribute>,
    pub primary_key: Vec<Slot>,
    /// Whether it is a function whose rows are single values.
    pub is_scalar: bool,
}

/// The names that a `FROM` clause provides.
#[derive(Clone, Default)]
pub(super) struct Scope {
    pub variables: Vec<RangeVariable>,
    /// What names without a qualifier can refer to.
    pub columns: Vec<Attribute>,
}

impl Scope {
    /// Adds the names of another scope. Two tables may share a name only if their schemas differ.
    pub(super) fn extend(&mut self, mut other: Self) -> Result<()> {
        for new in other.variables.iter().filter(|new| !new.name.is_empty()) {
            let collides = |old: &RangeVariable| {
                old.name == new.name
                    && (old.schema == new.schema || old.schema.is_none() || new.schema.is_none())
            };
            if self.variables.iter().any(collides) {
                fail!(
                    DUPLICATE_ALIAS,
                    "table name \"{}\" specified more than once",
                    new.name
                );
            }
        }

        self.variables.append(&mut other.variables);
        self.columns.append(&mut other.columns);
        Ok(())
    }

    /// Returns the item of `FROM` and the column that a slot belongs to.
    pub(super) fn owner(&self, slot: Slot) -> Option<(&RangeVariable, &Attribute)> {
        self.variables.iter().find_map(|variable| {
            let column = variable.columns.iter().find(|column| column.slot == slot)?;
            Some((variable, column))
        })
    }

    /// Whether a slot belongs to this query, and not to an outer one.
    pub(super) fn has(&self, slot: Slot) -> bool {
        self.columns.iter().any(|column| column.slot == slot) || self.owner(slot).is_some()
    }
}

pub(super) fn find_column<'c>(
    columns: &'c [Attribute],
    name: &str,
) -> Result<Option<&'c Attribute>> {
    // A hidden column must not make the name of a visible one ambiguous.
    let named = || {
        columns
            .iter()
            .filter(|attribute| attribute.column.name == name)
    };
    let has_visible = named().any(|attribute| !attribute.column.is_hidden);
    let mut found = named().filter(|attribute| !has_visible || !attribute.column.is_hidden);
    match (found.next(), found.next()) {
        (_, Some(_)) => fail!(AMBIGUOUS_COLUMN, "column reference \"{name}\" is ambiguous"),
        (first, None) => Ok(first),
    }
}

fn find_record_part<'c>(columns: &'c [Attribute], name: &str) -> Result<Option<&'c Attribute>> {
    let found = find_column(columns, &format!("{RECORD_PART}{name}"))?;
    Ok(found.filter(|it| it.column.is_hidden))
}

fn with_case_hint(error: Error, columns: &[Attribute], name: &str) -> Error {
    let mut columns = columns.iter();
    match columns.find(|attribute| attribute.column.name.eq_ignore_ascii_case(name)) {
        Some(similar) => error.with_hint(format!(
            "Write \"{}\": a name in double quotes is case-sensitive.",
            similar.column.name
        )),
        None => error,
    }
}

/// Applies the column names of an alias such as `t(a, b)`.
pub(super) fn rename(columns: &mut [Attribute], alias: &Alias) -> Result<()> {
    let mut visible = columns
        .iter_mut()
        .filter(|attribute| !attribute.column.is_hidden);
    for name in &alias.columns {
        let Some(attribute) = visible.next() else {
            fail!(
                INVALID_COLUMN_REFERENCE @ alias.at,
                "\"{}\" has fewer than the {} columns specified",
                alias.name,
                alias.columns.len()
            )
        };
        attribute.column.name.clone_from(name);
    }
    Ok(())
}

impl<'a> Binder<'a> {
    /// Returns the scope of the innermost query.
    pub(super) fn scope(&self) -> &Scope {
        self.scopes
            .last()
            .expect("an expression is bound inside a scope")
    }

    /// Finds an item of `FROM` by its name, from the innermost query outward.
    fn variable(&self, path: &[String]) -> Result<&RangeVariable> {
        let matches = |variable: &&RangeVariable| match path {
            [.., schema, name] => {
                variable.name == *name && variable.schema.as_ref() == Some(schema)
            }
            _ => path.first() == Some(&variable.name),
        };
        let found = self
            .scopes
            .iter()
            .rev()
            .find_map(|scope| scope.variables.iter().find(matches));
        found.ok_or_else(|| {
            error!(
                UNDEFINED_TABLE,
                "missing FROM-clause entry for table \"{}\"",
                path.join(".")
            )
        })
    }

    /// Binds a name as a column, from the innermost query outward, or else as the whole row of a
    /// table.
    pub(super) fn name(&mut self, path: &[String]) -> Result<Expr> {
        match self.meaning(path)? {
            Meaning::Column(attribute) | Meaning::OtherCase(attribute) => Ok(attribute.reference()),
            Meaning::WholeRow => self.whole_row(path),
        }
    }

    /// Returns the column of a name, if only another case finds it.
    pub(super) fn respelled_column(&self, path: &[String]) -> Option<&Attribute> {
        match self.meaning(path) {
            Ok(Meaning::OtherCase(attribute)) => Some(attribute),
            _ => None,
        }
    }

    fn meaning(&self, path: &[String]) -> Result<Meaning<'_>> {
        let (name, qualifier) = path.split_last().expect("a path has a name");
        if !qualifier.is_empty() {
            return self.qualified_meaning(&self.variable(qualifier)?.columns, path, name);
        }

        for scope in self.scopes.iter().rev() {
            if let Some(attribute) = find_column(&scope.columns, name)? {
                return Ok(Meaning::Column(attribute));
            }
        }

        if let Ok(variable) = self.variable(path) {
            return Ok(if variable.is_scalar {
                Meaning::Column(&variable.columns[0])
            } else {
                Meaning::WholeRow
            });
        }

        for scope in self.scopes.iter().rev() {
            if let Some(attribute) = find_record_part(&scope.columns, name)? {
                return Ok(Meaning::Column(attribute));
            }
        }

        for scope in self.scopes.iter().rev() {
            if let Some(attribute) = self.find_other_case(&scope.columns, name)? {
                return Ok(Meaning::OtherCase(attribute));
            }
        }

        let error = error!(UNDEFINED_COLUMN, "column \"{name}\" does not exist");
        Err(with_case_hint(error, &self.scope().columns, name))
    }

    fn qualified_meaning<'c>(
        &self,
        columns: &'c [Attribute],
        path: &[String],
        name: &str,
    ) -> Result<Meaning<'c>> {
        if let Some(attribute) = find_column(columns, name)? {
            return Ok(Meaning::Column(attribute));
        }
        if let Some(attribute) = find_record_part(columns, name)? {
            return Ok(Meaning::Column(attribute));
        }
        if let Some(attribute) = self.find_other_case(columns, name)? {
            return Ok(Meaning::OtherCase(attribute));
        }

        let error = error!(UNDEFINED_COLUMN, "column {} does not exist", path.join("."));
        Err(with_case_hint(error, columns, name))
    }

    /// The row of a table as a record. It is NULL where an outer join found no row.
    pub(super) fn whole_row(&mut self, path: &[String]) -> Result<Expr> {
        let columns = &self.variable(path)?.columns;
        let presence = find_column(columns, PRESENCE)?.map(Attribute::reference);
        let fields = visible(columns, 0);
        let row = self.record(fields)?;

        // The `CASE` is there even without an outer join. Bare constructors are compared field by
        // field, where NULL is unknown, but NULL fields of whole rows are equal.
        let presence = presence.unwrap_or_else(|| Expr::constant(Value::Bool(true), Type::Bool));
        let case = row.stand_in(Op::Case);
        let null = row.stand_in(Op::Constant(Value::Null));
        Ok(Expr {
            operands: vec![presence, row, null],
            ..case
        })
    }

    /// Gives the tables on the nullable side of a join the column [`PRESENCE`].
    pub(super) fn mark_presence(&mut self, plan: Plan, scope: &mut Scope) -> Result<Plan> {
        let presence = self.new_attribute(Column {
            is_hidden: true,
            ..Column::new(PRESENCE, Type::Bool)
        })?;
        for variable in &mut scope.variables {
            if find_column(&variable.columns, PRESENCE)?.is_none() {
                variable.columns.push(presence.clone());
            }
        }

        let present = Expr::constant(Value::Bool(true), Type::Bool);
        Ok(plan
            .then(Step::Project, vec![present])
            .writing(vec![presence.slot]))
    }

    /// Returns the names and values that a node stands for, if it is a `*`.
    pub(super) fn star(&mut self, node: &'a Node) -> Result<Option<Vec<(String, Expr)>>> {
        let Form::Star(path) = &node.form else {
            return Ok(None);
        };
        Ok(Some(match node.operands.first() {
            Some(operand) => {
                let record = self.expression(operand)?;
                self.all_fields(&record)?
            }
            None if !path.is_empty() => {
                let variable = self.variable(path).map_err(|error| error.at(node.at))?;
                visible(&variable.columns, node.at)
            }
            None if self.scope().variables.is_empty() => {
                fail!(SYNTAX_ERROR @ node.at, "SELECT * with no tables specified is not valid")
            }
            None => visible(&self.scope().columns, node.at),
        }))
    }

    /// Builds a record from named values, and registers its list of fields.
    pub(super) fn record(&mut self, fields: Vec<(String, Expr)>) -> Result<Expr> {
        self.count_expressions(fields.len() + self.records.len() / 100)?;
        let modifier = if fields.iter().any(|(_, expr)| expr.modifier == DISSIMILAR) {
            DISSIMILAR
        } else {
            let columns = fields.iter().map(|(name, expr)| column_of(name, expr));
            intern(&mut self.records, columns.collect()) as i32
        };

        let (names, operands) = fields
            .into_iter()
            .map(|(name, expr)| (std::sync::Arc::from(name), expr))
            .unzip();
        Ok(Expr::new(Op::Row(names), operands, Type::Record).with_modifier(modifier))
    }

    pub(super) fn fields_of(&self, record: &Expr) -> Result<&[Column]> {
        match self.records.get(record.modifier as usize) {
            Some(fields) if record.kind == Type::Record => Ok(fields),
            _ if record.kind == Type::Jsonb => {
                fail!(
                    WRONG_OBJECT_TYPE @ record.at,
                    "a struct is jsonb here: write column ->> 'field'"
                )
            }
            _ => fail!(WRONG_OBJECT_TYPE @ record.at, "type {} has no known fields", record.kind),
        }
    }

    /// Expands `(record).*` into the name and the value of each field.
    pub(super) fn all_fields(&mut self, record: &Expr) -> Result<Vec<(String, Expr)>> {
        self.count_expressions(self.fields_of(record)?.len() * record.size())?;
        let columns = self.fields_of(record)?.iter().enumerate();
        Ok(columns
            .map(|(index, column)| (column.name.clone(), field(record.clone(), index, column)))
            .collect())
    }
}

pub(super) fn field(record: Expr, index: usize, column: &Column) -> Expr {
    Expr::new(Op::Field(index), vec![record], column.kind).with_modifier(column.modifier)
}

/// Returns the name and the value of each column that `*` includes.
pub(super) fn visible(columns: &[Attribute], at: usize) -> Vec<(String, Expr)> {
    let mut visible = Vec::new();
    for attribute in columns {
        if !attribute.column.is_hidden {
            let value = Expr {
                at,
                ..attribute.reference()
            };
            visible.push((attribute.column.name.clone(), value));
        }
    }
    visible
}
