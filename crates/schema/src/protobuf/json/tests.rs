use crate::protobuf::{tree::File, wire::Encoded};

const SCHEMA: &str = r#"syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/duration.proto";
import "google/protobuf/field_mask.proto"; import "google/protobuf/struct.proto"; import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
message M {
  optional int32 small_int = 1; optional uint64 big = 2; optional sint64 signed = 3; optional fixed32 fixed = 4;
  optional double real = 5; optional float half = 6; optional bytes blob = 7; optional E kind = 8; M next = 9; L lists = 10;
  oneof choice { string a = 11; bool b = 12; }
  google.protobuf.Timestamp at = 13; google.protobuf.Duration span = 14; google.protobuf.Struct object = 15;
  google.protobuf.Value value = 16; google.protobuf.Int64Value wrapped = 17; google.protobuf.FieldMask mask = 18;
  google.protobuf.Any any = 19;
}
message L { repeated sint32 packed = 1; map<int64, string> names = 2; string text = 3; }
enum E { ZERO = 0; ONE = 1; }"#;

/// The bytes are those of protobuf 7.37 for Python.
#[test]
fn records_are_those_of_googles_library() {
    for (json, bytes) in [
        ("{}", ""),
        (r#"{"smallInt":0}"#, "0800"),
        (
            r#"{"smallInt":-1,"big":"18446744073709551615"}"#,
            "08ffffffffffffffffff0110ffffffffffffffffff01",
        ),
        (
            r#"{"signed":"-9223372036854775808","fixed":4294967295}"#,
            "18ffffffffffffffffff0125ffffffff",
        ),
        (
            r#"{"real":"-Infinity","half":0.1}"#,
            "29000000000000f0ff35cdcccc3d",
        ),
        (r#"{"blob":"/+8=","kind":"ONE"}"#, "3a02ffef4001"),
        (r#"{"kind":7}"#, "4007"),
        (r#"{"next":{"next":{"b":false}}}"#, "4a044a026000"),
        (r#"{"lists":{"packed":[],"names":{},"text":""}}"#, "5200"),
        (
            r#"{"lists":{"packed":[-1,300],"names":{"-5":""},"text":"é"}}"#,
            "52180a0301d804120d08fbffffffffffffffff0112001a02c3a9",
        ),
        (
            r#"{"at":"1969-12-31T23:59:59.500Z","span":"-0.000001s"}"#,
            "6a1108ffffffffffffffffff011080cab5ee01720b1098f8ffffffffffffff01",
        ),
        (
            r#"{"object":{"k":[1.5,null,{"t":true}]},"value":null}"#,
            "7a250a230a016b121e321c0a0911000000000000f83f0a0208000a0b2a090a070a0174120220018201020800",
        ),
        (
            r#"{"wrapped":"0","mask":"next.smallInt,big"}"#,
            "8a01009201150a0e6e6578742e736d616c6c5f696e740a03626967",
        ),
        (
            r#"{"any":{"@type":"t/M","a":"x"}}"#,
            "9a010a0a03742f4d12035a0178",
        ),
        (
            r#"{"any":{"@type":"t/google.protobuf.Duration","value":"3s"}}"#,
            "9a01200a1a742f676f6f676c652e70726f746f6275662e4475726174696f6e12020803",
        ),
    ] {
        assert_eq!(encoded(json).as_deref(), Ok(bytes), "{json}");
        assert_eq!(printed(bytes).as_deref(), Ok(json), "{bytes}");
    }
}

fn encoded(json: &str) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::parse(SCHEMA, &[])
        .unwrap()
        .encode_json(json, None, &mut bytes)
        .map_err(|error| error.to_string())?;
    Ok(bytes[1..]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect())
}

fn printed(hex: &str) -> Result<String, String> {
    let bytes = (0..hex.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap());
    let payload = [0].into_iter().chain(bytes).collect::<Vec<_>>();
    let mut json = String::new();
    File::parse(SCHEMA, &[])
        .unwrap()
        .to_json(&payload, &mut json)
        .map_err(|error| error.to_string())?;
    Ok(json)
}

#[test]
fn other_spellings_give_the_same_record() {
    for (json, standard) in [
        (
            r#"{"big":1.5e3,"small_int":"7","a":null}"#,
            r#"{"smallInt":7,"big":"1500"}"#,
        ),
        (
            r#"{"blob":"_-8","kind":1}"#,
            r#"{"blob":"/+8=","kind":"ONE"}"#,
        ),
        (
            r#"{"at":"2024-03-01T00:30:00.1+01:00"}"#,
            r#"{"at":"2024-02-29T23:30:00.100Z"}"#,
        ),
        (
            r#"{"any":{"value":"AQ==","@type":"t/Other"}}"#,
            r#"{"any":{"@type":"t/Other","value":"AQ=="}}"#,
        ),
    ] {
        assert_eq!(printed(&encoded(json).unwrap()).as_deref(), Ok(standard));
    }

    // The last member of a `oneof` counts, messages are merged, lists need not be packed, and
    // unknown fields are shown.
    assert_eq!(printed("60015a0178").unwrap(), r#"{"a":"x"}"#);
    assert_eq!(
        printed("4a0208014a021002").unwrap(),
        r#"{"next":{"smallInt":1,"big":"2"}}"#
    );
    assert_eq!(
        printed("520408010802").unwrap(),
        r#"{"lists":{"packed":[-1,1],"names":{},"text":""}}"#
    );
    assert_eq!(
        printed("a00605ab060801ac06").unwrap(),
        r#"{"100":["5"],"101":["CAE="]}"#
    );
}

#[test]
fn wrong_values_are_refused_with_their_field() {
    for (json, expected) in [
        (
            r#"{"next":{"smallInt":2147483648}}"#,
            "field `next.small_int`: expected a value of the type int32",
        ),
        (r#"{"smallInt":1.5}"#, "but found 1.5"),
        (r#"{"big":-1}"#, "uint64"),
        (r#"{"half":1e39}"#, "float"),
        (r#"{"a":5}"#, "string"),
        (r#"{"kind":"TWO"}"#, "expected one of ZERO, ONE"),
        (
            r#"{"nxet":{}}"#,
            "M has no field `nxet`; it has a, b, small_int",
        ),
        (r#"{"a":"","b":true}"#, "in a oneof with `a`"),
        (r#"{"smallInt":1,"small_int":2}"#, "twice"),
        (r#"{"at":"2023-02-29T00:00:00Z"}"#, "expected a timestamp"),
        (r#"{"lists":{"packed":[null]}}"#, "but found null"),
        ("[]", "expected an object"),
        ("{} {}", "end"),
        (&r#"{"next":"#.repeat(10_000), "levels"),
    ] {
        let error = encoded(json).unwrap_err();
        assert!(error.contains(expected), "{json}: {error}");
    }
}

#[test]
fn damaged_records_are_errors() {
    for hex in ["08", "00", "0d00000000", "5a01ff", "4a05", "ab06", "0f"] {
        assert!(printed(hex).is_err(), "{hex}");
    }
    let nest = |inner: Vec<u8>, _| {
        let mut outer = Vec::new();
        Encoded::Bytes(&inner).write(9, &mut outer);
        outer
    };
    let deep: String = (0..10_000)
        .fold(Vec::new(), nest)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    assert!(printed(&deep).unwrap_err().contains("levels"));
}
