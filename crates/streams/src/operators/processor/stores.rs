//! The state stores of processors: by key, by key and window, and by key and session.

use super::ProcessorContext;
use crate::{
    model::{
        error::{BoxError, Error, Failure},
        record::Datum,
        serde::Serde,
        windows::{LONGEST, Window, Windowed, inclusive, millis},
    },
    processing::{
        engine::Engine,
        typed_stores::{KeyValues, Sessions, Windows},
    },
    state::{
        backend::Order,
        store::{
            Cursor, Format, KeyRange, Put, StoreId, StoreKind, StoreSpec, StoredEntry, Suffix,
            ValueAndTimestamp,
        },
    },
};
use bytes::Bytes;
use std::{
    fmt,
    ops::{RangeBounds, RangeInclusive},
    sync::Arc,
    time::Duration,
};

/// Selects the latest version of each key, if a store has versions.
const LATEST: RangeInclusive<i64> = i64::MAX..=i64::MAX;

/// What all kinds of store have.
struct Declaration<K, V> {
    format: Format<K, V>,
    kind: StoreKind,
    logged: bool,
}

impl<K, V> Clone for Declaration<K, V> {
    fn clone(&self) -> Self {
        Self {
            format: self.format.clone(),
            kind: self.kind,
            logged: self.logged,
        }
    }
}

impl<K: Datum, V: Datum> Declaration<K, V> {
    fn new(name: &str, keys: impl Serde<K>, values: impl Serde<V>, kind: StoreKind) -> Self {
        let format = Format {
            name: name.into(),
            keys: Arc::new(keys),
            values: Arc::new(values),
        };
        Self {
            format,
            kind,
            logged: true,
        }
    }

    fn find(&self, engine: &Engine) -> Result<StoreId, Failure> {
        find(engine, &self.format.name, self.kind)
    }

    fn entries<T>(
        &self,
        keys: Result<KeyRange, Failure>,
        times: RangeInclusive<i64>,
        item: fn(K, &StoredEntry, V) -> T,
    ) -> Entries<T>
    where
        T: 'static,
    {
        let format = self.format.clone();
        let read = move |entry: StoredEntry| {
            Ok(item(
                format.read_key(&entry.key)?,
                &entry,
                format.read_value(&entry.value)?,
            ))
        };

        let name = Arc::clone(&self.format.name);
        let kind = self.kind;
        Entries {
            name,
            kind,
            keys: Some(keys),
            times,
            order: Order::Ascending,
            cursor: None,
            read: Box::new(read),
        }
    }
}

/// Finds a store of the task that can be used as one of this kind.
fn find(engine: &Engine, name: &str, kind: StoreKind) -> Result<StoreId, Failure> {
    use StoreKind::{KeyValue, Plain, Session, Versioned, Window};
    let id = engine.stores.find(name)?;
    match (kind, engine.stores.kind(id)) {
        (Plain, Plain | KeyValue | Versioned { .. })
        | (Window { .. }, Window { .. })
        | (Session { .. }, Session { .. }) => Ok(id),
        _ => Err(Error::UnknownStore(name.to_owned()).into()),
    }
}

macro_rules! store {
    ($type:ident) => {
        impl<K, V> Clone for $type<K, V> {
            fn clone(&self) -> Self {
                Self(self.0.clone())
            }
        }

        impl<K, V> fmt::Debug for $type<K, V> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({})", stringify!($type), self.0.format.name)
            }
        }

        impl<K: Datum, V: Datum> $type<K, V> {
            /// Keeps no changelog. The state is lost with the machine.
            #[must_use]
            pub fn without_changelog(self) -> Self {
                Self(Declaration {
                    logged: false,
                    ..self.0
                })
            }

            pub(crate) fn spec(&self) -> StoreSpec {
                let Declaration {
                    format,
                    kind,
                    logged,
                } = &self.0;
                StoreSpec {
                    name: Arc::clone(&format.name),
                    kind: *kind,
                    logged: *logged,
                    cached: false,
                }
            }
        }
    };
}

