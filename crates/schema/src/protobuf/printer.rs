//! Prints a `.proto` file with the layout of Confluent's registry, so that both store the same text
//! for a schema.
//!
//! The canonical form keeps names and the order of fields. The normalised form has full names,
//! sorts what has no meaningful order, and writes entry types as `map<..>`. Messages are never
//! sorted, because records have their indexes.

mod options;

use super::{
    lexer::ESCAPES,
    syntax::{
        Constant, Definitions, Enum, Extend, Field, Group, Label, MAX_NUMBER, Message, MethodType,
        Oneof, ProtoOption, Reserved, Service, Source, Syntax, qualified,
    },
    tree::{Definition, File, Scalar, Type},
};
use base::ColdSort;
use std::{borrow::Cow, collections::HashMap, mem, sync::Arc};

/// Returns the normalised form if the linked file is given, and else the canonical one.
pub(super) fn print(source: &Source, normalized: Option<&File>) -> String {
    let mut printer = Printer {
        text: String::new(),
        depth: 0,
        scope: source.package.clone(),
        normalized,
    };
    printer.file(source);
    printer.text
}

struct Printer<'a> {
    text: String,
    depth: usize,
    /// The full name of the package or the message that is being printed.
    scope: String,
    normalized: Option<&'a File>,
}

