//! The tables of a recording in memory, with all else that a query asks its server for.

use super::{
    answer::Answer,
    recording::{Case, Change, Recording},
};
use crate::{
    PlanOptions, ViewPlan,
    change::Row,
    compile,
    tests::database::{Rows, Update},
};
use query::{
    Catalog, Environment, Options, Result, Scan, ScanRequest, SpillFile, SpillSpace, Table, Type,
    Value, Zone, parse_type,
};
use std::{collections::BTreeMap, sync::Arc};

pub(super) const MAX_MEMORY_BYTES: usize = 64 << 20;
/// No recorded answer depends on the time. This one is in 2026.
const NOW_MICROS: i64 = 1_780_000_000_000_000;

#[derive(Clone)]
pub(super) struct Tables {
    tables: Vec<Arc<Table>>,
    rows: BTreeMap<(&'static str, i64), Row>,
    spill_threshold_bytes: Option<usize>,
}

impl Tables {
    /// Returns them without rows.
    pub(super) fn new(recording: &Recording, spill_threshold_bytes: Option<usize>) -> Self {
        Self {
            tables: recording.tables.clone(),
            rows: BTreeMap::new(),
            spill_threshold_bytes,
        }
    }

    /// Changes the rows, and returns the retractions and insertions that a view gets.
    pub(super) fn apply(&mut self, changes: &[Change]) -> Vec<Update> {
        let mut updates = Vec::new();
        for change in changes {
            let key = (change.table, change.id);
            updates.extend(self.rows.remove(&key).map(|old| (change.table, old, -1)));

            if let Some(row) = &change.row {
                self.rows.insert(key, row.clone());
                updates.push((change.table, row.clone(), 1));
            }
        }
        updates
    }

    pub(super) fn query(&self, case: &Case) -> Result<Answer> {
        let options = options(case);
        let statement = query::prepare(&case.sql, &[], self, &options)?;
        let mut cursor = statement.execute(Vec::new(), Arc::new(self.clone()), &options)?;

        let mut rows = Vec::new();
        while let Some(row) = cursor.next_row()? {
            rows.push(row);
        }
        Ok(Answer::of_query(statement.columns(), &rows, &options.zone))
    }

    pub(super) fn plan(&self, case: &Case, partitions: u32) -> Result<ViewPlan> {
        let plan_options = PlanOptions {
            partitions,
            is_append_only: &|table: &Table| table.key.is_empty(),
        };
        compile(&case.sql, self, &options(case), &plan_options)
    }
}

fn options(case: &Case) -> Options {
    Options {
        zone: Zone::parse(case.zone).unwrap(),
        now_micros: NOW_MICROS,
        seed: 1,
        max_memory_bytes: MAX_MEMORY_BYTES,
        memory_setting: "the limit",
    }
}

impl Catalog for Tables {
    fn table(&self, _: Option<&str>, name: &str) -> Result<Option<Arc<Table>>> {
        Ok(self.tables.iter().find(|it| it.name == name).cloned())
    }

    fn functions(&self, _: &str) -> Vec<&'static str> {
        Vec::new()
    }
}

impl Environment for Tables {
    /// Leaves out the columns that are not requested, so that a query cannot rely on them.
    fn scan(&self, request: &ScanRequest) -> Result<Box<dyn Scan>> {
        let requested = |row: &Row| {
            let mut values = vec![Value::Null; row.len()];
            for &column in &request.columns {
                values[column] = row[column].clone();
            }
            values
        };
        let rows = self
            .rows
            .iter()
            .filter(|((table, _), _)| *table == request.table.name)
            .map(|(_, row)| requested(row));
        Ok(Box::new(Rows(rows.collect())))
    }

    fn call(&self, name: &str, _: &[Value]) -> Result<Value> {
        panic!("the catalog has no function {name}")
    }

    /// Stands in for `pg_catalog`, which belongs to the protocol's crate.
    fn resolve_object(&self, kind: Type, key: &Value) -> Result<Value> {
        if kind != Type::RegType {
            let table = self.table(None, key.as_str())?.unwrap();
            return Ok(Value::object(table.oid, &table.name));
        }

        let named = match key {
            Value::Int(oid) => Type::from_oid(*oid as u32).unwrap(),
            _ => parse_type(key.as_str())?.0,
        };
        Ok(Value::object(named.oid(), &named.format(-1)))
    }

    fn check_interrupt(&self) -> Result<()> {
        Ok(())
    }

    fn reserve_memory(&self, _: usize) -> Result<()> {
        Ok(())
    }

    fn spill_space(&self) -> Option<Arc<dyn SpillSpace>> {
        let threshold_bytes = self.spill_threshold_bytes?;
        Some(Arc::new(MemorySpace { threshold_bytes }))
    }
}

struct MemorySpace {
    threshold_bytes: usize,
}

impl SpillSpace for MemorySpace {
    fn create_file(&self) -> Result<Box<dyn SpillFile>> {
        Ok(Box::new(MemoryFile(Vec::new())))
    }

    fn threshold_bytes(&self) -> usize {
        self.threshold_bytes
    }
}

struct MemoryFile(Vec<u8>);

impl SpillFile for MemoryFile {
    fn append(&mut self, bytes: &[u8]) -> Result<u64> {
        let offset = self.0.len() as u64;
        self.0.extend_from_slice(bytes);
        Ok(offset)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<()> {
        buffer.copy_from_slice(&self.0[offset as usize..][..buffer.len()]);
        Ok(())
    }
}
