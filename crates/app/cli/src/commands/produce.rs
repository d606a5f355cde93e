//! `mainstem produce`: sends records from arguments, standard input or files to a topic.
mod encode;
mod json;
mod key_check;
mod limits;
mod sender;
mod source;
mod template;
mod unused_schemas;
mod windows;

use crate::{
    cluster::{self, ClusterArguments},
    completion,
    failure::{Exit, Failure},
    progress::{self, Progress, Total},
    text,
    text::key_value,
};
use base::text::Charset;
use clap::{Args, ValueEnum};
use clap_complete::engine::ArgValueCompleter;
use client::{
    Admin, Error, OnUnknownTopic, Producer,
    producer::{Acks, Codec, Compression, Config, Header, Record},
};
use encode::SchemaArguments;
use inspect::sql_writer::SqlWriter;
use key_check::KeyCheck;
use limits::Limits;
use sender::RecordSender;
use source::Source;
use std::{
    ffi::OsString,
    fs::{self, File},
    io::{self, IsTerminal},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use template::Template;
use terminal::{Input, Interrupt, counted, run_blocking, stdin_file};

/// Write records to a topic.
///
/// Each VALUE is one record. Without a VALUE, each line of standard input is one.
#[derive(Debug, Args)]
#[command(
    before_help = "Examples:
  mainstem produce orders 'first order'
  mainstem produce orders < orders.txt
  echo 'k1:hello' | mainstem produce orders -K : -H source=shell
  mainstem produce accounts -k alice -Z ''             # a tombstone
  mainstem produce pictures --file cat.png dog.png     # one record per file
  mainstem consume orders -e -o json | mainstem produce copy --json
  mainstem produce orders -f '%k %v\\n' < orders.txt
  mainstem produce orders --schema order.avsc < orders.jsonl",
    after_help = "JSON:
  Each line is one object. `mainstem consume -o json` writes such lines.
    {\"key\":\"k\",\"value\":\"v\",\"headers\":{\"a\":\"b\"},\"timestamp\":0,\"partition\":0}
  Only `value` is required. `\"value\":null` is a tombstone. For bytes that are
  not text, use base64 in `key_base64` and `value_base64`. A value that is an
  object, an array or a number is sent as JSON text.

Schemas:
  latest            the latest version of the subject TOPIC-value or TOPIC-key;
                    the default of --schema and --key-schema
  FILE              a file of Avro, Protobuf or JSON Schema, which is
                    registered under that subject
  SUBJECT[:N]       the latest version of another subject, or its version N
  ID                the schema with this id

Format:
  %k %v             key, value, up to the next text of the format; %s is the
                    same as %v
  %K %V             length of the key, length of the value, placed before it
  %R                length of the value as 4 bytes, big-endian
  %p %T             partition, timestamp in milliseconds since 1970
  %H                number of headers
  %h{%k=%v,}        the headers, each in this format
  %% %{ %}          the characters % { }
  \\n \\t \\xNN        newline, tab, the byte with this hexadecimal number

  Text takes an encoding, as in %v{base64}: hex or base64. Numbers do too, as
  in %V{big32}: hex8 to hex64, big8 to big64 or little8 to little64."
)]
pub(crate) struct Arguments {
    /// Topic to write to.
    #[arg(value_name = "TOPIC", value_parser = topic, add = ArgValueCompleter::new(completion::topics))]
    topic: String,
    /// Values of the records. Default: the lines of standard input.
    #[arg(value_name = "VALUE")]
    values: Vec<OsString>,
    /// Send each of these files as one record.
    #[arg(long = "file", value_name = "FILE", num_args = 1.., conflicts_with = "values")]
    files: Vec<PathBuf>,
    /// Read records from this file instead of standard input.
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["values", "files"])]
    lines: Option<PathBuf>,
    /// Convert the input from this character set, such as `windows-1252`, to UTF-8. A byte order
    /// mark wins. Default: the bytes are sent as they are.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["values", "files"])]
    encoding: Option<Charset>,
    /// Read each line as a record in JSON. See "JSON" below.
    #[arg(short = 'J', long, conflicts_with_all = ["key_delimiter", "files"])]
    json: bool,
    /// Read records in a format of your own. See "Format" below.
    #[arg(short, long, value_name = "FORMAT", conflicts_with_all = ["json", "key_delimiter", "delimiter", "files", "values"])]
    format: Option<Template>,
    /// Text that ends each record of the input. Default: a newline, with any carriage returns
    /// before it. `-D '\n'` keeps those in the records.
    #[arg(short = 'D', long, value_name = "DELIMITER", value_parser = text::delimiter)]
    delimiter: Option<std::vec::Vec<u8>>,
    /// Text between the key and the value of each record. A record without this text has no key.
    #[arg(short = 'K', long, value_name = "DELIMITER", value_parser = text::delimiter)]
    key_delimiter: Option<std::vec::Vec<u8>>,
    /// Key of every record that has no key of its own.
    #[arg(short, long)]
    key: Option<OsString>,
    /// Header of every record. Repeatable.
    #[arg(short = 'H', long = "header", value_name = "KEY=VALUE", value_parser = key_value)]
    headers: Vec<(String, String)>,
    /// Send null instead of an empty value. In a compacted topic, that deletes the key.
    #[arg(short = 'Z', long)]
    tombstone: bool,
    /// Partition of every record. Default: chosen by the key. Records without a key are spread
    /// evenly.
    #[arg(short, long, value_name = "N")]
    partition: Option<i32>,
    /// Compression of the records. Default: none.
    #[arg(short = 'z', long, value_enum)]
    compression: Option<Method>,
    /// Replicas that must acknowledge a record: none (0), the leader (1), or all that are in sync.
    /// Default: all.
    #[arg(long, value_enum)]
    acks: Option<Acknowledgement>,
    #[command(flatten)]
    schemas: SchemaArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Method {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Acknowledgement {
    #[value(name = "0")]
    Nobody,
    #[value(name = "1")]
    Leader,
    // Every replica that is in sync.
    All,
}

impl Method {
    fn codec(self) -> Codec {
        Codec::new(match self {
            Self::None => Compression::None,
            Self::Gzip => Compression::Gzip,
            Self::Snappy => Compression::Snappy,
            Self::Lz4 => Compression::Lz4,
            Self::Zstd => Compression::Zstd,
        })
    }
}

impl Acknowledgement {
    fn acks(self) -> Acks {
        match self {
            Self::Nobody => Acks::None,
            Self::Leader => Acks::Leader,
            Self::All => Acks::All,
        }
    }
}

/// Returns the defaults of this command. Properties can change them, and flags win over both.
fn defaults() -> Config {
    Config {
        max_request_size: 16 << 20,
        delivery_timeout: Duration::from_secs(30),
        max_block: Duration::from_secs(30),
        ..Default::default()
    }
}

/// Rejects `-`. Kafka allows a topic of this name, but people mean standard input.
fn topic(name: &str) -> Result<String, String> {
    match name {
        "-" => Err(
            "write the name of a topic; without a VALUE, records come from standard input"
                .to_owned(),
        ),
        name => Ok(name.to_owned()),
    }
}

/// Brokers that were connected to within this time are near.
const NEARBY_CONNECT_TIME: Duration = Duration::from_millis(5);

/// Returns the size of a batch and of the buffer, depending on how long it took to connect.
///
/// With a near broker, small sizes are fastest, because the bytes stay in the processor's cache.
/// With a distant one, larger requests are faster, because the number of requests in flight is
/// limited.
fn sizes(connected_in: Duration) -> (usize, usize) {
    if connected_in < NEARBY_CONNECT_TIME {
        (128 << 10, 3 << 20)
    } else {
        (512 << 10, 16 << 20)
    }
}

pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    if let [only] = &arguments.values[..]
        && let path = std::path::Path::new(only)
        && path.extension().is_some()
        && path.is_file()
    {
        note!(
            "warning: this writes the file's name; `mainstem load` and --lines write its content"
        );
    }

    let mut config = defaults();
    let cluster = arguments.cluster.connect_producer(&mut config).await?;
    config.acks = arguments.acks.map_or(config.acks, Acknowledgement::acks);
    config.compression = arguments
        .compression
        .map_or(config.compression, Method::codec);

    let began = Instant::now();
    cluster::reach_brokers(&cluster).await?;
    let (batch_size, buffer_memory) = sizes(began.elapsed());
    if let Some(partition) = arguments.partition
        && let Ok(topic) = cluster.topic(&arguments.topic, OnUnknownTopic::Fail).await
        && topic.partition(partition).is_none()
    {
        // The producer would wait for the partition to be added, but here it is most likely a typo.
        let (topic, partitions) = (arguments.topic, topic.partitions.len());
        return Err(Error::UnknownPartition {
            topic,
            partition,
            partitions,
        }
        .into());
    }

    // The brokers themselves refuse the records for a reserved topic.
    if SqlWriter::of(&Admin::new(&cluster), &arguments.topic).await == Some(SqlWriter::Unreserved) {
        note!(
            "warning: `{}` belongs to a materialized view or a SQL table, and its consumers will \
             take these records for rows; change the rows with SQL instead",
            arguments.topic
        );
    }

    if !arguments.cluster.sets(&["batch.size"])? {
        config.batch_size = batch_size;
    }
    if !arguments
        .cluster
        .sets(&["buffer.memory", "queue.buffering.max.kbytes"])?
    {
        config.buffer_memory = buffer_memory;
    }

    let encoders = arguments
        .schemas
        .encoders(&arguments.topic, &arguments.cluster)?;
    let unused_schemas = arguments
        .schemas
        .unused(&arguments.topic, &arguments.cluster, &cluster)
        .await?;
    let delivery_timeout = config.delivery_timeout;
    let limits = Limits::new(&cluster, &config);
    let key_check = KeyCheck::new(&config.partitioner);
    let producer = Producer::new(&cluster, config);
    let mut progress = arguments.progress();
    let mut interrupt = Interrupt::listen()?;
    let (sent, ended) = {
        let mut sending =
            RecordSender::new(&arguments, &encoders, &producer, limits, &mut progress);
        sending.unused_schemas = unused_schemas;
        sending.key_check = key_check;
        // After a signal nothing more is sent, so the count is final.
        tokio::select! {
            biased;
            exit = interrupt.wait() => (Ok(()), Some(exit)),
            sent = sending.all() => (sent, None),
        }
    };

    // Delivers the records that were read before a signal or an error in the input.
    progress.clear();
    let what = || {
        let times = if interrupt.is_requested() {
            "again"
        } else {
            "twice"
        };
        format!(
            "waiting up to {} s until the brokers have acknowledged all records; press Ctrl-C \
             {times} to give them up",
            delivery_timeout.as_secs()
        )
    };
    progress::note_if_slow(producer.flush(), what).await?;
    sent.map_err(|stopped| stopped.failure(progress.records))?;

    if let Some(exit) = ended {
        note!(
            "stopped after {}, all delivered",
            counted(progress.records, "record")
        );
        return Err(Failure::ended(exit));
    }

    progress.finish(&format!("to `{}`", arguments.topic));
    Ok(())
}

