//! Turns a plan into the definition that a command stores, and creates the topics that it needs.
mod compaction;
pub mod dry_run;
mod events;
mod graft_check;
mod history;
mod kept_generation;
mod new_branch;
pub mod revision;

use super::{
    context::MAX_RECORD_BYTES,
    copy::TOMBSTONE_RETENTION_MS,
    family_choice::{FamilyRequest, Relatives},
    fencing::delete_topics,
    indirect_sources::running_warnings,
    losses,
    retention::source_over,
    service::MaterializedViews,
    sink_job::Encoders,
    source_starts,
};
use futures_util::future::LocalBoxFuture;
use incremental::ViewPlan;
use query::{Error, Result, SqlState};
use sql_catalog::{
    catalog::{
        definition::{Definition, DefinitionKind, Extent, Membership, ViewSource},
        errors::system_error,
        history::History,
        sink::{Handover, SinkOutput},
    },
    engine::{NewTopic, find_setting},
    views::{
        options::ViewOptions,
        state_reuse::{Difference, Meaning, difference},
    },
};
use sql_plan::text::SqlType;
use sql_runtime::{
    cluster::{
        brokers::{NOT_READY, extent, topic_id, until_known},
        topic_settings::topic_settings,
    },
    rights::read_only::check_topic,
};
use sql_topology::{
    topology::random_seed,
    view::{PublicCodec, PublicLayout},
};
use std::{collections::BTreeSet, sync::Arc};

/// A reader of the result log that is less far behind sees every record of an epoch.
pub const COMPACTION_LAG_MS: i64 = 600_000;

pub const PROTECT_HISTORY: &str = "mainstem.sql.views.protect.history";
pub const KEEP_HISTORY: &str = "mainstem.sql.views.keep.history";

/// What a statement asks for.
pub struct NewView {
    pub plan: ViewPlan,
    /// The plans that earlier releases have made of the same query.
    pub earlier_plans: Vec<ViewPlan>,
    /// One for each source of the plan.
    pub sources: Vec<ViewSource>,
    pub options: ViewOptions,
    pub relatives: Relatives,
    pub topic: String,
    pub is_frozen: bool,
    /// See [`SinkOutput::inherits_parts`].
    pub inherits_parts: bool,
    /// The replaced or dropped view that has this topic.
    pub previous: Option<Arc<Definition>>,
    /// When that was dropped.
    pub dropped_at_ms: Option<i64>,
    /// Whether that had the same query text and options.
    pub repeats_statement: bool,
    /// The value of [`PROTECT_HISTORY`].
    pub protects_history: Option<bool>,
    /// Whether the previous one no longer fits a view that it reads.
    pub was_paused: bool,
}

impl NewView {
    /// Whether somebody has asked for a result of only the records that are left.
    fn wants_rebuild(&self) -> bool {
        self.options.accepts_loss
            || (self.dropped_at_ms.is_some()
                && self.protects_history == Some(false)
                && !self.keeps_history())
    }

    /// Whether an edit whose past cannot be computed again applies from now on.
    fn keeps_history(&self) -> bool {
        self.options.keeps_history == Some(true) && !self.options.accepts_loss
    }

    fn resumption_warning(&self) -> Option<String> {
        const WARNING: &str = "the view keeps the history of the dropped one; to count only the \
            records that are left, replace it WITH (accept_loss = true)";
        self.dropped_at_ms.map(|_| WARNING.to_owned())
    }

    /// Returns the number of partitions of a new topic. A sink has those of its first source.
    fn topic_partitions(&self, extents: &[Extent]) -> i32 {
        match &self.options.sink {
            Some(sink) => sink
                .partitions
                .unwrap_or_else(|| extents.first().map_or(1, |it| it.ends.len() as i32)),
            None => self.options.partitions.cast_signed(),
        }
    }

