//! `CHECK SINK`: compares what a target has with its table, at the moment of the last round.

use super::{
    inputs::Input,
    session::{Session, read_error},
};
use crate::{Result, runtime::task::Context};
use bytes::{Buf, Bytes};
use connect_api::{
    managed::{Mismatch, TableComparison},
    table_sink::{TableLayout, TableTarget, TargetColumn, TargetRow},
};
use sql_values::{Type, Value, Zone, canonical_number};
use std::sync::Arc;
use table::{
    feed::{Feed, Selection},
    source::Scratch,
};
use tokio::sync::{mpsc, oneshot};
use xxhash_rust::xxh3::Xxh3;

const HASH_BYTES: usize = size_of::<u128>();

/// What a target must have now.
pub(super) struct Snapshot {
    pub input: Arc<Input>,
    /// The offset before which the target has all records.
    pub end: i64,
}

impl Snapshot {
    /// It reads the target first, and tells `has_begun` when later commits no longer change what
    /// it finds there.
    pub(super) async fn compare(
        &self,
        session: &Session,
        target: &mut dyn TableTarget,
        has_begun: Option<oneshot::Sender<()>>,
    ) -> Result<TableComparison> {
        let mut comparison = Comparison::new(&self.input.layout);
        comparison.is_shared = self.input.chosen_key.is_some();
        let mut found = Box::pin(read_target(session, target, &comparison, has_begun)).await?;
        Box::pin(self.read_log(session, &mut comparison)).await?;

        let mut cursor = Bytes::new();
        loop {
            let page = found.next_page(&mut cursor).map_err(read_error)?;
            if page.is_empty() {
                break;
            }
            for (_, stored) in page {
                comparison.find(stored).map_err(read_error)?;
            }
            session.step().await?;
        }

        let mut result = comparison.finish().map_err(read_error)?;
        result.table.clone_from(&self.input.name);
        // The target can equal a relation that is itself wrong.
        session.update(&self.input.name, |progress| {
            let warnings = progress.upstream.warnings.iter().chain(&progress.rounding);
            result.examples.extend(warnings.cloned());
        });
        Ok(result)
    }

    async fn read_log(&self, session: &Session, comparison: &mut Comparison<'_>) -> Result<()> {
        let input = &*self.input;
        let mut feed = Feed::from_start(&session.cluster, &input.log, Selection::Changes)
            .await
            .map_err(read_error)?;
        while feed
            .read(&input.format, self.end)
            .await
            .map_err(read_error)?
        {
            session.step().await?;
        }

        let mut cursor = Bytes::new();
        while let Some(mut rows) = feed
            .next_rows(&input.format, &mut cursor)
            .map_err(read_error)?
        {
            input.convert(session, &mut rows)?;
            rows.iter()
                .try_for_each(|row| comparison.expect(row))
                .map_err(read_error)?;
            session.step().await?;
        }
        Ok(())
    }
}

/// Returns [`Comparison::record`] of each row, by its number.
async fn read_target(
    session: &Session,
    target: &mut dyn TableTarget,
    comparison: &Comparison<'_>,
    mut has_begun: Option<oneshot::Sender<()>>,
) -> Result<Scratch> {
    let (sender, mut pages) = mpsc::channel::<Vec<TargetRow>>(1);
    let take_pages = async {
        let mut found = Scratch::default();
        let mut count = 0_u64;
        while let Some(rows) = Context::within(session.stall, "reading the target", async {
            Ok(pages.recv().await)
        })
        .await?
        {
            if let Some(waiting) = has_begun.take() {
                let _ = waiting.send(());
            }
            for row in &rows {
                let record = Some(comparison.record(row));
                found
                    .set(&count.to_be_bytes(), record)
                    .map_err(read_error)?;
                count += 1;
            }
            session.step_without_pause().await;
        }
        Ok(found)
    };
    let ((), found) = tokio::try_join!(target.read_back(comparison.layout, sender), take_pages)?;
    Ok(found)
}

struct Comparison<'a> {
    layout: &'a TableLayout,
    /// Whether the target can also have the rows of others.
    is_shared: bool,
    utc: Zone,
    /// The hash and the preview of each row that the target has not shown yet, by its key.
    unseen: Scratch,
    result: TableComparison,
}

impl<'a> Comparison<'a> {
    fn new(layout: &'a TableLayout) -> Self {
        Self {
            layout,
            is_shared: false,
            utc: Zone::utc(),
            unseen: Scratch::default(),
            result: TableComparison::new(&layout.name),
        }
    }

