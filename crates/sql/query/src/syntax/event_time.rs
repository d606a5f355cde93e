//! Parses `TUMBLE`, `HOP`, `ASOF JOIN`, lookups and `EMIT ON WINDOW CLOSE`, as RisingWave spells them.
//!
//! PostgreSQL has none of these, so their words are not reserved, and still work as names.
use super::{
    definition::CreateView,
    parser::Parser,
    tree::{Form, JoinKind, Query, Source, TimeWindows},
};
use crate::{Result, error::error};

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

        while parser.kind(0).is_some() {
            if parser.is_at_time_clause()
                || parser.is_at_time_windows()
                || parser.eat("for system_time")
            {
                return true;
            }
            parser.position += 1;
        }
        false
    }
}

impl Parser<'_> {
    /// Reads the query of a statement or of a view.
    pub(super) fn whole_query(&mut self) -> Result<Query> {
        let mut query = self.query()?;
        query.emits_on_close = self.eat("emit on window close");
        Ok(query)
    }

    /// Whether the next word begins one of these clauses, and so is no alias.
    pub(super) fn is_at_time_clause(&self) -> bool {
        match (self.peek(0), self.peek(1), self.peek(2)) {
            ("emit", "on", "window") => true,
            ("asof", "join" | "inner" | "left" | "right" | "full", _) => {
                self.next_join_has_inequality() && !self.has_qualifier("asof")
            }
            _ => false,
        }
    }

    /// Without one it cannot be an `ASOF JOIN`, so that word is an alias, as in PostgreSQL.
    fn next_join_has_inequality(&self) -> bool {
        let mut is_in_condition = false;
        let mut depth = 0_usize;
        for ahead in (0..usize::MAX).take_while(|it| self.kind(*it).is_some()) {
            // After a dot, even a reserved word is a column.
            if ahead > 0 && self.peek(ahead - 1) == "." {
                continue;
            }

            match (self.peek(ahead), depth, is_in_condition) {
                ("(" | "[", ..) => depth += 1,
                (")" | "]", 1.., _) => depth -= 1,
                ("on", 0, false) => is_in_condition = true,
                ("using", 0, false) => return false,
                ("<" | "<=" | ">" | ">=", _, true) => return true,
                (word, 0, true) if AFTER_CONDITION.split(' ').any(|it| it == word) => return false,
                _ => {}
            }
        }
        false
    }

    pub(super) fn as_of_join(&mut self) -> Option<JoinKind> {
        self.choose(AS_OF_JOINS)
    }

    pub(super) fn is_at_time_windows(&self) -> bool {
        matches!((self.peek(0), self.peek(1)), ("tumble" | "hop", "("))
    }

    /// Reads `TUMBLE(rows, column, size [, offset])` or `HOP(rows, column, slide, size [, offset])`.
    pub(super) fn time_windows(&mut self) -> Result<Source> {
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
