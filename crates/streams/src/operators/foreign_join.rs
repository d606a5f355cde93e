//! Joins of two tables where a row of the left one names a key of the right one (KIP-213).
//!
//! The left side sends a *subscription* to the partition of the foreign key. The right side keeps
//! it, answers with its value, and answers again whenever that value changes. A response carries
//! the hash of the left value that asked, so that the left side can tell answers to older values.
//!
//! ```text
//! left table ─► Subscribe ─► topic ─► Register ─► Answer ─────┐
//! right table ─────────────────────► AnswerSubscribers ───────┴► topic ─► Resolve ─► result
//! ```
//!
//! Two rules go beyond Kafka Streams, which keeps rows that have lost their partner:
//!
//! - A message waits for the commit while a cache holds a change of the row that it reads. That
//!   change may be undone before the commit, and nobody would hear of it then.
//! - In an inner join, the right side is silent about a missing partner unless the foreign key has
//!   changed. So when a response without a value is outdated, the left side asks again whether the
//!   partner is missing.

mod messages;

pub(crate) use messages::{ResponseSerde, Subscription, SubscriptionResponse, SubscriptionSerde};

use super::{
    edges,
    table::{Getter, View},
};
use crate::{
    model::{
        drops::DropReason,
        error::{Error, Failure, call},
        record::{Datum, Headers, Origin, OutputRecord, Record, StreamRecord, TableRecord},
        serde::DynSerde,
    },
    processing::{
        engine::{Context, Engine, Message, NodeFactory, Operator, Release, factory},
        topology::SourceTopic,
        typed_stores::KeyValues,
    },
    state::{
        backend::Order,
        store::{Format, encode},
    },
};
use bytes::{BufMut, Bytes, BytesMut};
use messages::{Hash, Instruction, murmur3};
use std::{
    collections::{HashSet, VecDeque},
    marker::PhantomData,
    sync::Arc,
};

/// The header of a subscription that wants a response only if there is no value. Older versions
/// respond in any case, which only repeats a result.
const IF_MISSING: &str = "__streams.foreign.if-missing";

/// Messages that wait until a table has sent on the changes of their keys.
struct DeferredMessages<M> {
    keys: HashSet<Bytes>,
    messages: VecDeque<(Origin, M)>,
}

impl<M: Message> DeferredMessages<M> {
    fn new() -> Self {
        Self {
            keys: HashSet::new(),
            messages: VecDeque::new(),
        }
    }

    /// Whether a message about this key must wait, for the table or for an earlier message.
    fn must_wait<K, V>(
        &mut self,
        engine: &Engine,
        table: &dyn Getter<K, V>,
        key: &K,
    ) -> Result<bool, Failure> {
        if table.is_pending(engine, key)? {
            self.keys.insert(table.identify(key)?);
            return Ok(true);
        }
        Ok(!self.keys.is_empty() && self.keys.contains(&table.identify(key)?))
    }

    fn push(&mut self, engine: &mut Engine, message: M) {
        self.messages.push_back((engine.hold_back(), message));
    }

    /// Takes the next message at a commit, and makes it the current one.
    fn next(&mut self, engine: &mut Engine, moment: Release) -> Result<Option<M>, Failure> {
        if moment != Release::Commit {
            return Ok(None);
        }
        let Some((origin, message)) = self.messages.pop_front() else {
            self.keys.clear();
            return Ok(None);
        };
        engine.return_to(origin, &message)?;
        Ok(Some(message))
    }
}

/// The key under which the right side keeps a subscription: `length i32 | foreign key | key`.
fn combined(foreign: &[u8], key: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(4 + foreign.len() + key.len());
    bytes.put_i32(i32::try_from(foreign.len()).unwrap_or(i32::MAX));
    bytes.put_slice(foreign);
    bytes.put_slice(key);
    bytes.freeze()
}

/// Finds the foreign key of a row.
pub(crate) type ForeignKey<K, V, F> = Arc<dyn Fn(&K, &V) -> Option<F> + Send + Sync>;

/// How the left side makes subscriptions.
pub(crate) struct Subscriber<K, V, F> {
    pub(crate) foreign_key: ForeignKey<K, V, F>,
    pub(crate) foreign_keys: DynSerde<F>,
    pub(crate) values: DynSerde<V>,
    /// The topic that their serde is told, for the bytes that are hashed.
    pub(crate) values_topic: String,
    pub(crate) subscriptions: DynSerde<Subscription<K>>,
    pub(crate) topic: SourceTopic,
    /// Whether it is a left join.
    pub(crate) left: bool,
}

struct Subscribe<K, V, F>(Arc<Subscriber<K, V, F>>);