    fn expect(&mut self, row: &TargetRow) -> table::Result<()> {
        let (key, hash) = self.summary(row);
        self.result.rows += 1;
        let entry = [&hash[..], self.preview(row).as_bytes()].concat();
        self.unseen.set(key.as_bytes(), Some(entry.into()))
    }

    /// Returns the hash of a row of the target, the length of its key, that key, and its preview.
    fn record(&self, row: &TargetRow) -> Bytes {
        let (key, hash) = self.summary(row);
        let length = (key.len() as u64).to_be_bytes();
        [
            &hash[..],
            &length,
            key.as_bytes(),
            self.preview(row).as_bytes(),
        ]
        .concat()
        .into()
    }

    fn find(&mut self, mut record: Bytes) -> table::Result<()> {
        let hash = record.split_to(HASH_BYTES);
        let length = record.get_u64() as usize;
        let (key, preview) = record.split_at(length);
        let key = String::from_utf8_lossy(key);
        match self.unseen.get(key.as_bytes())? {
            None if self.is_shared => {}
            None => self.note(Mismatch::Extra, &key, preview),
            Some(entry) if !entry.starts_with(&hash) => {
                self.note(Mismatch::Different, &key, &entry[HASH_BYTES..]);
            }
            Some(_) => {}
        }
        self.unseen.set(key.as_bytes(), None)
    }

    fn finish(mut self) -> table::Result<TableComparison> {
        let mut cursor = Bytes::new();
        loop {
            let page = self.unseen.next_page(&mut cursor)?;
            if page.is_empty() {
                return Ok(self.result);
            }
            for (key, entry) in page {
                self.note(
                    Mismatch::Missing,
                    &String::from_utf8_lossy(&key),
                    &entry[HASH_BYTES..],
                );
            }
        }
    }

    fn note(&mut self, mismatch: Mismatch, key: &str, preview: &[u8]) {
        let preview = String::from_utf8_lossy(preview);
        self.result.note(mismatch, format_args!("{key}{preview}"));
    }

    /// Returns the first values of a row whose key is derived, and so means nothing to people.
    fn preview(&self, row: &TargetRow) -> String {
        let key = &self.layout.key;
        if key.iter().all(|at| self.layout.columns[*at].name != "_key") {
            return String::new();
        }

        let others = (0..row.len()).filter(|at| !key.contains(at)).take(3);
        let values = others.map(|at| match &row[at] {
            Value::Null => "NULL".to_owned(),
            value => {
                let column = &self.layout.columns[at];
                let text = shaped_text(value, column);
                format!(
                    "{:.30}",
                    text.unwrap_or_else(|| value.to_text(column.kind(), &self.utc))
                )
            }
        });
        format!(" ({})", Vec::from_iter(values).join(", "))
    }

    /// Returns the key of a row as a condition in SQL, and the hash of its values.
    fn summary(&self, row: &TargetRow) -> (String, Bytes) {
        let mut conditions = Vec::new();
        let mut hash = Xxh3::new();
        for (position, (value, column)) in row.iter().zip(&self.layout.columns).enumerate() {
            let shaped = shaped_text(value, column).map(Value::from);
            let value = shaped.as_ref().unwrap_or(value);
            let text = (!value.is_null()).then(|| self.canonical(value, column.kind()));
            hash.update(&text.as_ref().map_or(usize::MAX, String::len).to_le_bytes());

            let text = text.unwrap_or_default();
            hash.update(text.as_bytes());
            if self.layout.key.contains(&position) {
                conditions.push(format!("{} = '{}'", column.name, text.replace('\'', "''")));
            }
        }
        (
            conditions.join(" AND "),
            Bytes::copy_from_slice(&hash.digest128().to_le_bytes()),
        )
    }

    /// Returns one text for all spellings of a value. What SQL cannot read must be spelled alike.
    fn canonical(&self, value: &Value, kind: Type) -> String {
        let parsed = match value {
            Value::Text(text) if kind == Type::Bpchar => {
                return text.as_str().trim_end_matches(' ').to_owned();
            }
            Value::Text(text) => Value::parse(text, kind, &self.utc).ok(),
            _ => None,
        };
        let canonical = match parsed.as_ref().unwrap_or(value) {
            Value::Array(items) => Value::array(items.iter().map(canonical_number).collect()),
            scalar => canonical_number(scalar),
        };
        canonical.to_text(kind, &self.utc)
    }
}

/// Returns the JSON of a value that has the form for its column's shape.
fn shaped_text(value: &Value, column: &TargetColumn) -> Option<String> {
    let shape = column.shape.as_ref()?;
    matches!(value, Value::Array(_)).then(|| shape.json(value))
}
