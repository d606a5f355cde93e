//! What the steps of [creating a view](super::creation) have at hand.
use super::{context::ViewContext, service::MaterializedViews};
use sql_runtime::rights::access::Access;

/// Defines views and sinks for one caller.
#[derive(Clone, Copy)]
pub struct ViewCreator<'a> {
    pub(super) views: &'a MaterializedViews,
    pub(super) context: &'a ViewContext,
    /// Servers ask each other for their release with the caller's credentials.
    pub(super) access: &'a Access,
}

impl<'a> ViewCreator<'a> {
    pub fn new(views: &'a MaterializedViews, access: &'a Access) -> Self {
        Self {
            views,
            context: &views.context,
            access,
        }
    }
}
