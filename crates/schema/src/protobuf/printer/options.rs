//! Prints options. In the normalised form, the many ways to write one value become one.
use super::{Printer, quoted};
use crate::protobuf::{
    syntax::{Constant, Field, Label, ProtoOption, integer},
    tree::{Declaration, Definition, File},
};
use base::CollectOrdered;
use std::{borrow::Cow, collections::BTreeMap};

impl Printer<'_> {
    pub(super) fn option_statements(&mut self, options: &[ProtoOption]) {
        for option in self.prepared(options).iter() {
            self.put("option ");
            self.option(option);
            self.put(";\n");
        }
    }

    /// Prints the options of a field in brackets, and ends its line.
    pub(super) fn option_list(&mut self, options: &[ProtoOption]) {
        match &*self.prepared(options) {
            [] => {}
            [only] => {
                self.put(" [");
                self.option(only);
                self.put("]");
            }
            several => self.lines((" [\n", "]"), several.len(), &mut |it, index| {
                it.option(&several[index]);
            }),
        }
        self.put(";\n");
    }

    /// Prints items between brackets, each in a line.
    fn lines(
        &mut self,
        (open, close): (&str, &str),
        count: usize,
        item: &mut dyn FnMut(&mut Self, usize),
    ) {
        self.put(open);
        self.depth += 1;
        for index in 0..count {
            item(self, index);
            self.put(if index + 1 < count { ",\n" } else { "\n" });
        }
        self.close(close);
    }

    fn option(&mut self, option: &ProtoOption) {
        self.put(&if option.is_custom {
            format!("({})", option.name)
        } else {
            option.name.clone()
        });
        option
            .path
            .iter()
            .for_each(|field| self.put(&format!(".{field}")));
        self.put(" = ");

        match &option.value {
            Constant::List(items) if items.len() == 1 => {
                self.put("[");
                self.constant(&items[0]);
                self.put("]");
            }
            value => self.constant(value),
        }
    }

    fn constant(&mut self, constant: &Constant) {
        let is_normalized = self.normalized.is_some();
        match constant {
            Constant::String(text) => self.put(&quoted(text)),
            Constant::Word(word) if is_normalized => self.put(&plain_number(word)),
            Constant::Word(word) => self.put(word),
            Constant::List(items) if is_normalized && items.len() == 1 => self.constant(&items[0]),
            Constant::List(items) => {
                self.lines(("[\n", "]"), items.len(), &mut |it, index| {
                    it.constant(&items[index]);
                });
            }
            Constant::Message(fields) => {
                let fields: Vec<(String, &Constant)> = if is_normalized {
                    let present = fields.iter().filter(|(_, value)| !value.items().is_empty());
                    let sorted: BTreeMap<_, _> = present
                        .map(|(name, value)| (self.key(name), value))
                        .collect_map();
                    sorted.into_iter().collect()
                } else {
                    fields
                        .iter()
                        .map(|(name, value)| (name.clone(), value))
                        .collect()
                };
                self.lines(("{\n", "}"), fields.len(), &mut |it, index| {
                    it.put(&format!("{}: ", fields[index].0));
                    it.constant(fields[index].1);
                });
            }
        }
    }

    /// Returns the name of a field in a value, with the full name of an extension.
    fn key(&self, name: &str) -> String {
        let extension = name
            .strip_prefix('[')
            .and_then(|name| name.strip_suffix(']'));
        let found =
            extension.and_then(|name| self.normalized?.names.find_extension(&self.scope, name));
        found.map_or_else(
            || name.to_owned(),
            |extension| format!("[{}]", extension.full_name),
        )
    }

    /// In the normalised form, sorts the options, and merges the parts of each custom one.
    fn prepared<'o>(&self, options: &'o [ProtoOption]) -> Cow<'o, [ProtoOption]> {
        let Some(file) = self.normalized else {
            return options.into();
        };
        let mut by_name = BTreeMap::<&str, Vec<ProtoOption>>::new();
        for option in options {
            let extension = file
                .names
                .find_extension(&self.scope, &option.name)
                .filter(|_| option.is_custom);
            let Some((extension, Definition::Extension(field))) =
                extension.map(|it| (it, &it.definition))
            else {
                by_name
                    .entry(&option.name)
                    .or_default()
                    .push(option.clone());
                continue;
            };

            let known = by_name.entry(&extension.full_name).or_default();
            match known.last_mut() {
                Some(first) if field.label != Some(Label::Repeated) => {
                    merge(
                        file,
                        Some((extension, field)),
                        &mut first.value,
                        option.nested_value(),
                    );
                }
                _ => known.push(ProtoOption::new(
                    &extension.full_name,
                    true,
                    option.nested_value(),
                )),
            }
        }
        by_name.into_values().flatten().collect()
    }
}

/// Maximum number of fields that are searched for one that is set again. No option has as many.
const MAX_MERGED_FIELDS: usize = 1_000;

/// Sets a field again: messages are merged, lists grow, and other values are replaced. The field
/// comes with the declaration in whose scope its type is named.
fn merge(
    file: &File,
    field: Option<(&Declaration, &Field)>,
    known: &mut Constant,
    value: Constant,
) {
    let single =
        field.filter(|(_, field)| field.label != Some(Label::Repeated) && field.key_type.is_none());
    let Some((scope, field)) = single else {
        let mut items = std::mem::replace(known, Constant::List(Vec::new())).into_items();
        items.extend(value.into_items());
        *known = Constant::List(items);
        return;
    };

    let type_ = file.names.find_type(&scope.full_name, &field.type_name);
    match (known, value) {
        (Constant::Message(known), Constant::Message(fields)) => {
            for (name, value) in fields {
                let Some(index) = known
                    .iter()
                    .take(MAX_MERGED_FIELDS)
                    .position(|(it, _)| *it == name)
                else {
                    known.push((name, value));
                    continue;
                };

                let inner = type_.and_then(|type_| {
                    let Definition::Message(message) = &type_.definition else {
                        return None;
                    };
                    let members = message.oneofs.iter().flat_map(|oneof| &oneof.fields);
                    let mut fields = message.fields.iter().chain(members).take(MAX_MERGED_FIELDS);
                    Some((&**type_, &**fields.find(|field| field.name == name)?))
                });
                merge(file, inner, &mut known[index].1, value);
            }
        }
        (known, value) => *known = value,
    }
}

/// Returns a number in decimal digits, without an exponent. Other words stay as they are.
fn plain_number(word: &str) -> String {
    let float = || {
        word.trim_end_matches(['f', 'F'])
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
    };
    let plain = integer(word)
        .map(|number| number.to_string())
        .or_else(|| Some(float()?.to_string()));
    plain.unwrap_or_else(|| word.to_owned())
}
