//! The parts of an expression.
use super::{Location, SqlType, TimeUnit, format};
use std::fmt;

/// The syntax tree of an expression.
#[derive(Clone, Debug, PartialEq)]
pub enum Expression {
    /// The literal NULL.
    Null,
    /// TRUE or FALSE.
    Boolean(bool),
    /// An integer literal that fits 32 bits.
    Integer(i32),
    /// A larger integer literal.
    Bigint(i64),
    /// A number with an exponent.
    Double(f64),
    /// Digits with a point, as they were written.
    Decimal(String),
    /// A string literal, without its quotes.
    String(String),
    /// `name` or `source.name`
    Column {
        /// The name or alias that qualifies the column.
        source: Option<String>,
        /// The name of the column.
        name: String,
        /// The position in the text, for error messages.
        at: Location,
    },
    /// A parameter of the lambda around it.
    Parameter(String),
    /// A unit as an argument, as in `TIMESTAMPADD(DAYS, 1, T)`.
    Unit(TimeUnit),
    /// `base->name`
    Field {
        /// The expression before the operator.
        base: Box<Expression>,
        /// The name of the struct's field.
        name: String,
        /// The position in the text, for error messages.
        at: Location,
    },
    /// `base[index]`
    Subscript {
        /// The expression before the operator.
        base: Box<Expression>,
        /// An array index from 1, or a map key.
        index: Box<Expression>,
        /// The position in the text, for error messages.
        at: Location,
    },
    /// `ARRAY[element, ...]`
    Array(Vec<Expression>),
    /// `MAP(key := value, ...)`
    Map(Vec<(Expression, Expression)>),
    /// `STRUCT(name := value, ...)`
    Struct(Vec<(String, Expression)>),
    /// A function call.
    Call(Call),
    /// `(parameters) => body`
    Lambda {
        /// The names of the parameters.
        parameters: Vec<String>,
        /// Computes the result.
        body: Box<Expression>,
    },
    /// `-value` or `+value`
    Sign {
        /// True for a minus sign.
        negative: bool,
        /// The operand.
        value: Box<Expression>,
    },
    /// `left + right`, or another arithmetic operation.
    Arithmetic {
        /// The operator between the operands.
        operator: Arithmetic,
        /// The left operand.
        left: Box<Expression>,
        /// The right operand.
        right: Box<Expression>,
        /// The position in the text, for error messages.
        at: Location,
    },
    /// `left AND right` or `left OR right`
    Logical {
        /// True for OR.
        or: bool,
        /// The left operand.
        left: Box<Expression>,
        /// The right operand.
        right: Box<Expression>,
        /// The position in the text, for error messages.
        at: Location,
    },
    /// `left = right`, or another comparison.
    Comparison {
        /// The operator between the operands.
        operator: Comparison,
        /// The left operand.
        left: Box<Expression>,
        /// The right operand.
        right: Box<Expression>,
        /// The position in the text, for error messages.
        at: Location,
    },
    /// `NOT value`
    Not(Box<Expression>),
    /// `value IS NULL` or `value IS NOT NULL`
    IsNull {
        /// The operand.
        value: Box<Expression>,
        /// True for IS NOT NULL.
        not: bool,
    },
    /// `value BETWEEN from AND to`
    Between {
        /// The operand.
        value: Box<Expression>,
        /// The lower bound, inclusive.
        from: Box<Expression>,
        /// The upper bound, inclusive.
        to: Box<Expression>,
    },
    /// `value IN (list)`
    In {
        /// The operand.
        value: Box<Expression>,
        /// The values to compare with.
        list: Vec<Expression>,
    },
    /// `value LIKE pattern`
    Like {
        /// The operand.
        value: Box<Expression>,
        /// The pattern, in which `%` matches any text and `_` one character.
        pattern: Box<Expression>,
        /// The character of the ESCAPE clause.
        escape: Option<char>,
    },
    /// `CAST(value AS type)`
    Cast {
        /// The operand.
        value: Box<Expression>,
        /// The target type.
        kind: SqlType,
    },
    /// `CASE ... END`
    Case {
        /// The value that each WHEN is compared with, in a simple CASE.
        operand: Option<Box<Expression>>,
        /// The WHEN clauses, in order.
        branches: Vec<Branch>,
        /// The ELSE clause.
        otherwise: Option<Box<Expression>>,
    },
}

/// A function call.
#[derive(Clone, Debug, PartialEq)]
pub struct Call {
    /// In upper case unless it was quoted.
    pub name: String,
    /// The arguments, in order.
    pub arguments: Vec<Expression>,
    /// The position in the text, for error messages.
    pub at: Location,
}

/// `WHEN condition THEN result`
#[derive(Clone, Debug, PartialEq)]
pub struct Branch {
    /// The expression after WHEN.
    pub condition: Expression,
    /// The expression after THEN.
    pub result: Expression,
}

/// An arithmetic operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Arithmetic {
    /// `+`, which also concatenates strings.
    Add,
    /// `-`
    Subtract,
    /// `*`
    Multiply,
    /// `/`
    Divide,
    /// `%`
    Modulus,
}

impl Arithmetic {
    /// Returns the operator as statements write it.
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Modulus => "%",
        }
    }
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Comparison {
    /// `=`
    Equal,
    /// `<>` or `!=`
    NotEqual,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
    /// Like `NotEqual`, but NULL equals NULL.
    DistinctFrom,
}

