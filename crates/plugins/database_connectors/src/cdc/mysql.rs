//! MySQL and MariaDB: the binary log in row format.
//!
//! With `binlog_row_metadata=FULL`, the log has the names, types and keys of the columns beside
//! each change. So no DDL is parsed, and no history of the schemas is kept.

#[cfg(feature = "mariadb")]
mod catalog;
#[cfg(feature = "mariadb")]
pub(super) mod connection;
mod gtid;
#[cfg(feature = "mariadb")]
mod history;
mod json;
#[cfg(feature = "mariadb")]
mod lock;
pub(super) mod log;
mod lookahead;
mod parent;
pub(super) mod position;
#[cfg(feature = "mariadb")]
mod shapes;
#[cfg(feature = "mariadb")]
mod snapshot_watch;
mod statement;
mod table_map;
mod values;
#[cfg(feature = "mariadb")]
mod visibility;

/// The rest of an event. Each method returns `None` if too few bytes are left.
#[derive(Clone, Copy, Debug)]
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn byte(&mut self) -> Option<u8> {
        Some(self.take(1)?[0])
    }

    fn little(&mut self, bytes: usize) -> Option<u64> {
        Some(
            self.take(bytes)?
                .iter()
                .rev()
                .fold(0, |number, byte| number << 8 | u64::from(*byte)),
        )
    }

    fn big(&mut self, bytes: usize) -> Option<u64> {
        Some(
            self.take(bytes)?
                .iter()
                .fold(0, |number, byte| number << 8 | u64::from(*byte)),
        )
    }

    fn size(&mut self, bytes: usize) -> Option<usize> {
        self.little(bytes)?.try_into().ok()
    }

    /// Reads a length-encoded integer.
    fn packed(&mut self) -> Option<usize> {
        match self.byte()? {
            0xfc => self.size(2),
            0xfd => self.size(3),
            0xfe => self.size(8),
            small => Some(small.into()),
        }
    }

    /// Reads an integer of MySQL's serialization library, whose lowest bits count its further
    /// bytes.
    fn variable(&mut self) -> Option<u64> {
        match self.0.first()?.trailing_ones() as usize {
            8 => self.byte().and_then(|_| self.little(8)),
            more => Some(self.little(more + 1)? >> (more + 1)),
        }
    }

    /// Reads bytes that follow their length-encoded number.
    fn counted(&mut self) -> Option<&'a [u8]> {
        let count = self.packed()?;
        self.take(count)
    }

    /// Reads bytes that follow their number, which has `bytes` bytes.
    fn prefixed(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let count = self.size(bytes)?;
        self.take(count)
    }
}
