//! Runs queries over indexed rows, and counts the rows that they read. The same query without
//! indexes is the judge of their results.
use super::{snapshot::PlainRows, *};
use query::{
    Catalog, Column, Direction, Environment, Index, IndexKind, IndexReader, KeyRange, Options,
    Scan, ScanDirection, ScanRequest, Table, Type, Zone,
    algebra::{encode_key, encode_row},
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

const ROWS: i64 = 1000;

fn table() -> Table {
    let names = ["id", "buyer", "amount"];
    Table {
        oid: 1,
        schema: "public".into(),
        name: "sales".into(),
        columns: names.map(|name| Column::new(name, Type::Int4)).into(),
        key: vec![0],
    }
}

fn indexes() -> [Index; 2] {
    let column = |(position, is_descending)| {
        let direction = Direction {
            is_descending,
            nulls_first: is_descending,
        };
        IndexColumn::new(&table(), position, direction)
    };
    let index = |name: &str, columns: [(usize, bool); 2]| Index {
        kind: IndexKind::Secondary(name.into()),
        columns: columns.map(column).into(),
    };
    [
        index("by_buyer", [(1, false), (2, true)]),
        index("by_amount", [(2, false), (0, false)]),
    ]
}

/// Ten sales share a buyer, and two an amount. The first ten have no buyer.
fn sales(ids: impl Iterator<Item = i64>, factor: i64) -> Upserts {
    let upsert = |id: i64| {
        let buyer = Value::from((id >= 10).then_some(id / 10));
        let mut key = vec![ROW];
        let mut value = Vec::new();
        encode_key(&[id.into()], &mut key);
        encode_row(&[id.into(), buyer, (id * factor % 500).into()], &mut value);
        (key.into(), Some(value.into()))
    };
    ids.map(upsert).collect()
}

fn space(state: &State) -> CopySpace {
    CopySpace {
        state: state.clone(),
        guard: Arc::new(()),
    }
}

fn write(rows: &mut LocalCopy<i64>, upserts: Upserts, checkpoint: i64) {
    rows.apply(upserts, RecordMark::default(), checkpoint)
        .unwrap();
    rows.flush().unwrap();
}

fn all_sales(state: &State) -> LocalCopy<i64> {
    let mut rows = LocalCopy::new(space(state), Header::default(), Arc::new(PlainRows)).unwrap();
    write(&mut rows, sales(0..ROWS, 7), 0);
    rows
}

fn indexed_sales() -> LocalCopy<i64> {
    let mut rows = all_sales(&State::default());
    for index in indexes() {
        while !rows.has_index(&index.columns) {
            rows.build_index(&index.columns).unwrap();
        }
    }
    rows
}

/// Counts the rows that are read from a snapshot, an index or a scan.
struct Counter<T>(T, Arc<AtomicUsize>);

impl Scan for Counter<Box<dyn Scan>> {
    fn next(&mut self, row: &mut [Value]) -> query::Result<bool> {
        let has_row = self.0.next(row)?;
        self.1.fetch_add(has_row.into(), Relaxed);
        Ok(has_row)
    }
}

impl IndexReader for Counter<RowSnapshot> {
    fn scan(&self, range: &KeyRange, direction: ScanDirection) -> query::Result<Box<dyn Scan>> {
        Ok(Box::new(Counter(
            self.0.scan(range, direction)?,
            self.1.clone(),
        )))
    }

    fn row_count(&self) -> query::Result<u64> {
        self.0.row_count()
    }
}

impl Environment for Counter<RowSnapshot> {
    fn scan(&self, request: &ScanRequest) -> query::Result<Box<dyn Scan>> {
        Ok(Box::new(Counter(self.0.scan_for(request), self.1.clone())))
    }

    fn open_index(&self, _: &Table, index: &Index) -> query::Result<Arc<dyn IndexReader>> {
        let rows = self
            .0
            .by_index(index, &|| panic!("the copy lacks {index:?}"), &|| Ok(()))?;
        Ok(Arc::new(Counter(rows, self.1.clone())))
    }

    fn call(&self, name: &str, _: &[Value]) -> query::Result<Value> {
        panic!("no test calls {name}")
    }

    fn resolve_object(&self, kind: Type, _: &Value) -> query::Result<Value> {
        panic!("no test has a {kind}")
    }

    fn check_interrupt(&self) -> query::Result<()> {
        Ok(())
    }

    fn reserve_memory(&self, _: usize) -> query::Result<()> {
        Ok(())
    }
}

struct Sales(Vec<Index>);

impl Catalog for Sales {
    fn table(&self, _: Option<&str>, _: &str) -> query::Result<Option<Arc<Table>>> {
        Ok(Some(Arc::new(table())))
    }

    fn functions(&self, _: &str) -> Vec<&'static str> {
        Vec::new()
    }

    fn indexes(&self, _: &Table) -> Vec<Index> {
        self.0.clone()
    }
}

