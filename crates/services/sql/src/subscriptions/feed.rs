//! Runs one subscription, on a thread of its own. A client that does not read holds up only that.
use super::{
    moment::{Moment, cannot_continue},
    relation::{Change, Keys, Rows, Snapshot},
    subscriber::{Subscriber, visible_columns},
};
use crate::{
    adhoc::{
        control::{Control, error_of},
        queries::AdHocQueries,
    },
    catalog::relation::Relation,
    cluster::{brokers::system_error, range::RangeReader},
    relations::sources::{
        copy::has_tombstones,
        decoder::{BadRecords, SourceDecoder},
    },
    request::{
        dialect::words_of,
        reply::{RowOrder, Warnings},
    },
    rights::{access::Access, user_limits::Activity},
    runtime::selects::MAX_BUFFERED_ROWS,
};
use futures_util::TryFutureExt;
use postgres_wire::{Context, DATABASE, SessionState, codes, internal_error};
use query::{Column, Direction, Error, Result, Type, Value, definition::SubscriptionStart};
use std::{
    cell::Cell,
    collections::BTreeSet,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, oneshot};
use web::Operation;

/// They come before the relation's.
const OWN_COLUMNS: [&str; 3] = ["_moment", "_op", "_key"];

/// The pause between two snapshots grows while nothing changes.
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// An unchanged relation gets a commit so often, because an old moment cannot be resumed.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(600);

/// Keys of this size are remembered, so that each is sent once for a moment.
const MAX_SENT_KEY_BYTES: usize = 1 << 20;

/// A subscription that has its first snapshot. Dropping it ends the thread.
pub(crate) struct Subscription {
    pub columns: Vec<Column>,
    pub order: RowOrder,
    /// They end only with an error.
    pub rows: mpsc::Receiver<Result<Vec<Value>>>,
}

pub(crate) fn columns(view: &Relation) -> Vec<Column> {
    let own = OWN_COLUMNS.map(|name| Column::new(name, Type::Text));
    let visible = visible_columns(view).into_iter().map(|(_, column)| column);
    own.into_iter().chain(visible).collect()
}

/// Checks the caller's rights and limits, and subscribes to a committed relation with a topic.
pub(crate) async fn subscribe(
    adhoc: &Arc<AdHocQueries>,
    access: &Access,
    view: Arc<Relation>,
    start: SubscriptionStart,
    warnings: Warnings,
) -> Result<Subscription> {
    let admitted = adhoc.user_limits.admit(access, Activity::PushQuery).await;
    let permit = admitted.map_err(|failure| error_of(access, &failure))?;

    let (sender, rows) = mpsc::channel(MAX_BUFFERED_ROWS);
    let watched = sender.downgrade();
    let control = Control::new(
        &adhoc.limits,
        Box::new(move || watched.upgrade().is_none_or(|it| it.is_closed())),
    );
    let columns = columns(&view);
    let subscriber = Subscriber {
        adhoc: Arc::clone(adhoc),
        access: access.clone(),
        control: Arc::clone(&control),
        view,
        rows: sender,
        warnings,
        last_check: Cell::new(Instant::now()),
    };

    let (started, order) = oneshot::channel();
    let work = move || {
        run(&subscriber, &start, started);
        drop(permit);
    };
    control.spawn(Box::new(work)).map_err(system_error)?;

    Ok(Subscription {
        columns,
        order: order.await.map_err(|_| internal_error())??,
        rows,
    })
}

/// Sending fails only if the client has left.
fn run(
    subscriber: &Subscriber,
    start: &SubscriptionStart,
    started: oneshot::Sender<Result<RowOrder>>,
) {
    let (mut feed, snapshot) = match Feed::open(subscriber, start) {
        Ok(opened) => opened,
        Err(error) => return drop(started.send(Err(error))),
    };
    let _ = started.send(Ok(row_order(subscriber)));

    let Err(error) = feed.follow(snapshot);

    // A drop or a replacement is the better explanation for a topic that cannot be read.
    let error = subscriber.current_view().err().unwrap_or(error);
    let _ = subscriber.control.wait(subscriber.rows.send(Err(error)));
}

struct Feed<'a> {
    subscriber: &'a Subscriber,
    /// Set for a source.
    decoder: Option<Arc<SourceDecoder>>,
    /// The number of the relation's columns.
    width: usize,
    /// How far the topic was read. `None` before the first rows.
    position: Option<Moment>,
    /// `None` while the client is owed a commit.
    last_commit: Option<Instant>,
    /// Those of a source without a key.
    bad_records: BadRecords,
    /// What the client was told at the last snapshot.
    warnings: Vec<String>,
}

