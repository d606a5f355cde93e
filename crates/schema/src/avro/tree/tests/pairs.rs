//! Generates pairs of schemas that are alike, and records of them.
//!
//! Each choice depends on the number of the case and on its place in the schema alone. The reader
//! makes a few of them differently, so it differs from the writer in one place while the rest
//! stays.

use crate::avro::{
    binary::{count, long, prefixed},
    tree::{Kind, NodeId, Tree},
};
use serde_json::{Value as Json, json};

/// A schema that every case may use.
pub(super) const REFERENCED: &str = r#"{"type":"record","name":"lib.Money","fields":[{"name":"cents","type":"long"},{"name":"unit","type":{"type":"enum","name":"Unit","symbols":["A","B"]}}]}"#;

#[derive(Clone, Copy)]
pub(super) struct Dice {
    place: u64,
    /// Whether some choices are made differently.
    mutates: bool,
}

fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

impl Dice {
    pub(super) fn new(case: u64, mutates: bool) -> Self {
        Self {
            place: mix(case + 1),
            mutates,
        }
    }

    fn at(self, label: usize) -> Self {
        Self {
            place: mix(self.place.wrapping_add(label as u64 + 1)),
            ..self
        }
    }

    fn roll(self, label: usize, sides: usize) -> usize {
        let number = self.at(label).place;
        let is_mutated = self.mutates && mix(number).is_multiple_of(14);
        usize::try_from(if is_mutated { mix(!number) } else { number } % sides as u64).unwrap()
    }

    fn pick<T: Clone>(self, label: usize, choices: &[T]) -> T {
        choices[self.roll(label, choices.len())].clone()
    }
}

pub(super) fn schema(dice: Dice) -> String {
    let mut generator = Generator { names: Vec::new() };
    let kind = dice.pick(0, &[0, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6]);
    generator.of_kind(kind, dice, "", 0).0.to_string()
}

struct Generator {
    /// The types that have begun so far, each with a default.
    names: Vec<(String, Option<Json>)>,
}

impl Generator {
    /// Returns a type and a default for it.
    fn any(&mut self, dice: Dice, namespace: &str, depth: usize) -> (Json, Option<Json>) {
        let kinds = if depth < 3 {
            &[0, 1, 1, 1, 2, 3, 4, 5, 6, 6, 6, 6, 7][..]
        } else {
            &[4, 6, 6, 7]
        };
        self.of_kind(dice.pick(0, kinds), dice, namespace, depth)
    }

    fn of_kind(
        &mut self,
        kind: usize,
        dice: Dice,
        namespace: &str,
        depth: usize,
    ) -> (Json, Option<Json>) {
        let (mut type_, default) = match kind {
            0 | 4 | 5 => self.named(kind, dice, namespace, depth),
            1 => return self.union(dice, namespace, depth),
            2 => (
                json!({"items": self.any(dice.at(1), namespace, depth + 1).0, "type": "array"}),
                Some(json!([])),
            ),
            3 => (
                json!({"type": "map", "values": self.any(dice.at(1), namespace, depth + 1).0}),
                Some(json!({})),
            ),
            6 => primitive(dice),
            _ => {
                let mut names = self.names.clone();
                names.push(("lib.Money".into(), Some(json!({"unit": "B", "cents": 5}))));
                names.push(("lib.Unit".into(), Some("A".into())));
                let (full, default) = dice.pick(2, &names);
                let short = full
                    .strip_prefix(&format!("{namespace}."))
                    .filter(|_| dice.roll(3, 2) == 0);
                return (short.unwrap_or(&full).into(), default);
            }
        };

        if type_.is_object() {
            add_properties(dice, &mut type_);
        }
        (type_, default)
    }