impl Printer<'_> {
    fn file(&mut self, source: &Source) {
        if let Some(syntax) = source
            .syntax
            .filter(|it| *it == Syntax::Proto3 || self.normalized.is_none())
        {
            self.put(&format!("syntax = \"{}\";\n", syntax.name()));
        }

        if !source.package.is_empty() {
            self.put(&format!("package {};\n", source.package));
        }
        self.section(source.imports.len() + source.public_imports.len());
        for (keyword, imports) in [
            ("import ", &source.imports),
            ("import public ", &source.public_imports),
        ] {
            let mut imports: Vec<&String> = imports.iter().collect();
            if self.normalized.is_some() {
                imports.cold_sort();
                imports.dedup();
            }
            for import in imports {
                self.put(&format!("{keyword}{};\n", quoted(import)));
            }
        }

        self.section(source.options.len());
        self.option_statements(&source.options);
        self.types(&source.definitions);
        self.extends(&source.definitions.extends);
        self.section(source.services.len());
        source
            .services
            .iter()
            .for_each(|service| self.service(service));
    }

    /// Appends text. Each line is indented, also an empty one.
    fn put(&mut self, text: &str) {
        for line in text.split_inclusive('\n') {
            if self.text.ends_with('\n') {
                self.text.extend(std::iter::repeat_n("  ", self.depth));
            }
            self.text.push_str(line);
        }
    }

    /// Ends the line of an opening brace, or else leaves a line empty, if a section has items.
    fn section(&mut self, items: usize) {
        if items == 0 {
            return;
        }
        // The empty lines of a block are indented like its braces.
        if self.text.ends_with('\n') {
            self.text
                .extend(std::iter::repeat_n("  ", self.depth.saturating_sub(1)));
        }
        self.text.push('\n');
    }

    fn open(&mut self, head: &str) {
        self.put(head);
        self.put(" {");
        self.depth += 1;
    }

    fn close(&mut self, end: &str) {
        self.depth -= 1;
        self.put(end);
    }

    /// Returns the items in their order, or sorted by a number in the normalised form.
    fn ordered<'i, T>(&self, items: &'i [T], number: impl Fn(&T) -> i32) -> Vec<&'i T> {
        let mut indexes: Vec<(i32, usize)> = items.iter().map(number).zip(0..).collect();
        if self.normalized.is_some() {
            indexes.cold_sort();
        }
        indexes
            .into_iter()
            .map(|(_, index)| &items[index])
            .collect()
    }

    fn type_name<'n>(&self, name: &'n str) -> Cow<'n, str> {
        let file = self.normalized.filter(|_| Scalar::named(name).is_none());
        let declaration = file.and_then(|file| file.names.find_type(&self.scope, name));
        declaration.map_or(name.into(), |declaration| {
            format!(".{}", declaration.full_name).into()
        })
    }

    fn types(&mut self, definitions: &Definitions) {
        let keeps_entries = self.normalized.is_none();
        let messages = || {
            definitions
                .messages
                .iter()
                .filter(|it| keeps_entries || !it.is_map_entry())
        };
        self.section(messages().count() + definitions.enums.len());
        for message in messages() {
            let inner = qualified(&self.scope, &message.name);
            let outer = mem::replace(&mut self.scope, inner);
            self.message(message);
            self.scope = outer;
        }
        definitions.enums.iter().for_each(|it| self.enumeration(it));
    }

    fn message(&mut self, message: &Message) {
        self.open(&format!("message {}", message.name));
        self.reserved(&message.reserved);
        self.section(message.options.len());
        self.option_statements(&message.options);
        self.fields(&message.fields);
        self.section(message.oneofs.len());

        let lowest = |oneof: &Oneof| {
            oneof
                .fields
                .iter()
                .map(|field| field.number)
                .min()
                .unwrap_or_default()
        };

        for oneof in self.ordered(&message.oneofs, lowest) {
            if self.normalized.is_none() || !oneof.fields.is_empty() {
                self.open(&format!("oneof {}", oneof.name));
                self.section(oneof.options.len());
                self.option_statements(&oneof.options);
                self.fields(&oneof.fields);
                self.groups(&oneof.groups);
                self.close("}\n");
            }
        }

        self.groups(&message.groups);
        self.extensions(message);
        self.extends(&message.definitions.extends);
        self.types(&message.definitions);
        self.close("}\n");
    }

    fn groups(&mut self, groups: &[Group]) {
        self.section(groups.len());
        for group in self.ordered(groups, |group| group.number) {
            self.open(&format!(
                "{}group {} = {}",
                label(group.label),
                group.name,
                group.number
            ));
            self.fields(&group.fields);
            self.close("}\n");
        }
    }

    fn fields(&mut self, fields: &[Arc<Field>]) {
        self.section(fields.len());
        for field in self.ordered(fields, |field| field.number) {
            self.field(field);
        }
    }

    fn field(&mut self, field: &Field) {
        let type_ = match (&field.key_type, self.spelled_out_map(field)) {
            (Some(key), _) => format!("map<{key}, {}>", self.type_name(&field.type_name)),
            (None, Some(map)) => map,
            (None, None) => format!("{}{}", label(field.label), self.type_name(&field.type_name)),
        };
        self.put(&format!("{type_} {} = {}", field.name, field.number));

        let mut options = field.options.clone();
        options.extend(
            field
                .default
                .clone()
                .map(|value| ProtoOption::new("default", false, value)),
        );

        let json_name = field.json_name.clone().map(Constant::String);
        options.extend(json_name.map(|value| ProtoOption::new("json_name", false, value)));
        self.option_list(&options);
    }

    /// Returns `map<..>` for a field whose type is an entry, in the normalised form.
    fn spelled_out_map(&self, field: &Field) -> Option<String> {
        let file = self
            .normalized
            .filter(|_| Scalar::named(&field.type_name).is_none())?;
        let entry = file.names.find_type(&self.scope, &field.type_name)?;
        let (Definition::Message(syntax), Type::Message(index)) =
            (&entry.definition, file.types.get(&entry.full_name)?)
        else {
            return None;
        };

        let [key, value] = &file.messages[*index].fields[..] else {
            return None;
        };
        let point = if matches!(value.type_, Type::Scalar(_)) {
            ""
        } else {
            "."
        };
        let key = file.type_name(key.type_);
        let value = file.type_name(value.type_);
        syntax
            .is_map_entry()
            .then(|| format!("map<{key}, {point}{value}>"))
    }

    fn reserved(&mut self, statements: &[Vec<Reserved>]) {
        self.section(statements.len());
        let mut single: Vec<&Reserved> = statements.iter().flatten().collect();
        single.cold_sort();
        let statements: Vec<&[Reserved]> = match self.normalized {
            Some(_) => single.into_iter().map(std::slice::from_ref).collect(),
            None => statements.iter().map(Vec::as_slice).collect(),
        };
        for ranges in statements {
            self.put(&format!("reserved {};\n", self.ranges(ranges)));
        }
    }

    fn extensions(&mut self, message: &Message) {
        self.section(message.extensions.len());
        let size = if self.normalized.is_some() {
            1
        } else {
            usize::MAX
        };
        let mut statements = Vec::new();

        for statement in &message.extensions {
            statements.extend(
                statement
                    .ranges
                    .chunks(size)
                    .map(|ranges| (ranges, &statement.options)),
            );
        }

        let first = |ranges: &[Reserved]| {
            if let [Reserved::Numbers(first, _), ..] = ranges {
                *first
            } else {
                0
            }
        };

        for (ranges, options) in self.ordered(&statements, |(ranges, _)| first(ranges)) {
            self.put(&format!("extensions {}", self.ranges(ranges)));
            self.option_list(options);
        }
    }

    fn ranges(&self, ranges: &[Reserved]) -> String {
        let range = |range: &Reserved| match range {
            Reserved::Name(name) => quoted(name),
            Reserved::Numbers(first, Some(MAX_NUMBER..)) => format!("{first} to max"),
            Reserved::Numbers(first, Some(last)) if last != first || self.normalized.is_none() => {
                format!("{first} to {last}")
            }
            Reserved::Numbers(first, _) => first.to_string(),
        };
        ranges.iter().map(range).collect::<Vec<_>>().join(", ")
    }

    fn extends(&mut self, extends: &[Extend]) {
        self.section(extends.len());
        let mut blocks = Vec::<(Cow<'_, str>, Vec<Arc<Field>>)>::new();
        let mut indexes = HashMap::new();
        for extend in extends {
            let message = self.type_name(&extend.message);
            let index = *indexes.entry(message.clone()).or_insert(blocks.len());
            match blocks.get_mut(index).filter(|_| self.normalized.is_some()) {
                Some((_, fields)) => fields.extend(extend.fields.iter().cloned()),
                None => blocks.push((message, extend.fields.clone())),
            }
        }

        for (message, fields) in blocks {
            self.open(&format!("extend {message}"));
            self.fields(&fields);
            self.close("}\n");
        }
    }

    fn enumeration(&mut self, found: &Enum) {
        self.open(&format!("enum {}", found.name));
        self.reserved(&found.reserved);
        if found.reserved.is_empty() {
            self.section(found.options.len() + found.values.len());
        }

        self.option_statements(&found.options);
        let mut values: Vec<_> = found.values.iter().collect();
        if self.normalized.is_some() {
            values.cold_sort_by(|left, right| {
                (left.number, &left.name).cmp(&(right.number, &right.name))
            });
        }

        for value in values {
            self.put(&format!("{} = {}", value.name, value.number));
            self.option_list(&value.options);
        }
        self.close("}\n");
    }

    fn service(&mut self, service: &Service) {
        self.open(&format!("service {}", service.name));
        self.section(service.options.len());
        self.option_statements(&service.options);
        self.section(service.methods.len());
        for method in &service.methods {
            let [request, response] =
                [&method.request, &method.response].map(|MethodType { name, is_stream }| {
                    format!(
                        "{}{}",
                        if *is_stream { "stream " } else { "" },
                        self.type_name(name)
                    )
                });

            let head = format!("rpc {} ({request}) returns ({response})", method.name);
            if method.options.is_empty() {
                self.put(&format!("{head};\n"));
            } else {
                self.open(&head);
                self.put("\n");
                self.option_statements(&method.options);
                self.close("};\n");
            }
        }
        self.close("}\n");
    }
}

fn label(label: Option<Label>) -> String {
    label
        .map(|label| format!("{} ", label.name()))
        .unwrap_or_default()
}

fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        match ESCAPES.iter().find(|(_, escaped)| *escaped == character) {
            Some((letter, _)) => quoted.extend(['\\', *letter]),
            None => quoted.push(character),
        }
    }
    quoted + "\""
}
