//! Pure: what the names in a query mean, and whether its parts fit together.
mod aggregates;
mod joins;
mod names;

pub use aggregates::aggregation;
pub(crate) use aggregates::{Aggregates, check_grouping, is_aggregate, with_aliases};
pub(crate) use joins::{Criteria, JoinCondition, conjuncts, criteria, sources_of};
pub(crate) use names::{
    Alias, NameGenerator, Names, QueryOptions, SelectedColumn, Subquery, check_where, listed,
    unqualified, with_times,
};
