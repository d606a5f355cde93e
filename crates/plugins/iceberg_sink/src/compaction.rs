//! Merges small files and applies position deletes, within one partition each.
//!
//! Only files of a similar size are merged, so a row is rewritten a few times in all. The deletes
//! that remain become one file. Merged files follow the sort order of their table.

use super::{
    data_file::{Layout, OpenFile, upload_deletes},
    scan::{self, Deletes},
    snapshot::{self, Draft},
    sorting::{MAX_SORTED_ROWS, Sorter},
    spec::{
        manifest::{Content, ContentFile, PARQUET},
        sort_order::SortOrder,
    },
    splice,
    table::{ATTEMPTS, Table},
};
use base::CollectOrdered;
use connect_api::{Error, Result, config_def::Settings};
use std::{collections::BTreeMap, sync::Arc, time::Instant};

/// So many data files of a similar size, or so many delete files, are merged.
const MIN_FILES: usize = 8;
const MAX_FILES: usize = 200;
/// All files below this size count as similar.
const TINY_SIZE: i64 = 256 << 10;
/// A file is rewritten when one in so many rows is deleted.
const DELETED_RATIO: i64 = 5;

type Files = Vec<Arc<ContentFile>>;

/// Compacts one partition, and more until the deadline.
pub(super) fn run(table: &mut Table, overrides: &Settings, deadline: Instant) -> Result<()> {
    if table.metadata().version != 2 {
        return Err(Error::new(
            "only tables of format version 2 are compacted; let a query engine do it",
        ));
    }

    let live = table.live_files()?;
    if live
        .iter()
        .any(|file| file.content == Content::EqualityDeletes || file.format != PARQUET)
    {
        return Err(Error::new(
            "it has equality deletes, or files that are not Parquet; let a query engine rewrite \
             those",
        ));
    }

    let mut rewrite = Rewrite {
        data_layout: Layout::new(table, Content::Data, overrides)?,
        delete_layout: Layout::new(table, Content::PositionDeletes, overrides)?,
        order: SortOrder::of(table.metadata()),
        added: Vec::new(),
        removed: Vec::new(),
    };

    for files in scan::by_partition(&live) {
        rewrite.add_partition(table, files)?;
        if !rewrite.removed.is_empty() && deadline <= Instant::now() {
            break;
        }
    }

    if rewrite.removed.is_empty() {
        Ok(())
    } else {
        rewrite.commit(table, &live)
    }
}

struct Rewrite {
    data_layout: Arc<Layout>,
    delete_layout: Arc<Layout>,
    order: Option<SortOrder>,
    added: Vec<ContentFile>,
    removed: Files,
}

impl Rewrite {
    fn add_partition(&mut self, table: &mut Table, files: Files) -> Result<()> {
        let partition = files[0].partition.clone();
        let layout = &self.data_layout;
        let (data, delete_files): (Files, Files) = files
            .into_iter()
            .partition(|file| file.content == Content::Data);
        let rows = |files: &Files| files.iter().map(|file| file.rows).sum::<i64>();
        let has_many_deletes =
            delete_files.len() >= MIN_FILES || rows(&delete_files) * DELETED_RATIO > rows(&data);
        if !has_many_deletes && self.inputs(&data, &Deletes::new()).is_empty() {
            return Ok(());
        }

        let mut deletes = scan::deletes(table, &delete_files)?;
        let inputs = self.inputs(&data, &deletes);
        let mut output = OpenFile::new(layout, partition.clone());
        let (sparse, mut whole): (Files, Files) = inputs
            .iter()
            .cloned()
            .partition(|it| deletes.contains_key(&it.path));

        // A single file keeps its order.
        let mut sorter = self
            .order
            .as_ref()
            .filter(|_| inputs.len() > 1)
            .map(Sorter::new);
        if sorter.is_none() {
            self.added.extend(splice::merge(table, layout, &mut whole)?);
        }

        for input in whole.iter().chain(&sparse) {
            scan::rows(
                table,
                input,
                layout.schema.children(),
                &deletes,
                &mut |_, row| match &mut sorter {
                    Some(sorter) => sorter.write(&mut output, &row),
                    None => output.write(&row),
                },
            )?;
            deletes.remove(&input.path);
        }

        if let Some(sorter) = sorter {
            sorter.finish(&mut output)?;
        }
        if output.rows > 0 {
            self.added.push(output.upload(table)?);
        }
        let paths = data.iter().map(|file| file.path.as_str()).collect_set();
        deletes.retain(|path, _| paths.contains(path.as_str()));
        if !deletes.is_empty() {
            self.added.push(upload_deletes(
                table,
                &self.delete_layout,
                &partition,
                &deletes,
            )?);
        }

        self.removed.extend(inputs.into_iter().chain(delete_files));
        Ok(())
    }

