//! Reads OVER, window table functions, and the statements about views.
use super::{
    Call, Expression, Frame, Location, Over, OverWindow, Query, Relation, Result, SelectItem,
    ViewStatement, WINDOWS_FUNCTION, lexer::Kind, parser::Parser,
};

/// Maximum number of calls with OVER in one SELECT.
const MAX_WINDOW_FUNCTIONS: usize = 100;

impl Parser<'_> {
    /// Reads the OVER clause of a call, if it has one. The word alone is an alias.
    pub(super) fn over(&mut self, function: Expression) -> Result<Expression> {
        let next = self.peek_at(1);
        if !self.peek().is("OVER") || !(next.is("(") || Self::is_name(next)) {
            return Ok(function);
        }

        let Expression::Call(call) = function else {
            return Err(self.unexpected());
        };
        self.advance();
        if !next.is("(") {
            return Ok(Over::named(Expression::Call(call), self.name()?));
        }

        let height = self.height;
        let over = Over {
            function: call,
            window: self.nested(Self::over_window)?,
        }
        .into_expression();
        if over.parts().skip(1).any(Over::is) {
            return Err(self
                .refusal("Window functions cannot be nested. Put the inner one into a subquery."));
        }

        self.grow(height.max(self.height) + 2)?;
        Ok(over)
    }

    fn refusal(&self, reason: &str) -> super::Error {
        let at = self.peek().at;
        self.wrong(at, format!("{at}: {reason}"))
    }

    fn over_window(&mut self) -> Result<OverWindow> {
        self.need("(")?;
        let partition_by = if self.take_all(&["PARTITION", "BY"]) {
            self.separated(Self::expression)?
        } else {
            Vec::new()
        };
        let height = self.height;
        let order_by = if self.take_all(&["ORDER", "BY"]) {
            self.separated(Self::sort_key)?
        } else {
            Vec::new()
        };
        let height = height.max(self.height);
        let frame = self.frame()?;
        self.need(")")?;
        self.height = height;
        Ok(OverWindow {
            partition_by,
            order_by,
            frame,
        })
    }

    fn frame(&mut self) -> Result<Frame> {
        let is_range = !self.take("ROWS");
        if is_range && !self.take("RANGE") {
            return Ok(Frame {
                is_range,
                preceding: None,
            });
        }

        let has_end = self.take("BETWEEN");
        let (preceding, looks_back) = if self.take_all(&["CURRENT", "ROW"]) {
            (Some(0), true)
        } else if self.take("UNBOUNDED") {
            (None, self.take("PRECEDING"))
        } else {
            let count = if is_range && self.at("INTERVAL") {
                self.interval_length()?
            } else {
                self.integer::<i64>()?
            };
            (Some(count), count >= 0 && self.take("PRECEDING"))
        };

        if !looks_back || (has_end && !self.take_all(&["AND", "CURRENT", "ROW"])) {
            return Err(self.refusal(
                "A frame must begin with PRECEDING and end with CURRENT ROW, because a stream \
                 cannot look ahead.",
            ));
        }
        Ok(Frame {
            is_range,
            preceding,
        })
    }

    fn interval_length(&mut self) -> Result<i64> {
        let length = self.primary()?.interval_ms();
        length.ok_or_else(|| {
            self.refusal(
                "This needs an interval of days or a shorter unit, such as INTERVAL '10' SECOND.",
            )
        })
    }

    /// Whether `WINDOW name AS` follows.
    pub(super) fn at_named_windows(&self) -> bool {
        self.peek().is("WINDOW") && self.peek_at(2).is("AS")
    }

    /// Reads `WINDOW name AS (...), ...` and QUALIFY if they follow.
    pub(super) fn with_window_clauses(&mut self, mut query: Query) -> Result<Query> {
        let mut windows = Vec::new();
        if self.at_named_windows() {
            self.advance();
            windows = self.separated(|parser| {
                let name = parser.name()?;
                parser.need("AS")?;
                Ok((name, parser.over_window()?))
            })?;
        }

        if !self.peek().is("QUALIFY") {
            return self.with_named_windows(query, &windows);
        }
        self.advance();
        self.relations += 1;

        // As a selected value, the condition gets its windows and its checks.
        query.select.push(SelectItem::Expression {
            value: self.expression()?,
            alias: None,
            at: query.at,
        });
        query = self.with_named_windows(query, &windows)?;

        match (query.has_over(), query.select.pop()) {
            (true, Some(SelectItem::Expression { value, .. })) => {
                Ok(super::qualify::qualified(query, &value))
            }
            _ => Err(self.refusal("QUALIFY needs a function with OVER. Use WHERE or HAVING.")),
        }
    }

    /// Puts windows in the place of their names.
    fn with_named_windows(
        &self,
        mut query: Query,
        windows: &[(String, OverWindow)],
    ) -> Result<Query> {
        if query
            .clause_values()
            .iter()
            .any(|value| value.any(&Over::is))
        {
            return Err(self.refusal(
                "OVER can only stand in SELECT and QUALIFY. Write the condition behind QUALIFY.",
            ));
        }

        if !query.has_over() {
            return Ok(query);
        }
        if query
            .selected_values()
            .flat_map(Expression::parts)
            .filter(|part| Over::is(part))
            .count()
            > MAX_WINDOW_FUNCTIONS
        {
            return Err(self.refusal(&format!(
                "A SELECT can have at most {MAX_WINDOW_FUNCTIONS} window functions."
            )));
        }

        for item in &mut query.select {
            let (SelectItem::Expression { value, .. } | SelectItem::AllFields { base: value, .. }) =
                item
            else {
                continue;
            };

            *value = value.try_rewrite(&mut |part| {
                let Some((function, name)) = Over::as_named(part) else {
                    return Ok(None);
                };
                let Some((_, window)) = windows.iter().find(|(known, _)| known == name) else {
                    return Err(self.refusal(&format!(
                        "There is no window {name}. Add WINDOW {name} AS (...)."
                    )));
                };
                Ok(Some(
                    Over {
                        function: function.clone(),
                        window: window.clone(),
                    }
                    .into_expression(),
                ))
            })?;
        }
        Ok(query)
    }

    /// Reads `TABLE(TUMBLE(TABLE source, DESCRIPTOR(time), size))`, HOP or CUMULATE. The outer
    /// `TABLE(...)` is optional.
    pub(super) fn window_table_function(&mut self) -> Result<Option<Relation>> {
        let is_wrapped = self.peek().is("TABLE");
        if self.peek().kind != Kind::Word
            || !self.peek_at(1).is("(")
            || !(is_wrapped || self.peek_at(2).is("TABLE"))
        {
            return Ok(None);
        }

        let at = Location(self.peek().at);
        self.take_all(&["TABLE", "("]);
        let Some(function) = ["TUMBLE", "HOP", "CUMULATE"]
            .into_iter()
            .find(|name| self.take(name))
        else {
            return Err(self.refusal(
                "The window table functions are TUMBLE, HOP and CUMULATE. For sessions, write \
                 WINDOW SESSION (10 SECONDS) behind FROM.",
            ));
        };

        self.need("(")?;
        self.take("TABLE");
        let from = self.nested(|parser| parser.nested(Self::relation))?;
        [",", "DESCRIPTOR", "("]
            .into_iter()
            .try_for_each(|word| self.need(word))?;

        let time = Expression::Column {
            source: None,
            at: Location(self.peek().at),
            name: self.name()?,
        };
        self.need(")")?;
        self.need(",")?;

        let step = self.interval_length()?;
        let size = if function == "TUMBLE" {
            step
        } else {
            self.need(",").and_then(|()| self.interval_length())?
        };
        let offset = if self.take(",") {
            self.interval_length()?
        } else {
            0
        };
        self.need(")")?;
        if is_wrapped {
            self.need(")")?;
        }

        let [size, step, offset] = [size, step, offset].map(Expression::Bigint);
        let arguments = vec![
            time,
            size,
            step,
            offset,
            Expression::Boolean(function == "CUMULATE"),
        ];

        let value = Expression::Call(Call {
            name: WINDOWS_FUNCTION.to_owned(),
            arguments,
            at,
        });
        let alias = from.alias.clone();
        let mut query = Query::all_of(from);
        query.select.push(SelectItem::Expression {
            value,
            alias: None,
            at,
        });
        Ok(Some(Relation::of_queries(&[query], alias, at)))
    }

    /// Reads CREATE VIEW, DROP VIEW or SHOW VIEWS, if one follows.
    pub(super) fn view_statement(&mut self) -> Result<Option<ViewStatement>> {
        if self.take_all(&["SHOW", "VIEWS"]) || self.take_all(&["LIST", "VIEWS"]) {
            return Ok(Some(ViewStatement::List));
        }
        if self.take_all(&["DROP", "VIEW"]) {
            let if_exists = self.take_all(&["IF", "EXISTS"]);
            return Ok(Some(ViewStatement::Drop {
                name: self.name()?,
                if_exists,
            }));
        }

        let or_replace = self.take_all(&["CREATE", "OR", "REPLACE", "VIEW"]);
        if !or_replace && !self.take_all(&["CREATE", "VIEW"]) {
            return Ok(None);
        }

        let if_not_exists = self.take_all(&["IF", "NOT", "EXISTS"]);
        let name = self.name()?;
        self.need("AS")?;
        Ok(Some(ViewStatement::Create {
            name,
            query: Box::new(self.query(false)?),
            or_replace,
            if_not_exists,
        }))
    }
}
