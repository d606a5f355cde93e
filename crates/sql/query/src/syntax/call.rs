//! Parses calls of functions, with their special syntax and their windows.
use super::{
    expression::Precedence,
    parser::Parser,
    tree::{Call, Exclusion, Form, Frame, FrameBound, FrameUnit, Node, Window},
};
use crate::{Result, Type, Value, error::fail};

/// The functions that are called without parentheses, and the type of those that take a precision.
const KEYWORD_FUNCTIONS: &[(&str, Option<Type>)] = &[
    ("current_date", None),
    ("current_timestamp", Some(Type::TimestampTz)),
    ("localtimestamp", Some(Type::Timestamp)),
    ("localtime", Some(Type::Time)),
    ("current_user", None),
    ("current_role", None),
    ("session_user", None),
    ("user", None),
    ("current_catalog", None),
    ("current_schema", None),
];

impl Parser<'_> {
    pub(super) fn name_or_call(&mut self) -> Result<Node> {
        let at = self.at();
        if self.eat("cast (") {
            let operand = self.expression()?;
            self.expect("as")?;
            let (kind, modifier) = self.type_name()?;
            self.expect(")")?;
            return self.node(Form::Cast(kind, modifier), vec![operand], at);
        }

        if let Some(node) = if self.is_at_name() {
            self.typed_literal()
        } else {
            self.keyword_function()
        }? {
            return Ok(node);
        }

        let path = self.path()?;
        if !self.eat("(") {
            let form = if self.eat(". *") {
                Form::Star(path)
            } else {
                Form::Name(path)
            };
            return self.node(form, Vec::new(), at);
        }

        let is_qualified =
            path.len() == 2 && matches!(path[0].as_str(), "pg_catalog" | "information_schema");
        let mut call = Box::new(Call {
            name: path[usize::from(is_qualified)..].join("."),
            ..Call::default()
        });
        let (operands, below) = self.measured(|parser| {
            let arguments = parser.arguments(&mut call)?;
            parser.call_clauses(&mut call).map(|()| arguments)
        })?;
        Ok(Node {
            form: Form::Call(call),
            operands,
            at,
            height: self.height_above(below)?,
        })
    }

    pub(super) fn call_of(&mut self, name: &str, arguments: Vec<Node>, at: usize) -> Result<Node> {
        self.node(
            Form::Call(Box::new(Call {
                name: name.to_owned(),
                ..Call::default()
            })),
            arguments,
            at,
        )
    }

    fn keyword_function(&mut self) -> Result<Option<Node>> {
        let at = self.at();
        self.refuse(&["current_time", "variadic"])?;
        let Some(&(name, kind)) = KEYWORD_FUNCTIONS.iter().find(|(name, _)| self.eat(name)) else {
            return Ok(None);
        };

        let call = self.call_of(name, Vec::new(), at)?;
        if !self.eat("( )")
            && let Some(kind) = kind
            && self.eat("(")
        {
            let precision = self.small_number()?.min(6);
            self.expect(")")?;
            return self
                .node(Form::Cast(kind, precision), vec![call], at)
                .map(Some);
        }
        Ok(Some(call))
    }

    fn arguments(&mut self, call: &mut Call) -> Result<Vec<Node>> {
        call.has_star = self.eat("*");
        if call.has_star || self.peek(0) == ")" {
            return Ok(Vec::new());
        }

        match call.name.as_str() {
            "extract" if self.peek(1) == "from" => {
                let unit = self.advance();
                self.position += 1;
                Ok(vec![
                    self.literal(unit.into(), Type::Text)?,
                    self.expression()?,
                ])
            }
            "position" => {
                let part = self.expression_above(Precedence::Pattern)?;
                self.expect("in")?;
                Ok(vec![self.expression()?, part])
            }
            "trim" => self.trim_arguments(call),
            "substring" | "overlay" => self.substring_arguments(),
            "make_interval" => self.interval_arguments(),
            _ => {
                call.is_distinct = !self.eat("all") && self.eat("distinct");
                self.list(|parser| match parser.peek(1) {
                    "=>" | ":" => {
                        fail!(FEATURE_NOT_SUPPORTED @ parser.at(), "named arguments are not supported here")
                    }
                    _ => parser.expression(),
                })
            }
        }
    }

    fn trim_arguments(&mut self, call: &mut Call) -> Result<Vec<Node>> {
        call.name = self
            .choose(&[
                ("leading", "ltrim"),
                ("trailing", "rtrim"),
                ("both", "btrim"),
            ])
            .unwrap_or("btrim")
            .to_owned();
        self.eat("from");
        let mut arguments = self.list(Self::expression)?;
        if let Some(text) = self.expression_after("from")? {
            arguments.insert(0, text);
        }
        Ok(arguments)
    }

    fn substring_arguments(&mut self) -> Result<Vec<Node>> {
        let mut arguments = self.list(Self::expression)?;
        for word in ["placing", "from", "for"] {
            if let Some(argument) = self.expression_after(word)? {
                if word == "for" && arguments.len() == 1 {
                    arguments.push(if self.eat("from") {
                        self.expression()
                    } else {
                        self.literal(Value::Int(1), Type::Int4)
                    }?);
                }
                arguments.push(argument);
            }
        }
        Ok(arguments)
    }

    /// The arguments of `make_interval` are usually given by name, and default to 0.
    fn interval_arguments(&mut self) -> Result<Vec<Node>> {
        let names = ["years", "months", "weeks", "days", "hours", "mins", "secs"];
        let mut arguments = Vec::new();
        for _ in names {
            arguments.push(self.literal(Value::Int(0), Type::Int4)?);
        }

        let mut given = names.map(|_| false);
        let mut has_names = false;
        for position in 0..names.len() {
            let at = self.at();
            let named = names.iter().position(|name| {
                self.eat(&format!("{name} =>")) || self.eat(&format!("{name} : ="))
            });
            if has_names && named.is_none() {
                fail!(SYNTAX_ERROR @ at, "positional argument cannot follow named argument");
            }

            has_names = named.is_some();
            let index = named.unwrap_or(position);
            if std::mem::replace(&mut given[index], true) {
                fail!(SYNTAX_ERROR @ at, "the argument \"{}\" is given more than once", names[index]);
            }

            arguments[index] = self.expression()?;
            if !self.eat(",") {
                break;
            }
        }
        Ok(arguments)
    }

    fn call_clauses(&mut self, call: &mut Call) -> Result<()> {
        call.order = self.order_by()?;
        self.expect(")")?;
        if call.order.is_empty() && self.eat("within group (") {
            (call.order, call.is_within_group) = (self.order_by()?, true);
            self.expect(")")?;
        }

        call.filter = self.expression_after("filter ( where")?;
        if call.filter.is_some() {
            self.expect(")")?;
        }

        if self.eat("over") {
            self.count_relation()?;
            let at = self.at();
            call.window = Some(if self.peek(0) == "(" {
                self.window()?
            } else {
                Window {
                    base: Some(self.name()?),
                    at,
                    ..Window::default()
                }
            });
        }
        Ok(())
    }

    pub(super) fn window(&mut self) -> Result<Window> {
        let mut window = Window {
            at: self.at(),
            ..Window::default()
        };
        self.expect("(")?;
        if self.is_at_name() && !matches!(self.peek(0), "partition" | "rows" | "range" | "groups") {
            window.base = Some(self.advance());
        }
        if self.eat("partition by") {
            window.partition = self.list(Self::expression)?;
        }

        window.order = self.order_by()?;
        if let Some(unit) = self.choose(&[
            ("rows", FrameUnit::Rows),
            ("range", FrameUnit::Range),
            ("groups", FrameUnit::Groups),
        ]) {
            let has_end = self.eat("between");
            let at = self.at();
            let start = self.frame_bound(&mut window.offsets[0])?;
            let mut end = FrameBound::CurrentRow;
            if has_end {
                self.expect("and")?;
                end = self.frame_bound(&mut window.offsets[1])?;
            }

            if start > end
                || start == FrameBound::UnboundedFollowing
                || end == FrameBound::UnboundedPreceding
            {
                fail!(WINDOWING_ERROR @ at, "a frame cannot start after its end");
            }

            let exclusion = self.choose(&[
                ("exclude current row", Exclusion::CurrentRow),
                ("exclude group", Exclusion::Group),
                ("exclude ties", Exclusion::Ties),
                ("exclude no others", Exclusion::NoOthers),
            ]);
            window.frame = Some(Frame {
                unit,
                bounds: [start, end],
                exclusion: exclusion.unwrap_or(Exclusion::NoOthers),
            });
        }
        self.expect(")").map(|()| window)
    }

    fn frame_bound(&mut self, offset: &mut Option<Node>) -> Result<FrameBound> {
        let fixed = [
            ("unbounded preceding", FrameBound::UnboundedPreceding),
            ("current row", FrameBound::CurrentRow),
            ("unbounded following", FrameBound::UnboundedFollowing),
        ];
        if let Some(bound) = self.choose(&fixed) {
            return Ok(bound);
        }
        *offset = Some(self.expression()?);
        self.choose(&[
            ("preceding", FrameBound::Preceding),
            ("following", FrameBound::Following),
        ])
        .ok_or_else(|| self.unexpected())
    }
}