    fn union(&mut self, dice: Dice, namespace: &str, depth: usize) -> (Json, Option<Json>) {
        let mut branches: Vec<(Json, Option<Json>)> = Vec::new();
        for index in 0..dice.pick(4, &[1, 1, 1, 2, 3]) {
            let dice = dice.at(10 + index);
            let kind = if depth < 3 {
                dice.pick(0, &[0, 2, 3, 4, 5, 6, 6, 6, 7])
            } else {
                6
            };
            let branch = self.of_kind(kind, dice, namespace, depth + 1);
            if branches.iter().all(|(known, _)| *known != branch.0) {
                branches.push(branch);
            }
        }

        match dice.roll(5, 4) {
            0 => {}
            1 => branches.push(("null".into(), Some(Json::Null))),
            _ => branches.insert(0, ("null".into(), Some(Json::Null))),
        }

        (
            branches.iter().map(|(type_, _)| type_.clone()).collect(),
            branches[0].1.clone(),
        )
    }

    fn named(
        &mut self,
        kind: usize,
        dice: Dice,
        outer: &str,
        depth: usize,
    ) -> (Json, Option<Json>) {
        let stem = format!("T{}", dice.place % 1000);
        let short = dice.pick(
            6,
            &[&stem; 9]
                .map(String::clone)
                .into_iter()
                .chain([format!("{stem}x")])
                .collect::<Vec<_>>(),
        );

        let namespace = dice.pick(7, &[outer, outer, outer, "a", "a.b", ""]);
        let full = if namespace.is_empty() {
            short.clone()
        } else {
            format!("{namespace}.{short}")
        };
        let mut type_ = match dice.roll(8, 3) {
            0 if !namespace.is_empty() => json!({"name": full, "namespace": "ignored"}),
            1 if namespace == outer => json!({"name": short}),
            _ => json!({"namespace": namespace, "name": short}),
        };
        if dice.roll(9, 3) == 0 {
            type_["aliases"] = json!([dice.pick(20, &["z.Z", "Z"]), stem, format!("a.{stem}x")]);
        }

        let index = self.names.len();
        // A type without a namespace cannot be named from inside one before its definition has
        // ended.
        self.names.push((
            if namespace.is_empty() {
                "long".to_owned()
            } else {
                full.clone()
            },
            None,
        ));

        let (keyword, default) = match kind {
            0 => ("record", self.fields(dice, namespace, depth, &mut type_)),
            4 => {
                type_["symbols"] = dice.pick(
                    21,
                    &[json!(["A", "B"]), json!(["A", "B", "C"]), json!(["C", "A"])],
                );
                if dice.roll(22, 3) == 0 {
                    type_["default"] = "A".into();
                }
                ("enum", Some("A".into()))
            }
            _ => {
                let size = dice.pick(23, &[2, 2, 2, 3]);
                type_["size"] = size.into();
                ("fixed", Some("ÿ".repeat(size).into()))
            }
        };
        type_["type"] = keyword.into();
        self.names[index] = (full, default.clone());
        (type_, default)
    }

    fn fields(
        &mut self,
        dice: Dice,
        namespace: &str,
        depth: usize,
        record: &mut Json,
    ) -> Option<Json> {
        let mut fields = Vec::new();
        let mut defaults = Some(json!({}));
        for index in (0..4).filter(|index| dice.roll(30 + index, 3) > 0) {
            let dice = dice.at(40 + index);
            let (type_, default) = self.any(dice.at(0), namespace, depth + 1);
            let suffix = if dice.roll(1, 60) == 0 {
                "-"
            } else {
                dice.pick(2, &["", "", "", "_new"])
            };
            let name = format!("f{index}{suffix}");
            let mut field = json!({"type": type_, "name": name});

            match (dice.roll(3, 60), &default) {
                (0, _) => {
                    field["default"] =
                        dice.pick(4, &[Json::Null, 1.5.into(), true.into(), json!([1])]);
                }
                (1..35, Some(default)) => field["default"] = default.clone(),
                _ => {}
            }

            if dice.roll(5, 3) == 0 {
                field["aliases"] = json!([if suffix.is_empty() {
                    format!("f{index}_new")
                } else {
                    format!("f{index}")
                }]);
            }

            if dice.roll(6, 8) == 0 {
                field["order"] = dice.pick(7, &["ascending", "DESCENDING", "ignore"]).into();
            }
            add_properties(dice, &mut field);
            fields.push(field);
            defaults = defaults.zip(default).map(|(mut all, default)| {
                all[name] = default;
                all
            });
        }

        if dice.roll(24, 5) == 0 {
            // Only what names no other type can move without being used before its definition.
            fields.sort_by_key(|field| {
                !["int", "string", "double"].contains(&field["type"].as_str().unwrap_or_default())
            });
        }

        record["fields"] = fields.into();
        defaults
    }
}

