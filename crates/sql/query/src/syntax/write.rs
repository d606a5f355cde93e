//! Parses `INSERT`, `UPDATE`, `DELETE` and `TRUNCATE`.
use super::{
    parser::Parser,
    tree::{CommonTable, FromItem, Node, Query, Select},
};
use crate::{Result, error::fail};

/// A statement that writes one table.
pub(crate) struct Write {
    pub with: Vec<CommonTable>,
    pub target: Target,
    pub action: Action,
    /// Only its select list is set.
    pub returning: Option<Select>,
}

pub(crate) struct Target {
    pub path: Vec<String>,
    pub alias: Option<String>,
    pub at: usize,
}

pub(crate) enum Action {
    Insert(Box<Insert>),
    Update(Vec<Assignment>, Selection),
    Delete(Selection),
    Truncate { restarts_identity: bool },
}

/// What chooses the rows of `UPDATE` and `DELETE`.
pub(crate) struct Selection {
    pub from: Vec<FromItem>,
    pub filter: Option<Node>,
}

pub(crate) struct Insert {
    pub columns: Option<Vec<ColumnName>>,
    /// Whether it has `OVERRIDING SYSTEM VALUE`.
    pub overrides_identity: bool,
    pub rows: InsertedRows,
    pub conflict: Option<OnConflict>,
}

pub(crate) enum InsertedRows {
    /// `None` is `DEFAULT`.
    Values(Vec<Vec<Option<Node>>>),
    Query(Query),
}

pub(crate) struct OnConflict {
    pub arbiter: Arbiter,
    /// Empty for `DO NOTHING`.
    pub assignments: Vec<Assignment>,
    pub filter: Option<Node>,
}

/// The constraint whose violation is a conflict.
pub(crate) enum Arbiter {
    Any,
    Columns(Vec<ColumnName>),
    Constraint(String),
}

pub(crate) struct ColumnName {
    pub name: String,
    pub at: usize,
}

pub(crate) struct Assignment {
    pub column: ColumnName,
    /// `None` is `DEFAULT`.
    pub value: Option<Node>,
}

/// Returns one write for each table. Only `TRUNCATE` can have several.
pub(crate) fn parse(text: &str) -> Result<Vec<Write>> {
    let mut parser = Parser::new(text)?;
    let writes = if parser.eat("truncate") {
        parser.truncate()?
    } else {
        vec![parser.write()?]
    };

    while parser.eat(";") {}
    parser.expect_end()?;
    Ok(writes)
}

/// Parses a default or a check.
pub(crate) fn parse_expression(text: &str) -> Result<Node> {
    let mut parser = Parser::new(text)?;
    let node = parser.expression()?;
    parser.expect_end()?;
    Ok(node)
}

