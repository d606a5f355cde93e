//! The data files of a table's next commit, with one open file for each partition.

use super::{
    data_file::{Layout, OpenFile},
    index::RowAddress,
    spec::{
        bounds::detached,
        manifest::{Content, ContentFile},
        partition::{Partition, Spec},
    },
    table::Table,
};
use connect_api::{Result, config_def::Settings};
use schema::data::Value;
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

pub(super) struct Batch {
    pub(super) layout: Arc<Layout>,
    pub(super) spec: Spec,
    /// Files are numbered: first these, then the open ones.
    pub(super) uploaded: Vec<ContentFile>,
    pub(super) open: VecDeque<OpenFile>,
    numbers: HashMap<Partition, usize>,
}

impl Batch {
    pub(super) fn new(table: &Table, overrides: &Settings) -> Result<Self> {
        Ok(Self {
            layout: Layout::new(table, Content::Data, overrides)?,
            spec: table.metadata().default_spec()?,
            uploaded: Vec::new(),
            open: VecDeque::new(),
            numbers: HashMap::new(),
        })
    }

    /// Writes further rows with the table's present schema and partition spec.
    pub(super) fn follow(&mut self, table: &Table, overrides: &Settings) -> Result<()> {
        let Self { layout, spec, .. } = Self::new(table, overrides)?;
        (self.layout, self.spec) = (layout, spec);
        self.numbers.clear();
        Ok(())
    }

    pub(super) fn clear(&mut self) {
        self.uploaded.clear();
        self.open.clear();
        self.numbers.clear();
    }

    pub(super) fn write(&mut self, partition: &Partition, row: &[Value]) -> Result<RowAddress> {
        // Often there is one partition, which needs no hash.
        let known = match self.numbers.iter().next() {
            Some((first, number)) if first == partition => Some(number),
            _ => self.numbers.get(partition),
        };
        let number = known.copied().unwrap_or_else(|| self.open_file(partition));
        let file = &mut self.open[number - self.uploaded.len()];
        file.write(row)?;
        Ok(RowAddress {
            file: number,
            position: file.rows - 1,
        })
    }

    fn open_file(&mut self, partition: &Partition) -> usize {
        let partition = Partition {
            spec_id: partition.spec_id,
            values: partition.values.iter().map(detached).collect(),
        };
        let number = self.uploaded.len() + self.open.len();
        self.open
            .push_back(OpenFile::new(&self.layout, partition.clone()));
        self.numbers.insert(partition, number);
        number
    }

    /// Uploads the open files. After an error, the next call goes on.
    pub(super) fn upload(&mut self, table: &Table) -> Result<()> {
        self.numbers.clear();
        while let Some(file) = self.open.front() {
            self.uploaded.push(file.upload(table)?);
            self.open.pop_front();
        }
        Ok(())
    }
}
