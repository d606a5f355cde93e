//! The loop of `consume`: reads batches and writes records, until the end, the count, a signal or a
//! closed pipe.
use super::{
    decode::{Decoder, Part},
    format::RecordView,
    outage::{self, OutageDetector, OutageEvent},
    position::Stops,
    render::Renderer,
    search::Search,
};
use crate::{
    failure::{Exit, Failure},
    output::Reader,
    progress::Progress,
};
use client::{Cluster, Consumer, Error, TopicPartition, consumer::FetchedBatch};
use std::{collections::BTreeMap, io::Write, time::Duration};
use terminal::{Interrupt, counted};

/// The output is written when this many bytes have gathered.
const CHUNK: usize = 256 << 10;

/// The parameters of the loop.
pub(super) struct ConsumeLoop<'a> {
    pub(super) renderer: Renderer,
    pub(super) decoder: Option<Decoder>,
    pub(super) search: Option<Box<Search>>,
    pub(super) stops: &'a Stops,
    /// Maximum number of records to write.
    pub(super) max_records: u64,
    pub(super) group: Option<Group>,
    pub(super) progress: Progress,
    pub(super) cluster: &'a Cluster,
    /// How long to wait if no broker sends anything. `None` waits for ever.
    pub(super) limit: Option<Duration>,
}

/// For a member of a group, which must write records before it commits them.
pub(super) struct Group {
    /// Stop when all partitions of this member are read to their end.
    pub(super) to_end: bool,
}

/// How the loop ended when the cluster did not fail.
pub(super) enum Termination {
    Done,
    By(Exit),
    /// The schema registry failed.
    WithoutSchema(Failure),
}

impl ConsumeLoop<'_> {
    pub(super) async fn run(
        mut self,
        consumer: &mut Consumer,
        interrupt: &mut Interrupt,
        out: &mut impl Write,
    ) -> Result<Termination, Failure> {
        /// Timeout of one poll. Then the next wait begins.
        const LONG: Duration = Duration::from_secs(1);

        /// Time between two checks whether a group has read everything.
        const END_CHECK_INTERVAL: Duration = Duration::from_millis(100);
        let to_end = self.group.as_ref().is_some_and(|group| group.to_end);
        let idle = if to_end { END_CHECK_INTERVAL } else { LONG };
        let mut output = Output::default();
        let mut damage = Damage::default();
        self.renderer.heading(&mut output.buffer);

        let mut is_flushed = false;
        let mut ended = Termination::Done;
        let mut given_up = None;
        let mut reader = Reader::watch();
        let mut watch = OutageDetector::start(self.cluster, self.limit);
        let mut reading = outage::Progress::new(self.limit, to_end);

        while output.number < self.max_records && !consumer.is_finished() {
            // Flushes the output before it waits for more records.
            let poll_timeout = if is_flushed { idle } else { Duration::ZERO };
            let polled = tokio::select! {
                biased;
                exit = interrupt.wait() => {
                    ended = Termination::By(exit);
                    break;
                }
                polled = consumer.poll(poll_timeout) => polled,
                () = reader.gone() => return Err(Failure::ended(Exit::Done)),
                next_event = watch.next_event() => {
                    self.progress.clear();
                    match next_event {
                        OutageEvent::Start => note!("no broker answers at {}; trying again", outage::addresses()),
                        OutageEvent::End => note!("a broker answers again"),
                        OutageEvent::Timeout(failure) => {
                            given_up = Some(failure);
                            break;
                        }
                    }
                    continue;
                }
            };

            let batch = match polled {
                Ok(Some(batch)) => batch,
                Ok(None) => {
                    output.write_to(out)?;
                    out.flush()?;
                    is_flushed = true;
                    if to_end && has_read_all(consumer) {
                        break;
                    }
                    if let Some(missing) = reading.missing(poll_timeout, consumer) {
                        let limit = self.limit.unwrap_or_default();
                        given_up = Some(outage::explain(self.cluster, &missing, limit).await);
                        break;
                    }
                    continue;
                }
                Err(error) => {
                    self.warn(Self::skippable(error)?, &mut damage, consumer);
                    consumer.skip_unreadable();
                    continue;
                }
            };
            is_flushed = false;

            let stop = self.stops.of(&batch.at);
            match output.take(&mut self, &batch, stop) {
                None => {}
                Some(Obstacle::Damage(error)) => self.warn(error, &mut damage, consumer),
                Some(Obstacle::Registry(offset, failure)) => {
                    // A group must not commit what has not been written.
                    consumer.seek(&batch.at, offset)?;
                    ended = Termination::WithoutSchema(failure);
                    break;
                }
            }

            if batch.batch().next_offset().0 >= stop {
                consumer.unassign(&batch.at);
            }
            if self.group.is_some() {
                output.write_to(out)?;
                out.flush()?;
                // If the count ends in the middle of a batch, only the records before it are
                // committed.
                let next = output
                    .next
                    .get(&batch.at)
                    .copied()
                    .filter(|_| output.number >= self.max_records);
                next.map_or(Ok(()), |next| consumer.seek(&batch.at, next))?;
            } else if output.buffer.len() >= CHUNK {
                output.write_to(out)?;
            }

            self.progress.records = output.number;
            self.progress.bytes += batch.batch().bytes().len() as u64;
            self.progress.show();
        }

        output.write_to(out)?;
        out.flush()?;
        self.progress.records = output.number;
        if given_up.is_some() || !matches!(ended, Termination::Done) {
            if self.group.is_some() {
                output.keep_assigned(consumer);
            }
            self.progress.clear();
            note!("{}", output.summary());
        } else {
            self.progress.finish("read");
        }

        self.search.iter().for_each(|search| search.warn());
        let damaged = damage
            .given_up
            .map(|reason| Failure::new(Exit::Other, reason));
        given_up.or(damaged).map_or(Ok(ended), Err)
    }

    /// Returns the error if only one batch cannot be read. Any other error ends the command.
    fn skippable(error: Error) -> Result<Error, Failure> {
        match error {
            Error::Records { .. } => Ok(error),
            error => Err(fatal(error)),
        }
    }

    fn warn(&self, error: Error, damage: &mut Damage, consumer: &mut Consumer) {
        self.progress.clear();
        note!("warning: {error}");
        if let Some(at) = damage.repeated(error) {
            consumer.unassign(&at);
        }
    }
}

