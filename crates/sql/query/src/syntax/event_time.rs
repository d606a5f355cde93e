//! Parses `TUMBLE`, `HOP`, `ASOF JOIN`, lookups and `EMIT ON WINDOW CLOSE`, as RisingWave spells them.
//!
//! PostgreSQL has none of these, so their words are not reserved, and still work as names.
//! A text that is valid with such a name keeps that meaning.
use super::{
    TokenKind,
    definition::CreateView,
    parser::Parser,
    tree::{Form, JoinKind, Query, Source, TimeWindows},
};
use crate::{Catalog, Result, error::error};

const WINDOWS: [&str; 2] = ["tumble", "hop"];

const AS_OF_JOINS: &[(&str, JoinKind)] = &[
    ("asof join", JoinKind::Inner),
    ("asof inner join", JoinKind::Inner),
    ("asof left join", JoinKind::Left),
    ("asof left outer join", JoinKind::Left),
];

/// Outside of parentheses, these end the condition of a join.
const AFTER_CONDITION: &str = ") , ; on join where group having window order limit offset fetch \
    union intersect except returning";

impl CreateView {
    /// Whether its query has any of this syntax, which release 0.2.0 lacks.
    pub fn has_time_clauses(&self) -> bool {
        let Ok(mut parser) = Parser::new(&self.query) else {
            return false;
        };

        parser.whole_query().is_ok() && parser.has_time_clauses
    }
}

impl<'a> Parser<'a> {
    /// Returns a parser that knows the users' functions which have the names of windows.
    pub(super) fn for_query(text: &'a str, catalog: &dyn Catalog) -> Result<Self> {
        let functions = catalog.streaming_functions();
        let is_taken = |name: &&str| functions.get(&name.to_ascii_uppercase()).is_some();

        let mut parser = Self::new(text)?;
        parser.user_functions = WINDOWS.into_iter().filter(is_taken).collect();
        Ok(parser)
    }

    /// Reads the query of a statement or of a view.
    pub(super) fn whole_query(&mut self) -> Result<Query> {
        let mut query = self.query()?;
        query.emits_on_close = self.eat("emit on window close");
        self.has_time_clauses |= query.emits_on_close;
        Ok(query)
    }

    /// Whether the next word begins one of these clauses, because it cannot be an item's alias.
    pub(super) fn is_at_time_clause(&self, item: &Source) -> bool {
        if !self.is_at_ambiguous_as_of() {
            return (self.peek(0), self.peek(1), self.peek(2)) == ("emit", "on", "window");
        }

        match item {
            Source::Windows(_) => true,
            Source::Table(path) => path.last().is_some_and(|name| self.join_needs_name(name)),
            _ => false,
        }
    }

    /// Whether `asof` and a join come next, and no column shows that the word is an alias.
    pub(super) fn is_at_ambiguous_as_of(&self) -> bool {
        self.peek(0) == "asof"
            && matches!(self.peek(1), "join" | "inner" | "left" | "right" | "full")
            && !self.has_qualifier("asof")
    }

    /// Whether the next join reads `table.column`, which an alias for that table would hide.
    fn join_needs_name(&self, table: &str) -> bool {
        let mut is_in_condition = false;
        let mut depth = 0_usize;
        for ahead in (1..usize::MAX).take_while(|it| self.kind(*it).is_some()) {
            // After a dot, even a reserved word is a column.
            if matches!(self.peek(ahead - 1), "." | "::") {
                continue;
            }

            match (self.peek(ahead), depth, is_in_condition) {
                ("(" | "[", ..) => depth += 1,
                (")" | "]", 1.., _) => depth -= 1,
                ("on", 0, false) => is_in_condition = true,
                // In a subquery, the name can be that of a schema.
                ("using", 0, false) | ("select" | "table", _, true) => return false,
                (word, 0, true) if AFTER_CONDITION.split(' ').any(|it| it == word) => return false,
                (word, _, true)
                    if word == table
                        && self.peek(ahead + 1) == "."
                        && !matches!(self.peek(ahead + 3), "." | "(") =>
                {
                    return self.count_possible_items(table) == 1;
                }
                _ => {}
            }
        }
        false
    }

    pub(super) fn as_of_join(&mut self) -> Option<JoinKind> {
        let kind = self.choose(AS_OF_JOINS);
        self.has_time_clauses |= kind.is_some();
        kind
    }

    pub(super) fn is_at_time_windows(&self) -> bool {
        if !WINDOWS.contains(&self.peek(0)) || self.peek(1) != "(" {
            return false;
        }

        // No function of ksqlDB's dialect takes an interval.
        let is_interval = |ahead| {
            (self.peek(ahead), self.peek(ahead + 1), self.kind(ahead + 2))
                == (",", "interval", Some(TokenKind::String))
        };
        !self.user_functions.contains(&self.peek(0))
            || (1..self.closing_parenthesis(1)).any(is_interval)
    }

    /// Reads `TUMBLE(rows, column, size [, offset])` or `HOP(rows, column, slide, size [, offset])`.
    pub(super) fn time_windows(&mut self) -> Result<Source> {
        self.has_time_clauses = true;
        let has_slide = self.advance() == "hop";
        self.window_arguments(has_slide)
            .map_err(|error| match error.hint() {
                Some(_) => error,
                None if has_slide => error.with_hint("Write HOP(relation, column, slide, size)."),
                None => error.with_hint("Write TUMBLE(relation, column, size)."),
            })
    }

    fn window_arguments(&mut self, has_slide: bool) -> Result<Source> {
        self.expect("(")?;
        let rows = self.nested(Self::table)?;
        self.expect(",")?;
        let at = self.at();
        let column = self.path()?;

        let next = |parser: &mut Self| {
            parser.expect(",")?;
            parser.expression()
        };
        let windows = TimeWindows {
            rows,
            time: self.node(Form::Name(column), Vec::new(), at)?,
            slide: has_slide.then(|| next(self)).transpose()?,
            size: next(self)?,
            offset: self.expression_after(",")?,
        };
        self.expect(")")?;
        Ok(Source::Windows(Box::new(windows)))
    }

    /// Reads `FOR SYSTEM_TIME AS OF PROCTIME()`, and returns whether that came next.
    pub(super) fn current_version(&mut self) -> Result<bool> {
        if !self.eat("for system_time as of") {
            return Ok(false);
        }
        if self.eat("proctime ( )") || self.eat("now ( )") {
            self.has_time_clauses = true;
            return Ok(true);
        }

        let error = error!(
            FEATURE_NOT_SUPPORTED,
            "a table keeps no earlier versions of its rows"
        );
        Err(error
            .with_hint(
                "Write AS OF PROCTIME() for the current row, or use ASOF JOIN with a source that \
                 has a row for each version.",
            )
            .at(self.at()))
    }
}
