//! Keeps tables equal for SQL's `CREATE SINK ... INTO ICEBERG`.
//!
//! A round is one snapshot, which also sets a property with the sink's name, the columns and the
//! bookmark. The snapshot of a copy removes all earlier files.

mod columns;
mod copy;
mod nested;
mod state;

use super::{
    index::{Index, IndexStore},
    plan::Plan,
};
use connect_api::{
    Error, Result,
    connector::Step,
    table_sink::{CopyMode, CopyReason, RowOperation, TableLayout, TableTarget, TargetRow},
    tables::iceberg_table_name,
};
use copy::TableCopy;
use file_io::blocking::Blocking;
use state::State;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::mpsc;

pub(super) use columns::decimal_support;
pub(super) use state::{check_vacancy, topic};

pub(super) struct Target(Blocking<Tables>);

struct Tables {
    plan: Plan,
    namespace: String,
    index_store: Option<Arc<IndexStore>>,
    /// By the names in their layouts.
    open: BTreeMap<String, TableCopy>,
}

impl Target {
    pub(super) fn new(plan: Plan, namespace: &str) -> Self {
        Self(Blocking::new(Tables {
            plan,
            namespace: namespace.to_owned(),
            index_store: None,
            open: BTreeMap::new(),
        }))
    }

    /// Runs a step of the round that `open` has begun.
    fn in_round<'a, T: Send + 'static>(
        &'a self,
        table: &TableLayout,
        step: impl FnOnce(&mut TableCopy, &Plan) -> Result<T> + Send + 'static,
    ) -> Step<'a, Result<T>> {
        let name = table.name.clone();
        Box::pin(
            self.0
                .run(move |tables| step(opened(&mut tables.open, &name)?, &tables.plan)),
        )
    }
}

fn opened<'a>(open: &'a mut BTreeMap<String, TableCopy>, name: &str) -> Result<&'a mut TableCopy> {
    open.get_mut(name)
        .ok_or_else(|| Error::retriable("the table is not open"))
}

impl Tables {
    fn open(&mut self, layout: &TableLayout) -> Result<Option<String>> {
        let known = match self.open.remove(&layout.name) {
            Some(known) => known.reuse(layout)?,
            None => None,
        };
        let copy = match known {
            Some(known) => known,
            None => {
                let index = self.new_index()?;
                TableCopy::open(
                    &self.plan,
                    &iceberg_table_name(&self.namespace, &layout.name),
                    layout,
                    index,
                )?
            }
        };

        let bookmark = copy.bookmark();
        self.open.insert(layout.name.clone(), copy);
        Ok(bookmark)
    }

    /// Empties the copies that a table has under its former names, which would keep deleted rows.
    /// They lose their bookmarks, so each is filled again if a table gets its name.
    fn empty_former_copies(&mut self, layout: &TableLayout) -> Result<()> {
        for former in &layout.former_names {
            let name = iceberg_table_name(&self.namespace, former);
            let stored = State::load(&self.plan, &name)?.filter(|it| {
                it.layout.owner == layout.owner
                    && it.layout.name == *former
                    && it.bookmark.is_some()
            });
            let Some(stored) = stored else { continue };

            self.open.remove(former);
            let index = self.new_index()?;
            TableCopy::open(&self.plan, &name, &stored.layout, index)?.empty(&self.plan)?;
        }
        Ok(())
    }

    fn new_index(&mut self) -> Result<Index> {
        let store = match self.index_store.take() {
            Some(store) => store,
            None => Arc::new(IndexStore::create()?),
        };
        Ok(Index::new(Arc::clone(self.index_store.insert(store))))
    }
}

impl TableTarget for Target {
    fn open<'a>(&'a mut self, table: &'a TableLayout) -> Step<'a, Result<Option<String>>> {
        let layout = table.clone();
        Box::pin(self.0.run(move |tables| tables.open(&layout)))
    }

    fn begin_copy<'a>(
        &'a mut self,
        table: &'a TableLayout,
        _: CopyReason,
    ) -> Step<'a, Result<CopyMode>> {
        let layout = table.clone();
        Box::pin(self.0.run(move |tables| {
            tables.empty_former_copies(&layout)?;
            opened(&mut tables.open, &layout.name)?.begin_replacement();
            Ok(CopyMode::Replace)
        }))
    }

    fn write<'a>(
        &'a mut self,
        table: &'a TableLayout,
        operation: RowOperation,
        rows: Vec<TargetRow>,
    ) -> Step<'a, Result<()>> {
        self.in_round(table, move |copy, plan| copy.write(plan, operation, &rows))
    }

    fn commit<'a>(&'a mut self, table: &'a TableLayout, bookmark: &'a str) -> Step<'a, Result<()>> {
        let bookmark = bookmark.to_owned();
        self.in_round(table, move |copy, plan| copy.finish(plan, bookmark))
    }

    fn read_back<'a>(
        &'a mut self,
        table: &'a TableLayout,
        rows: mpsc::Sender<Vec<TargetRow>>,
    ) -> Step<'a, Result<()>> {
        self.in_round(table, move |copy, _| {
            copy.read_back(&|page| {
                rows.blocking_send(page)
                    .map_err(|_| Error::new("the comparison has ended"))
            })
        })
    }

    fn warnings(&self, table: &str) -> Vec<String> {
        Vec::from_iter(
            self.0
                .try_lock()
                .and_then(|tables| tables.open.get(table)?.upkeep.failure.clone()),
        )
    }
}
