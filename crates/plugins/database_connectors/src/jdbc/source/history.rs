//! Compares a table or a query with the [`Witness`] in its offset before each poll.

use super::{
    Stop,
    reader::{column_index, number_of},
};
use crate::{
    database::{
        cell::Cell,
        column::Column,
        driver::{Database, Error, ErrorClass},
    },
    jdbc::{
        position::Position,
        select::{Rows, Select},
        witness::{
            KEY, NO_ROW, Verdict, Witness, counter_query, counter_setup, epoch_query, hash_columns,
            hash_row,
        },
    },
};
use connect_api::{loss::AcceptedLosses, record::SourceOffset};
use std::time::{Duration, Instant};

/// After a comparison that takes this long, the next one waits [`PAUSE_FACTOR`] times as long, or
/// for a new epoch.
const SLOW_COMPARISON: Duration = Duration::from_millis(500);
const PAUSE_FACTOR: u32 = 20;

pub(super) struct History {
    name: String,
    /// `None` if the server does not tell.
    epoch: Option<i64>,
    witness: Option<Witness>,
    /// Whether the offset has the witness. An offset that came without one stays as it is until a
    /// row is read.
    is_stored: bool,
    paused_until: Option<Instant>,
    /// `None` if a loss only gives a warning.
    accepted: Option<AcceptedLosses>,
    pub(super) warning: Option<String>,
}

impl History {
    pub(super) fn new(
        name: String,
        offset: Option<&SourceOffset>,
        accepted: Option<AcceptedLosses>,
    ) -> Self {
        let witness = offset.and_then(Witness::of);
        Self {
            name,
            epoch: Some(0),
            witness,
            is_stored: witness.is_some(),
            paused_until: None,
            accepted,
            warning: None,
        }
    }

    /// Returns a new offset if the witness has changed. After an accepted loss, `last` goes back to
    /// the table's beginning.
    pub(super) async fn check(
        &mut self,
        database: &mut dyn Database,
        select: &Select,
        last: &mut Option<Cell>,
    ) -> Result<Option<SourceOffset>, Stop> {
        let Some(position) = last.as_ref().and_then(number_of) else {
            return self.read_epoch(database, select).await.map(|()| None);
        };
        let earlier = self.witness.filter(|witness| witness.position == position);

        // The id must be the same for the task that starts from the stored offset.
        let stored = earlier.filter(|_| self.is_stored).unwrap_or_default();
        let id = format!(
            "{}:{position}:{}:{}",
            self.name, stored.epoch, stored.values[0]
        );

        if self
            .accepted
            .as_ref()
            .is_some_and(|accepted| accepted.contains(&id))
        {
            (*last, self.witness, self.accepted) = (None, None, Some(AcceptedLosses::default()));
            return self.read_epoch(database, select).await.map(|()| None);
        }

        let Some(found) = self.read_if_due(database, select, position).await? else {
            return Ok(None);
        };
        let first = Witness {
            columns: 0,
            is_mutable: self.is_mutable(),
            ..found
        };
        let (mut verdict, witness) = earlier.unwrap_or(first).compare(found);
        if verdict == Verdict::Shortened {
            verdict = witness.compare_counter(read_counter(database, select).await?);
        }

        let name = &self.name;
        if verdict == Verdict::Replaced && self.accepted.is_some() {
            let message = format!(
                "{name} has other rows up to the offset {position} than were read, as after a \
                 restore. If that is accepted, it is read from its beginning, unless \
                 mainstem.fail.on.restore=false"
            );
            return Err(Stop::Failure(connect_api::Error::loss(&id, message)));
        }

        if verdict != Verdict::Continuous {
            self.warn(format!(
                "rows of {name} up to its offset have changed, which mode=incrementing does not \
                 send; if the table was restored or emptied, reset the offset"
            ));
        }

        Ok(
            (self.witness.replace(witness) != Some(witness) && self.is_stored)
                .then(|| offset(witness)),
        )
    }

    /// Returns the offset behind a row. Only the last rows of a poll are worth their hashes.
    pub(super) fn advance(&mut self, select: &Select, row: &LastRow<'_>) -> SourceOffset {
        let previous = row
            .previous
            .map(hash_row)
            .or(self.witness.map(|witness| witness.values[0]));
        let witness = Witness {
            position: row.number,
            epoch: self.epoch.unwrap_or(0),
            number: row.number,
            columns: hash_columns(select, row.columns),
            values: [hash_row(row.cells), previous.unwrap_or(0)],
            is_mutable: self.is_mutable(),
        };
        (self.witness, self.is_stored) = (Some(witness), true);
        offset(witness)
    }