impl<'a> Feed<'a> {
    fn open(subscriber: &'a Subscriber, start: &SubscriptionStart) -> Result<(Self, Snapshot)> {
        let Subscriber {
            adhoc,
            access,
            view,
            ..
        } = subscriber;
        subscriber.check_rights()?;
        access
            .caller
            .audit_read(view.read_topic().unwrap_or_default());

        let decoder = view.source().map(|it| adhoc.sources.decoder(&it.rows));
        let decoder = decoder.transpose()?.map(Arc::new);
        let snapshot = Snapshot::take(subscriber, decoder.as_ref())?;
        if let Some(decoder) = &decoder {
            let findings = decoder.findings().get();
            let expiry = adhoc.sources.expiry_warning(decoder.source(), &findings);
            if let Some(warning) = subscriber.wait(expiry)? {
                subscriber.warnings.push(warning);
            }
        }

        let position = match start {
            SubscriptionStart::Snapshot => None,
            SubscriptionStart::Now => Some(snapshot.moment.clone()),
            SubscriptionStart::After(text) => Some(resumed(subscriber, text, &snapshot)?),
        };

        let feed = Self {
            subscriber,
            decoder,
            width: visible_columns(view).len(),
            position,
            last_commit: None,
            bad_records: BadRecords::default(),
            warnings: Vec::new(),
        };
        Ok((feed, snapshot))
    }

    fn follow(&mut self, mut snapshot: Snapshot) -> Result<std::convert::Infallible> {
        loop {
            self.advance(snapshot)?;

            self.subscriber.control.end_turn();
            let unchanged = self.last_commit.map(|it| it.elapsed()).unwrap_or_default();
            thread::sleep((unchanged / 4).clamp(MIN_PAUSE, MAX_PAUSE));

            self.subscriber.check()?;
            snapshot = Snapshot::take(self.subscriber, self.decoder.as_ref())?;
        }
    }

    /// Brings the client's copy to a snapshot.
    fn advance(&mut self, snapshot: Snapshot) -> Result<()> {
        let is_complete = match self.position.take() {
            Some(earlier) => self.send_changes(&earlier, &snapshot)?,
            None => self.send_all(&snapshot).map(|()| true)?,
        };

        let mut warnings = snapshot.warnings;
        warnings.extend(self.subscriber.upstream_warnings());
        warnings.extend(self.subscriber.warning_of(&self.bad_records));
        self.subscriber.warnings.push_new(&warnings, &self.warnings);
        self.warnings = warnings;

        if is_complete
            && self
                .last_commit
                .is_none_or(|it| it.elapsed() >= HEARTBEAT_INTERVAL)
        {
            self.send(
                [
                    snapshot.moment.to_string().into(),
                    "commit".into(),
                    Value::Null,
                ],
                None,
            )?;
            self.last_commit = Some(Instant::now());
        }
        self.position = Some(snapshot.moment);
        Ok(())
    }

    fn send_all(&mut self, snapshot: &Snapshot) -> Result<()> {
        let Rows::Keyed(rows, keys) = &snapshot.rows else {
            return self.send_records(&snapshot.starts, snapshot).map(drop);
        };

        let moment = snapshot.moment.to_string().into();
        for found in rows.rows() {
            let (copy_key, stored) = found?;
            let row = rows.decode(&stored, self.width)?;
            let change = Change {
                key: keys.of_row(&copy_key, &stored, &row)?,
                row: Some(row),
            };
            self.send_change(&moment, change)?;
        }
        Ok(())
    }

    /// Returns whether it has sent every key that has changed.
    ///
    /// Compaction can have removed a key's record for one that is later than the snapshot. The next
    /// snapshot covers that record, so the commit waits for it.
    fn send_changes(&mut self, earlier: &Moment, snapshot: &Snapshot) -> Result<bool> {
        earlier.check_leads_to(&snapshot.moment)?;
        if earlier.ends == snapshot.moment.ends {
            return Ok(true);
        }
        if earlier
            .ends
            .iter()
            .zip(&snapshot.starts)
            .any(|(next, start)| next < start)
        {
            return Err(cannot_continue("later records have been deleted"));
        }

        // A view also ends an epoch that has changed no row.
        if !matches!(snapshot.rows, Rows::Keyed(_, Keys::View)) {
            self.last_commit = None;
        }
        let count = self.send_records(&earlier.ends, snapshot)?;

        let adhoc = &self.subscriber.adhoc;
        let age_ms = adhoc.environment.now() - earlier.time_ms;
        if count == snapshot.moment.records - earlier.records
            || !snapshot.rows.may_be_compacted(age_ms, &adhoc.environment)
        {
            return Ok(true);
        }

        if !self.subscriber.wait(has_tombstones(
            adhoc.sources.cluster()?,
            &snapshot.topic,
            age_ms,
        ))? {
            return Err(cannot_continue(
                "compaction may have removed later deletions",
            ));
        }

        // Gaps in a source are mostly transaction markers, and a slow client would never get a commit.
        Ok(self.decoder.is_some())
    }