impl Arguments {
    fn reads_stdin(&self) -> bool {
        self.values.is_empty() && self.files.is_empty() && self.lines.is_none()
    }

    fn progress(&self) -> Progress {
        let is_stdin = self.reads_stdin();
        let total = match (self.files.len(), &self.lines) {
            (0, Some(path)) => fs::metadata(path).ok(),
            (0, None) if is_stdin => stdin_file().and_then(|file| file.metadata()).ok(),
            (0, None) => None,
            (count, _) => return Progress::new(Total::Records(count as u64), false),
        };
        let total = total
            .filter(fs::Metadata::is_file)
            .map_or(Total::Unknown, |file| Total::Bytes(file.len()));
        Progress::new(total, is_stdin && io::stdin().is_terminal())
    }

    /// Opens the input.
    async fn input(&self) -> Result<Input<Source<Arc<File>>>, Failure> {
        let file = match &self.lines {
            Some(path) => {
                let opened = path.clone();
                run_blocking(move || File::open(opened))
                    .await
                    .map_err(|error| unreadable(path, &error))?
            }
            None => {
                if io::stdin().is_terminal() {
                    note!(
                        "type one record per line, and press {} to finish",
                        host::console::END_OF_INPUT
                    );
                }
                stdin_file().map_err(|error| broken(&error))?
            }
        };

        let file = Arc::new(file);
        let may_be_text =
            self.encoding.is_some() || self.format.as_ref().is_none_or(Template::is_text);
        Ok(Input::new(if may_be_text {
            Source::new(file, self.encoding)
        } else {
            Source::binary(file)
        }))
    }

    fn record<'a>(
        &'a self,
        key: Option<&'a [u8]>,
        value: &'a [u8],
        headers: &'a [Header<'a>],
        now_ms: i64,
    ) -> Record<'a> {
        Record {
            topic: &self.topic,
            partition: self.partition,
            timestamp: Some(now_ms),
            key,
            value: self.value(Some(value)),
            headers,
        }
    }

    fn value<'a>(&self, value: Option<&'a [u8]>) -> Option<&'a [u8]> {
        value.filter(|value| !(self.tombstone && value.is_empty()))
    }
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(
        Exit::Usage,
        format!("cannot read {}: {error}", path.display()),
    )
}

fn broken(error: &io::Error) -> Failure {
    let exit = match error.kind() {
        io::ErrorKind::InvalidData => Exit::Usage,
        _ => Exit::Other,
    };
    Failure::new(exit, format!("cannot read the input: {error}"))
}
