//! Finds what a condition says about the columns of a scan, in the forms that an index can serve.
//!
//! A restriction is only implied by its condition, which is still checked for each row.
use super::{Comparison, Expr, Op, Plan, Slot, Slots, Step};
use crate::{Type, Value, data::cast::keeps_value, syntax::tree::Quantifier};

/// A column has one of some values.
#[derive(Clone)]
pub(crate) struct Equality {
    pub column: usize,
    pub candidates: Vec<Candidate>,
}

/// What the column of an [`Equality`] may be.
#[derive(Clone)]
pub(crate) enum Candidate {
    Null,
    Value(Expr),
    /// Any element of an array.
    Element(Expr),
    /// Any element of the set of an [`Op::InQuery`], for which NULL means too many to list.
    Member(Expr),
}

/// One end of a range.
#[derive(Clone)]
pub(crate) struct Inequality {
    /// There are several in `(a, b) > (1, 2)`, where the value is a record.
    pub columns: Vec<usize>,
    pub comparison: Comparison,
    pub value: Expr,
}

#[derive(Default)]
pub(super) struct Restrictions {
    pub equalities: Vec<Equality>,
    pub inequalities: Vec<Inequality>,
    /// The columns of `IS NOT NULL`.
    pub not_null: Vec<usize>,
}

/// The place in a plan at which conditions are checked.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    /// The plan whose rows they test.
    pub rows: &'a Plan,
    /// The slots that have no value yet when its scan starts.
    pub unknown: &'a Slots,
}

impl Equality {
    /// Whether all rows have the same value, so that the column does not affect their order.
    pub(super) fn is_single(&self) -> bool {
        matches!(self.candidates[..], [Candidate::Null | Candidate::Value(_)])
    }

    pub(super) fn reads_outer_row(&self) -> bool {
        self.candidates.iter().any(|candidate| match candidate {
            Candidate::Null => false,
            Candidate::Value(expr) | Candidate::Element(expr) | Candidate::Member(expr) => {
                expr.reads_columns()
            }
        })
    }
}

impl Inequality {
    pub(crate) fn is_lower_bound(&self) -> bool {
        matches!(self.comparison, Comparison::Greater | Comparison::AtLeast)
    }
}

impl Restrictions {
    pub(super) fn add_all(&mut self, conditions: &[Expr], place: Place<'_>) {
        for condition in conditions {
            self.add(condition, place);
        }
    }

    fn add(&mut self, condition: &Expr, place: Place<'_>) {
        let truth = |truth: bool| Candidate::Value(Expr::constant(Value::Bool(truth), Type::Bool));
        let (column, candidate) = match (&condition.op, condition.operands.as_slice()) {
            (Op::And, parts) => return self.add_all(parts, place),
            (Op::Or, branches) => return self.add_alternatives(branches, place),
            (Op::IsNotNull, [column]) => return self.not_null.extend(place.column(column)),
            // Unlike a comparison of rows, one of records takes NULL for the largest value.
            (Op::Compare(_), [left, _]) if left.kind == Type::Record => return,
            (Op::Compare(comparison) | Op::CompareRows(comparison), [left, right]) => {
                self.add_comparison([left, right], *comparison, place);
                return self.add_comparison([right, left], comparison.mirrored(), place);
            }

            (Op::Column(_), _) => (condition, truth(true)),
            (Op::Not, [column]) => (column, truth(false)),
            (Op::Is(Some(value)), [column]) => (column, truth(*value)),
            (Op::IsNull, [column]) => (column, Candidate::Null),
            (Op::InQuery(_), [column, set]) if place.knows(set) => {
                (column, Candidate::Member(set.clone()))
            }
            (op, [column, array]) if is_equal_to_any(op) && place.knows(array) => {
                (column, Candidate::Element(array.clone()))
            }
            _ => return,
        };
        self.add_equality(column, candidate, place);
    }

    fn add_equality(&mut self, column: &Expr, candidate: Candidate, place: Place<'_>) {
        if let Some(column) = place.column(column) {
            let candidates = vec![candidate];
            self.equalities.push(Equality { column, candidates });
        }
    }

    fn add_comparison(
        &mut self,
        [own, value]: [&Expr; 2],
        comparison: Comparison,
        place: Place<'_>,
    ) {
        if comparison == Comparison::NotEqual || !place.knows(value) {
            return;
        }
        if comparison == Comparison::Equal {
            return self.add_equality(own, Candidate::Value(value.clone()), place);
        }

        let fields = match own.op {
            Op::Row(_) => &own.operands,
            _ => std::slice::from_ref(own),
        };
        let columns: Vec<_> = fields.iter().map_while(|it| place.column(it)).collect();
        if !columns.is_empty() {
            self.inequalities.push(Inequality {
                columns,
                comparison,
                value: value.clone(),
            });
        }
    }

    /// Adds an equality for each column that has one in all branches of an `OR`.
    fn add_alternatives(&mut self, branches: &[Expr], place: Place<'_>) {
        let mut branches = branches.iter().map(|branch| {
            let mut found = Self::default();
            found.add(branch, place);
            found.equalities
        });

        let mut common = branches.next().unwrap_or_default();
        for mut branch in branches {
            common.retain_mut(|equality| {
                let Some(partner) = branch.iter().position(|it| it.column == equality.column)
                else {
                    return false;
                };
                let further = branch.swap_remove(partner).candidates;
                equality.candidates.extend(further);
                true
            });
        }
        self.equalities.append(&mut common);
    }
}

impl Place<'_> {
    fn column(self, expr: &Expr) -> Option<usize> {
        scanned_column(self.rows, expr)
    }

    fn knows(self, value: &Expr) -> bool {
        !value.reads_any_of(self.unknown) && !value.is_volatile()
    }
}

fn is_equal_to_any(op: &Op) -> bool {
    match op {
        Op::Quantified(Quantifier::Any, test) => **test == Op::Compare(Comparison::Equal),
        _ => *op == Op::InSet,
    }
}

/// Returns the column of a plan's first scan whose index keys are the values of an expression.
pub(super) fn scanned_column(plan: &Plan, expr: &Expr) -> Option<usize> {
    let slot = match (&expr.op, expr.operands.as_slice()) {
        (Op::Column(slot), _) if expr.kind != Type::Bpchar => *slot,
        (Op::Cast, [column]) if expr.modifier < 0 => {
            let gives_key = match column.kind {
                Type::Bpchar => expr.kind == Type::Text,
                kind => keeps_value(kind, expr.kind),
            };
            column.slot().filter(|_| gives_key)?
        }
        _ => return None,
    };
    follow_slot(plan, slot)
}

fn follow_slot(plan: &Plan, slot: Slot) -> Option<usize> {
    let position = plan.slots.iter().position(|written| *written == slot);
    let source = match (&plan.step, position) {
        (Step::Scan(_), _) => return position,
        (_, Some(position)) => plan.exprs.get(position)?.slot()?,
        (_, None) => slot,
    };
    follow_slot(plan.inputs.first()?, source)
}