    /// Returns the kind of a generation outside a family, whose topic has so many partitions.
    /// A plan that emits ignores the id.
    fn kind(&self, result_log_id: String, partitions: i32) -> Result<DefinitionKind> {
        let connector = self.options.connector.clone();
        let Some(sink) = &self.options.sink else {
            return Ok(if self.is_frozen {
                DefinitionKind::Frozen { result_log_id }
            } else {
                DefinitionKind::View {
                    result_log_id,
                    revision: None,
                    connector,
                }
            });
        };

        let output = Box::new(SinkOutput {
            layout: sink.layout(self.plan.columns())?,
            inherits_parts: self.inherits_parts,
            partitions,
            retention_ms: None,
            handover: Handover::new(),
        });
        Ok(if !self.plan.emits() {
            DefinitionKind::Upserts {
                result_log_id,
                output,
            }
        } else if self.options.retention_ms.is_some() {
            let source = Box::new(source_over(&self.topic, &self.plan));
            DefinitionKind::Retained { output, source }
        } else {
            DefinitionKind::Events { output, connector }
        })
    }

    fn meaning(&self) -> Meaning<'_> {
        Meaning {
            plan: &self.plan,
            earlier_plans: &self.earlier_plans,
            sources: &self.sources,
            options: &self.options,
            is_frozen: self.is_frozen,
        }
    }
}

