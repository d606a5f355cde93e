//! Compares two files as Confluent's registry does: messages by name, and fields by number.
//!
//! A message in a reference is compared where a field has its type. Such pairs wait in a queue, so
//! that neither cycles nor long chains of messages deepen the stack.
use super::{
    syntax::{Definitions, Enum},
    tree::{Field, File, Message, Scalar, Type},
};
use crate::Difference;
use base::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// Maximum number of fields and values that are compared.
const MAX_STEPS: usize = 2_000_000;

/// A difference, which may be harmless.
pub(super) struct Change {
    pub(super) kind: &'static str,
    pub(super) path: String,
    /// The description and the advice, if it is incompatible.
    problem: Option<(String, String)>,
}

impl Change {
    pub(super) fn into_incompatibility(self) -> Option<Difference> {
        let (description, advice) = self.problem?;
        Some(Difference {
            kind: self.kind,
            path: self.path,
            description,
            advice,
        })
    }
}

pub(super) fn changes(reader: &File, writer: &File) -> Vec<Change> {
    let mut comparison = Comparison {
        reader,
        writer,
        changes: Vec::new(),
        pairs: Vec::new(),
        pair_indexes: HashMap::new(),
        current: None,
        steps: 0,
    };
    comparison.files();

    if comparison.steps > MAX_STEPS {
        let Difference {
            kind,
            path,
            description,
            advice,
        } = Difference::too_complex("#/");
        return vec![Change {
            kind,
            path,
            problem: Some((description, advice)),
        }];
    }

    let mut seen = HashSet::new();
    comparison
        .changes
        .retain(|change| seen.insert((change.kind, change.path.clone())));
    comparison.changes
}

struct Comparison<'a> {
    reader: &'a File,
    writer: &'a File,
    changes: Vec<Change>,
    pairs: Vec<Pair>,
    pair_indexes: HashMap<(usize, usize), usize>,
    /// The pair that is being compared, or `None` for the messages of the two files themselves.
    current: Option<usize>,
    steps: usize,
}

/// The reader's and the writer's message of one name, of which at least one is in a reference.
struct Pair {
    messages: (usize, usize),
    is_incompatible: bool,
    /// What to report for the fields of this type if it is incompatible, and the pairs that have
    /// those fields.
    users: Vec<(Change, Option<usize>)>,
}

/// A field that both schemas have.
struct Place<'a> {
    path: String,
    message: &'a Message,
    field: &'a Field,
}

impl<'a> Comparison<'a> {
    fn files(&mut self) {
        let reader = &self.reader.source;
        let writer = &self.writer.source;
        if reader.package != writer.package {
            let [new, old] = [reader, writer].map(|it| {
                if it.package.is_empty() {
                    "(none)"
                } else {
                    &it.package
                }
            });
            let description =
                format!("the package is `{new}` in the reader and `{old}` in the writer");
            self.refuse(
                "PACKAGE_CHANGED",
                "#/".to_owned(),
                description,
                "keep the package, or use another subject",
            );
        }

        self.definitions(
            "#",
            [
                (&reader.package, &reader.definitions),
                (&writer.package, &writer.definitions),
            ],
        );

        let mut next = 0;
        while next < self.pairs.len() && self.steps <= MAX_STEPS {
            self.current = Some(next);
            let (reader, writer) = self.pairs[next].messages;
            let reader = &self.reader.messages[reader];
            let writer = &self.writer.messages[writer];
            self.messages(
                &format!("#/{}", reader.declaration.local_name().replace('.', "/")),
                reader,
                writer,
            );
            next += 1;
        }

        let mut incompatible: Vec<usize> = (0..next)
            .filter(|pair| self.pairs[*pair].is_incompatible)
            .collect();
        while let Some(pair) = incompatible.pop() {
            for (change, user) in std::mem::take(&mut self.pairs[pair].users) {
                self.changes.push(change);
                incompatible.extend(user);
            }
        }
    }

    fn note(&mut self, kind: &'static str, path: String) {
        self.changes.push(Change {
            kind,
            path,
            problem: None,
        });
    }

    fn refuse(&mut self, kind: &'static str, path: String, description: String, advice: &str) {
        self.changes.push(Change {
            kind,
            path,
            problem: Some((description, advice.to_owned())),
        });
        if let Some(pair) = self.current {
            self.pairs[pair].is_incompatible = true;
        }
    }

