//! Copies the definitions of users' functions into a plan, so that its meaning never changes.
//!
//! The name of such a call becomes `NAME: CREATE FUNCTION ...;`, with all definitions that it
//! needs. The plan then compiles with the built-in functions alone. An earlier release finds no
//! function of that name, and fails.
use super::Step;
use crate::{
    functions::Functions,
    text::{Call, Definition, Error, Expression, FunctionStatement, split_pinned},
};

/// A plan must fit into one record of the command topic.
const MAX_PINNED_BYTES: usize = 512 << 10;

const VOLATILE: &str = "CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP LOCALTIMESTAMP NOW RANDOM UNIX_DATE \
     UNIX_TIMESTAMP UUID";

impl Expression {
    /// Returns the definitions that the calls in this expression of a plan carry.
    pub fn definitions(&self) -> Vec<Definition> {
        let texts = self.calls().filter_map(|call| split_pinned(&call.name));
        let statements =
            texts.flat_map(|(_, text)| FunctionStatement::parse_stored(text).unwrap_or_default());
        let created = |statement| match statement {
            FunctionStatement::Create { definition, .. } => Some(*definition),
            FunctionStatement::Drop { .. } => None,
        };
        statements.filter_map(created).collect()
    }

    /// Returns the expression as its statement has it, for messages.
    #[must_use]
    pub fn without_definitions(&self) -> Self {
        self.with_names(&mut |name| split_pinned(name).map(|(name, _)| name.to_owned()))
    }

    /// Whether it can have another value each time that it is computed. A module can read the
    /// clock, too.
    pub fn is_volatile(&self) -> bool {
        let has_module = |it: &Definition| it.export().is_some();
        self.reads_clock() || self.definitions().iter().any(has_module)
    }

    /// Whether it calls a built-in function that reads the clock or is random.
    pub fn reads_clock(&self) -> bool {
        let is_listed = |call: &Call| {
            VOLATILE
                .split(' ')
                .any(|name| call.name.eq_ignore_ascii_case(name))
        };
        self.calls()
            .any(|call| call.arguments.is_empty() && is_listed(call))
            || self.any(&|part| part.as_clock().is_some())
            || self
                .definitions()
                .iter()
                .any(|it| it.bodies().into_iter().any(Self::reads_clock))
    }

    fn with_names(&self, rename: &mut dyn FnMut(&str) -> Option<String>) -> Self {
        self.rewrite(&mut |part| {
            let Self::Call(call) = part else { return None };
            let name = rename(&call.name)?;
            let arguments = call
                .arguments
                .iter()
                .map(|argument| argument.with_names(rename))
                .collect();
            Some(Self::Call(Call {
                name,
                arguments,
                at: call.at,
            }))
        })
    }
}

impl Step {
    /// Returns the definitions of the users' functions that this step and those before it call.
    pub fn definitions(&self) -> Vec<Definition> {
        let mut definitions = Vec::new();
        self.clone()
            .for_each_expression(&mut |expression| definitions.extend(expression.definitions()));
        definitions
    }

    pub(super) fn pin(&mut self, functions: &Functions) -> Result<(), Error> {
        let mut bytes = 0;
        let mut rename = |name: &str| {
            if bytes > MAX_PINNED_BYTES {
                return None;
            }
            let pinned = functions.pin(name)?;
            bytes += split_pinned(&pinned)?.1.len();
            Some(pinned)
        };
        self.for_each_expression(&mut |expression| {
            if expression.any(&|part| matches!(part, Expression::Call(_))) {
                *expression = expression.with_names(&mut rename);
            }
        });

        if bytes > MAX_PINNED_BYTES {
            let message = format!(
                "The definitions for all calls of this query have more than {MAX_PINNED_BYTES} \
                 bytes."
            );
            return Err(Error::new(message).advise("Call a large function once, in a subquery."));
        }
        Ok(())
    }

    pub(super) fn for_each_expression(&mut self, visit: &mut dyn FnMut(&mut Expression)) {
        let expressions: &mut [Expression] = match self {
            Self::StreamSelect(it) | Self::TableSelect(it) => {
                it.select_expressions
                    .iter_mut()
                    .for_each(|it| visit(&mut it.expression));
                &mut []
            }
            Self::StreamFilter(it) | Self::TableFilter(it) => {
                std::slice::from_mut(&mut it.filter_expression)
            }
            Self::StreamFlatMap(it) => &mut it.table_functions,
            Self::StreamSelectKey(it) | Self::StreamSelectKeyV1(it) | Self::TableSelectKey(it) => {
                &mut it.key_expressions
            }
            Self::StreamGroupBy(it)
            | Self::StreamGroupByV1(it)
            | Self::TableGroupBy(it)
            | Self::TableGroupByV1(it) => &mut it.group_by_expressions,
            Self::StreamAggregate(it)
            | Self::StreamWindowedAggregate(it)
            | Self::TableAggregate(it) => &mut it.aggregation_functions,
            Self::ForeignKeyJoin(it) => it.left_join_expression.as_mut_slice(),
            _ => &mut [],
        };
        expressions.iter_mut().for_each(&mut *visit);
        self.parts_mut()
            .1
            .into_iter()
            .for_each(|input| input.for_each_expression(visit));
    }
}