fn primitive(dice: Dice) -> (Json, Option<Json>) {
    let (keyword, default) = dice.pick(
        50,
        &[
            ("int", json!(-7)),
            ("int", json!(0)),
            ("long", json!(1_i64 << 40)),
            ("float", json!(1)),
            ("double", json!(1.5e-9)),
            ("string", json!("é\"\u{1f}😀")),
            ("bytes", json!("a\u{ff}")),
            ("boolean", json!(true)),
        ],
    );

    let type_ = match (dice.roll(51, 5), keyword) {
        (0, _) => json!({"type": keyword}),
        (1, "int") => json!({"logicalType": "date", "type": "int"}),
        (1, "bytes") => {
            json!({"scale": 2, "type": "bytes", "precision": 9, "logicalType": "decimal"})
        }
        _ => keyword.into(),
    };
    (type_, Some(default))
}

fn add_properties(dice: Dice, json: &mut Json) {
    if dice.roll(60, 5) == 0 {
        json["doc"] = dice.pick(61, &["", "a\tb / c"]).into();
    }
    if dice.roll(62, 5) == 0 {
        let values = [
            json!("v"),
            json!(1e21),
            json!({"z": [null, 2.50], "a": false}),
            json!(i64::MAX),
        ];
        json[dice.pick(63, &["zz", "connect.name", "size2"])] = dice.pick(64, &values);
    }
}

/// Appends a value of a type. Returns `None` if the type has no value that ends soon.
pub(super) fn record(
    tree: &Tree,
    id: NodeId,
    dice: Dice,
    depth: usize,
    out: &mut Vec<u8>,
) -> Option<()> {
    match &tree[id].kind {
        _ if depth > 12 => return None,
        Kind::Null => {}
        Kind::Boolean => out.push(dice.pick(0, &[0, 1])),
        Kind::Int => long(out, dice.pick(0, &[0, -1, 16_777_217, i32::MIN.into()])),
        Kind::Long => long(out, dice.pick(0, &[3, (1 << 53) + 1, i64::MIN])),
        Kind::Float => out.extend(0.1_f32.to_le_bytes()),
        Kind::Double => out.extend((-2.5e300_f64).to_le_bytes()),
        Kind::Bytes | Kind::String => prefixed(out, dice.pick(0, &["x", "é!"]).as_bytes()),
        Kind::Fixed(size) => out.extend(vec![7; *size]),
        Kind::Enum { symbols, .. } => count(out, dice.roll(0, symbols.len())),
        Kind::Union(branches) => {
            let index = dice.roll(0, branches.len());
            count(out, index);
            record(tree, branches[index], dice.at(1), depth + 1, out)?;
        }
        Kind::Record { fields, .. } => {
            for (index, field) in fields.iter().enumerate() {
                record(tree, field.type_, dice.at(index), depth + 1, out)?;
            }
        }
        kind @ (Kind::Array(inner) | Kind::Map(inner)) => {
            // Java's maps have an order of their own, so they get one entry at most.
            let is_map = matches!(kind, Kind::Map(_));
            let items = dice.roll(0, if is_map { 2 } else { 3 });
            if items > 0 {
                count(out, items);
            }
            for index in 0..items {
                out.extend(if is_map { &b"\x02k"[..] } else { b"" });
                record(tree, *inner, dice.at(index + 1), depth + 1, out)?;
            }
            out.push(0);
        }
    }
    Some(())
}