fn has_read_all(consumer: &Consumer) -> bool {
    let assigned = consumer.assignment();
    !assigned.is_empty()
        && assigned
            .iter()
            .all(|at| consumer.current_lag(at) == Some(0))
}

/// Adds the next step for an invalid `--offset`.
pub(super) fn fatal(error: Error) -> Failure {
    match error {
        Error::OffsetOutOfRange { .. } => Failure::new(Exit::Usage, error.to_string())
            .next_step("choose an offset in this range, or use --offset start or end"),
        error => error.into(),
    }
}

/// Why a record was not written.
enum Obstacle {
    Damage(Error),
    /// The schema of the record at this offset could not be fetched.
    Registry(i64, Failure),
}

/// The records that were written, and those that wait in the buffer.
#[derive(Default)]
struct Output {
    number: u64,
    buffer: Vec<u8>,
    /// The next offset to read in each partition.
    next: BTreeMap<TopicPartition, i64>,
}

impl Output {
    /// Adds the records of a batch to the buffer, up to the offset `stop` and the loop's maximum
    /// count.
    fn take(
        &mut self,
        parameters: &mut ConsumeLoop<'_>,
        batch: &FetchedBatch,
        stop: i64,
    ) -> Option<Obstacle> {
        let ConsumeLoop {
            renderer,
            decoder,
            search,
            max_records,
            ..
        } = parameters;

        let mut next = None;
        let mut failure = None;
        for record in batch.records() {
            let record = match record {
                Ok(record) => record,
                Err(error) => {
                    failure = Some(Obstacle::Damage(error));
                    break;
                }
            };

            if record.offset.0 >= stop || self.number >= *max_records {
                break;
            }
            match search
                .as_mut()
                .map(|search| search.matches(&batch.at, &record))
            {
                None | Some(Ok(true)) => {}
                Some(Ok(false)) => {
                    next = Some(record.offset.0 + 1);
                    continue;
                }
                Some(Err(cause)) => {
                    failure = Some(Obstacle::Registry(record.offset.0, cause));
                    break;
                }
            }

            let mut decoded = [None, None];
            if let Some(decoder) = decoder
                .as_mut()
                .filter(|decoder| decoder.may_decode(&record))
            {
                let mut decode = |part| decoder.decode(&batch.at.topic, &record, part);
                match decode(Part::Key).and_then(|key| Ok([key, decode(Part::Value)?])) {
                    Ok(both) => decoded = both,
                    Err(cause) => {
                        failure = Some(Obstacle::Registry(record.offset.0, cause));
                        break;
                    }
                }
            }

            self.number += 1;
            next = Some(record.offset.0 + 1);
            let found = RecordView {
                topic: &batch.at.topic,
                partition: batch.at.partition,
                high_watermark: batch.high_watermark,
                batch: batch.batch(),
                record,
                number: self.number,
                decoded: [decoded[0].as_ref(), decoded[1].as_ref()],
            };
            renderer.write(&mut self.buffer, &found);
        }

        if let Some(next) = next {
            match self.next.get_mut(&batch.at) {
                Some(known) => *known = next,
                None => drop(self.next.insert(batch.at.clone(), next)),
            }
        }
        failure
    }

