//! Reads SELECT with its clauses.
use super::{
    Expression, Join, JoinKind, Location, Query, Result, SelectItem, Span, TimeUnit, Window,
    WindowShape, Within, lexer::Kind, parser::Parser,
};

impl Parser<'_> {
    /// Reads a SELECT up to its HAVING clause.
    pub(super) fn select(&mut self) -> Result<Query> {
        let at = Location(self.peek().at);
        self.need("SELECT")?;
        let select = self.separated(Self::select_item)?;
        self.need("FROM")?;

        let from = self.relation()?;
        let mut joins = Vec::new();
        loop {
            if self.peek().is(",") {
                let at = Location(self.advance().at);
                joins.push(Join {
                    kind: JoinKind::Inner,
                    right: self.relation()?,
                    within: None,
                    on: Expression::Boolean(true),
                    at,
                });
            } else if let Some(kind) = self.join_kind()? {
                joins.push(self.join(kind)?);
            } else {
                break;
            }
        }

        let window = if !self.at_named_windows() && self.take("WINDOW") {
            Some(self.window()?)
        } else {
            None
        };
        let filter = if self.take("WHERE") {
            Some(self.expression()?)
        } else {
            None
        };
        let group_by = if self.take_all(&["GROUP", "BY"]) {
            Some(self.keys()?)
        } else {
            None
        };
        let partition_by = if self.take_all(&["PARTITION", "BY"]) {
            Some(self.keys()?)
        } else {
            None
        };
        let having = if self.take("HAVING") {
            Some(self.expression()?)
        } else {
            None
        };
        let emit = None;
        let limit = None;
        self.with_window_clauses(Query {
            select,
            from,
            joins,
            window,
            filter,
            group_by,
            partition_by,
            having,
            emit,
            limit,
            at,
        })
    }

    pub(super) fn limit(&mut self) -> Result<Option<i32>> {
        if self.take("LIMIT") {
            self.integer().map(Some)
        } else {
            Ok(None)
        }
    }

    fn select_item(&mut self) -> Result<SelectItem> {
        let at = Location(self.peek().at);
        if self.take("*") {
            return Ok(SelectItem::All { source: None, at });
        }

        if Self::is_name(self.peek()) && self.peek_at(1).is(".") && self.peek_at(2).is("*") {
            let source = self.name()?;
            self.advance();
            self.advance();
            self.qualifiers.push((source.clone(), at.0));
            return Ok(SelectItem::All {
                source: Some(source),
                at,
            });
        }

        let value = self.expression()?;
        if self.peek().is("->") && self.peek_at(1).is("*") {
            self.advance();
            self.advance();
            return Ok(SelectItem::AllFields { base: value, at });
        }

        let alias = if self.take("AS") || Self::is_name(self.peek()) {
            Some(self.name()?)
        } else {
            None
        };
        Ok(SelectItem::Expression { value, alias, at })
    }

    fn join_kind(&mut self) -> Result<Option<JoinKind>> {
        let kind = if self.take("INNER") {
            JoinKind::Inner
        } else if self.take("LEFT") {
            JoinKind::Left
        } else if self.take("RIGHT") {
            JoinKind::Right
        } else if self.take("FULL") {
            JoinKind::Full
        } else {
            return Ok(self.take("JOIN").then_some(JoinKind::Inner));
        };

        if kind != JoinKind::Inner {
            self.take("OUTER");
        }
        self.need("JOIN")?;
        Ok(Some(kind))
    }

    fn join(&mut self, kind: JoinKind) -> Result<Join> {
        let mut right = self.relation()?;
        let mut time = None;
        if self.peek().is("FOR") && self.take_all(&["FOR", "SYSTEM_TIME", "AS", "OF"]) {
            time = Some(self.primary()?);
            self.alias(&mut right)?;
        }

        let within = if self.take("WITHIN") {
            Some(self.within()?)
        } else {
            None
        };
        let at = Location(self.peek().at);
        self.need("ON")?;

        let on = self.expression()?;
        let join = Join {
            kind,
            right,
            within,
            on,
            at,
        };
        Ok(match time {
            Some(time) => join.with_system_time(time),
            None => join,
        })
    }

    fn within(&mut self) -> Result<Within> {
        let (before, after) = if self.take("(") {
            let before = self.span()?;
            self.need(",")?;
            let after = self.span()?;
            self.need(")")?;
            (before, after)
        } else {
            let both = self.span()?;
            (both, both)
        };

        let grace = if self.take_all(&["GRACE", "PERIOD"]) {
            Some(self.span()?)
        } else {
            None
        };
        Ok(Within {
            before,
            after,
            grace,
        })
    }

    pub(super) fn span(&mut self) -> Result<Span> {
        let at = self.peek().at;
        let count = self.integer()?;
        let unit = TimeUnit::named(self.peek().text);
        for name in ["DAYS", "HOURS", "MINUTES", "SECONDS", "MILLISECONDS"] {
            self.expect(name);
        }

        let Some(unit) = unit else {
            return Err(self.unexpected());
        };
        self.advance();

        let span = Span { count, unit };
        // Sums of a few spans and a timestamp must not overflow.
        if i32::try_from(span.milliseconds() / TimeUnit::Days.milliseconds()).is_err() {
            return Err(self.wrong(
                at,
                format!("{at}: {span} is longer than {} days.", i32::MAX),
            ));
        }
        Ok(span)
    }

    pub(super) fn window(&mut self) -> Result<Window> {
        let shapes = ["TUMBLING", "HOPPING", "SESSION"];
        // A window may have a name, which means nothing.
        let named =
            self.peek().kind == Kind::Word && !shapes.iter().any(|shape| self.peek().is(shape));
        if named && shapes.iter().any(|shape| self.peek_at(1).is(shape)) {
            self.advance();
        }

        let shape = if self.take("TUMBLING") {
            self.need("(")?;
            self.need("SIZE")?;
            WindowShape::Tumbling { size: self.span()? }
        } else if self.take("HOPPING") {
            self.need("(")?;
            self.need("SIZE")?;
            let size = self.span()?;
            self.need(",")?;
            self.need("ADVANCE")?;
            self.need("BY")?;
            WindowShape::Hopping {
                size,
                advance: self.span()?,
            }
        } else {
            self.need("SESSION")?;
            self.need("(")?;
            WindowShape::Session { gap: self.span()? }
        };

        let mut retention = None;
        let mut grace = None;
        while self.take(",") {
            if retention.is_none() && grace.is_none() && self.take("RETENTION") {
                retention = Some(self.span()?);
            } else {
                self.need("GRACE")?;
                self.need("PERIOD")?;
                grace = Some(self.span()?);
                break;
            }
        }

        self.need(")")?;
        Ok(Window {
            shape,
            retention,
            grace,
        })
    }

    /// What to group or partition by: values, which may stand in one pair of brackets.
    fn keys(&mut self) -> Result<Vec<Expression>> {
        if self.bracket_holds_list() {
            self.need("(")?;
            return self.optional_list(")", Self::value);
        }
        self.separated(Self::value)
    }

    /// Whether the bracket that opens here is empty or has a comma of its own.
    fn bracket_holds_list(&self) -> bool {
        if !self.peek().is("(") {
            return false;
        }
        let mut depth = 0_usize;
        let mut ahead = 0;
        loop {
            let token = self.peek_at(ahead);
            match token.text {
                _ if token.kind == Kind::End => return false,
                _ if token.kind != Kind::Symbol => {}
                "(" | "[" => depth += 1,
                ")" | "]" if depth == 1 => return ahead == 1,
                ")" | "]" => depth -= 1,
                "," if depth == 1 => return true,
                _ => {}
            }
            ahead += 1;
        }
    }
}
