//! The options of `mainstem load`.

use crate::{
    cluster::{ClusterArguments, Service},
    commands::rest::{LoginArguments, Lookup},
};
use clap::Args;
use std::path::PathBuf;

/// The options that ask for a topic in the place of a table.
const TOPIC_OPTIONS: [&str; 5] = ["stream", "no_stream", "time", "existing", "follow"];

/// Load files into tables, ready for SQL.
///
/// It reads CSV, JSON, .xlsx, Parquet, Avro and ORC, also compressed, and finds the types of the
/// columns. Where a file is ambiguous, it asks. A second load writes what has changed in the file.
/// With --stream or --no-stream, it writes a topic instead, to which it can only add rows.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem load sales.csv
  mainstem load 01.csv 02.csv --name sales --key id
  mainstem load sales.csv --dry-run               # only shows the columns
  mainstem load report.xlsx --sheet Orders --key id
  mainstem load clicks.json --stream --time clicked
  mainstem load app.log --follow
  mainstem load - --name prices --type zip=text   # reads standard input")]
pub(crate) struct Arguments {
    /// Files to load. `-` is standard input.
    #[arg(value_name = "FILE", required = true)]
    pub(super) files: Vec<PathBuf>,
    /// Load into a table, and fail if a stream has its name.
    #[arg(long, conflicts_with_all = TOPIC_OPTIONS)]
    table: bool,
    /// Write a topic, and declare a stream of ksqlDB's dialect on it. That is the default with
    /// --time, --existing or --follow, and if the stream exists.
    #[arg(long, conflicts_with = "no_stream")]
    stream: bool,
    /// Schema of the table. Default: `public`.
    #[arg(long, value_name = "NAME", conflicts_with_all = TOPIC_OPTIONS)]
    schema: Option<String>,
    /// Name under which the table keeps the file's rows. Default: the file's, without folders.
    #[arg(long = "as", value_name = "NAME", conflicts_with_all = TOPIC_OPTIONS)]
    file_name: Option<String>,
    /// What to do if most of a file's earlier rows would go: `allow` or `ask`. Default: `ask`.
    #[arg(long, value_name = "ACTION", conflicts_with_all = TOPIC_OPTIONS)]
    deletions: Option<String>,
    /// What to do if a row would be rejected: `allow` or `ask`. Default: `ask`.
    #[arg(long, value_name = "ACTION")]
    rejections: Option<String>,
    /// Name of the table, or of the topic and the stream. Default: that of each file.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Column that becomes the key. A table takes several, with commas between them.
    #[arg(long, value_name = "COLUMN")]
    key: Option<String>,
    /// Column with the time of each row, for windows and joins.
    #[arg(long, value_name = "COLUMN")]
    time: Option<String>,
    /// What to do if the topic has other rows: `append` or `replace`.
    #[arg(long, value_name = "ACTION")]
    existing: Option<String>,
    /// `csv`, `json` or `lines`. Default: detected.
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Sheet of a workbook.
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// `point` as in 1,234.5, or `comma` as in 1.234,5.
    #[arg(long, value_name = "MARK")]
    decimal: Option<String>,
    /// Order of day, month and year: `dmy`, `mdy` or `ymd`.
    #[arg(long, value_name = "ORDER")]
    date_order: Option<String>,
    /// Character set, such as `windows-1252`. Default: UTF-8.
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Whether the first row names the columns: `yes` or `no`.
    #[arg(long, value_name = "ANSWER")]
    header: Option<String>,
    /// What to do with rows that begin with "Total" or sum up the others: `skip` or `keep`.
    #[arg(long, value_name = "ACTION")]
    totals: Option<String>,
    /// What to do with rows that lack their last cells: `pad` or `reject`. Default: `reject`.
    #[arg(long, value_name = "ACTION")]
    short_rows: Option<String>,
    /// What to do with a cell that does not fit its column: `null`, or `reject` its row. Default:
    /// `reject`.
    #[arg(long, value_name = "ACTION")]
    odd_cells: Option<String>,
    /// Text between cells, or `tab`. Default: detected.
    #[arg(long, value_name = "TEXT")]
    separator: Option<String>,
    /// Character around cells. An empty text means none.
    #[arg(long, value_name = "CHARACTER")]
    quote: Option<String>,
    /// Character before a quote within a cell.
    #[arg(long, value_name = "CHARACTER")]
    escape: Option<String>,
    /// Number of lines above the header. Default: detected.
    #[arg(long, value_name = "N")]
    skip_lines: Option<String>,
    /// Type of a column: `number`, `text` or a type of SQL. Repeatable.
    #[arg(long = "type", value_name = "COLUMN=TYPE")]
    types: Vec<String>,
    /// Text that stands for a missing value. Repeatable.
    #[arg(long = "null", value_name = "TEXT", allow_hyphen_values = true)]
    nulls: Vec<String>,
    /// Keep loading the rows that are appended, until Ctrl-C.
    #[arg(short, long, conflicts_with = "dry_run")]
    pub(super) follow: bool,
    /// Show the columns, the first rows and the rejected ones, and write nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Write only the topic, which needs no SQL server.
    #[arg(long)]
    pub(super) no_stream: bool,
    /// URL of the SQL server. Default: `$MAINSTEM_SQL_URL`, then the profile, then
    /// `http://localhost:8088`.
    #[arg(long, value_name = "URL")]
    pub(super) sql_url: Option<String>,
    #[command(flatten)]
    pub(super) login: LoginArguments,
    #[command(flatten)]
    pub(super) cluster: ClusterArguments,
}

impl Arguments {
    /// Whether it has one of the [`TOPIC_OPTIONS`].
    pub(super) fn asks_for_topic(&self) -> bool {
        self.stream
            || self.no_stream
            || self.follow
            || self.time.is_some()
            || self.existing.is_some()
    }

    /// Whether it has an option that only a table has.
    pub(super) fn asks_for_table(&self) -> bool {
        let options = [&self.schema, &self.file_name, &self.deletions];
        self.table || options.iter().any(|it| it.is_some())
    }

    pub(super) fn sql_lookup(&self) -> Lookup<'_> {
        Lookup {
            service: Service::SQL,
            url: self.sql_url.clone(),
            login: self.login.clone(),
            cluster: &self.cluster,
        }
    }

    pub(super) fn options(&self) -> Result<load::Options, load::Error> {
        let given = [
            ("name", self.name.as_slice()),
            ("schema", self.schema.as_slice()),
            ("as", self.file_name.as_slice()),
            ("deletions", self.deletions.as_slice()),
            ("rejections", self.rejections.as_slice()),
            ("key", self.key.as_slice()),
            ("time", self.time.as_slice()),
            ("existing", self.existing.as_slice()),
            ("format", self.format.as_slice()),
            ("sheet", self.sheet.as_slice()),
            ("decimal", self.decimal.as_slice()),
            ("date-order", self.date_order.as_slice()),
            ("encoding", self.encoding.as_slice()),
            ("header", self.header.as_slice()),
            ("totals", self.totals.as_slice()),
            ("short-rows", self.short_rows.as_slice()),
            ("odd-cells", self.odd_cells.as_slice()),
            ("separator", self.separator.as_slice()),
            ("quote", self.quote.as_slice()),
            ("escape", self.escape.as_slice()),
            ("skip-lines", self.skip_lines.as_slice()),
            ("type", self.types.as_slice()),
            ("null", self.nulls.as_slice()),
        ];

        let mut options = load::Options::default();
        options.follows = self.follow;
        for (name, values) in given {
            values
                .iter()
                .try_for_each(|value| options.set(name, value))?;
        }
        Ok(options)
    }
}
