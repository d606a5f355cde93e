//! The readers of the connectors for files. Each value must fit its schema, and a reader that goes
//! on must return the same records.

pub use files::fuzz::{avro as file_avro, csv as file_csv, json as file_json, orc as file_orc};

pub(crate) fn csv_seeds() -> Vec<Vec<u8>> {
    let texts = [
        "id,name\r\n1,\"Byron, \"\"Ada\"\"\"\r\n2,\"two\nlines\"\r\n3,",
        "\u{feff}Sales;;\n\na;b;c\n1,5;é;\"x\\\"y\"\n# note\n4;5;6\n",
        "sep=|\na|b\r1|2\r3¦4\t5\r",
    ];

    // Snappy, LZ4 and LZO: the same eight literals, and a copy of the last four.
    let blocks: [&[u8]; 3] = [
        b"\x0c\x1ca,b\n1,2\n\x01\x04",
        b"\x80a,b\n1,2\n\x04\0\0",
        b"\x19a,b\n1,2\n\x6c\0\x11\0\0",
    ];
    let of_hadoop = blocks.map(|block| {
        [&[0, 0, 0, 12, 0, 0, 0, block.len() as u8], block]
            .concat()
            .repeat(2)
    });
    texts.map(Vec::from).into_iter().chain(of_hadoop).collect()
}

pub(crate) fn json_seeds() -> Vec<Vec<u8>> {
    let texts = [
        "{\"a\":1,\"b\":[{\"c\":null}]}\n{\"a\":1.5e3,\"b\":[],\"d\":\"\\u00e9\\\"\"}\n{\"a\":true}\n",
        "[\n {\"a\": \"]\"},\n {\"a\": [1, \"b\"]}, 123456789012345678901234567890\n]",
        "{\n \"a\": {\"b\": 1}\n}\n{\n \"a\": {\"c\": 2}\n} 7",
    ];
    texts.map(Vec::from).into()
}

/// Two blocks of two records each.
pub(crate) fn avro_seeds() -> Vec<Vec<u8>> {
    let short = |bytes: &[u8]| [&[2 * bytes.len() as u8][..], bytes].concat();
    let schema = br#"{"type":"map","values":["null","string"]}"#;
    let sync = [7; 16];
    let block = [&[4][..], &short(b"\x02\x02k\x02\x04ab\x00\x00"), &sync].concat();
    vec![
        [
            &b"Obj\x01\x02"[..],
            &short(b"avro.schema"),
            &short(schema),
            &[0],
            &sync,
            &block,
            &block,
        ]
        .concat(),
    ]
}

pub(crate) fn orc_seeds() -> Vec<Vec<u8>> {
    vec![include_bytes!("../../../crates/files/src/tests/all_types.orc").to_vec()]
}
