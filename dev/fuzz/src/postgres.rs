//! Any bytes on a PostgreSQL connection get whole messages in an order that clients can follow,
//! however they are cut into reads.
use postgres_wire::{
    Backend, CancelKey, Connection, Database, Description, Event, Login, Next, Relation, Rows,
    Subscription,
};
use query::{
    Column, Error, Options, Result, Scan, ScanRequest, SqlState, Table, Type, Value, Zone,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

const LOGIN: &[u8] = b"\0\0\0\x10\0\x03\0\0user\0a\0\0p\0\0\0\x06x\0";
/// Separates the messages of a script, so that a mutation need not correct their lengths.
const SEPARATOR: u8 = b'|';

const SCRIPTS: &[&[u8]] = &[
    b"QBEGIN READ ONLY; SAVEPOINT a; SET LOCAL TIME ZONE 'CET'; SHOW ALL; SELECT 1/0\0|QROLLBACK TO a; COMMIT AND CHAIN\0",
    b"QDECLARE c BINARY CURSOR WITH HOLD FOR VALUES (1.5), (2); FETCH 1 c\0|DPc\0|Ec\0\0\0\0\x01|QMOVE ALL c; CLOSE c\0|QDISCARD ALL\0",
    b"QBEGIN; DECLARE c CURSOR FOR SELECT n FROM s EMIT CHANGES\0|P\0FETCH 2 c WITH (timeout '1s')\0\0\0|B\0\0\0\0\0\0\0\0|E\0\0\0\0\x01|S",
    b"QCOPY (SELECT E'a\\n', $x$;$x$, NULL) TO STDOUT (FORMAT csv, HEADER, FORCE_QUOTE *); COPY pg_am (oid) TO STDOUT BINARY\0",
    b"Ps\0SELECT $1::numeric\0\0\0|DSs\0|Bp\0s\0\0\x01\0\x01\0\x01\0\0\0\x0a\0\x01\xff\xff\x40\0\0\x02\x13\x88\0\x01\0\x01|Ep\0\0\0\0\0|CSs\0|H|S",
    b"P\0INSERT INTO s VALUES ($1)\0\0\x01\0\0\x03\xef|B\0\0\0\0\0\x01\0\0\0\x03{1}\0\0|E\0\0\0\0\0|S|QDEALLOCATE ALL; RESET ALL\0",
    b"QSELECT 'pg_am'::regclass, has_table_privilege('pg_am', 'select'), format_type(1700, 9), set_config('jit', 'on', true)\0|X",
];

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut seeds: Vec<_> = SCRIPTS.iter().map(|script| script.to_vec()).collect();
    seeds.push([b"\0\0\0\x08\x04\xd2\x16\x2f", LOGIN, b"S\0\0\0\x04"].concat());
    for kind in Type::all() {
        let value = match kind.element() {
            Some(element) => [1, 0, element.oid(), 1, 1, 4, 7]
                .map(u32::to_be_bytes)
                .concat(),
            None => vec![1; kind.length().max(2) as usize],
        };
        let oid = kind.oid().to_be_bytes();
        let length = (value.len() as u32).to_be_bytes();
        let parts: [&[u8]; 6] = [
            b"P\0SELECT $1, $1\0\0\x01",
            &oid,
            b"|B\0\0\0\x01\0\x01\0\x01",
            &length,
            &value,
            b"\0\x02\0\0\0\x01|E\0\0\0\0\0|S",
        ];
        seeds.push(parts.concat());
    }
    seeds
}

/// Bytes that begin with 0 are a whole connection. Others are a script of messages after the login.
pub fn postgres_connection(data: &[u8]) {
    // As on a server, queries can call the functions of ksqlDB's dialect.
    ksql_plan::postgres::install();

    let mut input = data.to_vec();
    if data.first() != Some(&0) {
        input = LOGIN.to_vec();
        for (tag, body) in data
            .split(|byte| *byte == SEPARATOR)
            .filter_map(<[u8]>::split_first)
        {
            input.extend([&[*tag], &(body.len() as u32 + 4).to_be_bytes()[..], body].concat());
        }
    }

    let check = move || {
        let output = respond(&input, input.len());
        assert_eq!(
            output,
            respond(&input, 3),
            "the size of reads changes the response"
        );
        check_messages(&output);
    };

    let thread = std::thread::Builder::new()
        .stack_size(query::STACK_BYTES)
        .spawn(check);
    thread.expect("a thread").join().expect("no panic");
}

fn respond(input: &[u8], read_bytes: usize) -> Vec<u8> {
    let mut connection = Connection::default();
    let mut server = FakeServer::default();
    for bytes in input.chunks(read_bytes) {
        if connection.receive(bytes, &mut server) == Next::Close {
            break;
        }
    }
    server.output
}