    /// Returns the data files that become one. In a sorted table, they have few enough rows to sort.
    fn inputs(&self, files: &[Arc<ContentFile>], deletes: &Deletes) -> Files {
        let target_size = self.data_layout.target_size;
        if self.order.is_none() {
            return choose(files, deletes, target_size);
        }

        let is_short = |file: &Arc<ContentFile>| file.rows <= MAX_SORTED_ROWS / MIN_FILES as i64;
        let (short, long): (Files, Files) = files.iter().cloned().partition(is_short);
        if let Some(file) = long.into_iter().find(|file| is_sparse(file, deletes)) {
            return vec![file];
        }

        let mut chosen = choose(&short, deletes, target_size);
        let mut rows = 0;
        chosen.retain(|file| {
            rows += file.rows;
            rows <= MAX_SORTED_ROWS
        });
        chosen
    }

    /// Gives up if an input is gone, or if there are new deletes, whose rows would come back.
    /// `seen` has the files that it began with.
    fn commit(&self, table: &mut Table, seen: &[Arc<ContentFile>]) -> Result<()> {
        let id = snapshot::new_id();
        let seen = seen.iter().map(|file| file.path.as_str()).collect_set();
        for _ in 0..ATTEMPTS {
            let live = table.live_files()?;
            let paths = live.iter().map(|file| file.path.as_str()).collect_set();
            let has_new_deletes = live.iter().any(|file| match file.content {
                Content::Data => false,
                Content::PositionDeletes => {
                    !seen.contains(file.path.as_str())
                        && self.removed.iter().any(|it| it.partition == file.partition)
                }
                Content::EqualityDeletes => true,
            });

            // The inputs are also gone when the last attempt has landed.
            if has_new_deletes
                || table.metadata().version != 2
                || !self
                    .removed
                    .iter()
                    .all(|file| paths.contains(file.path.as_str()))
            {
                return Ok(());
            }

            let draft = Draft {
                id,
                added: &self.added,
                removed: &self.removed,
                is_compaction: true,
                properties: Settings::new(),
                merges_manifests: true,
            };
            draft.propose(table)?;
        }
        Err(table.contention())
    }
}

/// Returns the data files that become one.
fn choose(files: &[Arc<ContentFile>], deletes: &Deletes, target_size: i64) -> Files {
    let mut sparse = Vec::new();
    let mut tiers = BTreeMap::<_, Vec<_>>::new();
    for file in files {
        if is_sparse(file, deletes) {
            sparse.push(file);
        } else if file.size < target_size / 4 {
            tiers
                .entry((file.size / TINY_SIZE).checked_ilog(MIN_FILES as i64))
                .or_default()
                .push(file);
        }
    }

    let small = tiers
        .into_values()
        .filter(|tier| tier.len() >= MIN_FILES)
        .flatten();
    let mut chosen = Vec::new();
    let mut size = 0;

    for file in small.chain(sparse).take(MAX_FILES) {
        if size >= target_size {
            break;
        }
        size += file.size;
        chosen.push(file.clone());
    }
    chosen
}

fn is_sparse(file: &ContentFile, deletes: &Deletes) -> bool {
    let deleted = deletes.get(&file.path);
    deleted.is_some_and(|positions| positions.len() as i64 * DELETED_RATIO >= file.rows)
}
