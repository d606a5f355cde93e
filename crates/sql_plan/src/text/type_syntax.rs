//! Reads types.
use super::{Error, Field, SqlType, lexer::Kind, parser::Parser};

type Result<T> = std::result::Result<T, Error>;

impl Parser<'_> {
    pub(super) fn sql_type(&mut self) -> Result<SqlType> {
        let mut kind = self.nested(Self::plain_type)?;
        while self.peek().is("ARRAY") {
            self.advance();
            self.grow(self.height)?;
            kind = SqlType::array(kind);
        }
        self.height = 1;
        Ok(kind)
    }

    fn plain_type(&mut self) -> Result<SqlType> {
        self.height = 1;
        let (token, behind) = (self.peek(), self.peek_at(1));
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
            self.need(",")?;
            let value = self.sql_type()?;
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
        if self.take(">") {
            return Ok(SqlType::Struct([].into()));
        }
        let fields = self.list(">", |parser| Ok(Field { name: parser.name()?, kind: parser.sql_type()? }))?;
        for (position, field) in fields.iter().enumerate() {
            if fields[..position].iter().any(|other| other.name == field.name) {
                let message =
                    format!("Duplicate field names found in STRUCT: '{} {}'", field.name, field.kind);
                return Err(self.wrong(at, message));
            }
        }
        Ok(SqlType::Struct(fields.into()))
    }

    fn decimal_type(&mut self) -> Result<SqlType> {
        let at = self.peek().at;
        self.need("(")?;
        let precision = self.integer()?;
        self.need(",")?;
        let scale = self.integer()?;
        self.need(")")?;
        let wrong = |message: String| Err(self.wrong(at, message));
        match (u32::try_from(precision), u32::try_from(scale)) {
            (Ok(0) | Err(_), _) => {
                wrong(format!("DECIMAL precision must be >= 1: DECIMAL({precision},{scale})"))
            }
            (_, Err(_)) => wrong(format!("DECIMAL scale must be >= 0: DECIMAL({precision},{scale})")),
            (Ok(precision), Ok(scale)) if precision < scale => {
                wrong(format!("DECIMAL precision must be >= scale: DECIMAL({precision},{scale})"))
            }
            (Ok(precision), Ok(scale)) => Ok(SqlType::Decimal { precision, scale }),
        }
    }
}
