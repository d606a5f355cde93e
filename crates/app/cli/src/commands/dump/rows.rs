//! The columns for entries of indexes, snapshots and checkpoints.
use crate::output::{Column, Row, or_dash};
use kafka_tools::files::{
    AbortedEntry, EpochEntry, OffsetEntry, PartitionOffset, Producer, Property, TimeEntry,
};

impl Row for OffsetEntry {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("OFFSET", |e| e.offset.to_string()),
        Column::number("POSITION", |e| e.position.to_string()),
    ];

    fn name(&self) -> String {
        self.offset.to_string()
    }
}

impl Row for TimeEntry {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("TIMESTAMP", |e| e.timestamp.to_string()),
        Column::number("OFFSET", |e| e.offset.to_string()),
    ];

    fn name(&self) -> String {
        self.offset.to_string()
    }
}

impl Row for AbortedEntry {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("PRODUCER-ID", |e| e.producer_id.to_string()),
        Column::number("FIRST-OFFSET", |e| e.first_offset.to_string()),
        Column::number("LAST-OFFSET", |e| e.last_offset.to_string()),
        Column::number("LAST-STABLE-OFFSET", |e| e.last_stable_offset.to_string()),
    ];

    fn name(&self) -> String {
        self.producer_id.to_string()
    }
}

impl Row for Producer {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("PRODUCER-ID", |p| p.producer_id.to_string()),
        Column::number("EPOCH", |p| p.producer_epoch.to_string()),
        Column::number("LAST-SEQUENCE", |p| p.last_sequence.to_string()),
        Column::number("LAST-OFFSET", |p| p.last_offset.to_string()),
        Column::number("TIMESTAMP", |p| p.timestamp.to_string()),
        Column::number("COORDINATOR-EPOCH", |p| p.coordinator_epoch.to_string()),
        Column::number("TXN-START", |p| or_dash(p.transaction_start_offset)),
    ];

    fn name(&self) -> String {
        self.producer_id.to_string()
    }
}

impl Row for EpochEntry {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("EPOCH", |e| e.epoch.to_string()),
        Column::number("START-OFFSET", |e| e.start_offset.to_string()),
    ];

    fn name(&self) -> String {
        self.epoch.to_string()
    }
}

impl Row for PartitionOffset {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |e| e.topic.clone()),
        Column::number("PARTITION", |e| e.partition.to_string()),
        Column::number("OFFSET", |e| e.offset.to_string()),
    ];

    fn name(&self) -> String {
        format!("{}:{}", self.topic, self.partition)
    }
}

impl Row for Property {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("KEY", |p| p.key.clone()),
        Column::text("VALUE", |p| p.value.clone()),
    ];

    fn name(&self) -> String {
        self.key.clone()
    }
}