    /// Compares what the reader and the writer define in a scope.
    fn definitions(&mut self, outer: &str, [reader, writer]: [(&str, &'a Definitions); 2]) {
        let messages = |file: &'a File, (scope, definitions): (&str, &'a Definitions)| {
            let linked = definitions
                .messages
                .iter()
                .enumerate()
                .filter_map(|(index, it)| {
                    let Type::Message(message) =
                        file.types.get(&super::syntax::qualified(scope, &it.name))?
                    else {
                        return None;
                    };
                    Some((it.name.as_str(), (index, &file.messages[*message])))
                });
            linked.collect::<Vec<_>>()
        };

        for (name, pair) in paired(messages(self.reader, reader), messages(self.writer, writer)) {
            let path = format!("{outer}/{name}");
            self.steps += 1;
            match pair {
                (Some((index, reader)), Some((old_index, writer))) => {
                    self.messages(&path, reader, writer);
                    if index != old_index {
                        self.note("MESSAGE_MOVED", path);
                    }
                }
                (Some((_, added)), None) if !added.is_map_entry => self.note("MESSAGE_ADDED", path),
                (None, Some((_, removed))) if !removed.is_map_entry => {
                    let description = format!(
                        "the reader lacks the writer's message `{}`",
                        removed.full_name()
                    );
                    let advice = "keep the message in both schemas, even if no field has its type";
                    self.refuse("MESSAGE_REMOVED", path, description, advice);
                }
                _ => {}
            }
        }

        let enums = |it: &'a Definitions| {
            it.enums
                .iter()
                .map(|it| (it.name.as_str(), &**it))
                .collect()
        };

        for (name, pair) in paired(enums(reader.1), enums(writer.1)) {
            let path = format!("{outer}/{name}");
            match pair {
                (Some(reader), Some(writer)) => self.enums(&path, reader, writer),
                (Some(_), None) => self.note("ENUM_ADDED", path),
                (None, _) => self.note("ENUM_REMOVED", path),
            }
        }
    }

    fn enums(&mut self, path: &str, reader: &'a Enum, writer: &'a Enum) {
        let values = |it: &'a Enum| {
            it.values
                .iter()
                .map(|value| (value.number, &value.name))
                .collect()
        };