    fn write_to(&mut self, out: &mut impl Write) -> Result<(), Failure> {
        out.write_all(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }

    /// Forgets partitions that a rebalance gave to other members, who continue there.
    fn keep_assigned(&mut self, consumer: &Consumer) {
        let assigned = consumer.assignment();
        self.next.retain(|at, next| {
            let position = consumer.position(at).filter(|_| assigned.contains(at));
            *next = position.as_ref().map_or(*next, |position| position.offset);
            position.is_some()
        });
    }

    /// Returns the message after a signal. It says where to continue.
    fn summary(&self) -> String {
        /// Maximum number of partitions in the message.
        const MAX_LISTED_PARTITIONS: usize = 8;
        let next = self
            .next
            .iter()
            .take(MAX_LISTED_PARTITIONS)
            .map(|(at, next)| format!("{next} in {at}"));
        let next = next.collect::<Vec<_>>().join(", ");
        let read = format!("stopped after {}", counted(self.number, "record"));

        match self.next.len() {
            0 => read,
            1 => format!("{read}; the next offset is {next}"),
            count if count <= MAX_LISTED_PARTITIONS => {
                format!("{read}; the next offsets are {next}")
            }
            count => {
                format!(
                    "{read}; the next offsets are {next} and {} more",
                    count - MAX_LISTED_PARTITIONS
                )
            }
        }
    }
}

/// Records that could not be read. If the same offset fails twice, nothing after it can be read.
#[derive(Debug, Default)]
struct Damage {
    last: Option<(String, i64)>,
    given_up: Option<String>,
}

impl Damage {
    /// Returns the partition if this offset failed before.
    fn repeated(&mut self, error: Error) -> Option<TopicPartition> {
        let Error::Records {
            partition, offset, ..
        } = error
        else {
            return None;
        };

        let is_known = self
            .last
            .as_ref()
            .is_some_and(|last| *last == (partition.clone(), offset));
        if !is_known {
            self.last = Some((partition, offset));
            return None;
        }

        self.given_up = Some(format!(
            "{partition} cannot be read from offset {offset} on"
        ));
        let (topic, index) = partition.rsplit_once('-')?;
        Some(TopicPartition::new(topic, index.parse().ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_given_up_at_the_second_failure() {
        let error = |partition: &str, offset| Error::Records {
            partition: partition.to_owned(),
            offset,
            reason: String::new(),
        };
        let mut damage = Damage::default();

        for (partition, offset, expected) in [
            ("a-b-0", 5, None),
            ("a-b-0", 7, None),
            ("a-b-1", 7, None),
            ("a-b-1", 7, Some(TopicPartition::new("a-b", 1))),
        ] {
            assert_eq!(
                damage.repeated(error(partition, offset)),
                expected,
                "{partition} {offset}"
            );
        }

        assert_eq!(
            damage.given_up.as_deref(),
            Some("a-b-1 cannot be read from offset 7 on")
        );
    }

    #[test]
    fn the_summary_says_where_to_go_on() {
        let next = |count| {
            (0..count)
                .map(|partition| (TopicPartition::new("t", partition), 7))
                .collect::<BTreeMap<_, _>>()
        };
        for (number, partitions, expected) in [
            (0, 0, "stopped after 0 records"),
            (1, 1, "stopped after 1 record; the next offset is 7 in t-0"),
            (
                9,
                2,
                "stopped after 9 records; the next offsets are 7 in t-0, 7 in t-1",
            ),
        ] {
            let output = Output {
                number,
                next: next(partitions),
                ..Output::default()
            };
            assert_eq!(output.summary(), expected);
        }

        assert!(
            Output {
                next: next(10),
                ..Output::default()
            }
            .summary()
            .ends_with("7 in t-7 and 2 more")
        );
    }
}
