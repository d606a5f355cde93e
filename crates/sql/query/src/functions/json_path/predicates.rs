//! Tests the predicates of a path. `None` is unknown.
use super::{
    evaluation::{Flow, Scope, Stop},
    tree::{Comparison, Predicate},
};
use crate::{Json, JsonView, Result, functions::regex::regexp_like};
use std::cmp::Ordering;

impl Scope<'_> {
    pub(super) fn test(&self, predicate: &Predicate) -> Flow<Option<bool>> {
        let silent = Self {
            is_silent: true,
            ..*self
        };
        match silent.test_or_mismatch(predicate) {
            Err(Stop::Mismatch(_)) => Ok(None),
            outcome => outcome,
        }
    }

    fn test_or_mismatch(&self, predicate: &Predicate) -> Flow<Option<bool>> {
        Ok(match predicate {
            Predicate::And(operands) => self.until(false, operands)?,
            Predicate::Or(operands) => self.until(true, operands)?,
            Predicate::Not(operand) => self.test(operand)?.map(|truth| !truth),
            Predicate::IsUnknown(operand) => Some(self.test(operand)?.is_none()),
            Predicate::Exists(path) => Some(self.exists(path)?),
            Predicate::Compare(comparison, [left, right]) => {
                let left = self.operands(left)?;
                let right = self.operands(right)?;
                self.any(&left, &|left| {
                    self.any(&right, &|right| Ok(compare(left, *comparison, right)))
                })?
            }
            Predicate::StartsWith([text, prefix]) => {
                let texts = self.operands(text)?;
                let prefix = self.items(prefix)?;
                self.any(&texts, &|text| match (text.view(), prefix.as_slice()) {
                    (JsonView::String(text), [prefix])
                        if let JsonView::String(prefix) = prefix.view() =>
                    {
                        Ok(Some(text.starts_with(prefix)))
                    }
                    _ => Ok(None),
                })?
            }
            Predicate::LikeRegex {
                text,
                pattern,
                flags,
            } => self.any(&self.operands(text)?, &|text| match text.view() {
                JsonView::String(text) => {
                    regexp_like(self.call, text, pattern, Some(flags.as_str())).map(Some)
                }
                _ => Ok(None),
            })?,
        })
    }

    /// Tests the operands of `&&` or `||` until one has the value that decides it.
    fn until(&self, deciding: bool, operands: &[Predicate]) -> Flow<Option<bool>> {
        let mut result = Some(!deciding);
        for operand in operands {
            match self.test(operand)? {
                Some(truth) if truth == deciding => return Ok(Some(deciding)),
                Some(_) => {}
                None => result = None,
            }
        }
        Ok(result)
    }

    /// Whether some item passes. In lax mode true wins over unknown, and in strict mode it loses.
    fn any(
        &self,
        items: &[Json],
        test: &dyn Fn(&Json) -> Result<Option<bool>>,
    ) -> Result<Option<bool>> {
        let deciding = self.is_lax.then_some(true);
        let mut result = Some(false);
        for item in items {
            self.call.session.step()?;
            match test(item)? {
                Some(false) => {}
                outcome if outcome == deciding => return Ok(outcome),
                outcome => result = outcome,
            }
        }
        Ok(result)
    }
}

fn compare(left: &Json, comparison: Comparison, right: &Json) -> Option<bool> {
    if left.kind() == right.kind() {
        return left
            .is_scalar()
            .then(|| comparison(left.compare_documents(right)));
    }

    // Null differs from all other items, but is neither less nor greater.
    let has_null = left.is_null() || right.is_null();
    has_null.then(|| comparison(Ordering::Less) && comparison(Ordering::Greater))
}
