//! Joins of two tables with the same key.
//!
//! A change of one side is joined with the other side's value. That is only right if the other side
//! has sent that value on. It has not while a cache holds it, or while the same record is still on
//! its way to the other side, as in a self join. The change is held until then, and the changes of
//! both sides go on as one.

use super::{
    stateless::stateless,
    table::{Getter, StoredTable, TableStore, View},
};
use crate::{
    model::{
        drops::DropReason,
        error::{Error, Failure, call},
        record::{Change, Datum, Origin, Record, TableRecord},
    },
    processing::engine::{Context, Engine, InitContext, NodeFactory, Operator, Release, factory},
    state::store::{FlushedEntry, StoreSpec, ValueAndTimestamp},
};
use bytes::Bytes;
use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// Makes a joined value. At least one side is there.
pub(crate) type Joiner<A, B, R> = Arc<dyn Fn(Option<&A>, Option<&B>) -> R + Send + Sync>;

/// Which sides must have a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequiredSides {
    pub(crate) this: bool,
    pub(crate) other: bool,
}

impl RequiredSides {
    fn join<A, B, R>(
        self,
        joiner: &Joiner<A, B, R>,
        this: Option<&A>,
        other: Option<&B>,
    ) -> Result<Option<R>, Failure> {
        let missing = (self.this && this.is_none()) || (self.other && other.is_none());
        if missing || (this.is_none() && other.is_none()) {
            return Ok(None);
        }
        call(|| joiner(this, other)).map(Some)
    }
}

/// The result of a join.
pub(crate) struct JoinedTable<K, A, B, R> {
    pub(crate) left: Arc<dyn View<K, A>>,
    pub(crate) right: Arc<dyn View<K, B>>,
    pub(crate) joiner: Joiner<A, B, R>,
    pub(crate) needs: RequiredSides,
    pub(crate) store: Option<Arc<StoredTable<K, R>>>,
    pub(crate) old_values: AtomicBool,
}

impl<K: Datum, A: Datum, B: Datum, R: Datum> JoinedTable<K, A, B, R> {
    pub(crate) fn specs(&self) -> Vec<StoreSpec> {
        self.store.iter().flat_map(|store| store.specs()).collect()
    }

    fn sides(&self, init: &InitContext<'_>) -> Result<JoinedGetter<K, A, B, R>, Error> {
        let left = self.left.getter(init)?;
        let right = self.right.getter(init)?;
        Ok(JoinedGetter {
            left,
            right,
            joiner: Arc::clone(&self.joiner),
            needs: self.needs,
        })
    }
}

impl<K: Datum, A: Datum, B: Datum, R: Datum> View<K, R> for JoinedTable<K, A, B, R> {
    fn stores(&self) -> Vec<String> {
        match &self.store {
            Some(store) => store.stores(),
            None => [self.left.stores(), self.right.stores()].concat(),
        }
    }

    fn getter(&self, init: &InitContext<'_>) -> Result<Box<dyn Getter<K, R>>, Error> {
        match &self.store {
            Some(store) => store.getter(init),
            None => Ok(Box::new(self.sides(init)?)),
        }
    }

    fn send_old_values(&self, _force: bool) -> bool {
        self.left.send_old_values(true);
        self.right.send_old_values(true);
        if let Some(store) = &self.store {
            store.send_old_values(true);
        }
        self.old_values.store(true, Ordering::Relaxed);
        true
    }

    fn is_join(&self) -> bool {
        true
    }
}

struct JoinedGetter<K, A, B, R> {
    left: Box<dyn Getter<K, A>>,
    right: Box<dyn Getter<K, B>>,
    joiner: Joiner<A, B, R>,
    needs: RequiredSides,
}

impl<K: Datum, A: Datum, B: Datum, R: Datum> Getter<K, R> for JoinedGetter<K, A, B, R> {
    fn get(&self, engine: &Engine, key: &K) -> Result<Option<ValueAndTimestamp<R>>, Failure> {
        let left = self.left.get(engine, key)?;
        let right = self.right.get(engine, key)?;
        let times = [
            left.as_ref().map(|left| left.timestamp),
            right.as_ref().map(|right| right.timestamp),
        ];
        let left = left.as_ref().map(|left| &left.value);
        let right = right.as_ref().map(|right| &right.value);
        let value = self.needs.join(&self.joiner, left, right)?;
        Ok(value.map(|value| ValueAndTimestamp {
            value,
            timestamp: times.into_iter().flatten().max().unwrap_or(-1),
        }))
    }

    fn identify(&self, key: &K) -> Result<Bytes, Failure> {
        self.left.identify(key)
    }

