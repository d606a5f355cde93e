//! Tables that send fewer changes.

use super::{options::needed, table::KTable};
use crate::{
    model::{
        record::Datum,
        windows::{Windowed, millis},
    },
    operators::suppress::{self, Limits, SuppressedTable, TimeOf},
    state::store::{Format, StoreKind, StoreSpec},
};
use std::{sync::Arc, time::Duration};

/// How long a table holds changes back. See [`KTable::suppress`].
#[derive(Clone, Debug)]
pub struct Suppressed {
    name: String,
    wait: Duration,
    records: Option<usize>,
}

impl Suppressed {
    /// Sends the last change of a key when this time has passed since the first one, by stream
    /// time. The name is that of the operator, and of its store.
    pub fn until_time(name: impl Into<String>, wait: Duration) -> Self {
        Self {
            name: name.into(),
            wait,
            records: None,
        }
    }

    /// Sends the oldest changes early if more keys than this are held back.
    #[must_use]
    pub fn max_records(self, records: usize) -> Self {
        Self {
            records: Some(records),
            ..self
        }
    }
}

impl<K: Datum, V: Datum> KTable<K, V> {
    /// Holds changes back, so that only the last one of a key is sent.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::{I64, Str}, Suppressed, TestDriver};
    /// use std::time::Duration;
    ///
    /// let builder = StreamsBuilder::new();
    /// builder
    ///     .table("prices", Consumed::with(Str, I64), Materialized::named("prices"))
    ///     .suppress(Suppressed::until_time("calm", Duration::from_secs(10)))
    ///     .to_stream()
    ///     .to("calm-prices", Produced::with(Str, I64));
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// for (price, time) in [(100, 0), (120, 4_000), (90, 10_000)] {
    ///     driver.input("prices", Str, I64).send("tea", price, time)?;
    /// }
    /// assert_eq!(driver.output("calm-prices", Str, I64).values()?, [90]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn suppress(&self, suppressed: Suppressed) -> Self {
        let Suppressed {
            name,
            wait,
            records,
        } = suppressed;
        self.hold_back(
            &name,
            |_, time| time,
            Limits {
                wait: millis(wait),
                records,
                deletions: true,
            },
        )
    }

    fn hold_back(&self, name: &str, time_of: TimeOf<K>, limits: Limits) -> Self {
        let graph = &self.graph;
        self.view.send_old_values(true);
        if self.view.is_versioned() {
            graph.problem(format!(
                "`{name}` cannot hold back the changes of a versioned table"
            ));
        }

        let store = format!("{name}-store");
        let format = Format {
            keys: needed(graph, self.keys.clone(), &format!("the key of `{name}`")),
            values: needed(
                graph,
                self.values.clone(),
                &format!("the value of `{name}`"),
            ),
            name: store.as_str().into(),
        };

        let spec = StoreSpec {
            name: store.into(),
            kind: StoreKind::Buffer,
            logged: true,
            cached: true,
        };
        let table = Arc::new(SuppressedTable {
            parent: Arc::clone(&self.view),
            format,
            spec,
            time_of,
            limits,
        });

        let make = suppress::suppress(Arc::clone(&table));
        let node = graph.processor(name, &[self.node], make, vec![table.spec.clone()]);
        Self::new(
            graph,
            name.to_owned(),
            node,
            self.keys.clone(),
            self.values.clone(),
            table,
        )
    }
}

impl<K: Datum, V: Datum> KTable<Windowed<K>, V> {
    /// Sends one result for each window, when it takes no more records in. The name is that of the
    /// operator, and of its store.
    ///
    /// As in Kafka Streams, a session or a sliding window is sent one millisecond early. A record
    /// that still comes in that millisecond gives a second result.
    /// [`emit_on_close`](crate::SessionStream::emit_on_close) sends only one.
    pub fn suppress_until_close(&self, name: &str) -> Self {
        let grace = self.graph.grace(self.node).unwrap_or_else(|| {
            self.graph.problem(format!(
                "`{name}` waits for windows to close, but its table has none"
            ));
            0
        });
        self.graph.note_final_results(true);
        let limits = Limits {
            wait: grace,
            records: None,
            deletions: false,
        };
        self.hold_back(name, |key, _| key.window.end, limits)
    }
}
