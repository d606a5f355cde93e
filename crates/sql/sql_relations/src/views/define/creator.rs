//! What the steps of [creating a view](super::creation) have at hand.
use crate::views::{context::ViewContext, run::service::MaterializedViews};

/// Defines views and sinks.
#[derive(Clone, Copy)]
pub struct ViewCreator<'a> {
    pub(crate) views: &'a MaterializedViews,
    pub(crate) context: &'a ViewContext,
}

impl<'a> ViewCreator<'a> {
    pub fn new(views: &'a MaterializedViews) -> Self {
        Self {
            views,
            context: &views.context,
        }
    }
}
