//! Reads types.
use super::{
    Field, Result, SqlType,
    lexer::Kind,
    parser::{MAX_STORED_DEPTH, Parser},
};
use std::collections::HashSet;

impl Parser<'_> {
    pub(super) fn sql_type(&mut self) -> Result<SqlType> {
        let mut kind = self.nested(Self::plain_type)?;
        self.height += 1;
        while self.peek().is("ARRAY") {
            self.advance();
            self.height += 1;
            // Plans store it as `ARRAY<...>`.
            if self.height > MAX_STORED_DEPTH {
                return Err(self.too_large());
            }
            kind = SqlType::array(kind);
        }
        Ok(kind)
    }

    /// Leaves the height of the types in it.
    fn plain_type(&mut self) -> Result<SqlType> {
        self.height = 0;
        let token = self.peek();
        let behind = self.peek_at(1);
        if token.is("ARRAY") && behind.is("<") {
            self.advance();
            self.advance();
            let item = self.sql_type()?;
            self.need(">")?;
            return Ok(SqlType::array(item));
        }

        if token.is("MAP") && behind.is("<") {
            self.advance();
            self.advance();
            let key = self.sql_type()?;
            let height = self.height;
            self.need(",")?;
            let value = self.sql_type()?;
            self.height = self.height.max(height);
            self.need(">")?;
            return Ok(SqlType::map(key, value));
        }

        if token.is("STRUCT") && (behind.is("<") || behind.is("<>")) {
            return self.struct_type();
        }
        if self.take("DECIMAL") {
            return self.decimal_type();
        }

        let name = self.name()?;
        if self.peek().is("(") {
            self.advance();
            self.list(")", Self::type_parameter)?;
        }

        Ok(match name.to_ascii_uppercase().as_str() {
            "BOOLEAN" => SqlType::Boolean,
            "INT" | "INTEGER" => SqlType::Integer,
            "BIGINT" => SqlType::Bigint,
            "DOUBLE" => SqlType::Double,
            "STRING" | "VARCHAR" => SqlType::String,
            "BYTES" => SqlType::Bytes,
            "TIME" => SqlType::Time,
            "DATE" => SqlType::Date,
            "TIMESTAMP" => SqlType::Timestamp,
            _ => SqlType::Named(name),
        })
    }

    /// `VARCHAR(255)`: the length means nothing, as in ksqlDB.
    fn type_parameter(&mut self) -> Result<()> {
        if !self.take("STRING") {
            if !self.at_kind(Kind::Integer, "INTEGER_VALUE") {
                return Err(self.unexpected());
            }
            self.advance();
        }
        Ok(())
    }

    fn struct_type(&mut self) -> Result<SqlType> {
        let at = self.advance().at;
        if self.take("<>") {
            return Ok(SqlType::Struct([].into()));
        }

        self.advance();
        let fields = self.optional_list(">", |parser| {
            Ok(Field {
                name: parser.name()?,
                kind: parser.sql_type()?,
            })
        })?;
        let mut names = HashSet::new();

        if let Some(field) = fields
            .iter()
            .find(|field| !names.insert(field.name.as_str()))
        {
            let message = format!(
                "Duplicate field names found in STRUCT: '{} {}'",
                field.name, field.kind
            );
            return Err(self.wrong(at, message));
        }
        Ok(SqlType::Struct(fields.into()))
    }

    fn decimal_type(&mut self) -> Result<SqlType> {
        let at = self.peek().at;
        self.need("(")?;
        let precision: i32 = self.integer()?;
        self.need(",")?;

        let scale: i32 = self.integer()?;
        self.need(")")?;
        let wrong = |message: String| Err(self.wrong(at, message));
        match (u32::try_from(precision), u32::try_from(scale)) {
            (Ok(0) | Err(_), _) => wrong(format!(
                "DECIMAL precision must be >= 1: DECIMAL({precision},{scale})"
            )),
            (_, Err(_)) => wrong(format!(
                "DECIMAL scale must be >= 0: DECIMAL({precision},{scale})"
            )),
            (Ok(precision), Ok(scale)) if precision < scale => wrong(format!(
                "DECIMAL precision must be >= scale: DECIMAL({precision},{scale})"
            )),
            (Ok(precision), Ok(scale)) => Ok(SqlType::Decimal { precision, scale }),
        }
    }
}