    fn is_pending(&self, engine: &Engine, key: &K) -> Result<bool, Failure> {
        Ok(engine.held.has_joins
            || self.left.is_pending(engine, key)?
            || self.right.is_pending(engine, key)?)
    }
}

/// The changes of one key in the two tables.
#[derive(Clone)]
pub(crate) struct Changes<A, B> {
    left: Option<Change<A>>,
    right: Option<Change<B>>,
}

/// The operator behind the left table.
pub(crate) fn left_side<K: Datum, A: Datum, B: Datum>() -> NodeFactory {
    side::<K, A, A, B>(|change| Changes {
        left: Some(change),
        right: None,
    })
}

/// The operator behind the right table.
pub(crate) fn right_side<K: Datum, A: Datum, B: Datum>() -> NodeFactory {
    side::<K, B, A, B>(|change| Changes {
        left: None,
        right: Some(change),
    })
}

fn side<K: Datum, V: Datum, A: Datum, B: Datum>(
    wrap: fn(Change<V>) -> Changes<A, B>,
) -> NodeFactory {
    stateless(
        move |context: &mut Context<'_, Record<K, Changes<A, B>>>, record: TableRecord<K, V>| {
            let Record {
                key,
                value,
                timestamp,
                headers,
            } = record;
            if !value.is_latest {
                context.engine.drop_record(DropReason::Outdated);
                return Ok(());
            }

            context.forward(Record {
                key,
                value: wrap(value),
                timestamp,
                headers,
            })
        },
    )
}

/// One change that stands for two.
fn followed_by<V>(first: Option<Change<V>>, then: Option<Change<V>>) -> Option<Change<V>> {
    match (first, then) {
        (Some(first), Some(then)) => Some(Change {
            old: first.old,
            ..then
        }),
        (first, then) => first.or(then),
    }
}

/// The changes of a key that wait for those of the other side.
struct HeldChange<K, A, B> {
    record: Record<K, Changes<A, B>>,
    origin: Origin,
}

/// Joins the changes of both sides, and stores the result if it has a store.
struct Join<K, A, B, R> {
    sides: JoinedGetter<K, A, B, R>,
    store: Option<TableStore<K, R>>,
    old_values: bool,
    /// Until when every change waits, because one record may change both sides.
    waits: Option<Release>,
    /// Whether a change never waits.
    is_eager: bool,
    held: HashMap<Bytes, HeldChange<K, A, B>>,
    until_end_of_record: VecDeque<Bytes>,
    until_commit: VecDeque<Bytes>,
}

pub(crate) fn join<K: Datum, A: Datum, B: Datum, R: Datum>(
    table: Arc<JoinedTable<K, A, B, R>>,
) -> NodeFactory {
    factory(move |init| {
        let traits = init.traits;
        let old_values = table.old_values.load(Ordering::Relaxed);

        // An outer join over other joins of the same table keeps Java's results, one for each side.
        // Its last row is right all the same, and nothing subtracts the others.
        let is_outer = !table.needs.this && !table.needs.other;
        let is_eager = traits.rejoins
            && is_outer
            && !old_values
            && (table.left.is_join() || table.right.is_join());

        // Behind async calls, the changes that one record causes do not come together.
        let moment = if traits.stage == 0 {
            Release::EndOfRecord
        } else {
            Release::Commit
        };
        Ok(Join {
            sides: table.sides(init)?,
            store: table
                .store
                .as_ref()
                .map(|store| store.open(init))
                .transpose()?,
            old_values,
            waits: traits.rejoins.then_some(moment),
            is_eager,
            held: HashMap::new(),
            until_end_of_record: VecDeque::new(),
            until_commit: VecDeque::new(),
        })
    })
}

impl<K: Datum, A: Datum, B: Datum, R: Datum> Join<K, A, B, R> {
    /// Whether a side that has no change here may have one in a cache.
    fn lacks_a_change(
        &self,
        engine: &Engine,
        record: &Record<K, Changes<A, B>>,
    ) -> Result<bool, Failure> {
        let sides = &self.sides;
        let changes = &record.value;
        Ok(
            (changes.left.is_none() && sides.left.is_pending(engine, &record.key)?)
                || (changes.right.is_none() && sides.right.is_pending(engine, &record.key)?),
        )
    }

    fn hold_until_commit(
        &mut self,
        engine: &mut Engine,
        key: Bytes,
        record: Record<K, Changes<A, B>>,
    ) {
        engine.held.has_joins = true;
        self.until_commit.push_back(key.clone());
        self.held.insert(
            key,
            HeldChange {
                record,
                origin: engine.hold_back(),
            },
        );
    }