impl Comparison {
    /// Returns the operator as statements write it.
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::DistinctFrom => "IS DISTINCT FROM",
        }
    }
}

/// Visits the direct parts of an expression in the order of the text, by shared or by mutable
/// reference.
macro_rules! visit_children {
    ($expression:expr, $visit:ident, $iter:ident $(, $mut:tt)?) => {
        match $expression {
            Expression::Null
            | Expression::Boolean(_)
            | Expression::Integer(_)
            | Expression::Bigint(_)
            | Expression::Double(_) => {}
            Expression::Decimal(_)
            | Expression::String(_)
            | Expression::Column { .. }
            | Expression::Parameter(_)
            | Expression::Unit(_) => {}
            Expression::Field { base: value, .. }
            | Expression::Lambda { body: value, .. }
            | Expression::Sign { value, .. }
            | Expression::Not(value)
            | Expression::IsNull { value, .. }
            | Expression::Cast { value, .. } => $visit(value),
            Expression::Subscript {
                base: left,
                index: right,
                ..
            }
            | Expression::Arithmetic { left, right, .. }
            | Expression::Logical { left, right, .. }
            | Expression::Comparison { left, right, .. }
            | Expression::Like {
                value: left,
                pattern: right,
                ..
            } => {
                $visit(left);
                $visit(right);
            }
            Expression::Array(items) => items.$iter().for_each($visit),
            Expression::Map(entries) => entries.$iter().for_each(|(key, value)| {
                $visit(key);
                $visit(value);
            }),
            Expression::Struct(fields) => fields.$iter().for_each(|(_, value)| $visit(value)),
            Expression::Call(call) => call.arguments.$iter().for_each($visit),
            Expression::Between { value, from, to } => {
                $visit(value);
                $visit(from);
                $visit(to);
            }
            Expression::In { value, list } => {
                $visit(value);
                list.$iter().for_each($visit);
            }
            Expression::Case {
                operand,
                branches,
                otherwise,
            } => {
                operand.$iter().for_each(|operand| $visit(operand));
                for branch in branches {
                    $visit(&$($mut)? branch.condition);
                    $visit(&$($mut)? branch.result);
                }
                otherwise.$iter().for_each(|otherwise| $visit(otherwise));
            }
        }
    };
}

impl Expression {
    /// A column without its source.
    pub fn column(name: impl Into<String>) -> Self {
        Self::Column {
            source: None,
            name: name.into(),
            at: Location::default(),
        }
    }

    /// Calls `visit` for this expression and everything in it, outermost first.
    pub fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Expression)) {
        visit(self);
        self.children(&mut |child| child.walk(visit));
    }

    /// Whether this expression or a part of it satisfies a condition.
    pub fn any(&self, condition: &dyn Fn(&Expression) -> bool) -> bool {
        let mut found = condition(self);
        self.children(&mut |child| found = found || child.any(condition));
        found
    }

    /// Whether this expression reads a column.
    pub fn has_column(&self) -> bool {
        self.any(&|part| matches!(part, Self::Column { .. }))
    }

    /// Returns this expression and everything in it, outermost first.
    pub fn parts(&self) -> std::vec::IntoIter<&Expression> {
        let mut parts = Vec::new();
        self.walk(&mut |part| parts.push(part));
        parts.into_iter()
    }

    /// Returns the name of each column that this expression reads, as often as it occurs.
    pub fn column_names(&self) -> impl Iterator<Item = &str> {
        self.parts().filter_map(|part| {
            if let Self::Column { name, .. } = part {
                Some(&**name)
            } else {
                None
            }
        })
    }

    /// Returns the calls of functions in this expression, outermost first.
    pub(crate) fn calls(&self) -> impl Iterator<Item = &Call> {
        self.parts().filter_map(|part| {
            if let Self::Call(call) = part {
                Some(call)
            } else {
                None
            }
        })
    }

    /// Calls `visit` for each direct part, in the order of the text.
    pub fn children<'a>(&'a self, visit: &mut dyn FnMut(&'a Expression)) {
        visit_children!(self, visit, iter);
    }

    /// Replaces parts from the outside inwards: where `replace` returns an expression, it takes the
    /// part's place.
    #[must_use]
    pub fn rewrite(
        &self,
        replace: &mut dyn FnMut(&Expression) -> Option<Expression>,
    ) -> Expression {
        let mut copy = self.clone();
        copy.replace_parts(replace);
        copy
    }

    /// As [`rewrite`](Self::rewrite), and returns the first error of `replace`.
    pub(crate) fn try_rewrite<E>(
        &self,
        replace: &mut dyn FnMut(&Expression) -> Result<Option<Expression>, E>,
    ) -> Result<Expression, E> {
        let mut first_error = None;
        let rewritten = self.rewrite(&mut |part| {
            replace(part).unwrap_or_else(|error| {
                first_error.get_or_insert(error);
                Some(Self::Null)
            })
        });
        first_error.map_or(Ok(rewritten), Err)
    }

    fn replace_parts(&mut self, replace: &mut dyn FnMut(&Expression) -> Option<Expression>) {
        match replace(self) {
            Some(replacement) => *self = replacement,
            None => self.children_mut(&mut |child| child.replace_parts(replace)),
        }
    }

    fn children_mut(&mut self, visit: &mut dyn FnMut(&mut Expression)) {
        visit_children!(self, visit, iter_mut, mut);
    }
}

impl fmt::Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        format::expression(&mut text, self);
        f.write_str(&text)
    }
}