    fn is_mutable(&self) -> bool {
        self.witness.is_some_and(|witness| witness.is_mutable)
    }

    fn warn(&mut self, warning: String) {
        if self.warning.as_ref() != Some(&warning) {
            tracing::warn!("{warning}");
            self.warning = Some(warning);
        }
    }

    /// A query can be slow or fail only for its old rows. That must not keep the new ones from
    /// being read.
    async fn read_if_due(
        &mut self,
        database: &mut dyn Database,
        select: &Select,
        position: i64,
    ) -> Result<Option<Witness>, Stop> {
        let began = Instant::now();
        let epoch = self.epoch;
        if self.paused_until.is_some_and(|until| began < until) {
            self.read_epoch(database, select).await?;
            if self.epoch == epoch {
                return Ok(None);
            }
            self.paused_until = None;
        }

        let found = read_rows(database, select, position).await;
        let duration = began.elapsed();
        let may_fail = duration >= SLOW_COMPARISON || matches!(select.rows, Rows::Query(_));
        if let Err(error) = &found
            && (!may_fail || matches!(error.class, ErrorClass::Unavailable | ErrorClass::NoTable))
        {
            return Err(error.clone().into());
        }

        self.read_epoch(database, select).await?;
        self.paused_until = (duration >= SLOW_COMPARISON).then(|| began + duration * PAUSE_FACTOR);
        if let Err(error) = &found {
            self.warn(format!(
                "a restore of {} may go unnoticed, because its last rows cannot be read: {error}",
                self.name
            ));
        }

        Ok(found.ok().map(|found| Witness {
            epoch: self.epoch.unwrap_or(0),
            ..found
        }))
    }

    async fn read_epoch(
        &mut self,
        database: &mut dyn Database,
        select: &Select,
    ) -> Result<(), Stop> {
        if self.epoch.is_some() {
            self.epoch = match database.query(&epoch_query(select)).await {
                Err(error) if error.class == ErrorClass::Statement => None,
                rows => Some(hash_row(&rows?.concat())),
            };
        }
        Ok(())
    }
}

/// The row that ends a poll.
pub(super) struct LastRow<'a> {
    pub(super) number: i64,
    pub(super) columns: &'a [Column],
    pub(super) cells: &'a [Cell],
    /// The row before it in the same poll.
    pub(super) previous: Option<&'a [Cell]>,
}

/// Returns a witness without its epoch.
async fn read_rows(
    database: &mut dyn Database,
    select: &Select,
    position: i64,
) -> Result<Witness, Error> {
    let mut stream = database
        .read(&select.last_two_up_to(Cell::Integer(position)))
        .await?;
    let mut rows = Vec::new();
    while let Some(row) = stream.next().await? {
        rows.push(row);
    }

    let index = select
        .order
        .incrementing
        .as_ref()
        .and_then(|name| column_index(&stream.columns, name));
    let [number, previous] = [0, 1].map(|row: usize| number_of(rows.get(row)?.get(index?)?));

    // A join can give several rows the same number, and they come in any order.
    let is_ambiguous = number.is_some() && number == previous;
    Ok(Witness {
        position,
        number: number.unwrap_or(NO_ROW),
        columns: if is_ambiguous {
            0
        } else {
            hash_columns(select, &stream.columns)
        },
        values: [0, 1].map(|row: usize| rows.get(row).map_or(0, |row| hash_row(row))),
        ..Witness::default()
    })
}

/// Returns `None` if there is no counter, or if the user may not read it.
async fn read_counter(database: &mut dyn Database, select: &Select) -> Result<Option<i64>, Error> {
    let Some(statement) = counter_query(select) else {
        return Ok(None);
    };
    let rows = async {
        if let Some(sql) = counter_setup(select) {
            database.define(sql).await?;
        }
        database.query(&statement).await
    };
    match rows.await {
        Err(error) if !error.is_retriable() => Ok(None),
        rows => Ok(rows?.concat().first().and_then(number_of)),
    }
}

fn offset(witness: Witness) -> SourceOffset {
    let mut offset = Position {
        incrementing: Some(witness.position),
        ..Position::default()
    }
    .to_offset();
    offset.insert(KEY.to_owned(), witness.to_text().into());
    offset
}
