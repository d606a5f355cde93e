//! What the steps of [creating a view](super::creation) have at hand.
use super::{context::ViewContext, service::MaterializedViews};

/// Defines views and sinks.
#[derive(Clone, Copy)]
pub struct ViewCreator<'a> {
    pub(super) views: &'a MaterializedViews,
    pub(super) context: &'a ViewContext,
}

impl<'a> ViewCreator<'a> {
    pub fn new(views: &'a MaterializedViews) -> Self {
        Self {
            views,
            context: &views.context,
        }
    }
}