impl Parser<'_> {
    fn write(&mut self) -> Result<Write> {
        let (with, height) = self.common_tables()?;
        let (write, own_height) = self.measured(|parser| {
            let (target, action) = parser.action()?;
            Ok(Write {
                with,
                target,
                action,
                returning: parser.returning()?,
            })
        })?;

        self.height_above(height + own_height)?;
        Ok(write)
    }

    fn action(&mut self) -> Result<(Target, Action)> {
        if self.eat("insert into") {
            let mut target = self.written_table()?;
            target.alias = self.eat("as").then(|| self.name()).transpose()?;
            return Ok((target, Action::Insert(Box::new(self.insert()?))));
        }

        if self.eat("update") {
            let target = self.aliased_table()?;
            let assignments = self.assignments()?;
            return Ok((target, Action::Update(assignments, self.selection("from")?)));
        }

        self.expect("delete from")?;
        let target = self.aliased_table()?;
        Ok((target, Action::Delete(self.selection("using")?)))
    }

    fn truncate(&mut self) -> Result<Vec<Write>> {
        self.eat("table");
        let targets = self.list(Self::written_table)?;
        let restarts_identity = !self.eat("continue identity") && self.eat("restart identity");

        // No table has a foreign key, so the two mean the same.
        self.choose(&[("cascade", ()), ("restrict", ())]);

        let write = |target| Write {
            with: Vec::new(),
            target,
            action: Action::Truncate { restarts_identity },
            returning: None,
        };
        Ok(targets.into_iter().map(write).collect())
    }

    fn written_table(&mut self) -> Result<Target> {
        self.count_relation()?;
        self.eat("only");
        Ok(Target {
            at: self.at(),
            path: self.path()?,
            alias: None,
        })
    }

    fn aliased_table(&mut self) -> Result<Target> {
        let mut target = self.written_table()?;
        if self.eat("as") || (self.is_at_name() && self.peek(0) != "set") {
            target.alias = Some(self.name()?);
        }
        Ok(target)
    }

    fn selection(&mut self, keyword: &str) -> Result<Selection> {
        let from = if self.eat(keyword) {
            self.list(Self::joins)?
        } else {
            Vec::new()
        };
        self.refuse(&["where current of"])?;
        Ok(Selection {
            from,
            filter: self.expression_after("where")?,
        })
    }

    fn insert(&mut self) -> Result<Insert> {
        let has_columns = self.peek(0) == "("
            && !matches!(self.peek(1), "select" | "with" | "table" | "(")
            && self.peek(2) != "(";
        let columns = has_columns
            .then(|| self.list_in_parentheses(Self::written_column))
            .transpose()?;

        self.refuse(&["overriding user value"])?;
        Ok(Insert {
            columns,
            overrides_identity: self.eat("overriding system value"),
            rows: self.inserted_rows()?,
            conflict: self
                .eat("on conflict")
                .then(|| self.on_conflict())
                .transpose()?,
        })
    }

    fn inserted_rows(&mut self) -> Result<InsertedRows> {
        if self.eat("default values") {
            return Ok(InsertedRows::Values(vec![Vec::new()]));
        }

        // Only a bare list may have `DEFAULT`, and takes its types from the table.
        let start = self.position;
        if self.eat("values") {
            let rows = self.list(|parser| parser.list_in_parentheses(Self::value_or_default))?;
            if self.kind(0).is_none() || matches!(self.peek(0), ";" | "on" | "returning") {
                return Ok(InsertedRows::Values(rows));
            }
        }

        self.position = start;
        self.query().map(InsertedRows::Query)
    }

    fn on_conflict(&mut self) -> Result<OnConflict> {
        let at = self.at();
        let arbiter = if self.eat("on constraint") {
            Arbiter::Constraint(self.name()?)
        } else if self.peek(0) == "(" {
            Arbiter::Columns(self.list_in_parentheses(Self::written_column)?)
        } else {
            Arbiter::Any
        };
        self.refuse(&["where"])?;

        if self.eat("do nothing") {
            return Ok(OnConflict {
                arbiter,
                assignments: Vec::new(),
                filter: None,
            });
        }

        self.expect("do update")?;
        if matches!(arbiter, Arbiter::Any) {
            fail!(SYNTAX_ERROR @ at, "ON CONFLICT DO UPDATE needs the columns of the primary key");
        }
        Ok(OnConflict {
            arbiter,
            assignments: self.assignments()?,
            filter: self.expression_after("where")?,
        })
    }

    fn assignments(&mut self) -> Result<Vec<Assignment>> {
        self.expect("set")?;
        Ok(self.list(Self::assignment)?.into_iter().flatten().collect())
    }

    /// Reads `column = value` or `(columns) = (values)`.
    fn assignment(&mut self) -> Result<Vec<Assignment>> {
        if self.peek(0) != "(" {
            let column = self.written_column()?;
            self.expect("=")?;
            return Ok(vec![Assignment {
                column,
                value: self.value_or_default()?,
            }]);
        }

        let at = self.at();
        let columns = self.list_in_parentheses(Self::written_column)?;
        self.expect("=")?;
        self.eat("row");
        if self.peek(1) == "select" {
            fail!(FEATURE_NOT_SUPPORTED @ at, "a subquery cannot set several columns; use UPDATE ... FROM");
        }

        let values = self.list_in_parentheses(Self::value_or_default)?;
        if values.len() != columns.len() {
            fail!(SYNTAX_ERROR @ at, "number of columns does not match number of values");
        }
        Ok(columns
            .into_iter()
            .zip(values)
            .map(|(column, value)| Assignment { column, value })
            .collect())
    }

    fn written_column(&mut self) -> Result<ColumnName> {
        let at = self.at();
        let name = self.name()?;
        if matches!(self.peek(0), "[" | ".") {
            fail!(FEATURE_NOT_SUPPORTED @ at, "only a whole column can be written, by its bare name");
        }
        Ok(ColumnName { name, at })
    }

    fn value_or_default(&mut self) -> Result<Option<Node>> {
        (!self.eat("default"))
            .then(|| self.expression())
            .transpose()
    }

    fn returning(&mut self) -> Result<Option<Select>> {
        if !self.eat("returning") {
            return Ok(None);
        }
        Ok(Some(Select {
            targets: self.list(Self::target)?,
            ..Select::default()
        }))
    }
}
