//! Matches a statement with a stored view that an earlier release has planned.
//!
//! The state of a view fits only its own operators, and its sources may no longer have the records
//! for a rebuild. So if today's plan does not fit that state, the statement is planned again by the
//! earlier [`Rules`]. The caller gets one plan to compare with the stored one.
//!
//! The text of a statement cannot take the place of this comparison. A plan has copies of functions
//! and plain views, which may have changed since, and an edit in place has another text.
use super::{EditTerms, PlanOptions, ViewPlan, compile, compile_with};
use query::{Catalog, Options, Result, SqlState, algebra::Rules};

/// The newest comes first.
pub(super) const EARLIER_RULES: [Rules; 3] =
    [Rules::SmallState, Rules::EarlyReduction, Rules::Original];

/// The ways in which a plan can take over the state of a stored one, the best first.
const FITS: [fn(&ViewPlan, &ViewPlan) -> bool; 4] = [
    ViewPlan::computes_like,
    ViewPlan::can_succeed,
    |plan, stored| plan.grafted_on(stored).is_some(),
    |plan, stored| plan.continuing(stored, LATER_EDIT).is_ok(),
];

/// Whether a continuation is possible does not depend on its time.
const LATER_EDIT: EditTerms = EditTerms {
    time_ms: i64::MAX.cast_unsigned(),
    keep_until_ms: i64::MAX.cast_unsigned(),
    counts_stored_rows: false,
};

/// The plans of a statement that replaces a view.
#[derive(Clone, Debug)]
pub struct Plans {
    /// The plan for a generation that starts without state.
    pub fresh: ViewPlan,
    /// The plan that fits the stored state, if that is another one.
    pub for_stored_state: Option<ViewPlan>,
}

impl From<ViewPlan> for Plans {
    fn from(plan: ViewPlan) -> Self {
        Self {
            fresh: plan,
            for_stored_state: None,
        }
    }
}

/// Like [`compile`], for a view that has these stored plans. The first is the one that has
/// written its topic.
pub fn compile_replacement(
    sql: &str,
    catalog: &dyn Catalog,
    options: &Options,
    plan: &PlanOptions<'_>,
    stored: &[ViewPlan],
) -> Result<Plans> {
    let newest = compile(sql, catalog, options, plan)?;
    let Some(published) = stored.first().filter(|it| !it.computes_like(&newest)) else {
        return Ok(newest.into());
    };

    let mut candidates = vec![newest];
    for rules in EARLIER_RULES {
        match compile_with(rules, sql, catalog, options, plan) {
            Ok(earlier) => candidates.push(earlier),
            Err(error) if error.code() == SqlState::QUERY_CANCELED => return Err(error),
            // The query has a feature that these rules lack.
            Err(_) => {}
        }
    }

    // The consumers of the topic rely on its key, also after a rebuild.
    let published_key = key_names(published);
    let with_same_key = candidates.iter().find(|it| key_names(it) == published_key);
    let fresh = with_same_key.unwrap_or(&candidates[0]);

    // One plan serves all stored generations, so the statement of a kept one wins over an edit of
    // the published one.
    let best_fit = FITS.into_iter().find_map(|fits| {
        let fits_any = |candidate: &&ViewPlan| stored.iter().any(|it| fits(candidate, it));
        candidates.iter().find(fits_any)
    });
    Ok(Plans {
        fresh: fresh.clone(),
        for_stored_state: best_fit.filter(|it| *it != fresh).cloned(),
    })
}

fn key_names(plan: &ViewPlan) -> Vec<String> {
    let columns = plan.key_columns();
    columns.iter().map(|it| it.name.to_string()).collect()
}