        for (number, pair) in paired(values(reader), values(writer)) {
            self.steps += 1;
            let kind = match pair {
                (reader, writer) if reader == writer => continue,
                (Some(_), Some(_)) => "ENUM_CONST_CHANGED",
                (Some(_), None) => "ENUM_CONST_ADDED",
                (None, _) => "ENUM_CONST_REMOVED",
            };
            self.note(kind, format!("{path}/{number}"));
        }
    }

    fn messages(&mut self, path: &str, reader: &'a Message, writer: &'a Message) {
        self.steps += reader.fields.len() + writer.fields.len();
        if self.steps > MAX_STEPS {
            return;
        }

        let deleted_oneofs = self.oneofs(path, reader, writer);
        let fields = |it: &'a Message| {
            it.fields
                .iter()
                .map(|field| (field.number, field))
                .collect()
        };

        for (number, pair) in paired(fields(reader), fields(writer)) {
            let place = |message: &'a Message, field: &'a Field| {
                let oneof = oneof_name(message, field)
                    .map(|name| format!("/{name}"))
                    .unwrap_or_default();
                Place {
                    path: format!("{path}{oneof}/{number}"),
                    message,
                    field,
                }
            };

            match pair {
                (Some(new), Some(old)) => self.fields(&place(reader, new), old),
                (Some(new), None) => self.added(place(reader, new)),
                (None, Some(old))
                    if oneof_name(writer, old).is_some_and(|it| deleted_oneofs.contains(it)) => {}
                (None, Some(old)) => self.removed(place(writer, old)),
                (None, None) => {}
            }
        }

        self.definitions(
            path,
            [reader, writer].map(|it| (it.full_name(), &it.syntax.definitions)),
        );
    }

    /// Compares which fields exclude each other. Returns the writer's `oneof`s of which the reader
    /// has nothing left.
    fn oneofs(
        &mut self,
        outer: &str,
        reader: &'a Message,
        writer: &'a Message,
    ) -> BTreeSet<&'a str> {
        let in_reader = |number: i32| reader.field(number.cast_unsigned()).is_some();
        let oneofs = |it: &'a Message| {
            it.syntax
                .oneofs
                .iter()
                .map(|it| (it.name.as_str(), it))
                .collect()
        };

        let mut deleted = BTreeSet::new();
        for (name, (new, old)) in paired(oneofs(reader), oneofs(writer)) {
            let path = format!("{outer}/{name}");
            let members = new.iter().flat_map(|oneof| &oneof.fields);
            let known: Vec<&Field> = members
                .filter_map(|it| writer.field(it.number.cast_unsigned()))
                .collect();
            let single = known.iter().filter(|field| field.oneof.is_none()).count();

            if single
                + known
                    .iter()
                    .filter_map(|field| field.oneof)
                    .collect_set()
                    .len()
                > 1
            {
                let names: Vec<&str> = known.iter().take(10).map(|field| field.name()).collect();
                let description = format!(
                    "the reader's oneof `{}.{name}` holds only one of `{}`, and the writer can \
                     set several",
                    reader.full_name(),
                    names.join("`, `")
                );
                let kind = if single > 1 {
                    "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
                } else {
                    "FIELD_MOVED_TO_EXISTING_ONEOF"
                };
                let advice =
                    "leave these fields where they are, and give the oneof fields with new numbers";
                self.refuse(kind, path.clone(), description, advice);
            }

            match (new, old) {
                (Some(_), None) => self.note("ONEOF_ADDED", path),
                (None, Some(old)) => {
                    self.note("ONEOF_REMOVED", path);
                    if !old.fields.iter().any(|field| in_reader(field.number)) {
                        deleted.insert(name);
                    }
                }
                _ => {}
            }
        }
        deleted
    }

    fn added(&mut self, place: Place<'_>) {
        if place.field.is_required() {
            let description = format!(
                "the reader requires {}, which the writer lacks",
                place.name()
            );
            self.refuse(
                "REQUIRED_FIELD_ADDED",
                place.path,
                description,
                "make the field `optional`, or keep it in both schemas",
            );
        } else {
            self.note(
                if place.field.oneof.is_some() {
                    "ONEOF_FIELD_ADDED"
                } else {
                    "FIELD_ADDED"
                },
                place.path,
            );
        }
    }

    fn removed(&mut self, place: Place<'_>) {
        let advice =
            "keep the field in both schemas, with `[deprecated = true]` if it is no longer used";
        if let Some(oneof) = oneof_name(place.message, place.field) {
            let description = format!(
                "the reader lacks {}, a member of the writer's oneof `{oneof}`",
                place.name()
            );
            self.refuse("ONEOF_FIELD_REMOVED", place.path, description, advice);
        } else if place.field.is_required() {
            let description = format!(
                "the reader lacks {}, which the writer requires",
                place.name()
            );
            self.refuse("REQUIRED_FIELD_REMOVED", place.path, description, advice);
        } else {
            self.note("FIELD_REMOVED", place.path);
        }
    }

    fn fields(&mut self, place: &Place<'a>, old: &Field) {
        let new = place.field;
        if old.oneof.is_some() && new.oneof.is_none() {
            self.note("ONEOF_FIELD_MOVED_TO_TOP_LEVEL", place.path.clone());
        }
        if old.name() != new.name() {
            self.note("FIELD_NAME_CHANGED", place.path.clone());
        }

        match (self.reader.map_entry(new), self.writer.map_entry(old)) {
            (Some(new), Some(old)) => {
                self.types(place, new.0.type_, old.0.type_);
                self.types(place, new.1.type_, old.1.type_);
            }
            (None, None) => {
                self.types(place, new.type_, old.type_);
                self.labels(place, old);
            }
            (Some(_), None) => {
                self.retyped(
                    "FIELD_KIND_CHANGED",
                    place,
                    "map",
                    self.writer.type_name(old.type_),
                );
            }
            (None, Some(_)) => {
                self.retyped(
                    "FIELD_KIND_CHANGED",
                    place,
                    self.reader.type_name(new.type_),
                    "map",
                );
            }
        }
    }

    fn labels(&mut self, place: &Place<'a>, old: &Field) {
        let (Some(label), Some(old_label)) = (place.field.syntax.label, old.syntax.label) else {
            return;
        };
        match family(old.type_)
            .filter(|it| label != old_label && Some(*it) == family(place.field.type_))
        {
            None => {}
            Some(Scalar::Bytes) => {
                self.note("FIELD_STRING_OR_BYTES_LABEL_CHANGED", place.path.clone());
            }
            Some(_) => self.retyped(
                "FIELD_NUMERIC_LABEL_CHANGED",
                place,
                label.name(),
                old_label.name(),
            ),
        }
    }

    fn types(&mut self, place: &Place<'a>, new: Type, old: Type) {
        let kind = match (new, old) {
            (Type::Message(new), Type::Message(old)) => {
                let [reader, writer] = [
                    &self.reader.messages[new].declaration,
                    &self.writer.messages[old].declaration,
                ];
                if reader.local_name() == writer.local_name() {
                    if reader.file.is_some() || writer.file.is_some() {
                        self.compare_later(place, (new, old));
                    }
                    return;
                }
                "FIELD_NAMED_TYPE_CHANGED"
            }
            (Type::Message(_), _) | (_, Type::Message(_)) => "FIELD_KIND_CHANGED",
            _ if family(new) == family(old) => return,
            _ => "FIELD_SCALAR_KIND_CHANGED",
        };
        self.retyped(
            kind,
            place,
            self.reader.type_name(new),
            self.writer.type_name(old),
        );
    }

    fn retyped(&mut self, kind: &'static str, place: &Place<'_>, new: &str, old: &str) {
        let description = format!(
            "{} is `{new}` in the reader and `{old}` in the writer",
            place.name()
        );
        self.refuse(
            kind,
            place.path.clone(),
            description,
            "keep the field as it was, and add one with a new number",
        );
    }

    fn compare_later(&mut self, place: &Place<'_>, messages: (usize, usize)) {
        let index = *self
            .pair_indexes
            .entry(messages)
            .or_insert(self.pairs.len());
        if index == self.pairs.len() {
            self.pairs.push(Pair {
                messages,
                is_incompatible: false,
                users: Vec::new(),
            });
        }

        let type_ = self.reader.messages[messages.0].full_name();
        let description = format!(
            "the type `{type_}` of {} differs between the reader and the writer",
            place.name()
        );
        let problem = Some((
            description,
            "refer to a compatible version of the file with that type".to_owned(),
        ));
        let change = Change {
            kind: "FIELD_NAMED_TYPE_CHANGED",
            path: place.path.clone(),
            problem,
        };
        self.pairs[index].users.push((change, self.current));
    }
}

