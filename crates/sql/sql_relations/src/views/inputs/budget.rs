//! Tells the workers of a view what its owner's budget and the disk leave to them.
//!
//! Workers commit their sizes with their offsets, so every server knows what an owner has used.
//! A dropped view counts for as long as it keeps its state. That may be the only copy of a
//! history, so only its owner deletes it earlier.
use super::event_time::{earlier_late_topics, late_topic};
use crate::views::{
    context::{
        ViewContext,
        budget_usage::{BytesByWorker, Usage, ViewSize},
    },
    progress::Progress,
};
use client::TopicPartition;
use parking_lot::{Condvar, Mutex, MutexGuard};
use query::Result;
use sql_catalog::{
    catalog::{
        budgets::{self, Budgets},
        definition::{Definition, ViewRole, WantedView},
        errors::system_error,
        objects::Objects,
    },
    engine::{Engine, Session},
    views::family::trunks_and_views,
};
use sql_runtime::{
    cluster::brokers::{extent, topic_id},
    context::blocking::blocking,
};
use sql_views::{Allowance, Remedy, Report, Shortage};
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tokio::{sync::Notify, time::timeout};

const MIN_FREE_BYTES: &str = "mainstem.sql.state.min.free.bytes";
const DEFAULT_MIN_FREE_BYTES: i64 = 64 << 20;
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a commit waits for current sizes. Its transaction is open meanwhile.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);
/// The state, its changelog, the result log and the topic can all be on one disk.
const COPIES_ON_DISK: i64 = 4;
/// Owns the views of a server without logins.
const NO_OWNER: &str = "User:ANONYMOUS";

struct ViewAllowance {
    context: Arc<ViewContext>,
    application_id: String,
    workers: i64,
    min_free_bytes: Option<i64>,
    owner: String,
    budget: Option<i64>,
    share: Mutex<Share>,
    /// An idle view costs no requests.
    has_grown: AtomicBool,
    /// Starts a refresh before its interval is over.
    refresh_requested: Arc<Notify>,
    refresh_ended: Condvar,
}

/// What the workers had at the last look, and what each of them may add to that.
#[derive(Default)]
struct Share {
    committed: BytesByWorker,
    room_bytes: i64,
    remedy: Remedy,
    /// When the last refresh ended, even if it failed, or when the wait for it timed out.
    attempted_at: Option<Instant>,
}

impl Share {
    fn added_bytes(&self, worker: u32, new_bytes: i64) -> i64 {
        new_bytes - self.committed.get(&worker).copied().unwrap_or(0)
    }

    fn is_stale(&self, now: Instant) -> bool {
        self.attempted_at
            .is_none_or(|it| it + REFRESH_INTERVAL < now)
    }
}

/// Returns an allowance that stays current for as long as somebody holds it.
pub(crate) async fn allowance(
    context: &Arc<ViewContext>,
    wanted: &WantedView,
) -> Result<Arc<dyn Allowance>> {
    let engine = context.engine.current();
    let view = &*wanted.definition;
    let owner = owner_of(wanted);
    let budgets = context.engine.setting(budgets::SETTING).unwrap_or_default();

    let allowance = Arc::new(ViewAllowance {
        context: Arc::clone(context),
        application_id: context.application_id(view),
        workers: view.plan.partitions().into(),
        min_free_bytes: engine.number::<i64>(&Session::default(), MIN_FREE_BYTES),
        budget: Budgets::parse(&budgets).and_then(|it| it.of(&owner)),
        owner,
        share: Mutex::default(),
        has_grown: AtomicBool::new(false),
        refresh_requested: Arc::default(),
        refresh_ended: Condvar::new(),
    });
    if let Some(budget) = allowance.budget {
        allowance.refresh(budget).await?;

        let requested = Arc::clone(&allowance.refresh_requested);
        let refresher = keep_current(Arc::downgrade(&allowance), requested, budget);
        tokio::spawn(Box::pin(refresher));
    }
    Ok(allowance)
}

async fn keep_current(allowance: Weak<ViewAllowance>, requested: Arc<Notify>, budget: i64) {
    loop {
        let _ = timeout(REFRESH_INTERVAL, requested.notified()).await;
        let Some(allowance) = allowance.upgrade() else {
            return;
        };

        // During an outage, the last share stays.
        if allowance.has_grown.swap(false, Relaxed)
            && let Err(error) = allowance.refresh(budget).await
        {
            tracing::debug!("cannot read the sizes of views: {error}");
        }
    }
}

impl ViewAllowance {
    async fn refresh(&self, budget: i64) -> Result<()> {
        let outcome = self.update_share(budget).await;

        self.share.lock().attempted_at = Some(Instant::now());
        self.refresh_ended.notify_all();
        outcome
    }