/// A key-value store for processors. Add it with
/// [`StreamsBuilder::add_store`](crate::StreamsBuilder::add_store) and give its name to those that
/// use it. Clones are the same store.
///
/// With the name of a table's store it reads that table, and is not added. Of a global table it can
/// only [`get`](Self::get).
pub struct Store<K, V>(Declaration<K, V>);
store!(Store);

impl<K: Datum, V: Datum> Store<K, V> {
    /// Declares a state store with its name and the serdes of its keys and values.
    pub fn new(name: &str, keys: impl Serde<K>, values: impl Serde<V>) -> Self {
        Self(Declaration::new(name, keys, values, StoreKind::Plain))
    }

    /// The value of a key.
    pub fn get<K2: Datum, V2: Datum>(
        &self,
        context: &ProcessorContext<'_, '_, K2, V2>,
        key: &K,
    ) -> Result<Option<V>, BoxError> {
        context.read(|engine| {
            let format = &self.0.format;
            if let Ok(global) = engine.globals.find(&format.name) {
                let bytes = engine.globals.get(global, &format.key(key)?)?;
                return bytes
                    .map(|bytes| Ok(format.read_stamped(&bytes)?.value))
                    .transpose();
            }

            let id = self.0.find(engine)?;
            if engine.stores.kind(id) != StoreKind::Plain {
                let found = KeyValues {
                    id,
                    format: format.clone(),
                }
                .get(&engine.stores, key)?;
                return Ok(found.map(|found| found.value));
            }

            engine
                .stores
                .get(id, &format.key(key)?)?
                .map(|bytes| format.read_value(&bytes))
                .transpose()
        })
    }

    /// Sets the value of a key, or deletes it.
    pub fn put<K2: Datum, V2: Datum>(
        &self,
        context: &mut ProcessorContext<'_, '_, K2, V2>,
        key: &K,
        value: Option<&V>,
    ) -> Result<(), BoxError> {
        context.write(|engine| {
            let id = self.0.find(engine)?;
            let format = &self.0.format;
            if engine.stores.kind(id) == StoreKind::Plain {
                let value = value.map(|value| format.value(value)).transpose()?;
                return engine.put(id, &format.key(key)?, value);
            }
            let table = KeyValues {
                id,
                format: format.clone(),
            };
            let timestamp = engine.current.timestamp;
            if table.put(engine, key, value, timestamp)? == Put::TooLate {
                engine.drop_late(engine.stores.latest_time(id))?;
            }
            Ok(())
        })
    }

    /// Deletes a key.
    pub fn delete<K2: Datum, V2: Datum>(
        &self,
        context: &mut ProcessorContext<'_, '_, K2, V2>,
        key: &K,
    ) -> Result<(), BoxError> {
        self.put(context, key, None)
    }

    /// Loads all entries, in the order of their keys' bytes. For a large store use
    /// [`entries`](Self::entries).
    pub fn all<K2: Datum, V2: Datum>(
        &self,
        context: &ProcessorContext<'_, '_, K2, V2>,
    ) -> Result<Vec<(K, V)>, BoxError> {
        self.entries().to_vec(context)
    }

    /// Iterates over all entries, in the order of their keys' bytes.
    pub fn entries(&self) -> Entries<(K, V)> {
        self.select(Ok(KeyRange::all()))
    }

    /// Iterates over the entries in a range of keys. Keys are compared by their bytes, so with
    /// [`I64`](crate::serde::I64) negative numbers come last.
    pub fn range(&self, keys: impl RangeBounds<K>) -> Entries<(K, V)> {
        self.select(KeyRange::encode(&keys, |key| self.0.format.key(key)))
    }

    /// Iterates over the entries whose serialized keys begin with these bytes.
    pub fn prefix(&self, prefix: impl AsRef<[u8]>) -> Entries<(K, V)> {
        self.select(Ok(KeyRange::prefix(Bytes::copy_from_slice(
            prefix.as_ref(),
        ))))
    }

    fn select(&self, keys: Result<KeyRange, Failure>) -> Entries<(K, V)> {
        self.0.entries(keys, LATEST, |key, _, value| (key, value))
    }
}

/// A store for processors with a value for each key and time, which forgets old times by itself.
/// Add it with [`StreamsBuilder::add_window_store`](crate::StreamsBuilder::add_window_store).
///
/// With the name of a windowed aggregate's store it reads that, by the starts of the windows.
pub struct WindowStore<K, V>(Declaration<K, V>);
store!(WindowStore);