impl Place<'_> {
    fn name(&self) -> String {
        format!(
            "the field `{}.{}` (number {})",
            self.message.full_name(),
            self.field.name(),
            self.field.number
        )
    }
}

fn oneof_name<'a>(message: &'a Message, field: &Field) -> Option<&'a str> {
    field
        .oneof
        .map(|index| message.syntax.oneofs[index].name.as_str())
}

/// Returns the same scalar for all types that can read each other, and `None` for messages.
fn family(type_: Type) -> Option<Scalar> {
    Some(match type_ {
        Type::Message(_) => return None,
        Type::Enum(_)
        | Type::Scalar(Scalar::Int32 | Scalar::Uint32 | Scalar::Uint64 | Scalar::Bool) => {
            Scalar::Int64
        }
        Type::Scalar(Scalar::Sint32) => Scalar::Sint64,
        Type::Scalar(Scalar::Sfixed32) => Scalar::Fixed32,
        Type::Scalar(Scalar::Sfixed64) => Scalar::Fixed64,
        Type::Scalar(Scalar::String) => Scalar::Bytes,
        Type::Scalar(scalar) => scalar,
    })
}

/// Returns the reader's and the writer's item for each key.
fn paired<K: Ord, T>(
    reader: Vec<(K, T)>,
    writer: Vec<(K, T)>,
) -> BTreeMap<K, (Option<T>, Option<T>)> {
    let mut pairs = BTreeMap::<K, (Option<T>, Option<T>)>::new();
    reader
        .into_iter()
        .for_each(|(key, item)| pairs.entry(key).or_default().0 = Some(item));
    writer
        .into_iter()
        .for_each(|(key, item)| pairs.entry(key).or_default().1 = Some(item));
    pairs
}
