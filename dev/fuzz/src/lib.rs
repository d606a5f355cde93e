//! What must hold for bytes that nobody vouches for, as one function per decoder.
//!
//! Each takes any bytes and panics if a promise of the decoder is broken. `cargo fuzz run NAME` (a
//! nightly compiler) looks for such bytes with coverage; the test `smoke` feeds the same functions
//! with seeds and mutations of them on a stable compiler.
//!
//! A target does more than not crash: what is read is written back and read again, limits are kept,
//! what one check accepts another does.

mod batches;
mod codecs;
mod credentials;
mod documents;
mod file_formats;
mod input;
mod messages;
mod postgres;
mod recovery;
mod schemas;
pub mod seeds;
mod statements;

pub use batches::{builder, produce, record_batch, record_reader};
pub use codecs::{gzip, lz4, snappy, zstd};
pub use connectors::cdc::fuzz::{binlog, column_text, pgoutput};
pub use connectors::mongodb::fuzz::bson;
pub use credentials::{certificate, json_web_token, key_store};
pub use documents::jsonb;
pub use file_formats::{file_avro, file_csv, file_json, file_orc};
pub use messages::{
    every_record, every_request, every_response, frame, header, missing_requests, primitives,
};
pub use postgres::postgres_connection;
pub use recovery::log_recovery;
pub use schemas::{
    avro_record, avro_schema, json_record, json_schema, protobuf_record, protobuf_schema,
};
pub use statements::{sql_record, sql_statement};

use connectors::cdc::fuzz as capture;

/// A decoder under test.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]),
    /// Good inputs, to start from.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All of them, in the order of `fuzz_targets/`.
pub const TARGETS: &[Target] = &[
    Target {
        name: "avro_record",
        run: avro_record,
        seeds: schemas::avro_records,
    },
    Target {
        name: "avro_schema",
        run: avro_schema,
        seeds: schemas::avro_schemas,
    },
    Target {
        name: "binlog",
        run: binlog,
        seeds: capture::binlog_seeds,
    },
    Target {
        name: "bson",
        run: bson,
        seeds: || {
            connectors::mongodb::fuzz::seeds(include_str!("../../../interop/mongodb/types.json"))
        },
    },
    Target {
        name: "builder",
        run: builder,
        seeds: seeds::none,
    },
    Target {
        name: "certificate",
        run: certificate,
        seeds: credentials::certificates,
    },
    Target {
        name: "column_text",
        run: column_text,
        seeds: capture::column_text_seeds,
    },
    Target {
        name: "every_record",
        run: every_record,
        seeds: seeds::records,
    },
    Target {
        name: "every_request",
        run: every_request,
        seeds: seeds::requests,
    },
    Target {
        name: "every_response",
        run: every_response,
        seeds: seeds::responses,
    },
    Target {
        name: "file_avro",
        run: file_avro,
        seeds: file_formats::avro_seeds,
    },
    Target {
        name: "file_csv",
        run: file_csv,
        seeds: file_formats::csv_seeds,
    },
    Target {
        name: "file_json",
        run: file_json,
        seeds: file_formats::json_seeds,
    },
    Target {
        name: "file_orc",
        run: file_orc,
        seeds: file_formats::orc_seeds,
    },
    Target {
        name: "frame",
        run: frame,
        seeds: seeds::stored_frames,
    },
    Target {
        name: "gzip",
        run: gzip,
        seeds: || seeds::frames("gzip"),
    },
    Target {
        name: "header",
        run: header,
        seeds: seeds::headers,
    },
    Target {
        name: "json_record",
        run: json_record,
        seeds: schemas::json_records,
    },
    Target {
        name: "json_schema",
        run: json_schema,
        seeds: schemas::json_schemas,
    },
    Target {
        name: "json_web_token",
        run: json_web_token,
        seeds: credentials::token_parts,
    },
    Target {
        name: "jsonb",
        run: jsonb,
        seeds: documents::seeds,
    },
    Target {
        name: "key_store",
        run: key_store,
        seeds: credentials::key_stores,
    },
    Target {
        name: "log_recovery",
        run: log_recovery,
        seeds: recovery::seeds,
    },
    Target {
        name: "lz4",
        run: lz4,
        seeds: || seeds::frames("lz4"),
    },
    Target {
        name: "pgoutput",
        run: pgoutput,
        seeds: capture::pgoutput_seeds,
    },
    Target {
        name: "postgres_connection",
        run: postgres_connection,
        seeds: postgres::seeds,
    },
    Target {
        name: "primitives",
        run: primitives,
        seeds: seeds::none,
    },
    Target {
        name: "produce",
        run: produce,
        seeds: seeds::batches,
    },
    Target {
        name: "protobuf_record",
        run: protobuf_record,
        seeds: schemas::protobuf_records,
    },
    Target {
        name: "protobuf_schema",
        run: protobuf_schema,
        seeds: schemas::protobuf_schemas,
    },
    Target {
        name: "record_batch",
        run: record_batch,
        seeds: seeds::batches,
    },
    Target {
        name: "record_reader",
        run: record_reader,
        seeds: seeds::batches,
    },
    Target {
        name: "snappy",
        run: snappy,
        seeds: || seeds::frames("snappy"),
    },
    Target {
        name: "sql_record",
        run: sql_record,
        seeds: statements::record_seeds,
    },
    Target {
        name: "sql_statement",
        run: sql_statement,
        seeds: statements::statement_seeds,
    },
    Target {
        name: "zstd",
        run: zstd,
        seeds: || seeds::frames("zstd"),
    },
];