pub(crate) fn subscribe<K: Datum, V: Datum, F: Datum>(
    subscriber: Arc<Subscriber<K, V, F>>,
) -> NodeFactory {
    factory(move |_| Ok(Subscribe(Arc::clone(&subscriber))))
}

impl<K: Datum, V: Datum, F: Datum> Subscriber<K, V, F> {
    fn hash(&self, value: Option<&V>) -> Result<Option<Hash>, Failure> {
        Ok(value
            .map(|value| encode(&self.values, &self.values_topic, value))
            .transpose()?
            .map(|bytes| murmur3(&bytes)))
    }

    fn foreign(&self, key: &K, value: Option<&V>) -> Result<Option<F>, Failure> {
        value.map_or(Ok(None), |value| call(|| (self.foreign_key)(key, value)))
    }

    fn is_same(&self, one: Option<&F>, other: Option<&F>) -> Result<bool, Failure> {
        let write = |key: Option<&F>| {
            key.map(|key| encode(&self.foreign_keys, &self.topic.name, key))
                .transpose()
        };
        Ok(write(one)? == write(other)?)
    }
}

impl<K: Datum, V: Datum, F: Datum> Operator for Subscribe<K, V, F> {
    type In = TableRecord<K, V>;
    type Out = StreamRecord<F, Subscription<K>>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let Record {
            key,
            value: change,
            timestamp,
            headers,
        } = record;
        if !change.is_latest {
            context.engine.drop_record(DropReason::Outdated);
            return Ok(());
        }

        let old = self.0.foreign(&key, change.old.as_ref())?;
        let new = self.0.foreign(&key, change.new.as_ref())?;
        let hash = self.0.hash(change.new.as_ref())?;
        let partition = context.engine.stores.partition();
        let mut send = |foreign: Option<F>, instruction: Instruction| {
            let value = Some(Subscription {
                hash,
                instruction,
                key: key.clone(),
                partition,
            });
            context.forward(Record {
                key: foreign,
                value,
                timestamp,
                headers: headers.clone(),
            })
        };

        let moved = old.is_some() && !self.0.is_same(old.as_ref(), new.as_ref())?;
        if self.0.left {
            if change.old.is_none() && change.new.is_none() {
                return Ok(());
            }
            if moved {
                send(old, Instruction::Delete)?;
            }
            return send(new, Instruction::AnswerAlways);
        }

        match (old, new) {
            (Some(old), Some(new)) if moved => {
                send(Some(old), Instruction::Delete)?;
                send(Some(new), Instruction::AnswerAlways)
            }
            (_, Some(new)) => send(Some(new), Instruction::AnswerValue),
            (Some(old), None) => send(Some(old), Instruction::DeleteAndAnswer),
            (None, None) => Ok(()),
        }
    }
}

/// Keeps subscriptions.
struct Register<K, F, V> {
    foreign_keys: DynSerde<F>,
    keys: Arc<SubscriptionSerde<K>>,
    store: KeyValues<Bytes, Subscription<K>>,
    getter: Box<dyn Getter<F, V>>,
    waiting: DeferredMessages<StreamRecord<F, Subscription<K>>>,
}

pub(crate) fn register<K: Datum, F: Datum, V: Datum>(
    format: Format<Bytes, Subscription<K>>,
    foreign_keys: DynSerde<F>,
    keys: Arc<SubscriptionSerde<K>>,
    table: Arc<dyn View<F, V>>,
) -> NodeFactory {
    factory(move |init| {
        Ok(Register {
            foreign_keys: Arc::clone(&foreign_keys),
            keys: Arc::clone(&keys),
            store: KeyValues::open(init, &format)?,
            getter: table.getter(init)?,
            waiting: DeferredMessages::new(),
        })
    })
}

impl<K: Datum, F: Datum, V: Datum> Operator for Register<K, F, V> {
    type In = StreamRecord<F, Subscription<K>>;
    type Out = StreamRecord<F, Subscription<K>>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        if let Some(foreign) = &record.key
            && self
                .waiting
                .must_wait(context.engine, &*self.getter, foreign)?
        {
            self.waiting.push(context.engine, record);
            return Ok(());
        }
        self.register(context, record)
    }

    fn release(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        moment: Release,
    ) -> Result<bool, Failure> {
        let Some(record) = self.waiting.next(context.engine, moment)? else {
            return Ok(false);
        };
        self.register(context, record).map(|()| true)
    }
}

