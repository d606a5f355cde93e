//! The unfinished work of a subtask. It is stored for a commit, so that an epoch can span several.
//!
//! The stored form is one row, cut into pieces that each fit into a record.
use crate::{
    change::{BUFFER_BYTES, Change, Cursor, bytes_of, decode_row, encoded},
    host::{Error, Result, State},
    table::Table,
};
use query::Value;
use std::collections::VecDeque;

const PIECE_BYTES: usize = BUFFER_BYTES / 8;
const DAMAGED: Error = Error::Corrupt("the work of a paused subtask cannot be read");

pub(super) struct Worklist {
    /// The changes that wait for each node.
    pub queues: Vec<VecDeque<Change>>,
    pub ending: Option<Ending>,
    stored_pieces: u32,
}

/// The end of an epoch, on its way through the nodes.
#[derive(Clone, Copy)]
pub(super) struct Ending {
    pub time_micros: i64,
    /// The first node that has not completed its output.
    pub next_node: usize,
}

impl Worklist {
    pub(super) fn empty(node_count: usize) -> Self {
        Self {
            queues: vec![VecDeque::new(); node_count],
            ending: None,
            stored_pieces: 0,
        }
    }

    pub(super) fn load(node_count: usize, state: &mut dyn State) -> Result<Self> {
        let mut worklist = Self::empty(node_count);
        let mut bytes = Vec::new();
        while let Some(piece) = state.get(&piece_key(worklist.stored_pieces))? {
            bytes.extend(piece);
            worklist.stored_pieces += 1;
        }

        if !bytes.is_empty() {
            worklist.restore(&decode_row(&bytes)?).ok_or(DAMAGED)?;
        }
        Ok(worklist)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ending.is_none() && self.queues.iter().all(VecDeque::is_empty)
    }

    pub(super) fn save(&mut self, state: &mut dyn State) -> Result<()> {
        let earlier_pieces = std::mem::take(&mut self.stored_pieces);
        if self.is_empty() {
            // An idle view should not keep the memory of its largest epoch.
            self.queues.fill_with(VecDeque::new);
        } else {
            for piece in encoded(&self.to_fields()).chunks(PIECE_BYTES) {
                state.put(&piece_key(self.stored_pieces), piece)?;
                self.stored_pieces += 1;
            }
        }
        (self.stored_pieces..earlier_pieces).try_for_each(|index| state.delete(&piece_key(index)))
    }

    fn to_fields(&self) -> Vec<Value> {
        let mut fields = vec![
            Value::from(self.ending.map(|ending| ending.time_micros)),
            Value::from(self.ending.map(|ending| ending.next_node as i64)),
        ];
        for (queue, node) in self.queues.iter().zip(0..) {
            for Change {
                row,
                weight,
                port,
                cursor,
            } in queue
            {
                fields.extend([node, *port as i64, *weight, cursor.count].map(Value::Int));
                fields.push(Value::Bytes(cursor.key.as_slice().into()));
                fields.push(Value::Array(row.as_slice().into()));
            }
        }
        fields
    }

    fn restore(&mut self, fields: &[Value]) -> Option<()> {
        let ([time, next_node], changes) = fields.split_first_chunk::<2>()?;
        let node_count = self.queues.len();
        let index = |node: &Value| {
            usize::try_from(node.as_int())
                .ok()
                .filter(|node| *node < node_count)
        };
        if !time.is_null() {
            self.ending = Some(Ending {
                time_micros: time.as_int(),
                next_node: index(next_node)?,
            });
        }

        for [node, port, weight, count, key, row] in changes.as_chunks::<6>().0 {
            self.queues[index(node)?].push_back(Change {
                row: row.items().to_vec(),
                weight: weight.as_int(),
                port: usize::try_from(port.as_int()).ok()?,
                cursor: Cursor {
                    key: bytes_of(key)?,
                    count: count.as_int(),
                },
            });
        }
        Some(())
    }
}

fn piece_key(index: u32) -> Vec<u8> {
    let [table] = Table::of(Table::SUBTASK);
    [table.prefix(), &index.to_be_bytes()].concat()
}
