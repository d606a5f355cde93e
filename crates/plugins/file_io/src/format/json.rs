//! JSON: one value in each line, values with white space between them, or the elements of one
//! array.

mod frames;
mod history;
mod infer;
mod non_finite;
mod value;

pub use history::TypeHistory;
pub use infer::Survey;
pub use value::{JsonWriter, to_text};

use super::{
    Bookmark, Fault, Input, Item, Reader,
    charset::Charset,
    typed::{self, Dates},
};
use crate::settings::flag;
use connect_api::config_def::{Config, Key};
use frames::Frames;
use infer::Inference;
use schema::data::{Data, Schema, Value};
use std::{borrow::Cow, sync::Arc, time::Instant};

/// How many values a survey reads between two looks at the clock.
const SURVEY_STEP: usize = 1024;

#[derive(Clone)]
pub struct Options {
    pub charset: Charset,
    /// Whether each line is one value, even an array. Otherwise the form of the file is detected.
    pub has_lines: bool,
    pub typing: Typing,
}

impl Options {
    pub fn key() -> Key {
        flag(
            "json.lines",
            false,
            "Whether each line of JSON is one record, even if it is the file's only array. \
             Otherwise the form is detected.",
        )
    }

    pub fn new(config: &Config, charset: Charset, typing: Typing) -> Self {
        Self {
            charset,
            has_lines: config.boolean("json.lines"),
            typing,
        }
    }
}

#[derive(Clone)]
pub enum Typing {
    Schemaless,
    /// The JSON itself, as a string.
    Text,
    /// Objects become structs, with the types that their values have.
    Inferred(Arc<TypeHistory>),
    /// Objects become structs of this name, whose fields are all strings.
    Strings(String),
    Declared(Arc<Schema>, Arc<Dates>),
}

pub(super) struct JsonReader {
    frames: Frames,
    /// The first pass, until it has ended.
    ahead: Option<Frames>,
    typing: Typing,
    inference: Inference,
    string: Arc<Schema>,
    /// Where the last record began.
    line: u64,
}

impl JsonReader {
    pub(super) fn open(input: Input, options: Options) -> Result<Self, Fault> {
        let strings = if let Typing::Strings(name) = &options.typing {
            Some(name.clone())
        } else {
            None
        };
        let infers = matches!(options.typing, Typing::Inferred(_) | Typing::Strings(_));
        Ok(Self {
            ahead: infers
                .then(|| Frames::open(input.clone(), &options))
                .transpose()?,
            frames: Frames::open(input, &options)?,
            typing: options.typing,
            inference: Inference::new(strings),
            string: Schema::string().into(),
            line: 0,
        })
    }

    fn record(&mut self, length: usize) -> Result<Data, String> {
        let text = &self.frames.text;
        let inference = &mut self.inference;
        let json = text
            .text_of(length)
            .map_err(|problem| problem.to_string())?;
        let json = non_finite::replace(json);
        if matches!(json, Cow::Owned(_)) {
            text.input.note(non_finite::NOTE);
        }

        let json = &*json;
        let parse = |is_exact| value::parse(json, &text.window, is_exact);
        let typed = |value: &Value, schema: Arc<Schema>, dates: &Dates| {
            let value = typed::from_json(&schema, value, dates)
                .map_err(|reason| format!("the value {reason}"))?;
            Ok(Data::new(schema, value))
        };

        match &self.typing {
            Typing::Schemaless => Ok(Data::schemaless(parse(false)?)),
            Typing::Text => Ok(Data::new(
                self.string.clone(),
                to_text(None, &parse(true)?)?,
            )),
            Typing::Declared(schema, dates) => typed(&parse(true)?, schema.clone(), dates),
            Typing::Inferred(_) => {
                let decode = |schema| schema::infer::decode(json, &text.window, schema);
                if let Some(data) = inference.common_schema(json).and_then(decode) {
                    return Ok(data);
                }
                let own = inference.own_schema(json).and_then(decode);
                let data = own.map_or_else(|| parse(false).map(Data::schemaless), Ok)?;
                text.input.note(
                    "no one schema fits all records, so some have their own or none \
                     (file_reader.json.schema declares one)",
                );
                Ok(data)
            }
            Typing::Strings(_) => {
                let value @ Value::Map(_) = parse(true)? else {
                    return Err("the value is no object".to_owned());
                };
                let schema = inference
                    .common_schema(json)
                    .or_else(|| inference.own_schema(json));
                typed(
                    &value,
                    schema.ok_or("the object has too many members")?,
                    &Dates::default(),
                )
            }
        }
    }
}

impl Reader for JsonReader {
    fn survey(&mut self, survey: &mut Survey, deadline: Instant) -> Result<bool, Fault> {
        let Some(ahead) = &mut self.ahead else {
            return Ok(true);
        };
        if ahead.bookmark() != survey.bookmark {
            ahead.seek(survey.bookmark);
        }

        let mut count = 0_usize;
        // The second pass meets the same damage, behind the records that can be read.
        while !survey.has_too_many_fields
            && let Ok(Some(length)) = ahead.next()
        {
            if let Ok(json) = str::from_utf8(&ahead.text.rest()[..length]) {
                self.inference.observe(survey, &non_finite::replace(json));
            }
            ahead.consume(length);
            (survey.bookmark, count) = (ahead.bookmark(), count + 1);
            if count.is_multiple_of(SURVEY_STEP) && Instant::now() >= deadline {
                return Ok(false);
            }
        }

        if let Some(outage) = ahead.text.input.outage() {
            return Err(std::io::Error::other(outage).into());
        }
        let mut shape = survey.shape.clone();
        if let (Typing::Inferred(history), false) = (&self.typing, survey.has_too_many_fields)
            && let Some(note) = history.complete(&mut shape)
        {
            ahead.text.input.note(note);
        }

        self.inference.adopt(survey, &shape);
        self.ahead = None;
        Ok(true)
    }

    fn next(&mut self) -> Result<Option<Item>, Fault> {
        let Some(length) = self.frames.next()? else {
            return Ok(None);
        };
        self.line = self.frames.text.lines + 1;
        let item = self
            .record(length)
            .map_or_else(|reason| self.frames.text.bad(length, &reason), Item::Record);
        self.frames.consume(length);
        Ok(Some(item))
    }

    fn line(&self) -> Option<u64> {
        Some(self.line)
    }

    fn bookmark(&self) -> Option<Bookmark> {
        self.frames.bookmark()
    }

    fn skip(&mut self, records: u64, bookmark: Option<Bookmark>) -> u64 {
        if self.frames.seek(bookmark) {
            records
        } else {
            0
        }
    }
}
