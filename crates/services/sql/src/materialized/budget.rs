//! Tells the workers of a view what its owner's budget and the disk leave to them.
//!
//! Workers commit their sizes with their offsets, so every server knows what an owner has used.
use super::{
    context::{BytesByWorker, ViewContext},
    family::trunks_and_views,
    progress::Progress,
};
use crate::engine::{
    Session,
    budgets::{self, Budgets},
    definition::{Definition, ViewRole, WantedView},
};
use parking_lot::Mutex;
use query::Result;
use sql_topology::view::{Allowance, Shortage};
use std::{
    ops::Range,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

const MIN_FREE_BYTES: &str = "mainstem.sql.state.min.free.bytes";
const DEFAULT_MIN_FREE_BYTES: i64 = 64 << 20;
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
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
}

/// What the workers had at the last look, and what each of them may add to that.
#[derive(Default)]
struct Share {
    committed: BytesByWorker,
    room_bytes: i64,
}

/// Returns an allowance that stays current for as long as somebody holds it.
pub(super) async fn allowance(
    context: &Arc<ViewContext>,
    view: &Definition,
) -> Result<Arc<dyn Allowance>> {
    let engine = context.engine.current();
    let views = trunks_and_views(&engine);
    let wanted = views.iter().find(|it| it.definition.id == view.id);
    let owner = wanted.map_or_else(|| NO_OWNER.to_owned(), owner_of);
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
    });
    if let Some(budget) = allowance.budget {
        allowance.refresh(budget).await?;
        tokio::spawn(Box::pin(keep_current(Arc::downgrade(&allowance), budget)));
    }
    Ok(allowance)
}

async fn keep_current(allowance: Weak<ViewAllowance>, budget: i64) {
    loop {
        tokio::time::sleep(REFRESH_INTERVAL).await;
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
        let context = &self.context;
        let mut views = trunks_and_views(&context.engine.current());
        views.retain(|it| it.role != ViewRole::Suspended && owner_of(it) == self.owner);

        let mut total_bytes = 0;
        let mut committed = BytesByWorker::new();
        for view in views {
            let id = context.application_id(&view.definition);
            let sizes = sizes_of(context, &id).await?;
            total_bytes += sizes.values().sum::<i64>();
            if id == self.application_id {
                committed = sizes;
            }
        }

        let room_bytes =
            budgets::room(budget, total_bytes, committed.values().sum()) / self.workers;
        *self.share.lock() = Share {
            committed,
            room_bytes,
        };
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

    fn lack_of_budget(&self, worker: u32, new_bytes: i64) -> Option<Shortage> {
        let bytes = self.budget?;
        let share = self.share.lock();
        let added_bytes = new_bytes - share.committed.get(&worker).copied().unwrap_or(0);
        (added_bytes > share.room_bytes).then(|| Shortage::Budget {
            owner: self.owner.clone(),
            bytes,
        })
    }
}

impl Allowance for ViewAllowance {
    fn shortage(&self, worker: u32, growth: Range<i64>) -> Option<Shortage> {
        self.has_grown.store(true, Relaxed);
        self.lack_of_budget(worker, growth.end)
            .or_else(|| self.lack_of_disk(growth.end - growth.start))
    }
}

/// All views of an owner ask for each other, and share one request.
async fn sizes_of(context: &ViewContext, application_id: &str) -> Result<BytesByWorker> {
    let mut known = context.view_sizes.lock().await;
    known.retain(|_, (read_at, _)| read_at.elapsed() < REFRESH_INTERVAL);
    if let Some((_, sizes)) = known.get(application_id) {
        return Ok(sizes.clone());
    }

    let sizes = Box::pin(Progress::of_group(context, application_id))
        .await?
        .charged_bytes;
    known.insert(application_id.to_owned(), (Instant::now(), sizes.clone()));
    Ok(sizes)
}

fn owner_of(view: &WantedView) -> String {
    let owner = view.owner.as_deref().and_then(web::Owner::parse);
    owner.map_or_else(|| NO_OWNER.to_owned(), |it| it.principal().to_owned())
}