fn check_messages(output: &[u8]) {
    let mut rest = &output[output.iter().take_while(|byte| **byte == b'N').count()..];
    let mut is_copying = false;
    while let [tag, a, b, c, d, ..] = *rest {
        let message;
        (message, rest) = rest.split_at(1 + u32::from_be_bytes([a, b, c, d]) as usize);
        let allowed: &[u8] = if is_copying {
            b"dcNE"
        } else {
            b"vRSKZ123tTnDCsIHNE"
        };
        assert!(
            allowed.contains(&tag),
            "unexpected message {}",
            message.escape_ascii()
        );
        is_copying = tag == b'H' || (is_copying && b"dN".contains(&tag));

        if tag == b'E' {
            let followers: &[u8] = if message[5..].starts_with(b"SFATAL") {
                b""
            } else {
                b"SZE"
            };
            assert!(
                rest.first().is_none_or(|next| followers.contains(next)),
                "a response follows an error"
            );
        }
    }

    assert!(
        rest.is_empty() && !is_copying,
        "the output ends in the middle"
    );
}

#[derive(Default)]
struct FakeServer {
    output: Vec<u8>,
    database: Option<Arc<EmptyDatabase>>,
}

impl Backend for FakeServer {
    fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.output.extend(bytes);
        Ok(())
    }

    fn offers_tls(&self) -> bool {
        false
    }

    fn log_in(&mut self, user: &str, password: Option<&str>) -> Result<Option<Login>> {
        self.database = password.map(|_| Arc::default());
        Ok(password.map(|_| Login {
            user: user.to_owned(),
            key: CancelKey {
                process_id: 1,
                secret: 2,
            },
        }))
    }

    fn cancel(&mut self, _: CancelKey) {}

    fn now_micros(&self) -> i64 {
        0
    }

    fn start_statement(&mut self, _: Option<Duration>) -> Result<()> {
        self.database()?.check_interrupt()
    }

    fn database(&mut self) -> Result<Arc<dyn Database>> {
        Ok(self
            .database
            .clone()
            .expect("nothing runs before the login"))
    }

    fn describe(&mut self, statement: &str) -> Result<Description> {
        let columns = statement
            .contains("EMIT")
            .then(|| vec![Column::new("n", Type::Int8)]);
        Ok(Description {
            is_write: columns.is_none(),
            columns,
        })
    }

    fn run(&mut self, statement: &str) -> Result<Rows> {
        let columns = self.describe(statement)?.columns;
        Ok(columns.map_or(Rows::Complete(Vec::new()), |columns| {
            Rows::Subscription(columns, Box::new(Countdown(7)))
        }))
    }

    fn has_variables(&self) -> bool {
        true
    }

    fn reset(&mut self) {}

    fn take_notices(&mut self) -> Vec<Error> {
        Vec::new()
    }

    fn count_error(&mut self, _: &Error) {}
}

#[derive(Debug)]
struct Countdown(i64);

impl Subscription for Countdown {
    fn next(&mut self, _: Duration) -> Result<Event> {
        self.0 -= 1;
        Ok(match self.0 {
            ..=0 => Event::End,
            3 | 6 => Event::Timeout,
            number => Event::Row(vec![Value::Int(number)]),
        })
    }
}

/// Counts steps in the place of time.
#[derive(Default)]
struct EmptyDatabase(AtomicU32);

impl Database for EmptyDatabase {
    fn table(&self, _: &str) -> Result<Option<Arc<Table>>> {
        Ok(None)
    }

    fn relations(&self) -> Result<Vec<Relation>> {
        Ok(Vec::new())
    }

    fn options(&self) -> Options {
        Options {
            zone: Zone::utc(),
            now_micros: 0,
            seed: 0,
            max_memory_bytes: 1 << 20,
            memory_setting: "memory",
        }
    }

    fn open(&self, _: &[&Table]) -> Result<()> {
        Ok(())
    }

    fn scan(self: Arc<Self>, _: &ScanRequest) -> Result<Box<dyn Scan>> {
        unreachable!("it has no tables")
    }

    fn check_interrupt(&self) -> Result<()> {
        if self.0.fetch_add(1, Relaxed) < 100 {
            Ok(())
        } else {
            Err(Error::new(SqlState::QUERY_CANCELED, "too many steps"))
        }
    }

    fn reserve_memory(&self, _: usize) -> Result<()> {
        Ok(())
    }

    fn sleep(&self, _: Duration) -> Result<()> {
        Ok(())
    }
}
