//! Follows the accessors of a path from one item.
use super::{
    evaluation::{Flow, Scope, Stop, Visitor, mismatch, single_number},
    tree::{Accessor, LAST_LEVEL, Node},
};
use crate::{
    Json, JsonKind, JsonView, SqlState, Type, Value,
    data::{
        NO_MODIFIER,
        numeric::{self, Rounding},
    },
    functions::json::{as_items, item_at, item_count},
};
use std::{fmt::Display, ops::RangeInclusive};

impl Scope<'_> {
    pub(super) fn follow(&self, accessors: &[Accessor], item: &Json, visit: Visitor<'_>) -> Flow {
        let Some((accessor, rest)) = accessors.split_first() else {
            return visit(item);
        };

        let mut after = *self;
        after.ignores_structure |= matches!(accessor, Accessor::Descendants(_));
        let mut next = |item: &Json| after.follow(rest, item, visit);

        let unwraps = matches!(
            accessor,
            Accessor::Member(_)
                | Accessor::AllMembers
                | Accessor::Filter(_)
                | Accessor::Double
                | Accessor::Numeric(_)
        );
        if self.is_lax && unwraps {
            as_items(item).try_for_each(|element| self.access(accessor, &element, &mut next))
        } else {
            self.access(accessor, item, &mut next)
        }
    }

    fn access(&self, accessor: &Accessor, item: &Json, visit: Visitor<'_>) -> Flow {
        self.call.session.steps(1 + item.items().len() / 16)?;
        let counts_as_array = self.is_lax || item.kind() == JsonKind::Array;
        let kind = item.kind().name();

        match (accessor, item.view()) {
            (Accessor::Member(key), _) => match item.get(key) {
                Some(value) => visit(&value),
                None => self.missing(
                    SqlState::JSON_MEMBER_NOT_FOUND,
                    format_args!("JSON {kind} does not contain key \"{key}\""),
                ),
            },
            (Accessor::AllMembers, JsonView::Object) => {
                item.entries().try_for_each(|(_, value)| visit(&value))
            }
            (Accessor::AllMembers, _) => self.missing(
                SqlState::JSON_OBJECT_NOT_FOUND,
                format_args!("JSON {kind} is not an object"),
            ),
            (Accessor::AllElements | Accessor::Elements(_) | Accessor::Size, _)
                if !counts_as_array =>
            {
                self.missing(
                    SqlState::JSON_ARRAY_NOT_FOUND,
                    format_args!("JSON {kind} is not an array"),
                )
            }
            (Accessor::AllElements, _) => as_items(item).try_for_each(|it| visit(&it)),
            (Accessor::Elements(ranges), _) => self.elements(ranges, item, visit),
            (Accessor::Size, _) => visit(&Json::number(&(item_count(item) as i64).into())),
            (Accessor::Descendants(levels), _) => self.descendants(levels, item, visit),
            (Accessor::Filter(predicate), _) => {
                let scope = Scope {
                    current: item,
                    ..*self
                };
                if scope.test(predicate)? == Some(true) {
                    visit(item)
                } else {
                    Ok(())
                }
            }
            (Accessor::Type, _) => visit(&Json::string(kind)),
            (Accessor::Numeric(method), JsonView::Number(value)) => {
                visit(&Json::number(&method(&value.decimal())?))
            }
            (Accessor::Double, _) if let Some(value) = self.double(item) => visit(&value),
            (Accessor::Numeric(_) | Accessor::Double, _) => mismatch(
                SqlState::NON_NUMERIC_JSON_ITEM,
                format_args!("a numeric method of a JSON path cannot take this {kind}"),
            ),
        }
    }

    fn missing(&self, code: SqlState, message: impl Display) -> Flow {
        if self.ignores_structure {
            Ok(())
        } else {
            mismatch(code, message)
        }
    }

    fn elements(&self, ranges: &[(Node, Option<Node>)], array: &Json, visit: Visitor<'_>) -> Flow {
        let last_index = item_count(array) as i64 - 1;
        let scope = Scope {
            last_index,
            ..*self
        };

        for (first, last) in ranges {
            let first = scope.subscript(first)?;
            let last = last.as_ref().map_or(Ok(first), |it| scope.subscript(it))?;
            if first < 0 || first > last || last > last_index {
                self.missing(
                    SqlState::INVALID_JSON_SUBSCRIPT,
                    "jsonpath array subscript is out of bounds",
                )?;
            }
            let indexes = first.max(0)..=last.min(last_index);
            for item in indexes.filter_map(|index| item_at(array, index as usize)) {
                visit(&item)?;
            }
        }
        Ok(())
    }

    fn subscript(&self, node: &Node) -> Flow<i64> {
        if let Some(value) = single_number(&self.items(node)?)
            && let Some(whole) = numeric::round(&value, 0, Rounding::Down)?.unscaled_i128()
            && let Ok(index) = i32::try_from(whole)
        {
            return Ok(index.into());
        }
        mismatch(
            SqlState::INVALID_JSON_SUBSCRIPT,
            "jsonpath array subscript is not a single integer",
        )
    }

    /// Visits each item before its members. The level `last` alone means the scalars at all levels.
    fn descendants(
        &self,
        levels: &RangeInclusive<usize>,
        start: &Json,
        visit: Visitor<'_>,
    ) -> Flow {
        let wants_leaves = levels.contains(&LAST_LEVEL) && *levels.start() == LAST_LEVEL;
        let mut pending = vec![(start.clone(), 0)];

        while let Some((item, level)) = pending.pop() {
            self.call.session.step()?;
            if levels.contains(&level) || (wants_leaves && level > 0 && item.is_scalar()) {
                match visit(&item) {
                    // PostgreSQL goes on with the members, but only of the first item.
                    Err(Stop::Mismatch(_)) if self.is_silent && level == 0 && !item.is_scalar() => {
                    }
                    outcome => outcome?,
                }
            }
            if level < *levels.end() {
                let values = item.entries().map(|(_, value)| value);
                pending.extend(item.items().chain(values).rev().map(|it| (it, level + 1)));
            }
        }
        Ok(())
    }

    /// A number keeps its digits, if it is in the range of a float.
    fn double(&self, item: &Json) -> Option<Json> {
        let float = |text: &str| Value::parse(text, Type::Float8, self.call.zone()).ok();
        match item.view() {
            JsonView::Number(value) => float(&value.decimal().to_string()).map(|_| item.clone()),
            JsonView::String(text) => {
                let value =
                    self.call
                        .session
                        .cast(&float(text)?, Type::Float8, Type::Numeric, NO_MODIFIER);
                Some(Json::number(&value.ok()?.as_decimal()))
            }
            _ => None,
        }
    }
}
