//! Parses `GROUP BY`, and expands `ROLLUP`, `CUBE` and `GROUPING SETS` into a plain list of sets.
use super::{
    parser::Parser,
    tree::{Form, Node, Select},
};
use crate::{Result, error::fail};

const MAX_GROUPING_SETS: usize = 4096;

const MAX_GROUP_KEYS: usize = 1664;

/// Indexes of [`Select::group_keys`].
type GroupingSet = Vec<usize>;

#[derive(Clone, Copy)]
enum Expansion {
    /// Every prefix of the list.
    Rollup,
    /// Every subset of the list.
    Cube,
    /// The sets as they are listed.
    Listed,
}

impl Parser<'_> {
    /// Reads what follows `GROUP`. Its sets are the cross product of the sets of its elements.
    pub(super) fn group_by(&mut self, select: &mut Select) -> Result<()> {
        self.expect("by")?;
        self.refuse(&["distinct"])?;
        self.eat("all");

        select.grouping_sets = vec![Vec::new()];
        loop {
            let factors = self.grouping_sets(&mut select.group_keys)?;
            select.grouping_sets = self.cross_product(&select.grouping_sets, &factors)?;
            if !self.eat(",") {
                return Ok(());
            }
        }
    }

    fn cross_product(
        &self,
        left: &[GroupingSet],
        right: &[GroupingSet],
    ) -> Result<Vec<GroupingSet>> {
        self.check_set_count(left.len() * right.len())?;

        let mut product = Vec::new();
        for first in left {
            for second in right {
                product.push([first.as_slice(), second].concat());
            }
        }
        Ok(product)
    }

    fn check_set_count(&self, count: usize) -> Result<()> {
        if count > MAX_GROUPING_SETS {
            fail!(
                STATEMENT_TOO_COMPLEX @ self.at(),
                "too many grouping sets present (maximum {MAX_GROUPING_SETS})"
            );
        }
        Ok(())
    }

    /// Reads one element of `GROUP BY`, and adds its expressions to `keys`.
    fn grouping_sets(&mut self, keys: &mut Vec<Node>) -> Result<Vec<GroupingSet>> {
        let Some(expansion) = self.choose(&[
            ("rollup (", Expansion::Rollup),
            ("cube (", Expansion::Cube),
            ("grouping sets (", Expansion::Listed),
        ]) else {
            return Ok(vec![self.grouping_set(keys)?]);
        };

        let mut sets: Vec<GroupingSet> = match expansion {
            Expansion::Rollup | Expansion::Cube => vec![Vec::new()],
            Expansion::Listed => Vec::new(),
        };
        loop {
            match expansion {
                Expansion::Rollup => {
                    let mut longest = sets[0].clone();
                    longest.extend(self.grouping_set(keys)?);
                    sets.insert(0, longest);
                }
                Expansion::Cube => {
                    let choices = [self.grouping_set(keys)?, Vec::new()];
                    sets = self.cross_product(&sets, &choices)?;
                }
                Expansion::Listed => {
                    sets.append(&mut self.nested(|parser| parser.grouping_sets(keys))?);
                }
            }
            self.check_set_count(sets.len())?;
            if !self.eat(",") {
                self.expect(")")?;
                return Ok(sets);
            }
        }
    }

    /// Reads one expression or a list in parentheses, and adds them to `keys`.
    fn grouping_set(&mut self, keys: &mut Vec<Node>) -> Result<GroupingSet> {
        let first = keys.len();
        let is_list = self.peek(0) == "(";
        self.count_relation()?;
        if !self.eat("( )") {
            match self.expression()? {
                Node {
                    form: Form::Row,
                    mut operands,
                    ..
                } if is_list => keys.append(&mut operands),
                node => keys.push(node),
            }
        }

        if keys.len() > MAX_GROUP_KEYS {
            fail!(
                TOO_MANY_COLUMNS @ self.at(),
                "GROUP BY can have at most {MAX_GROUP_KEYS} entries"
            );
        }
        Ok((first..keys.len()).collect())
    }
}
