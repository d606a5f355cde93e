//! Binds `WITH`, and the references to its queries.
use super::{
    Binder, Relation, outer_references, references,
    scope::{Attribute, rename},
    slots,
};
use crate::{
    Result, Type,
    error::fail,
    plan::{Expr, Plan, Slot, Step, Usage},
    syntax::tree::{Body, CommonTable, JoinKind, SetOperator},
};

/// A name that `WITH` has defined.
pub(super) struct Definition {
    name: String,
    columns: Vec<Attribute>,
    content: Content,
}

/// What a reference to the name reads.
enum Content {
    /// A recursive query, outside of its recursive term.
    Unavailable,
    /// A recursive query, inside of its recursive term.
    WorkTable { slot: Slot, is_read: bool },
    /// A finished query of the program. Only its first reference may inline it.
    Query { index: usize, may_inline: bool },
}

impl<'a> Binder<'a> {
    /// Binds the queries of a `WITH` clause in order, and makes their names visible.
    pub(super) fn with(&mut self, tables: &'a [CommonTable]) -> Result<()> {
        for (position, table) in tables.iter().enumerate() {
            let name = table.alias.name.clone();
            let at = table.alias.at;
            let depth = self.common_tables.len();
            if tables[..position]
                .iter()
                .any(|earlier| earlier.alias.name == name)
            {
                fail!(DUPLICATE_ALIAS @ at, "WITH query name \"{name}\" specified more than once");
            }

            // With `RECURSIVE`, this name and the later ones already hide tables of the catalog.
            for later in tables[position..].iter().filter(|_| table.may_recurse) {
                self.common_tables.push(Definition {
                    name: later.alias.name.clone(),
                    columns: Vec::new(),
                    content: Content::Unavailable,
                });
            }

            let Relation { plan, mut columns } = self
                .definition(table, depth)
                .map_err(|error| error.at(at))?;
            self.common_tables.truncate(depth);
            rename(&mut columns, &table.alias)?;

            let may_inline = !table.is_materialized && !plan.is_volatile();
            let index = self.add_query(plan, slots(&columns), Usage::Unused);
            self.common_tables.push(Definition {
                name,
                columns,
                content: Content::Query { index, may_inline },
            });
        }
        Ok(())
    }

    /// Binds the query of a common table. A recursive one has the form `first UNION second`, where
    /// only `second` may read the table itself.
    ///
    /// `own` is the position of a recursive query's name in `common_tables`.
    fn definition(&mut self, table: &'a CommonTable, own: usize) -> Result<Relation> {
        let query = &table.query;
        if !table.may_recurse {
            return self.query(query);
        }
        let Body::SetOperation {
            operator: SetOperator::Union,
            keeps_duplicates,
            sides,
        } = &query.body
        else {
            return self.query(query);
        };

        self.with(&query.with)?;
        let mut first = self.query(&sides[0])?;
        let slot = self.new_slot()?;
        rename(&mut first.columns, &table.alias)?;
        self.common_tables[own].columns.clone_from(&first.columns);
        self.common_tables[own].content = Content::WorkTable {
            slot,
            is_read: false,
        };

        let second = self.query(&sides[1])?;
        if let Content::WorkTable { is_read: false, .. } =
            std::mem::replace(&mut self.common_tables[own].content, Content::Unavailable)
        {
            // The query never reads itself, so it is an ordinary union.
            let union = self.combine(SetOperator::Union, *keeps_duplicates, [first, second])?;
            return self.sorted_result(union, query);
        }

        if !query.order.is_empty() || query.limit.is_some() || query.offset.is_some() {
            fail!(
                FEATURE_NOT_SUPPORTED,
                "ORDER BY, LIMIT and OFFSET in a recursive query are not implemented"
            );
        }

        check_recursive_term(&second.plan, slot)?;
        let (sides, columns) = self.align([first, second], "UNION")?;
        check_column_types(&self.common_tables[own].columns, &columns)?;

        let step = Step::Recursive {
            keeps_duplicates: *keeps_duplicates,
        };
        Ok(Relation {
            plan: Plan::new(step, sides.into(), references(&columns)).writing(vec![slot]),
            columns,
        })
    }

    /// Binds a reference to a common table. Returns `None` if `WITH` has not defined the name.
    pub(super) fn common_table(&mut self, name: &str) -> Result<Option<Relation>> {
        let Some(definition) = self
            .common_tables
            .iter_mut()
            .rfind(|definition| definition.name == name)
        else {
            return Ok(None);
        };

        let (step, exprs) = match &mut definition.content {
            Content::Unavailable | Content::WorkTable { is_read: true, .. } => {
                fail!(
                    INVALID_RECURSION,
                    "before its definition ends, query \"{name}\" can be read only once, after \
                     its own UNION"
                )
            }
            Content::WorkTable { slot, is_read } => {
                *is_read = true;
                (Step::WorkTable, vec![Expr::column(*slot, Type::Unknown)])
            }
            Content::Query { index, may_inline } => {
                let query = &mut self.program.queries[*index];
                query.usage = if std::mem::take(may_inline) {
                    Usage::Inlined
                } else {
                    Usage::Materialized
                };
                (Step::CommonTable(*index), outer_references(&query.plan, 0))
            }
        };

        let mut columns = definition.columns.clone();
        for attribute in &mut columns {
            attribute.slot = self.new_slot()?;
            attribute.target = None;
        }
        Ok(Some(Relation {
            plan: Plan::new(step, Vec::new(), exprs).writing(slots(&columns)),
            columns,
        }))
    }
}

/// The recursive term was bound with the types of the first term, so the union must not widen them.
fn check_column_types(first_term: &[Attribute], overall: &[Attribute]) -> Result<()> {
    for (first, Attribute { column, .. }) in first_term.iter().map(|it| &it.column).zip(overall) {
        if (first.kind, first.modifier) != (column.kind, column.modifier) {
            fail!(
                DATATYPE_MISMATCH,
                "column \"{}\" has type {} in the non-recursive term but type {} overall",
                first.name,
                first.kind.format(first.modifier),
                column.kind
            );
        }
    }
    Ok(())
}

/// Rejects the steps that would return rows although the work table has none.
fn check_recursive_term(plan: &Plan, work_table: Slot) -> Result<()> {
    let forbidden = match plan.step {
        Step::WorkTable | Step::CommonTable(_) => return Ok(()),
        Step::Aggregate { key_count, .. } if key_count < plan.exprs.len() => &plan.inputs[..],
        Step::Join(JoinKind::Full) => &plan.inputs[..],
        Step::Join(JoinKind::Right) => &plan.inputs[..1],
        Step::Join(JoinKind::Left) | Step::Except => &plan.inputs[1..],
        _ => &[],
    };

    if forbidden
        .iter()
        .any(|input| input.outer_slots().contains(&work_table))
        || plan
            .exprs
            .iter()
            .any(|expr| expr.reads(&|slot| slot == work_table))
    {
        fail!(
            INVALID_RECURSION,
            "a recursive reference must not appear within a subquery, an outer join, EXCEPT or \
             an aggregation"
        );
    }

    plan.inputs
        .iter()
        .try_for_each(|input| check_recursive_term(input, work_table))
}