/// Returns the result, and the number of rows that were read.
fn run(snapshot: &RowSnapshot, catalog: &Sales, sql: &str) -> (Vec<Vec<Value>>, usize) {
    let options = Options {
        zone: Zone::utc(),
        now_micros: 0,
        seed: 0,
        max_memory_bytes: 16 << 20,
        memory_setting: "the limit",
    };
    let counter = Arc::new(Counter(snapshot.clone(), Arc::default()));
    let statement = query::prepare(sql, &[], catalog, &options).expect(sql);
    let mut cursor = statement
        .execute(Vec::new(), counter.clone(), &options)
        .expect(sql);

    let mut rows = Vec::from_iter(std::iter::from_fn(|| cursor.next_row().expect(sql)));
    if !sql.contains("ORDER BY") {
        rows.sort();
    }
    (rows, counter.1.load(Relaxed))
}

/// Checks the result of each query, and the number of rows that it reads.
fn check(snapshot: &RowSnapshot, cases: &[(&str, usize)]) {
    let indexed = Sales(
        Index::of_key(&table())
            .into_iter()
            .chain(indexes())
            .collect(),
    );
    let mut counts = Vec::new();
    for (sql, _) in cases {
        let (rows, count) = run(snapshot, &indexed, sql);
        let (expected, _) = run(snapshot, &Sales(Vec::new()), sql);
        assert_eq!(rows, expected, "{sql}");
        counts.push((*sql, count));
    }

    counts.retain(|found| !cases.contains(found));
    assert_eq!(counts, []);
}

#[test]
fn a_condition_reads_only_its_rows() {
    let cases = [
        ("SELECT * FROM sales WHERE id = 19", 1),
        ("SELECT * FROM sales WHERE id IN (3, NULL, 3, 5000, 4)", 2),
        ("SELECT * FROM sales WHERE id > 19 AND 22::int8 >= id", 3),
        ("SELECT * FROM sales WHERE id < NULL", 0),
        ("SELECT * FROM sales WHERE buyer = 19", 10),
        ("SELECT * FROM sales WHERE buyer > 98", 10),
        ("SELECT * FROM sales WHERE buyer = 19 OR buyer IS NULL", 20),
        ("SELECT * FROM sales WHERE buyer = 1 AND amount < 84", 2),
        ("SELECT * FROM sales WHERE (amount, id) < (7, 501)", 15),
        ("SELECT * FROM sales WHERE (buyer, amount) > (99, 450)", 10),
        (
            "SELECT * FROM sales WHERE id IN (SELECT 1 UNION SELECT 2)",
            2,
        ),
    ];
    check(&indexed_sales().snapshot().unwrap(), &cases);
}

#[test]
fn an_order_stops_at_its_limit() {
    let cases = [
        ("SELECT * FROM sales WHERE id > 19 ORDER BY id LIMIT 10", 10),
        ("TABLE sales ORDER BY amount DESC, id DESC LIMIT 400", 400),
        ("TABLE sales ORDER BY amount DESC, id LIMIT 3", 5),
        ("TABLE sales ORDER BY amount FETCH FIRST ROW WITH TIES", 3),
        (
            "TABLE sales ORDER BY buyer DESC, amount LIMIT 2 OFFSET 9",
            11,
        ),
        (
            "SELECT * FROM sales WHERE buyer = 5 ORDER BY amount LIMIT 2",
            2,
        ),
        ("SELECT max(buyer) FROM sales", 1),
        ("SELECT min(amount) FROM sales WHERE buyer = 5", 1),
    ];
    check(&indexed_sales().snapshot().unwrap(), &cases);
}