impl<K: Datum, F: Datum, V: Datum> Register<K, F, V> {
    fn register(
        &self,
        context: &mut Context<'_, StreamRecord<F, Subscription<K>>>,
        record: StreamRecord<F, Subscription<K>>,
    ) -> Result<(), Failure> {
        let Some(subscription) = &record.value else {
            context.engine.drop_record(DropReason::NullValue);
            return Ok(());
        };

        let Some(foreign) = &record.key else {
            if subscription.instruction != Instruction::AnswerAlways {
                context.engine.drop_record(DropReason::NullKey);
                return Ok(());
            }
            return context.forward(record);
        };

        let foreign = encode(&self.foreign_keys, &self.store.format.name, foreign)?;
        let key = combined(
            &foreign,
            &encode(&self.keys.keys, &self.keys.topic, &subscription.key)?,
        );
        let kept = matches!(
            subscription.instruction,
            Instruction::AnswerAlways | Instruction::AnswerValue
        );
        self.store.put(
            context.engine,
            &key,
            kept.then_some(subscription),
            record.timestamp,
        )?;
        context.forward(record)
    }
}

/// Answers a new subscription.
struct RespondToSubscription<K, F, V> {
    getter: Box<dyn Getter<F, V>>,
    key: PhantomData<fn() -> K>,
}

pub(crate) fn respond_to_subscription<K: Datum, F: Datum, V: Datum>(
    table: Arc<dyn View<F, V>>,
) -> NodeFactory {
    factory(move |init| {
        Ok(RespondToSubscription::<K, F, V> {
            getter: table.getter(init)?,
            key: PhantomData,
        })
    })
}

impl<K: Datum, F: Datum, V: Datum> Operator for RespondToSubscription<K, F, V> {
    type In = StreamRecord<F, Subscription<K>>;
    type Out = StreamRecord<K, SubscriptionResponse<V>>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let Some(subscription) = record.value else {
            return Ok(());
        };
        let Subscription {
            hash,
            instruction,
            key,
            partition,
        } = subscription;
        let found = record
            .key
            .map(|foreign| self.getter.get(context.engine, &foreign))
            .transpose()?
            .flatten();
        let timestamp = found.as_ref().map_or(record.timestamp, |found| {
            record.timestamp.max(found.timestamp)
        });
        let mut headers = record.headers;

        if headers.last(IF_MISSING).is_some() {
            if found.is_some() {
                return Ok(());
            }
            headers = headers
                .iter()
                .filter(|(name, _)| name != IF_MISSING)
                .cloned()
                .collect();
        }

        let value = match instruction {
            Instruction::Delete => return Ok(()),
            Instruction::AnswerValue if found.is_none() => return Ok(()),
            Instruction::DeleteAndAnswer => None,
            Instruction::AnswerValue | Instruction::AnswerAlways => found.map(|found| found.value),
        };
        let value = Some(SubscriptionResponse {
            hash,
            value,
            partition,
        });
        context.forward(Record {
            key: Some(key),
            value,
            timestamp,
            headers,
        })
    }
}

/// Answers all subscriptions of a key whose value has changed.
struct NotifySubscribers<K, F, V> {
    foreign_keys: DynSerde<F>,
    store: KeyValues<Bytes, Subscription<K>>,
    value: PhantomData<fn() -> V>,
}

pub(crate) fn notify_subscribers<K: Datum, F: Datum, V: Datum>(
    format: Format<Bytes, Subscription<K>>,
    foreign_keys: DynSerde<F>,
) -> NodeFactory {
    factory(move |init| {
        let store = KeyValues::open(init, &format)?;
        Ok(NotifySubscribers::<K, F, V> {
            foreign_keys: Arc::clone(&foreign_keys),
            store,
            value: PhantomData,
        })
    })
}

impl<K: Datum, F: Datum, V: Datum> Operator for NotifySubscribers<K, F, V> {
    type In = TableRecord<F, V>;
    type Out = StreamRecord<K, SubscriptionResponse<V>>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        if !record.value.is_latest {
            context.engine.drop_record(DropReason::Outdated);
            return Ok(());
        }

        let prefix = combined(
            &encode(&self.foreign_keys, &self.store.format.name, &record.key)?,
            &[],
        );
        let mut subscriptions = Vec::new();
        for entry in context
            .engine
            .stores
            .scan(self.store.id, &prefix, None, Order::Ascending)
        {
            let (key, value) = entry.map_err(Error::State)?;
            if !key.starts_with(&prefix) {
                break;
            }
            subscriptions.push(self.store.format.read_stamped(&value)?.value);
        }

        for Subscription {
            hash,
            key,
            partition,
            ..
        } in subscriptions
        {
            let value = Some(SubscriptionResponse {
                hash,
                value: record.value.new.clone(),
                partition,
            });
            let timestamp = record.timestamp;
            let headers = record.headers.clone();
            context.forward(Record {
                key: Some(key),
                value,
                timestamp,
                headers,
            })?;
        }
        Ok(())
    }
}

