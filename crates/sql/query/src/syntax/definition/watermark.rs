//! `WATERMARK FOR column AS column [- INTERVAL '...']`, among the columns of a source.
use crate::{
    Result,
    error::error,
    syntax::{TokenKind, parser::Parser},
};

/// Says which column has the event time of a source.
#[derive(Clone, Debug)]
pub struct WatermarkDefinition {
    /// The name of the column.
    pub column: String,
    /// The text of the interval by which a row may be behind earlier ones.
    pub lateness: String,
}

impl Parser<'_> {
    /// Reads what follows `WATERMARK FOR`.
    pub(super) fn watermark(&mut self) -> Result<WatermarkDefinition> {
        let column = self.name()?;
        self.expect("as")?;

        let at = self.at();
        match self.lateness_of(&column) {
            Some(lateness) if matches!(self.peek(0), "," | ")") => {
                Ok(WatermarkDefinition { column, lateness })
            }
            _ => Err(error!(
                FEATURE_NOT_SUPPORTED,
                "a watermark is its column minus a constant interval"
            )
            .with_hint(format!(
                "Write WATERMARK FOR {column} AS {column} - INTERVAL '5 seconds'."
            ))
            .at(at)),
        }
    }

    fn lateness_of(&mut self, column: &str) -> Option<String> {
        self.name().ok().filter(|name| name == column)?;
        if !self.eat("- interval") {
            return Some("0".to_owned());
        }

        let amount = (self.kind(0) == Some(TokenKind::String)).then(|| self.advance())?;
        Some(match self.kind(0) {
            Some(TokenKind::Word) => format!("{amount} {}", self.advance()),
            _ => amount,
        })
    }
}
