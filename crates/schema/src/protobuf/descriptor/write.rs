//! From a file to its descriptor, as `?format=serialized` asks for it.
use super::{Encoder, options};
use crate::protobuf::{
    syntax::{
        self, Constant, Definitions, Label, ProtoOption, Reserved, Service, integer, qualified,
    },
    tree::{Definition, File, Scalar, Type},
};
use std::{collections::BTreeSet, sync::Arc};

const TYPE_MESSAGE: i32 = 11;
const TYPE_ENUM: i32 = 14;

pub(in crate::protobuf) fn write(file: &File) -> Vec<u8> {
    let source = &file.source;
    let mut writer = Writer {
        file,
        used_files: BTreeSet::new(),
    };
    let mut body = Encoder::default();
    for message in &source.definitions.messages {
        body.message(4, &writer.message(&source.package, message));
    }
    source
        .definitions
        .enums
        .iter()
        .for_each(|it| body.message(5, &enumeration(it)));
    for service in &source.services {
        body.message(6, &writer.service(service));
    }
    writer.extends(&source.package, &source.definitions, &mut body, 7);
    options::FILE.write(&source.options, &mut body, 8);

    let mut encoder = Encoder::named("default");
    if !source.package.is_empty() {
        encoder.text(2, &source.package);
    }
    // A client loads a descriptor only if all its imports exist, and if they have all the types
    // that it uses.
    let mut listed = BTreeSet::new();
    let imports = source.imports.iter().map(|name| (name.as_str(), false));
    let imports = imports.chain(
        source
            .public_imports
            .iter()
            .map(|name| (name.as_str(), true)),
    );
    let imports = imports.chain(writer.used_files.iter().map(|name| (&**name, false)));
    let imports = imports.filter(|(name, _)| file.has_file(name) && listed.insert(*name));
    for ((name, is_public), index) in imports.zip(0..) {
        encoder.text(3, name);
        if is_public {
            body.integer(10, index);
        }
    }
    encoder.0.extend(body.0);
    if let Some(syntax) = source.syntax {
        encoder.text(12, syntax.name());
    }
    encoder.0
}

struct Writer<'a> {
    file: &'a File,
    used_files: BTreeSet<Arc<str>>,
}

/// Where a field stands.
#[derive(Clone, Copy)]
enum Owner<'a> {
    Message,
    Oneof(usize),
    Extend(&'a str),
}