impl MaterializedViews {
    /// Returns the next generation with its warnings, or the previous one if that can go on.
    pub fn define(
        &self,
        mut new: NewView,
    ) -> LocalBoxFuture<'_, Result<(Definition, Vec<String>)>> {
        Box::pin(async move {
            Box::pin(self.check_cluster()).await?;
            check_topic(&new.topic)
                .map_err(|error| Error::new(SqlState::INVALID_PARAMETER_VALUE, error))?;
            new.previous = new.previous.filter(|previous| previous.topic == new.topic);

            let mut warnings = new.plan.warnings().to_vec();
            if new.options.sink.is_none() {
                warnings.extend(rounding_warning(&new));
            }
            if !new.is_frozen {
                let engine = self.context.engine.current();
                warnings.extend(running_warnings(&engine, &new.plan, &new.sources));
            }
            let extents = Box::pin(self.extents(&new)).await?;
            Box::pin(self.provide_dead_letter_topic(&new)).await?;
            if new.plan.emits() {
                let view = Box::pin(self.define_events(new, extents, &mut warnings)).await?;
                return Ok((view, warnings));
            }

            if let Some(view) = Box::pin(self.resume_kept(&new)).await? {
                warnings.push("the view has its earlier history back".to_owned());
                return Ok((view, warnings));
            }

            let mut view = Box::pin(self.define_result(&new, extents, &mut warnings)).await?;
            if new.wants_rebuild() {
                view.history.loss = None;
            } else if let Some(previous) = new.previous.filter(|_| view.history.loss.is_none()) {
                view.history.loss.clone_from(&previous.history.loss);
            }
            Ok((view, warnings))
        })
    }

    /// Resumes, revises or rebuilds a view that has a result log.
    async fn define_result(
        &self,
        new: &NewView,
        extents: Vec<Extent>,
        warnings: &mut Vec<String>,
    ) -> Result<Definition> {
        let loss = Box::pin(self.loss_of(new, &extents)).await?;
        if let Some(previous) = &new.previous
            && self.should_resume(previous, new, loss.is_some())
            && Box::pin(self.is_intact(previous)).await?
        {
            let resumed = Definition {
                max_state_bytes: new.options.max_state_bytes,
                ..Definition::clone(previous)
            };
            if !previous.plan.computes_like(&new.plan) {
                warnings.push(
                    "the view keeps its state and the plan of an earlier release; a replacement \
                     with another query or other partitions gets a cheaper plan"
                        .to_owned(),
                );
                warnings.extend(previous.plan.closes_windows().then(|| {
                    "with an interval of months or of local days, that earlier plan emits its \
                     rows two or more days late"
                        .to_owned()
                }));
            }
            warnings.extend(new.relatives.warnings_for_staying(&resumed));
            return Ok(resumed);
        }

        if let Some(revised) = Box::pin(self.revise(new, loss.is_some())).await? {
            self.register_schemas(new).await?;
            warnings.extend(new.resumption_warning().filter(|_| loss.is_some()));
            warnings.extend(revision::revision_warnings(&revised));
            return Ok(revised);
        }

        if loss.is_some()
            && let Some(branch) = Box::pin(self.new_branch(new)).await?
        {
            let view =
                Box::pin(self.next_generation(new, branch.extents, Some(branch.family))).await?;
            warnings.extend(new.resumption_warning());
            warnings.extend(new.relatives.warnings_for_staying(&view));
            return Ok(view);
        }

        let Some(loss) = loss else {
            warnings.extend(Box::pin(self.check_abandoned_history(new)).await?);
            warnings.extend(Box::pin(self.compaction_warning(new)).await?);
            return Box::pin(self.next_generation(new, extents, None)).await;
        };
        Box::pin(self.check_loss_is_wanted(new, &loss)).await?;

        let mut view = Box::pin(self.next_generation(new, extents, None)).await?;
        Box::pin(self.note_loss(new, &mut view, &loss)).await?;
        warnings.push(loss);
        Ok(view)
    }

    async fn check_cluster(&self) -> Result<()> {
        if self.context.member.applications().is_some() {
            let id = self.context.prefix("check");
            let cluster = &self.context.environment.cluster;
            if cluster
                .allows_transactions(&id)
                .await
                .map_err(system_error)?
            {
                return Ok(());
            }
        }

        let message = "materialized views need transactions, which this server cannot use";
        Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(
            "Check transaction.state.log.replication.factor on the brokers, and that the server \
             may write the transactional ids that begin with _confluent-ksql-.",
        ))
    }

    /// Repeating the statement of a view that has failed rebuilds it. That is not meant by a new
    /// limit, or by a tool that drops and creates a view whose history would be lost.
    fn should_resume(&self, previous: &Definition, new: &NewView, would_lose: bool) -> bool {
        let fits = match difference(previous, &new.meaning()) {
            Difference::None => true,
            // A rebuild takes the present declarations, so it is better unless it loses something.
            Difference::UnreadColumns => would_lose && !new.options.accepts_loss,
            Difference::Meaning => false,
        };
        let is_handed_over = new.relatives.has_other_owner(previous);
        let keeps_history = would_lose && !new.options.accepts_loss;
        let wants_state = self.known(previous).is_some_and(|it| it.check().is_ok())
            || previous.max_state_bytes != new.options.max_state_bytes
            || (keeps_history && (new.dropped_at_ms.is_some() || is_handed_over));

        // A family has one owner, and a limit should cover the tables. Neither is worth a history.
        let is_member = matches!(previous.kind, DefinitionKind::Member { .. });
        let should_leave = is_handed_over || (is_member && new.options.max_state_bytes.is_some());
        let changes_family = new.options.family.is_some_and(|it| it != is_member)
            || (should_leave && !keeps_history);
        self.has_state(new) && wants_state && fits && !changes_family
    }

    fn has_state(&self, new: &NewView) -> bool {
        let now = self.context.environment.now();
        new.dropped_at_ms
            .is_none_or(|time| now - time < self.context.resumption_ms())
    }

    pub(super) async fn is_intact(&self, previous: &Definition) -> Result<bool> {
        match losses::check(&self.context, previous).await {
            Err(loss) if loss.code() == NOT_READY => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    async fn extents(&self, new: &NewView) -> Result<Vec<Extent>> {
        if new.is_frozen {
            let topics: Vec<&str> = new.sources.iter().map(ViewSource::topic).collect();
            self.flush_writers(&topics, &mut BTreeSet::new()).await?;
        }

        let mut extents = Vec::new();
        for source in &new.sources {
            if source.topic() == new.topic {
                return Err(unusable(&new.topic, "is a source of the view"));
            }
            let topic = match source {
                ViewSource::Records(_) | ViewSource::Table(_) | ViewSource::Topic(_) => {
                    source.topic().to_owned()
                }
                ViewSource::View { id, .. } => self.context.result_log(id),
            };
            extents.push(extent(self.context.cluster(), &topic).await?);
        }
        source_starts::narrow(&new.sources, &mut extents)?;
        Ok(extents)
    }

    async fn next_generation(
        &self,
        new: &NewView,
        extents: Vec<Extent>,
        family: Option<Membership>,
    ) -> Result<Definition> {
        let previous = self.predecessor(new).await?;
        let found = topic_id(self.context.cluster(), &new.topic).await?;
        if found.is_some() && found.as_ref() != previous.map(|it| &it.topic_id) {
            self.check_unused(&new.topic)
                .await
                .map_err(|error| match new.options.sink {
                    Some(_) => error.with_hint(
                        "Upserts need an empty, compacted topic of their own. Name a new one.",
                    ),
                    None => error,
                })?;
        }
        self.register_schemas(new).await?;

        // The time keeps it apart from generations that were cancelled.
        let now = self.context.environment.now().unsigned_abs();
        let generation = now.max(previous.map_or(0, Definition::marker_generation) + 1);
        let id = previous.map_or_else(|| format!("{:016x}", random_seed()), |it| it.id.clone());
        let [mut public, log] = self.topics(new, &id);
        public.partitions = new.topic_partitions(&extents);
        let topic_id = self.create(&public).await?;
        let result_log_id = self.create(&log).await?;

        let mut view = Definition {
            id,
            generation,
            layout: generation,
            compatible_since: None,
            history: History {
                counts_records: true,
                ..History::default()
            },
            plan: new.plan.clone(),

            dead_letter_topic: new.options.dead_letter_topic.clone(),

            sources: new.sources.clone(),
            extents,
            topic: public.name,
            topic_id,
            formats: new.options.formats(),
            skips_errors: new.options.skips_errors,
            skipped_records: new.options.skipped_records.clone(),
            max_state_bytes: new.options.max_state_bytes,
            kind: new.kind(result_log_id.clone(), public.partitions)?,
        };
        if let Some(previous) = previous.filter(|it| has_same_layout(it, &view)) {
            view.layout = previous.layout;
        }

        let member = |family| DefinitionKind::Member {
            result_log_id,
            family,
        };
        if let Some(family) = family {
            view.kind = member(Box::new(family));
            return Ok(view);
        }

        let request = FamilyRequest {
            relatives: &new.relatives,
            wanted: new.options.family,
            previous,
            log,
        };
        match Box::pin(self.choose_family(&view, request)).await {
            Ok(Some(family)) => Ok(Definition {
                kind: member(family),
                ..view
            }),
            Ok(None) => Ok(view),
            Err(error) => {
                if previous.is_none() {
                    delete_topics(&self.context, &self.context.result_log(&view.id)).await?;
                }
                Err(error)
            }
        }
    }

    /// Without its result log, nothing tells which rows the previous view has left in the topic.
    async fn predecessor<'a>(&self, new: &'a NewView) -> Result<Option<&'a Definition>> {
        let Some(previous) = new.previous.as_deref() else {
            return Ok(None);
        };
        let found = topic_id(
            self.context.cluster(),
            &self.context.result_log(&previous.id),
        )
        .await?;
        let has_log = found.is_some_and(|it| previous.result_log_id() == Some(&it));
        Ok(has_log.then_some(previous))
    }

    async fn check_unused(&self, topic: &str) -> Result<()> {
        let present = extent(self.context.cluster(), topic).await?;
        if present.starts != present.ends {
            return Err(unusable(topic, "has records already"));
        }

        let settings = topic_settings(self.context.cluster(), topic)
            .await
            .map_err(system_error)?;
        if settings
            .get("cleanup.policy")
            .is_none_or(|policy| policy != "compact")
        {
            return Err(unusable(topic, "exists without cleanup.policy=compact"));
        }
        Ok(())
    }

    /// A schema that the registry refuses must fail the statement, and not the view.
    async fn register_schemas(&self, new: &NewView) -> Result<()> {
        let environment = &self.context.environment;
        let registry = environment.host.registry.clone();
        let (plan, topic, formats) = (new.plan.clone(), new.topic.clone(), new.options.formats());
        if let Some(sink) = &new.options.sink {
            let layout = sink.layout(plan.columns())?;
            let encoders = Encoders::new(&plan, &topic, &layout, registry.as_ref())?;
            let registered = environment.with_registry(move || encoders.register()).await;
            return registered.map_err(|failure| system_error(failure.message))?;
        }

        let register =
            move || PublicCodec::new(&plan, &topic, &formats, registry.as_ref())?.register();

        let registered = environment.with_registry(register).await;
        registered
            .map_err(|failure| system_error(failure.message))?
            .map_err(|error| Error::new(SqlState::INVALID_PARAMETER_VALUE, error))
    }

    /// Returns the view's topic and its result log.
    fn topics(&self, new: &NewView, id: &str) -> [NewTopic; 2] {
        let settings = &self.context.environment.settings;
        let internal_replicas: Option<i16> =
            find_setting(settings, "ksql.internal.topic.replicas").and_then(|it| it.parse().ok());
        let public = NewTopic {
            name: new.topic.clone(),
            partitions: new.options.partitions.cast_signed(),
            replicas: new.options.replicas.or(internal_replicas),
            configs: [
                ("cleanup.policy".to_owned(), "compact".to_owned()),
                ("max.message.bytes".to_owned(), MAX_RECORD_BYTES.to_string()),
            ]
            .into(),
        };

        let mut log = NewTopic {
            name: self.context.result_log(id),
            partitions: 1,
            replicas: internal_replicas,
            configs: public.configs.clone(),
        };
        for (name, value) in [
            ("delete.retention.ms", TOMBSTONE_RETENTION_MS),
            ("min.compaction.lag.ms", COMPACTION_LAG_MS),
            ("segment.bytes", 50 << 20),
        ] {
            log.configs.insert(name.to_owned(), value.to_string());
        }
        if let Some(count) = find_setting(settings, "ksql.internal.topic.min.insync.replicas") {
            log.configs
                .insert("min.insync.replicas".to_owned(), count.to_owned());
        }
        [public, log]
    }

    /// Creates a topic unless it exists, and returns its id.
    pub(super) async fn create(&self, topic: &NewTopic) -> Result<String> {
        self.context
            .environment
            .cluster
            .create_topic(topic)
            .await
            .map_err(system_error)?;

        until_known(self.context.cluster(), &topic.name).await
    }
}

