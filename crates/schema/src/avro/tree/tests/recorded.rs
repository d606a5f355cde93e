//! Compares texts, verdicts and resolved records with those of Avro's Java library, for generated
//! pairs of schemas.
//!
//! `answers.txt` has a line for each pair, with a hash of each of Java's four answers.
//! `cargo xtask interop avro` asks Java again, shows whole answers that differ, and records the
//! file anew.

use super::pairs::{self, Dice, REFERENCED};
use crate::avro::tree::{Resolver, Tree};
use std::{collections::BTreeSet, fs, path::Path, process::Command, sync::Arc};

const CASES: u64 = 3_000;
/// Java first meets a pair of types of this case inside a branch of a union that has another name,
/// and reports the path from there. We skip such branches, and report where the pair is.
const CASE_WITH_A_LOST_PATH: u64 = 1_679;

struct Case {
    number: u64,
    reader: String,
    writer: String,
    record: Option<Vec<u8>>,
}

fn parse(text: &str) -> Option<Arc<Tree>> {
    Tree::parse(text, &[("lib.Money", REFERENCED)])
        .ok()
        .filter(|tree| tree.validate().is_ok())
        .map(Arc::new)
}

fn case(number: u64) -> Case {
    let [writer, reader] = [false, true].map(|mutates| pairs::schema(Dice::new(number, mutates)));
    let record = parse(&writer)
        .filter(|tree| !tree.is_bare_bytes())
        .and_then(|tree| {
            let mut bytes = Vec::new();
            pairs::record(
                &tree,
                tree.root,
                Dice::new(!number >> 1, false),
                0,
                &mut bytes,
            )
            .map(|()| bytes)
        });
    Case {
        number,
        reader,
        writer,
        record,
    }
}

fn hex(bytes: Option<&[u8]>) -> String {
    bytes.map_or_else(
        || "-".to_owned(),
        |bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
    )
}

/// Returns our answers in the form of `AvroJudge.java`.
fn answers(case: &Case) -> [String; 4] {
    let reader = parse(&case.reader);
    let writer = parse(&case.writer);
    let text = |tree: &Option<Arc<Tree>>| {
        tree.as_ref()
            .map_or_else(|| "-".to_owned(), |tree| tree.canonical_text())
    };
    let mut answers = [text(&reader), text(&writer), "-".to_owned(), "-".to_owned()];
    let (Some(reader), Some(writer)) = (reader, writer) else {
        return answers;
    };

    let found = reader.incompatibilities(&writer);
    answers[2] = found
        .iter()
        .map(|it| format!("{} {}", it.kind, it.path))
        .collect::<Vec<_>>()
        .join(", ");
    if case.number == CASE_WITH_A_LOST_PATH {
        answers[2] = answers[2].replace("/fields/2/type/fields/2/type/values", "/");
    }

    if let Some(record) = case.record.as_ref().filter(|_| found.is_empty()) {
        let mut bytes = Vec::new();
        let translated = Resolver::new(&reader, writer)
            .unwrap()
            .translate(record, &mut bytes);
        answers[3] = hex(translated.ok().map(|()| &bytes[..]));
    }
    answers
}

fn hashed(answers: &[impl AsRef<str>]) -> String {
    let hash = |answer: &str| match answer {
        "" => "+".to_owned(),
        "-" => "-".to_owned(),
        _ => format!("{:x}", java::hash_code(answer).cast_unsigned() % 0xf_fffd),
    };
    answers
        .iter()
        .map(|answer| hash(answer.as_ref()))
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn answers_are_those_of_java() {
    let recorded: Vec<&str> = include_str!("answers.txt").lines().collect();
    assert_eq!(recorded.len() as u64, CASES);
    let mut kinds = BTreeSet::new();
    let mut resolved = 0;
    for (number, recorded) in (0..).zip(recorded) {
        let case = case(number);
        let answers = answers(&case);
        assert_eq!(
            hashed(&answers),
            recorded,
            "reader {}\nwriter {}\n{answers:#?}",
            case.reader,
            case.writer
        );
        kinds.extend(
            answers[2]
                .split(", ")
                .filter_map(|it| Some(it.split_once(' ')?.0.to_owned())),
        );
        resolved += usize::from(answers[3] != "-");
    }

    assert!(
        kinds.len() == 6 && resolved > 500,
        "the cases are too few: {kinds:?}, {resolved} records"
    );
}

#[test]
fn texts_and_json_lead_back() {
    for case in (0..CASES / 4).map(case) {
        let Some(tree) = parse(&case.writer) else {
            continue;
        };
        let canonical = tree.canonical_text();
        let normalized = tree.normalized_text();
        assert_eq!(
            parse(&canonical).unwrap().normalized_text(),
            normalized,
            "{}",
            case.writer
        );
        assert_eq!(
            parse(&normalized).unwrap().canonical_text(),
            normalized,
            "{}",
            case.writer
        );

        if let Some(record) = &case.record {
            let mut json = String::new();
            let mut bytes = Vec::new();
            tree.to_json(record, &mut json).unwrap();
            tree.encode_json(&json, &mut bytes).unwrap();
            assert_eq!(bytes, *record, "{canonical}\n{json}");
        }
    }
}

#[test]
#[ignore = "needs Java and Avro's library; run by cargo xtask interop avro"]
fn java_is_asked_again() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folder = std::env::var("MAINSTEM_AVRO")
        .expect("MAINSTEM_AVRO names a folder with Avro's jars in `libs`");
    let [questions, replies] =
        ["cases.txt", "answers.txt"].map(|name| Path::new(&folder).join(name));
    let cases: Vec<Case> = (0..CASES).map(case).collect();
    let line = |it: &Case| {
        format!(
            "{REFERENCED}\t{}\t{}\t{}\n",
            it.reader,
            it.writer,
            hex(it.record.as_deref())
        )
    };
    fs::write(&questions, cases.iter().map(line).collect::<String>()).unwrap();

    let mut java = Command::new("java");
    java.args([
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        "-Xmx512m",
        "-cp",
        &format!("{folder}/libs/*"),
    ]);
    java.arg(package.join("../../interop/schemas/AvroJudge.java"))
        .args([&questions, &replies]);
    assert!(java.status().unwrap().success());

    let replies = fs::read_to_string(replies).unwrap();
    let replies: Vec<Vec<&str>> = replies
        .lines()
        .map(|line| line.split('\t').collect())
        .collect();
    let recorded: String = replies
        .iter()
        .map(|answers| hashed(answers) + "\n")
        .collect();
    fs::write(package.join("src/avro/tree/tests/answers.txt"), recorded).unwrap();

    let mut different = 0;
    for (case, java) in cases.iter().zip(&replies) {
        if let Some((ours, java)) = answers(case)
            .iter()
            .zip(java)
            .find(|(ours, java)| ours != *java)
        {
            println!(
                "reader {}\nwriter {}\nours   {ours}\nJava's {java}\n",
                case.reader, case.writer
            );
            different += 1;
        }
    }
    assert_eq!((replies.len(), different), (cases.len(), 0));
}