impl Writer<'_> {
    /// Returns the number and the full name of a message or an enum.
    fn resolve(&mut self, scope: &str, name: &str) -> (i32, String) {
        let Some(found) = self.file.names.find_type(scope, name) else {
            return (TYPE_MESSAGE, name.to_owned());
        };
        self.used_files.extend(found.file.clone());
        let number = if matches!(found.definition, Definition::Enum(_)) {
            TYPE_ENUM
        } else {
            TYPE_MESSAGE
        };
        (number, format!(".{}", found.full_name))
    }

    fn message(&mut self, outer: &str, message: &syntax::Message) -> Encoder {
        let file = self.file;
        let scope = qualified(outer, &message.name);
        let mut encoder = Encoder::named(&message.name);
        let mut oneofs = Vec::new();
        for oneof in message
            .oneofs
            .iter()
            .filter(|oneof| !oneof.fields.is_empty())
        {
            for field in &oneof.fields {
                encoder.message(2, &self.field(&scope, field, Owner::Oneof(oneofs.len())));
            }
            let mut encoded = Encoder::named(&oneof.name);
            options::ONEOF.write(&oneof.options, &mut encoded, 2);
            oneofs.push(encoded);
        }

        for field in &message.fields {
            let mut owner = Owner::Message;
            if self.is_proto3_optional(field) {
                owner = Owner::Oneof(oneofs.len());
                oneofs.push(Encoder::named(&format!("_{}", field.name)));
            }
            encoder.message(2, &self.field(&scope, field, owner));
        }

        for nested in &message.definitions.messages {
            encoder.message(3, &self.message(&scope, nested));
        }

        // Entry types come last, so that the other messages keep the indexes that they have in the
        // text.
        let linked = if let Some(Type::Message(it)) = file.types.get(&scope) {
            &file.messages[*it].fields[..]
        } else {
            &[]
        };

        for field in linked
            .iter()
            .filter(|field| field.syntax.key_type.is_some())
        {
            let Type::Message(entry) = field.type_ else {
                continue;
            };
            let mut encoded = self.message(&scope, &file.messages[entry].syntax);
            let option = ProtoOption::new("map_entry", false, Constant::Word("true".to_owned()));
            options::MESSAGE.write(&[option], &mut encoded, 7);
            encoder.message(3, &encoded);
        }

        message
            .definitions
            .enums
            .iter()
            .for_each(|it| encoder.message(4, &enumeration(it)));
        for statement in &message.extensions {
            for mut range in statement.ranges.iter().filter_map(|it| range(it, 1)) {
                options::EXTENSION_RANGE.write(&statement.options, &mut range, 3);
                encoder.message(5, &range);
            }
        }

        self.extends(&scope, &message.definitions, &mut encoder, 6);
        options::MESSAGE.write(&message.options, &mut encoder, 7);
        oneofs.iter().for_each(|oneof| encoder.message(8, oneof));
        reserved(&message.reserved, &mut encoder, (9, 10), 1);
        encoder
    }

    fn is_proto3_optional(&self, field: &syntax::Field) -> bool {
        self.file.source.is_proto3() && field.label == Some(Label::Optional)
    }

    fn extends(
        &mut self,
        scope: &str,
        definitions: &Definitions,
        owner: &mut Encoder,
        number: u32,
    ) {
        for extend in &definitions.extends {
            for field in &extend.fields {
                owner.message(
                    number,
                    &self.field(scope, field, Owner::Extend(&extend.message)),
                );
            }
        }
    }

    fn field(&mut self, scope: &str, field: &syntax::Field, owner: Owner<'_>) -> Encoder {
        let mut encoder = Encoder::named(&field.name);
        if let Owner::Extend(message) = owner {
            encoder.text(2, &self.resolve(scope, message).1);
        }

        encoder.integer(3, field.number);
        let unlabelled = if field.key_type.is_some() {
            Label::Repeated
        } else {
            Label::Optional
        };
        encoder.integer(4, field.label.unwrap_or(unlabelled) as i32);

        let scalar = Scalar::named(&field.type_name);
        if field.key_type.is_some() {
            encoder.integer(5, TYPE_MESSAGE);
            encoder.text(
                6,
                &format!(".{scope}.{}Entry", syntax::camel_case(&field.name, true)),
            );
        } else if let Some(scalar) = scalar {
            encoder.integer(5, scalar as i32);
        } else {
            let (number, name) = self.resolve(scope, &field.type_name);
            encoder.integer(5, number);
            encoder.text(6, &name);
        }

        if let Some(default) = field
            .default
            .as_ref()
            .filter(|_| !self.file.source.is_proto3())
        {
            encoder.text(7, &default_text(default, scalar));
        }

        options::FIELD.write(&field.options, &mut encoder, 8);
        if let Owner::Oneof(index) = owner {
            encoder.integer(9, i32::try_from(index).unwrap_or(i32::MAX));
        }
        if let Some(name) = &field.json_name {
            encoder.text(10, name);
        }
        if self.is_proto3_optional(field) {
            encoder.integer(17, 1);
        }
        encoder
    }

    fn service(&mut self, service: &Service) -> Encoder {
        let package = &self.file.source.package;
        let mut encoder = Encoder::named(&service.name);
        for method in &service.methods {
            let mut encoded = Encoder::named(&method.name);
            encoded.text(2, &self.resolve(package, &method.request.name).1);
            encoded.text(3, &self.resolve(package, &method.response.name).1);
            options::METHOD.write(&method.options, &mut encoded, 4);
            for (number, type_) in [(5, &method.request), (6, &method.response)] {
                if type_.is_stream {
                    encoded.integer(number, 1);
                }
            }
            encoder.message(2, &encoded);
        }

        options::SERVICE.write(&service.options, &mut encoder, 3);
        encoder
    }
}

/// Descriptors have integers in decimal digits, and bytes with the escapes of C.
fn default_text(default: &Constant, scalar: Option<Scalar>) -> String {
    let text = default.text().unwrap_or_default();
    let escaped = |byte: u8| match byte {
        b' '..=b'~' | b'\n' | b'\r' | b'\t' => byte.escape_ascii().to_string(),
        _ => format!("\\{byte:03o}"),
    };
    let bytes = |character: char| {
        u8::try_from(character).map_or_else(|_| character.to_string().into_bytes(), |it| vec![it])
    };
    match scalar {
        Some(Scalar::Bytes) => text.chars().flat_map(bytes).map(escaped).collect(),
        Some(Scalar::String) => text.to_owned(),
        _ => integer(text).map_or_else(|| text.to_owned(), |number| number.to_string()),
    }
}

fn enumeration(found: &syntax::Enum) -> Encoder {
    let mut encoder = Encoder::named(&found.name);
    for value in &found.values {
        let mut encoded = Encoder::named(&value.name);
        encoded.integer(2, value.number);
        options::ENUM_VALUE.write(&value.options, &mut encoded, 3);
        encoder.message(2, &encoded);
    }
    options::ENUM.write(&found.options, &mut encoder, 3);
    reserved(&found.reserved, &mut encoder, (4, 5), 0);
    encoder
}

fn reserved(
    statements: &[Vec<Reserved>],
    owner: &mut Encoder,
    (ranges, names): (u32, u32),
    excess: i32,
) {
    statements
        .iter()
        .flatten()
        .filter_map(|it| range(it, excess))
        .for_each(|it| owner.message(ranges, &it));
    for reserved in statements.iter().flatten() {
        if let Reserved::Name(name) = reserved {
            owner.text(names, name);
        }
    }
}

/// `excess` is how far the end lies behind the last number: 1 in messages, and 0 in enums.
fn range(range: &Reserved, excess: i32) -> Option<Encoder> {
    let Reserved::Numbers(first, last) = range else {
        return None;
    };
    let mut encoder = Encoder::default();
    encoder.integer(1, *first);
    encoder.integer(2, last.unwrap_or(*first).saturating_add(excess));
    Some(encoder)
}