    /// Sends the rows that some records are about, and returns the number of those records.
    fn send_records(&mut self, starts: &[i64], snapshot: &Snapshot) -> Result<i64> {
        let subscriber = self.subscriber;
        let open = RangeReader::open(
            subscriber.adhoc.sources.cluster()?,
            &snapshot.topic,
            starts,
            &snapshot.moment.ends,
        );
        let mut reader = subscriber.wait(open.map_err(system_error))?;

        let moment = snapshot.moment.to_string().into();
        let mut sent = SentKeys::default();
        let mut count = 0;
        while let Some((partition, records)) =
            subscriber.wait(reader.next().map_err(system_error))?
        {
            subscriber.check()?;
            for record in records.iter().filter(|it| !snapshot.rows.is_stray(it)) {
                count += 1;
                let change = snapshot.rows.change_for(
                    partition,
                    record,
                    self.width,
                    &mut self.bad_records,
                )?;
                if let Some(change) = change.filter(|it| sent.insert(&it.key)) {
                    self.last_commit = None;
                    self.send_change(&moment, change)?;
                }
            }
        }
        Ok(count)
    }

    fn send_change(&self, moment: &Value, change: Change) -> Result<()> {
        let operation = if change.row.is_some() {
            "upsert"
        } else {
            "delete"
        };
        self.send(
            [moment.clone(), operation.into(), change.key.into()],
            change.row,
        )
    }

    fn send(&self, own: [Value; OWN_COLUMNS.len()], row: Option<Vec<Value>>) -> Result<()> {
        let row = row.unwrap_or_else(|| vec![Value::Null; self.width]);
        self.subscriber.send(own.into_iter().chain(row).collect())
    }
}

/// The keys that were sent lately. Forgetting one only repeats its row.
#[derive(Default)]
struct SentKeys {
    keys: BTreeSet<String>,
    bytes: usize,
}

impl SentKeys {
    /// Returns whether the key is new.
    fn insert(&mut self, key: &str) -> bool {
        if self.keys.contains(key) {
            return false;
        }
        if self.bytes > MAX_SENT_KEY_BYTES {
            *self = Self::default();
        }
        self.bytes += size_of::<String>() + key.len();
        self.keys.insert(key.to_owned())
    }
}

fn resumed(subscriber: &Subscriber, text: &str, present: &Snapshot) -> Result<Moment> {
    // An early moment would reveal the keys that were deleted before a grant.
    let rights = Vec::from_iter(
        subscriber
            .view
            .read_topic()
            .map(|it| Operation::Read.on_topic(it)),
    );
    if subscriber.execution()?.has(&rights)?.contains(&false) {
        return Err(Error::new(
            codes::INSUFFICIENT_PRIVILEGE,
            "the option after needs the right to read the topic, and not only a grant",
        ));
    }

    let moment = Moment::parse(text)?;
    moment.check_leads_to(&present.moment)?;
    Ok(moment)
}

/// Returns the order of a view's query, and then that of the key.
fn row_order(subscriber: &Subscriber) -> RowOrder {
    let view = &subscriber.view;
    let by_key = view
        .table()
        .key
        .into_iter()
        .map(|it| (it, Direction::default()));

    // The view keeps its plan, also if its query can no longer be planned.
    let by_query = query_order(subscriber).unwrap_or_default();

    let visible = visible_columns(view);
    let mut order = RowOrder::new();
    for (column, direction) in by_query.into_iter().chain(by_key) {
        if let Some(position) = visible
            .iter()
            .position(|(it, _)| *it == column)
            .map(|it| OWN_COLUMNS.len() + it)
            && order.iter().all(|(known, _)| *known != position)
        {
            order.push((position, direction));
        }
    }
    order
}

fn query_order(subscriber: &Subscriber) -> Result<RowOrder> {
    // Planning can sample topics, which is wasted on a query without that word.
    if !words_of(&subscriber.view.query.text)
        .iter()
        .any(|it| it == "order")
    {
        return Ok(RowOrder::new());
    }

    let execution = subscriber.execution()?;
    let query = execution.expand(&subscriber.view)?;
    let context = Context::new(
        Arc::new(execution),
        Arc::new(SessionState::new(DATABASE, DATABASE, 0, 0)),
    );
    query::view_order(&query, &*context, &context.options())
}