#[test]
fn a_join_looks_up_the_partners_of_few_rows() {
    let cases = [
        ("JOIN sales b ON b.id = a.amount WHERE a.buyer = 5", 20),
        ("JOIN sales b ON b.amount = a.buyer WHERE b.id = 5", 11),
        (
            "LEFT JOIN sales b ON b.id = a.buyer ORDER BY a.id LIMIT 12",
            14,
        ),
        ("JOIN unnest(ARRAY[1, 2]) n ON n = a.buyer", 20),
        (
            "JOIN sales b ON b.id BETWEEN a.id AND a.id + 2 WHERE a.buyer = 5",
            40,
        ),
        (
            "WHERE id < 3 AND EXISTS (SELECT FROM sales b WHERE b.amount = a.id)",
            6,
        ),
        (
            ", LATERAL (SELECT * FROM sales WHERE buyer = a.id ORDER BY amount LIMIT 2) b \
             WHERE a.id IN (1, 2)",
            6,
        ),
        (
            "JOIN (SELECT buyer, sum(amount) FROM sales GROUP BY 1) b USING (buyer) \
             WHERE a.id = 50",
            11,
        ),
        // A bound that cannot be computed is none.
        (
            "LEFT JOIN sales b ON a.id <> 0 AND b.id < 4 / a.id WHERE a.id = 0",
            1001,
        ),
        // After lookups for an eighth of the rows, it builds the hash table.
        ("JOIN sales b ON b.id = a.amount", 1000 + 126 + 1000),
    ];

    let snapshot = indexed_sales().snapshot().unwrap();
    for (rest, count) in cases {
        check(
            &snapshot,
            &[(&format!("SELECT * FROM sales a {rest}"), count)],
        );
    }
}

#[test]
fn a_build_goes_on_through_writes_and_restarts() {
    let [_, index] = indexes();
    let state = State::default();
    let mut rows = all_sales(&state);

    let mut step = 0;
    while !rows.has_index(&index.columns) {
        // A statement cannot use it yet, and asks for a space to build its own.
        let no_space = || Err(Error::DamagedCopy.into());
        let snapshot = rows.snapshot().unwrap();
        assert!(snapshot.by_index(&index, &no_space, &|| Ok(())).is_err());
        rows.build_index(&index.columns).unwrap();

        step += 1;
        let mut upserts = sales((step..ROWS).step_by(9), step);
        upserts.values_mut().step_by(3).for_each(|row| *row = None);
        write(&mut rows, upserts, step);
        rows = LocalCopy::load(space(&state), Arc::new(PlainRows))
            .unwrap()
            .unwrap();
        assert_eq!(*rows.checkpoint(), step);
    }

    assert!(step > 3);
    let count = rows.header.row_count as usize;
    check(
        &rows.snapshot().unwrap(),
        &[("TABLE sales ORDER BY amount, id", count)],
    );
}

#[test]
fn large_batches_replace_stored_rows_at_either_end_of_their_keys() {
    let mut rows = indexed_sales();
    let batches = [
        (4000..6000, 3),
        (5999..8000, 7),
        (2001..4001, 11),
        (8000..10_000, 13),
    ];
    for (ids, factor) in batches {
        let upserts = sales(ids, factor);
        rows.apply(upserts, RecordMark::default(), factor).unwrap();
        assert!(rows.pending_bytes >= INGEST_BYTES);
        rows.flush().unwrap();
    }

    let count = ROWS as usize + 7999;
    assert_eq!(rows.header.row_count as usize, count);
    check(
        &rows.snapshot().unwrap(),
        &[("TABLE sales ORDER BY amount, id", count)],
    );
}

#[test]
fn a_dropped_index_stays_only_in_earlier_snapshots() {
    let mut rows = indexed_sales();
    let snapshot = rows.snapshot().unwrap();
    rows.retain_indexes(&Vec::new()).unwrap();
    write(&mut rows, sales(0..ROWS, 3), 2);

    let end = vec![u8::MAX; 2].into();
    let entries = rows
        .space
        .state
        .backend()
        .scan(Bytes::new(), end, Order::Ascending);
    assert_eq!(entries.count() as i64, ROWS + 1);
    check(&snapshot, &[("SELECT * FROM sales WHERE amount = 7", 2)]);
}