impl<K: Datum, V: Datum> WindowStore<K, V> {
    /// Declares a store that keeps a window while its start is less than `retention` before the
    /// latest start in it.
    pub fn new(
        name: &str,
        keys: impl Serde<K>,
        values: impl Serde<V>,
        retention: Duration,
    ) -> Self {
        Self(Declaration::new(
            name,
            keys,
            values,
            StoreKind::Window {
                retention: millis(retention),
            },
        ))
    }

    /// The value of the window that has this start.
    pub fn get<K2: Datum, V2: Datum>(
        &self,
        context: &ProcessorContext<'_, '_, K2, V2>,
        key: &K,
        start: i64,
    ) -> Result<Option<V>, BoxError> {
        context.read(|engine| {
            Ok(self
                .open(engine)?
                .get(&engine.stores, key, start)?
                .map(|found| found.value))
        })
    }

    /// Sets the value of a window, or deletes it. A value for a window that has expired counts as a
    /// [late](crate::DropReason::Late) record.
    pub fn put<K2: Datum, V2: Datum>(
        &self,
        context: &mut ProcessorContext<'_, '_, K2, V2>,
        key: &K,
        start: i64,
        value: Option<&V>,
    ) -> Result<(), BoxError> {
        context.write(|engine| {
            check(Window { start, end: start })?;
            let store = self.open(engine)?;
            let timestamp = engine.current.timestamp;
            let key = store.format.keyed(key)?;
            store.put(
                engine,
                &key,
                start,
                value.map(|value| ValueAndTimestamp { value, timestamp }),
            )?;

            if value.is_some()
                && engine
                    .stores
                    .window(store.id, &key.bytes, Suffix::window(start, 0))?
                    .is_none()
            {
                engine.drop_late(engine.stores.latest_time(store.id))?;
            }
            Ok(())
        })
    }

    /// Iterates over the starts and values of a key's windows that start in a range, by their
    /// start.
    pub fn windows_of(&self, key: &K, starts: impl RangeBounds<i64>) -> Entries<(i64, V)> {
        let keys = self.0.format.key(key).map(KeyRange::key);
        self.0.entries(keys, inclusive(&starts), |_, entry, value| {
            (entry.start.unwrap_or_default(), value)
        })
    }

    /// Iterates over the keys, starts and values of all windows that start in a range. Those of one
    /// key come by their start.
    pub fn windows(&self, starts: impl RangeBounds<i64>) -> Entries<(K, i64, V)> {
        let item = |key, entry: &StoredEntry, value| (key, entry.start.unwrap_or_default(), value);
        self.0
            .entries(Ok(KeyRange::all()), inclusive(&starts), item)
    }

    fn open(&self, engine: &Engine) -> Result<Windows<K, V>, Failure> {
        Ok(Windows {
            id: self.0.find(engine)?,
            format: self.0.format.clone(),
            size: 0,
        })
    }
}

/// A store for processors with a value for each key and session, which forgets old sessions by
/// itself. Add it with
/// [`StreamsBuilder::add_session_store`](crate::StreamsBuilder::add_session_store).
///
/// With the name of the store of an aggregate over sessions it reads that.
pub struct SessionStore<K, V>(Declaration<K, V>);
store!(SessionStore);

impl<K: Datum, V: Datum> SessionStore<K, V> {
    /// Declares a store that keeps a session while its end is less than `retention` before the
    /// latest end in it.
    pub fn new(
        name: &str,
        keys: impl Serde<K>,
        values: impl Serde<V>,
        retention: Duration,
    ) -> Self {
        Self(Declaration::new(
            name,
            keys,
            values,
            StoreKind::Session {
                retention: millis(retention),
            },
        ))
    }

    /// The value of the session that has exactly this start and end.
    pub fn get<K2: Datum, V2: Datum>(
        &self,
        context: &ProcessorContext<'_, '_, K2, V2>,
        key: &K,
        session: Window,
    ) -> Result<Option<V>, BoxError> {
        context.read(|engine| self.open(engine)?.get(&engine.stores, key, session))
    }