    fn send(
        &self,
        context: &mut Context<'_, TableRecord<K, R>>,
        record: Record<K, Changes<A, B>>,
    ) -> Result<(), Failure> {
        let Record {
            key,
            value: Changes { left, right },
            mut timestamp,
            headers,
        } = record;
        let JoinedGetter {
            left: left_table,
            right: right_table,
            joiner,
            needs,
        } = &self.sides;
        let left = Values::of(
            left,
            || left_table.get(context.engine, &key),
            &mut timestamp,
        )?;
        let right = Values::of(
            right,
            || right_table.get(context.engine, &key),
            &mut timestamp,
        )?;
        if left.rules_out(needs.this, &right) || right.rules_out(needs.other, &left) {
            return Ok(());
        }

        let new = needs.join(joiner, left.current(), right.current())?;
        let old = if self.old_values {
            needs.join(joiner, left.old(), right.old())?
        } else {
            None
        };

        // A store logs a deletion with the time at hand.
        context.engine.current.timestamp = timestamp;
        let record = Record {
            key,
            value: Change::latest(new, old),
            timestamp,
            headers,
        };
        match &self.store {
            Some(store) => store.put(context, record),
            None => context.forward(record),
        }
    }
}

/// What one side has for a key.
enum Values<V> {
    Changed(Change<V>),
    Unchanged(Option<V>),
}

impl<V> Values<V> {
    /// Reads the value of a side that has not changed. The result is at least as late as that
    /// value.
    fn of(
        change: Option<Change<V>>,
        read: impl FnOnce() -> Result<Option<ValueAndTimestamp<V>>, Failure>,
        timestamp: &mut i64,
    ) -> Result<Self, Failure> {
        if let Some(change) = change {
            return Ok(Self::Changed(change));
        }
        let found = read()?;
        *timestamp = found
            .as_ref()
            .map_or(*timestamp, |found| found.timestamp.max(*timestamp));
        Ok(Self::Unchanged(found.map(|found| found.value)))
    }

    fn current(&self) -> Option<&V> {
        match self {
            Self::Changed(change) => change.new.as_ref(),
            Self::Unchanged(value) => value.as_ref(),
        }
    }

    fn old(&self) -> Option<&V> {
        match self {
            Self::Changed(change) => change.old.as_ref(),
            Self::Unchanged(value) => value.as_ref(),
        }
    }

    /// Whether the join has no row before or after, because this side has none.
    fn rules_out<O>(&self, is_needed: bool, other: &Values<O>) -> bool {
        matches!(self, Self::Unchanged(None))
            && (is_needed || (other.current().is_none() && other.old().is_none()))
    }
}

impl<K: Datum, A: Datum, B: Datum, R: Datum> Operator for Join<K, A, B, R> {
    type In = Record<K, Changes<A, B>>;
    type Out = TableRecord<K, R>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        mut record: Self::In,
    ) -> Result<(), Failure> {
        if self.is_eager {
            return self.send(context, record);
        }
        let waits = if self.lacks_a_change(context.engine, &record)? {
            Some(Release::Commit)
        } else {
            self.waits
        };
        if waits.is_none() && self.held.is_empty() {
            return self.send(context, record);
        }

        let key = self.sides.identify(&record.key)?;
        if let Some(held) = self.held.get_mut(&key) {
            let first = &mut held.record;
            let then = record.value;
            let left = followed_by(first.value.left.take(), then.left);
            record.value = Changes {
                left,
                right: followed_by(first.value.right.take(), then.right),
            };
            record.timestamp = record.timestamp.max(first.timestamp);
            *held = HeldChange {
                record,
                origin: context.engine.keep_origin(),
            };
            return Ok(());
        }

        match waits {
            None => return self.send(context, record),
            Some(Release::Commit) => self.hold_until_commit(context.engine, key, record),
            Some(Release::EndOfRecord) => {
                self.until_end_of_record.push_back(key.clone());
                self.held.insert(
                    key,
                    HeldChange {
                        record,
                        origin: context.engine.keep_origin(),
                    },
                );
            }
        }
        Ok(())
    }

    fn release(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        moment: Release,
    ) -> Result<bool, Failure> {
        let key = match moment {
            Release::EndOfRecord => self.until_end_of_record.pop_front(),
            Release::Commit => self.until_commit.pop_front(),
        };
        let Some((key, HeldChange { record, origin })) =
            key.and_then(|key| self.held.remove_entry(&key))
        else {
            return Ok(false);
        };

        context.engine.return_to(origin, &record)?;
        if moment == Release::EndOfRecord && self.lacks_a_change(context.engine, &record)? {
            self.hold_until_commit(context.engine, key, record);
        } else {
            self.send(context, record)?;
        }
        Ok(true)
    }

    fn flushed(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        self.store
            .as_ref()
            .map_or(Ok(()), |store| store.flushed(context, entry))
    }
}