/// Makes a joined value of a left one and what the right side has for it.
pub(crate) type ForeignJoiner<V, W, R> = Arc<dyn Fn(&V, Option<&W>) -> R + Send + Sync>;

/// Joins a response with the left value, if it is still the one that asked.
struct Resolve<K, V, F, W, R> {
    subscriber: Arc<Subscriber<K, V, F>>,
    joiner: ForeignJoiner<V, W, R>,
    getter: Box<dyn Getter<K, V>>,
    /// The full name of the topic of subscriptions.
    topic: Arc<str>,
    waiting: DeferredMessages<Record<K, SubscriptionResponse<W>>>,
}

pub(crate) fn resolve<K: Datum, V: Datum, F: Datum, W: Datum, R: Datum>(
    table: Arc<dyn View<K, V>>,
    subscriber: Arc<Subscriber<K, V, F>>,
    joiner: ForeignJoiner<V, W, R>,
) -> NodeFactory {
    factory(move |init| {
        Ok(Resolve {
            subscriber: Arc::clone(&subscriber),
            joiner: Arc::clone(&joiner),
            getter: table.getter(init)?,
            topic: subscriber.topic.full_name(init.application_id),
            waiting: DeferredMessages::new(),
        })
    })
}

impl<K: Datum, V: Datum, F: Datum, W: Datum, R: Datum> Resolve<K, V, F, W, R> {
    fn resolve(
        &self,
        context: &mut Context<'_, StreamRecord<K, R>>,
        record: Record<K, SubscriptionResponse<W>>,
    ) -> Result<(), Failure> {
        let Record {
            key,
            value: response,
            timestamp,
            headers,
        } = record;
        let current = self
            .getter
            .get(context.engine, &key)?
            .map(|current| current.value);
        let hash = self.subscriber.hash(current.as_ref())?;
        let is_left = self.subscriber.left;

        if hash == response.hash {
            let joined = current.filter(|_| is_left || response.value.is_some());
            let value =
                joined.map(|current| call(|| (self.joiner)(&current, response.value.as_ref())));
            return context.forward(Record {
                key: Some(key),
                value: value.transpose()?,
                timestamp,
                headers,
            });
        }

        if !is_left && response.value.is_none() {
            let Some(foreign) = self.subscriber.foreign(&key, current.as_ref())? else {
                return context.forward(Record {
                    key: Some(key),
                    value: None,
                    timestamp,
                    headers,
                });
            };

            let instruction = Instruction::AnswerAlways;
            let partition = context.engine.stores.partition();
            let subscription = Subscription {
                hash,
                instruction,
                key,
                partition,
            };
            context.engine.outputs.push(self.ask_if_missing(
                &foreign,
                &subscription,
                timestamp,
                headers,
            )?);
        }

        context.engine.drop_record(DropReason::Outdated);
        Ok(())
    }

    fn ask_if_missing(
        &self,
        foreign: &F,
        subscription: &Subscription<K>,
        timestamp: i64,
        mut headers: Headers,
    ) -> Result<OutputRecord, Failure> {
        let Subscriber {
            foreign_keys,
            subscriptions,
            ..
        } = &*self.subscriber;
        let topic = Arc::clone(&self.topic);
        let key = Some(encode(foreign_keys, &topic, foreign)?);
        let value = Some(encode(subscriptions, &topic, subscription)?);
        headers.push(IF_MISSING, "1");
        Ok(OutputRecord {
            topic,
            partition: edges::by_key(foreign_keys, key.as_ref()),
            timestamp,
            key,
            value,
            headers,
        })
    }
}

impl<K: Datum, V: Datum, F: Datum, W: Datum, R: Datum> Operator for Resolve<K, V, F, W, R> {
    type In = StreamRecord<K, SubscriptionResponse<W>>;
    type Out = StreamRecord<K, R>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let has_key = record.key.is_some();
        let Record {
            key: Some(key),
            value: Some(value),
            timestamp,
            headers,
        } = record
        else {
            context.engine.drop_record(DropReason::null(has_key));
            return Ok(());
        };

        let record = Record {
            key,
            value,
            timestamp,
            headers,
        };

        if self
            .waiting
            .must_wait(context.engine, &*self.getter, &record.key)?
        {
            self.waiting.push(context.engine, record);
            return Ok(());
        }
        self.resolve(context, record)
    }

    fn release(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        moment: Release,
    ) -> Result<bool, Failure> {
        let Some(record) = self.waiting.next(context.engine, moment)? else {
            return Ok(false);
        };
        self.resolve(context, record).map(|()| true)
    }
}
