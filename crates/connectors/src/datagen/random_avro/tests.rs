use super::RandomAvro;
use rand::{SeedableRng, rngs::StdRng};
use std::collections::BTreeSet;

fn generator(type_: &str) -> Result<RandomAvro, String> {
    RandomAvro::new(&format!(
        r#"{{"type":"record","name":"shop.R","fields":[{{"name":"f","type":{type_}}}]}}"#
    ))
}

fn annotated(type_: &str, properties: &str) -> String {
    format!(r#"{{"type":{type_},"arg.properties":{{{properties}}}}}"#)
}

/// Returns the values of a record's only field, as text.
#[track_caller]
fn values(type_: &str, count: usize) -> Vec<String> {
    let mut generator = generator(type_).unwrap();
    let mut random = StdRng::seed_from_u64(1);
    let mut value = || {
        let record = generator.record(&mut random).unwrap();
        generator.schema().validate(&record).unwrap();
        record.as_struct().unwrap()[0].to_string()
    };
    (0..count).map(|_| value()).collect()
}

#[test]
fn iterations_count_and_start_again() {
    for (type_, properties, expected) in [
        (
            r#""long""#,
            r#""iteration":{"start":1,"step":10}"#,
            "1 11 21 31",
        ),
        (
            r#""int""#,
            r#""iteration":{"start":0,"restart":3,"initial":2}"#,
            "2 0 1 2",
        ),
        (
            r#""int""#,
            r#""iteration":{"start":0,"restart":-2}"#,
            "0 -1 0 -1",
        ),
        (
            r#""double""#,
            r#""iteration":{"start":0,"restart":0.4,"step":0.1,"initial":0.1}"#,
            "0.1 0.2 0.3 0.0",
        ),
        (
            r#""boolean""#,
            r#""iteration":{"start":true}"#,
            "true false true false",
        ),
        (
            r#""string""#,
            r##""iteration":{"start":9},"prefix":"#","suffix":"!""##,
            "#9! #10! #11! #12!",
        ),
    ] {
        assert_eq!(values(&annotated(type_, properties), 4).join(" "), expected);
    }
}

#[test]
fn values_are_all_those_that_the_annotations_allow() {
    for (type_, properties, expected) in [
        (r#""int""#, r#""range":{"min":-1,"max":2}"#, "-1 0 1"),
        (r#""float""#, r#""options":[1,2.5]"#, "1.0 2.5"),
        (r#""boolean""#, r#""odds":1"#, "true"),
        (
            r#""string""#,
            r#""regex":"User_[1-3]{0,1}""#,
            "User_1 User_2 User_3",
        ),
        (
            r#""string""#,
            r#""regex":"(a|bc)\\.x+","length":4,"prefix":"é""#,
            "éa.xx ébc.x",
        ),
        (r#""enum","name":"E","symbols":["A","B"]"#, "", "A B"),
        (
            r#""bytes","logicalType":"decimal","precision":4,"scale":2"#,
            r#""range":{"min":1.5,"max":1.52}"#,
            "1.50 1.51",
        ),
        (
            r#""array","items":["null","int"]"#,
            r#""options":[[null],[7]]"#,
            "[7] [null]",
        ),
        (
            r#""array","items":{"type":"int","arg.properties":{"options":[1]}}"#,
            r#""length":{"max":2}"#,
            "[1] []",
        ),
        (
            r#""map","values":{"type":"int","arg.properties":{"options":[1]}}"#,
            r#""keys":{"options":["k"]}"#,
            "{k=1}",
        ),
    ] {
        let found: BTreeSet<String> = values(&annotated(type_, properties), 50)
            .into_iter()
            .collect();
        assert_eq!(Vec::from_iter(found).join(" "), expected);
    }

    let digits = values(&annotated(r#""string""#, r#""regex":"\\d{3}""#), 20).concat();
    assert!(
        digits.len() == 60 && digits.bytes().all(|byte| byte.is_ascii_digit()),
        "{digits}"
    );
}

#[test]
fn types_without_annotations_have_random_values() {
    let fixed =
        r#"{"type":"fixed","name":"F","size":5,"logicalType":"decimal","precision":10,"scale":2}"#;
    for type_ in [
        r#""long""#,
        r#""double""#,
        r#""string""#,
        r#"["null","int","bytes"]"#,
        fixed,
        r#"["null","R"]"#,
    ] {
        assert!(
            values(type_, 20).into_iter().collect::<BTreeSet<_>>().len() > 1,
            "{type_}"
        );
    }
}

#[test]
fn wrong_annotations_name_their_field() {
    for (type_, properties, expected) in [
        (
            r#""int""#,
            r#""options":["a"]"#,
            "the option \"a\" is not of the type int",
        ),
        (r#""int""#, r#""options":[]"#, "`options` is empty"),
        (
            r#""int""#,
            r#""options":[1],"range":{"min":1}"#,
            "`options` and `range` exclude each other",
        ),
        (
            r#""int""#,
            r#""range":{"min":1,"max":1}"#,
            "`min` must be less",
        ),
        (
            r#""int""#,
            r#""range":{"max":3000000000}"#,
            "`max` is 3000000000",
        ),
        (
            r#""int""#,
            r#""iteration":{"start":0,"restart":5,"step":-1}"#,
            "`step`",
        ),
        (
            r#""string""#,
            r#""regex":"[a""#,
            "`regex` is invalid: unclosed",
        ),
        (
            r#""string""#,
            r#""length":2000000000"#,
            "`length` is 2000000000",
        ),
    ] {
        let error = generator(&annotated(type_, properties)).err().unwrap();
        assert!(
            error.starts_with(&format!("field `f`: {expected}")),
            "{error}"
        );
    }

    assert_eq!(
        RandomAvro::new(r#""int""#).err().unwrap(),
        "the schema must be a record"
    );

    let endless = generator(r#""R""#).and_then(|mut it| it.record(&mut StdRng::seed_from_u64(1)));
    assert!(endless.unwrap_err().contains("levels"));
}
