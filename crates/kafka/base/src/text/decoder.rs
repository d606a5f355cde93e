//! Converts a stream to UTF-8, in pieces that may end within a character.

use super::{Charset, Form, with_jis_punctuation};
use encoding_rs::DecoderResult;
use std::fmt;

/// Stands for bytes that the character set lacks. UTF-8 never has this byte, so a reader finds the
/// bad record, and can go on after it.
pub const MALFORMED: u8 = 0xff;

/// How much text one call of the library writes.
const BUFFER_SIZE: usize = 16 << 10;

/// The state of a conversion to UTF-8.
pub struct Decoder {
    charset: Charset,
    /// `None` for ISO-8859-1, which has no state.
    inner: Option<encoding_rs::Decoder>,
}

impl Charset {
    /// Returns a decoder for what follows the byte order mark.
    pub fn decoder(self) -> Decoder {
        let inner = match self.form {
            Form::Standard(encoding) | Form::Jis(encoding) => {
                Some(encoding.new_decoder_without_bom_handling())
            }
            Form::Latin1 => None,
        };
        Decoder {
            charset: self,
            inner,
        }
    }
}

impl Decoder {
    /// Appends the text of the next bytes to `out`, with [`MALFORMED`] for those that have none.
    pub fn decode(&mut self, mut bytes: &[u8], out: &mut Vec<u8>) {
        let Some(decoder) = &mut self.inner else {
            out.extend_from_slice(self.charset.decode_part_lossy(bytes).as_bytes());
            return;
        };

        let mut text = String::with_capacity(BUFFER_SIZE);
        loop {
            text.clear();
            let (result, used) =
                decoder.decode_to_string_without_replacement(bytes, &mut text, false);
            bytes = &bytes[used..];

            match self.charset.form {
                Form::Jis(_) => out.extend_from_slice(with_jis_punctuation(&text).as_bytes()),
                _ => out.extend_from_slice(text.as_bytes()),
            }
            match result {
                DecoderResult::InputEmpty => return,
                DecoderResult::Malformed(..) => out.push(MALFORMED),
                DecoderResult::OutputFull => {}
            }
        }
    }

    /// Ends the stream. Returns `false` if it ends within a character.
    pub fn finish(self) -> bool {
        self.inner.is_none_or(|mut decoder| {
            let (result, ..) = decoder.decode_to_utf8_without_replacement(&[], &mut [0; 16], true);
            result == DecoderResult::InputEmpty
        })
    }
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Decoder").field(&self.charset).finish()
    }
}