    /// Sets the value of a session, or deletes it. Sessions are not merged. A value for a session
    /// that has expired counts as a [late](crate::DropReason::Late) record.
    pub fn put<K2: Datum, V2: Datum>(
        &self,
        context: &mut ProcessorContext<'_, '_, K2, V2>,
        key: &K,
        session: Window,
        value: Option<&V>,
    ) -> Result<(), BoxError> {
        context.write(|engine| {
            check(session)?;
            let store = self.open(engine)?;
            let key = store.format.keyed(key)?;
            let suffix = Suffix::session(session.start, session.end);
            store.put(engine, &key, session, value)?;
            if value.is_some()
                && engine
                    .stores
                    .window(store.id, &key.bytes, suffix)?
                    .is_none()
            {
                engine.drop_late(engine.stores.latest_time(store.id))?;
            }
            Ok(())
        })
    }

    /// Iterates over the sessions of a key that overlap a range of times, by their end.
    pub fn sessions_of(&self, key: &K, times: impl RangeBounds<i64>) -> Entries<(Window, V)> {
        let keys = self.0.format.key(key).map(KeyRange::key);
        self.0.entries(keys, inclusive(&times), |_, entry, value| {
            (session(entry), value)
        })
    }

    /// Iterates over all sessions that overlap a range of times. Those of one key come by their
    /// end.
    pub fn sessions(&self, times: impl RangeBounds<i64>) -> Entries<(Windowed<K>, V)> {
        let item = |key, entry: &StoredEntry, value| {
            (
                Windowed {
                    key,
                    window: session(entry),
                },
                value,
            )
        };
        self.0.entries(Ok(KeyRange::all()), inclusive(&times), item)
    }

    fn open(&self, engine: &Engine) -> Result<Sessions<K, V>, Failure> {
        Ok(Sessions {
            id: self.0.find(engine)?,
            format: self.0.format.clone(),
        })
    }
}

fn session(entry: &StoredEntry) -> Window {
    Window {
        start: entry.start.unwrap_or_default(),
        end: entry.end.unwrap_or_default(),
    }
}

fn check(Window { start, end }: Window) -> Result<(), Failure> {
    if 0 <= start && start <= end && end <= LONGEST {
        return Ok(());
    }
    Err(Failure::process(format!(
        "a window from {start} to {end} cannot be stored: its times must be in order, and \
         between 0 and {LONGEST}"
    )))
}

/// Reads entries of a store, a small page at a time.
///
/// It does not borrow the context, so a processor can write and forward between two entries. It
/// sees all that was written before its first entry, and may or may not see later changes.
#[must_use = "entries are only read by `next`"]
pub struct Entries<T> {
    name: Arc<str>,
    kind: StoreKind,
    /// Taken with the first entry.
    keys: Option<Result<KeyRange, Failure>>,
    times: RangeInclusive<i64>,
    order: Order,
    cursor: Option<Cursor>,
    read: Box<dyn Fn(StoredEntry) -> Result<T, Failure> + Send>,
}

impl<T> Entries<T> {
    /// Reads in the opposite order. Call it before the first entry.
    pub fn descending(self) -> Self {
        Self {
            order: Order::Descending,
            ..self
        }
    }

    /// The next entry; `None` after the last.
    pub fn next<K: Datum, V: Datum>(
        &mut self,
        context: &ProcessorContext<'_, '_, K, V>,
    ) -> Result<Option<T>, BoxError> {
        context.read(|engine| {
            if let Some(keys) = self.keys.take() {
                let id = find(engine, &self.name, self.kind)?;
                self.cursor = Some(Cursor::new(id, keys?, self.times.clone(), self.order));
            }
            let Some(cursor) = &mut self.cursor else {
                return Ok(None);
            };
            cursor.next(&engine.stores)?.map(&self.read).transpose()
        })
    }

    /// Loads all remaining entries.
    pub fn to_vec<K: Datum, V: Datum>(
        &mut self,
        context: &ProcessorContext<'_, '_, K, V>,
    ) -> Result<Vec<T>, BoxError> {
        std::iter::from_fn(|| self.next(context).transpose()).collect()
    }
}

impl<T> fmt::Debug for Entries<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entries({})", self.name)
    }
}
