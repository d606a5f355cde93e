//! Says what defining a view would do, and creates nothing.
use super::{NewView, lost_history, lost_lookups};
use crate::{
    catalog::definition::{Definition, Extent},
    cluster::brokers::{extent, topic_id},
    views::{retention::source_over, service::MaterializedViews},
};
use query::Result;

/// What becomes of the state of the view that has the topic, or has had it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Forecast {
    /// There is no such view.
    New,
    KeepsState,
    Rebuild {
        loss: Option<String>,
    },
}

impl MaterializedViews {
    /// The definition is only good for planning the readers of the view.
    pub(crate) async fn forecast(&self, new: NewView) -> Result<(Definition, Forecast)> {
        let Some(previous) = new.previous.as_deref() else {
            return Ok((sketch(new), Forecast::New));
        };

        if new.plan.emits() {
            // It goes on at the same offsets, so no result is discarded.
            return Ok((sketch(new), Forecast::KeepsState));
        }

        let extents = self.present_extents(previous).await?;
        let loss = lost_history(&new, &extents);
        if self.should_resume(previous, &new, loss.is_some()) && self.is_intact(previous).await? {
            return Ok((previous.clone(), Forecast::KeepsState));
        }
        if let Some(revised) = self.revise(&new, loss.is_some()).await? {
            return Ok((revised, Forecast::KeepsState));
        }

        if loss.is_some() && self.new_branch(&new).await?.is_some() {
            return Ok((sketch(new), Forecast::Rebuild { loss: None }));
        }

        // A topic that is gone has no extent.
        let loss = loss.or(self.sole_history(previous).await?);
        Ok((sketch(new), Forecast::Rebuild { loss }))
    }

    /// Says so if a view counts records that its sources no longer have, or a sink has events that
    /// its target lacks.
    pub(crate) async fn sole_history(&self, view: &Definition) -> Result<Option<String>> {
        if view.plan.emits() {
            let has_events = Box::pin(self.has_waiting_events(view)).await?;
            return Ok(has_events.then(|| "it has events that are not delivered yet".to_owned()));
        }

        let present = self.present_extents(view).await?;
        let is_whole = |before: &Extent| {
            present.iter().any(|now| {
                now.topic_id == before.topic_id
                    && now.starts.iter().sum::<i64>() <= before.starts.iter().sum()
            })
        };

        let mut sources = view.sources.iter().zip(&view.extents);
        let trimmed = sources.find(|(source, before)| {
            (source.is_append_only() || source.is_keyed_topic()) && !is_whole(before)
        });
        let trimmed = trimmed.map(|(_, it)| {
            format!(
                "it counts records that the topic {} no longer has",
                it.topic
            )
        });
        Ok(trimmed.or_else(|| lost_lookups(view, &present)))
    }

    async fn present_extents(&self, view: &Definition) -> Result<Vec<Extent>> {
        let cluster = self.context.cluster();
        let mut extents = Vec::new();
        for Extent { topic, .. } in &view.extents {
            if topic_id(cluster, topic).await?.is_some() {
                extents.push(extent(cluster, topic).await?);
            }
        }
        Ok(extents)
    }
}

/// Returns a generation that has no topics.
pub(super) fn sketch(new: NewView) -> Definition {
    let previous = new.previous.as_deref();
    Definition {
        id: previous.map_or_else(|| new.topic.clone(), |it| it.id.clone()),
        generation: 0,
        layout: 0,
        retained: new
            .options
            .retention_ms
            .map(|_| Box::new(source_over(&new.topic, &new.plan))),
        plan: new.plan,
        sources: new.sources,
        extents: Vec::new(),
        topic: new.topic,
        topic_id: String::new(),
        result_log_id: String::new(),
        formats: new.options.formats(),
        is_frozen: new.is_frozen,
        skips_errors: new.options.skips_errors,
        skipped_records: Vec::new(),
        revision: None,
        max_state_bytes: None,
        family: None,
        output: None,
        dead_letter_topic: new.options.dead_letter_topic,
        connector: new.options.connector,
    }
}