fn has_same_layout(previous: &Definition, new: &Definition) -> bool {
    new.extends(previous)
        && previous.extends(new)
        && previous.output() == new.output()
        && (&previous.formats, &previous.topic_id) == (&new.formats, &new.topic_id)
}

fn rounding_warning(new: &NewView) -> Option<String> {
    // Sums and products of ordinary decimals fit the topic's scale, and a quotient is rounded anyway.
    let scales = new.plan.sources().iter().flat_map(|source| {
        source
            .columns
            .iter()
            .map(|it| &source.table.columns[*it])
            .map(|it| scale_of(&it.kind.to_sql(it.modifier)))
    });
    let largest_scale = scales.max().flatten().unwrap_or(0);

    let layout = PublicLayout::of(&new.plan);
    let columns = Vec::from_iter(
        layout
            .rounded_fields()
            .filter(|it| scale_of(&it.kind).is_none_or(|scale| scale < largest_scale))
            .map(|it| format!("{} {}", it.name, it.kind)),
    );
    (!columns.is_empty()).then(|| {
        format!(
            "the topic {} rounds these columns, but queries in PostgreSQL's dialect do not: {}",
            new.topic,
            columns.join(", ")
        )
    })
}

fn scale_of(kind: &SqlType) -> Option<u32> {
    match kind {
        SqlType::Decimal { scale, .. } => Some(*scale),
        _ => None,
    }
}

fn unusable(topic: &str, reason: &str) -> Error {
    Error::new(NOT_READY, format!("the topic {topic} {reason}"))
        .with_hint("Give the materialized view another topic, as in WITH (kafka_topic = 'name').")
}