    async fn update_share(&self, budget: i64) -> Result<()> {
        let usage = usage_of(&self.context, &self.owner, budget).await?;
        let own = usage.sizes.get(&self.application_id);
        let own_bytes = own.map_or(0, |it| it.bytes);

        let mut share = self.share.lock();
        share.committed = own.map(|it| it.reported.clone()).unwrap_or_default();
        share.room_bytes = budgets::room(budget, usage.total_bytes, own_bytes) / self.workers;
        share.remedy = usage.remedy.clone();
        Ok(())
    }

    fn lack_of_disk(&self, added_bytes: i64) -> Option<Shortage> {
        let free_bytes = i64::try_from(self.context.services.storage.free_bytes()?).ok()?;
        let remaining_bytes = free_bytes - COPIES_ON_DISK * added_bytes;
        let min_free_bytes = self
            .min_free_bytes
            .or_else(|| self.default_min_free_bytes())?;
        (remaining_bytes < min_free_bytes).then_some(Shortage::Disk(free_bytes))
    }

    /// A container's volume can be smaller than the usual reserve.
    fn default_min_free_bytes(&self) -> Option<i64> {
        let disk_bytes = i64::try_from(self.context.services.storage.disk_bytes()?).ok()?;
        Some(DEFAULT_MIN_FREE_BYTES.min(disk_bytes / 20))
    }

    /// Has a stale share refreshed, and waits some seconds for that.
    fn wait_for_refresh(&self, share: &mut MutexGuard<'_, Share>) {
        let now = Instant::now();
        if !share.is_stale(now) {
            return;
        }

        self.refresh_requested.notify_one();
        let wait = blocking(|| {
            self.refresh_ended
                .wait_while_for(share, |it| it.is_stale(now), REFRESH_TIMEOUT)
        });

        // The other workers of this transaction must not each wait as long again.
        if wait.timed_out() {
            tracing::debug!("cannot read the sizes of views within {REFRESH_TIMEOUT:?}");
            share.attempted_at = Some(Instant::now());
            self.refresh_ended.notify_all();
        }
    }

    fn lack_of_budget(&self, worker: u32, new_bytes: i64) -> Option<Shortage> {
        let bytes = self.budget?;
        let mut share = self.share.lock();
        self.has_grown.store(true, Relaxed);

        // While this view was idle, the others may have taken or freed any amount of room.
        // Small growth that fits does not wait, so that occasional rows keep their low latency.
        let small_bytes = bytes / budgets::SMALL_VIEWS_PER_BUDGET / self.workers;
        let is_small = share.added_bytes(worker, new_bytes) <= small_bytes.min(share.room_bytes);
        if !is_small {
            self.wait_for_refresh(&mut share);
        }

        (share.added_bytes(worker, new_bytes) > share.room_bytes).then(|| Shortage::Budget {
            owner: self.owner.clone(),
            bytes,
            remedy: share.remedy.clone(),
        })
    }
}

impl Allowance for ViewAllowance {
    fn shortage(&self, worker: u32, growth: Range<i64>) -> Option<Shortage> {
        self.lack_of_budget(worker, growth.end)
            .or_else(|| self.lack_of_disk(growth.end - growth.start))
    }
}

/// Returns a usage that is recent, and has all generations of the present catalog.
async fn usage_of(context: &ViewContext, owner: &str, budget: i64) -> Result<Arc<Usage>> {
    let mut known = context.usages.0.lock().await;
    let engine = context.engine.current();
    known.retain(|_, it| {
        it.read_at.elapsed() < REFRESH_INTERVAL && it.catalog_offset == engine.next_offset()
    });
    if let Some(usage) = known.get(owner) {
        return Ok(Arc::clone(usage));
    }

    let usage = Arc::new(Box::pin(read_usage(context, &engine, owner, budget)).await?);
    known.insert(owner.to_owned(), Arc::clone(&usage));
    Ok(usage)
}

async fn read_usage(
    context: &ViewContext,
    engine: &Engine,
    owner: &str,
    budget: i64,
) -> Result<Usage> {
    let mut views = trunks_and_views(engine);
    let now_ms = context.environment.now();
    let has_state = |view: &WantedView| {
        view.dropped_at_ms
            .is_none_or(|it| now_ms - it < context.suspension_ms())
    };
    views.retain(|it| has_state(it) && owner_of(it) == owner);

    let id_of = |view: &WantedView| context.application_id(&view.definition);
    let groups = Vec::from_iter(views.iter().map(id_of));
    let progresses = Progress::of_groups(context, &groups).await?;

    let mut sizes = Vec::new();
    for view in views {
        let size = view_size(context, &view, &progresses[&id_of(&view)]).await?;
        sizes.push((view, size));
    }

    let remedy = remedy(engine.objects(), &sizes, budget);
    Ok(Usage {
        read_at: Instant::now(),
        catalog_offset: engine.next_offset(),
        total_bytes: sizes.iter().map(|(_, size)| size.bytes).sum(),
        sizes: BTreeMap::from_iter(sizes.into_iter().map(|(view, size)| (id_of(&view), size))),
        remedy,
    })
}

async fn view_size(
    context: &ViewContext,
    wanted: &WantedView,
    progress: &Progress,
) -> Result<ViewSize> {
    let view = &*wanted.definition;
    let written_bytes = progress.sum(|report| report.late_bytes);
    let mut late_bytes = Box::pin(kept_late_bytes(context, view, written_bytes)).await?;
    if wanted.role != ViewRole::Building && view.timed_sources().next().is_some() {
        late_bytes += Box::pin(inherited_late_bytes(context, view)).await?;
    }

    Ok(ViewSize {
        bytes: progress.sum(Report::charged_bytes) + late_bytes,
        late_bytes,
        reported: progress.charged_bytes.clone(),
    })
}

/// Estimates what is left of the late rows, from the part of their offsets that is not deleted.
async fn kept_late_bytes(
    context: &ViewContext,
    view: &Definition,
    written_bytes: i64,
) -> Result<i64> {
    if written_bytes == 0 {
        return Ok(0);
    }

    let topics = Vec::from_iter(
        view.timed_sources()
            .map(|(index, ..)| late_topic(context, view, index)),
    );
    let mut deleted_offsets = 0;
    let mut all_offsets = 0;
    for topic in topics {
        if topic_id(context.cluster(), &topic).await?.is_some() {
            let range = extent(context.cluster(), &topic).await?;
            deleted_offsets += range.starts.iter().sum::<i64>();
            all_offsets += range.ends.iter().sum::<i64>();
        }
    }

    let kept_part = (all_offsets - deleted_offsets) as f64 / i64::max(all_offsets, 1) as f64;
    Ok((written_bytes as f64 * kept_part) as i64)
}

/// Returns the size on disk of the late rows of earlier generations, which no worker reports.
async fn inherited_late_bytes(context: &ViewContext, view: &Definition) -> Result<i64> {
    let topics = earlier_late_topics(context, view).await?;

    let admin = context.admin();
    let mut bytes = 0;
    for topic in topics {
        let leader = [context
            .cluster()
            .leader(&topic, 0)
            .await
            .map_err(system_error)?];
        let partition = [TopicPartition::new(topic.as_str(), 0)];
        let described = admin.describe_log_dirs(&leader, Some(&partition)).await;
        for folder in described.only().map_err(system_error)? {
            let replica = folder.replicas.get(&partition[0]).and_then(|it| it.current);
            bytes += replica.map_or(0, |it| it.size.0.cast_signed());
        }
    }
    Ok(bytes)
}

/// Names the largest use of a budget that no list of views shows.
fn remedy(objects: &Objects, sizes: &[(WantedView, ViewSize)], budget: i64) -> Remedy {
    let dropped_bytes = |id: &str| {
        let dropped = sizes
            .iter()
            .filter(|(view, _)| view.role == ViewRole::Suspended && view.definition.id == id);
        dropped.map(|(_, size)| size.bytes).sum::<i64>()
    };

    // No statement names a trunk, which goes with its last member.
    // A dropped sink of events frees its state earlier only together with its target.
    let is_dropped_sink =
        |view: &WantedView| view.role == ViewRole::Suspended && view.definition.plan.emits();
    let views = sizes
        .iter()
        .filter(|(it, _)| !it.definition.plan.is_trunk() && !is_dropped_sink(it));
    let remedies = views.map(|(view, size)| {
        let name = view.name.clone();
        if view.role == ViewRole::Suspended {
            let trunk = view.definition.trunk();
            let bytes = size.bytes + trunk.map_or(0, |it| dropped_bytes(&it.id));
            (bytes, Remedy::Purge(name, bytes))
        } else {
            (size.late_bytes, Remedy::LateRows(name, size.late_bytes))
        }
    });
    let largest = remedies
        .filter(|(bytes, _)| *bytes > budget / budgets::SMALL_VIEWS_PER_BUDGET)
        .max_by_key(|(bytes, _)| *bytes);

    let is_taken = |name: &str| {
        let mut names = objects
            .relations
            .values()
            .map(|it| it.full_name().to_string());
        names.any(|it| it == name)
    };
    match largest.unwrap_or_default() {
        (_, Remedy::Purge(name, bytes)) if is_taken(&name) => Remedy::RenameAndPurge(name, bytes),
        (_, remedy) => remedy,
    }
}

fn owner_of(view: &WantedView) -> String {
    let owner = view.owner.as_deref().and_then(web::Owner::parse);
    owner.map_or_else(|| NO_OWNER.to_owned(), |it| it.principal().to_owned())
}
