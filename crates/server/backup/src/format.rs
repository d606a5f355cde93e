//! Pure: the bytes of points, indexes and metadata.
//!
//! Each object is a version, its fields in the primitive encoding of Kafka's protocol, and a
//! CRC-32C of both.
use crate::{
    copy::{Chunk, Index, Key, LogCopy},
    layers::{Change, Layer},
    marker::TAKEOVER_PREFIX,
};
use base::{Offset, TopicId};
use bytes::Bytes;
use metadata::{MetadataImage, Record};
use std::fmt;
use tier::seal;
use uuid::Uuid;
use wire::{DecodeError, Reader, Sink};

/// Maximum number of ids that a point keeps to recognise its cluster.
const MAX_LINEAGE: usize = 64;
/// The first half of the id that stands for an origin in a lineage.
const ORIGIN_MARK: u64 = u64::from_be_bytes(*b"origin\0\0");
/// Lengths are varints, as in the flexible versions of Kafka's protocol.
const COMPACT: bool = true;
/// The encoded upload time of a chunk that has an object of its own.
const NOT_SHARED: i64 = -1;

/// The format of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    /// The one that all releases read.
    Whole = 0,
    /// An index that is a [`Layer`] on others, or a point with the metadata of an earlier one. It is
    /// written only for a standby.
    Incremental = 1,
}

impl Version {
    pub(crate) fn from_wire(number: i16) -> Option<Self> {
        [Self::Whole, Self::Incremental]
            .into_iter()
            .find(|version| *version as i16 == number)
    }
}

/// The name of an object with data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectId {
    /// The number of the point for which it was written.
    pub point: u64,
    /// Tells it from the others of that point.
    pub random: u64,
}

impl ObjectId {
    /// Reads what `Display` writes.
    pub fn parse(name: &str) -> Option<Self> {
        let (point, random) = name.split_once('-')?;
        Some(Self {
            point: point.parse().ok()?,
            random: u64::from_str_radix(random, 16).ok()?,
        })
    }

    fn write(self, out: &mut Vec<u8>) {
        out.put_uuid(Uuid::from_u64_pair(self.point, self.random));
    }

    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        let (point, random) = reader.read_uuid()?.as_u64_pair();
        Ok(Self { point, random })
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{:016x}", self.point, self.random)
    }
}

/// A restore point.
#[derive(Clone, Debug)]
pub struct Point {
    /// Counts the points of a timeline from 1.
    pub number: u64,
    /// When the cluster had this state, in milliseconds since 1970.
    pub time_ms: i64,
    /// The id of the cluster.
    pub cluster_id: String,
    /// The name of the restore that made the cluster. Empty if there was none.
    pub owner: String,
    /// The number of topics.
    pub topics: u64,
    /// The number of partitions.
    pub partitions: u64,
    /// The size of the batches that a restore downloads.
    pub bytes: u64,
    /// The partitions of which it has only an older state, because they had no leader or could not
    /// be read.
    pub(crate) incomplete: Vec<String>,
    /// Whether the bucket of the point has copies of its tiered objects.
    pub(crate) has_mirror: bool,
    /// See [`lineage`].
    pub(crate) lineage: Vec<Uuid>,
    /// The topic defaults from the broker's file that decide what is deleted. See
    /// [`crate::retention`].
    pub(crate) defaults: Vec<(String, String)>,
    pub(crate) metadata: ObjectId,
    /// The id of each broker, with the object that holds its [`Index`].
    pub(crate) indexes: Vec<(i32, ObjectId)>,
}

/// Returns random ids that a cluster keeps for long: the origin of its metadata log, if that has
/// one, and those of its disks and topics.
fn lineage(image: &MetadataImage) -> impl Iterator<Item = Uuid> {
    let topics = image
        .topics_from("__")
        .chain(image.topics())
        .map(|topic| topic.id.0);
    let directories = image
        .brokers()
        .flat_map(|broker| &broker.directories)
        .map(|directory| directory.0);
    origin(image).into_iter().chain(directories).chain(topics)
}

fn origin(image: &MetadataImage) -> Option<Uuid> {
    let id = quorum::Origin::of(image).id()?;
    Some(Uuid::from_u64_pair(ORIGIN_MARK, id))
}

/// Returns the name of the restore that made a cluster, or nothing.
pub(crate) fn owner(image: &MetadataImage) -> &str {
    image.restore().map_or("", |restore| restore.name)
}

impl Point {
    /// Returns a point without logs.
    pub(crate) fn new(
        metadata: ObjectId,
        time_ms: i64,
        cluster_id: &str,
        image: &MetadataImage,
    ) -> Self {
        Self {
            number: metadata.point,
            time_ms,
            cluster_id: cluster_id.to_owned(),
            owner: owner(image).to_owned(),
            topics: image.topic_count() as u64,
            partitions: image.partition_count() as u64,
            bytes: 0,
            lineage: lineage(image).take(MAX_LINEAGE).collect(),
            metadata,
            indexes: Vec::new(),
            defaults: Vec::new(),
            incomplete: Vec::new(),
            has_mirror: false,
        }
    }

    /// Whether a cluster with this metadata goes on from the one that made the point, or has
    /// adopted its timeline.
    pub(crate) fn is_continued_by(&self, image: &MetadataImage) -> bool {
        let is_known = |id: Uuid| self.lineage.contains(&id);
        let own_origin = self.lineage.first().copied();
        let own_origin = own_origin.filter(|id| id.as_u64_pair().0 == ORIGIN_MARK);

        // A takeover's name is used once. Another origin under that name is an emptied disk that has
        // begun again with the metadata of the takeover.
        let is_same_takeover =
            self.owner == owner(image) && self.owner.starts_with(TAKEOVER_PREFIX);
        let origins = own_origin.zip(origin(image));
        if is_same_takeover && origins.is_some_and(|(own, other)| own != other) {
            return false;
        }

        // Disks prove nothing under another origin, because good brokers can join empty
        // controllers. An earlier release leaves the origin out of its points.
        let is_proved_by_any_id = own_origin == origin(image) || self.topics == 0;
        image.restore().is_some()
            || image.topics().any(|topic| is_known(topic.id.0))
            || is_proved_by_any_id && lineage(image).any(is_known)
    }

    /// Tells it from all other points, also from one with its number in an emptied bucket.
    pub(crate) fn id(&self) -> ObjectId {
        ObjectId {
            point: self.number,
            random: self.metadata.random,
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = if self.metadata.point == self.number {
            start_object(Version::Whole)
        } else {
            let mut out = start_object(Version::Incremental);
            out.put_i64(self.number.cast_signed());
            out
        };
        self.metadata.write(&mut out);
        out.put_i64(self.time_ms);
        put_field(&mut out, self.cluster_id.as_bytes());
        put_field(&mut out, self.owner.as_bytes());
        for count in [self.topics, self.partitions, self.bytes] {
            out.put_i64(count.cast_signed());
        }

        put_len(&mut out, self.lineage.len());
        self.lineage.iter().for_each(|id| out.put_uuid(*id));
        put_len(&mut out, self.defaults.len());
        for (key, value) in &self.defaults {
            put_field(&mut out, key.as_bytes());
            put_field(&mut out, value.as_bytes());
        }

        put_len(&mut out, self.indexes.len());
        for (broker, index) in &self.indexes {
            out.put_i32(*broker);
            index.write(&mut out);
        }

        // Earlier releases neither write nor read the rest.
        out.put_bool(self.has_mirror);
        put_len(&mut out, self.incomplete.len());
        for partition in &self.incomplete {
            put_field(&mut out, partition.as_bytes());
        }
        seal(out)
    }

    pub(crate) fn decode(version: Version, reader: &mut Reader) -> Result<Self, DecodeError> {
        let number = match version {
            Version::Whole => None,
            Version::Incremental => Some(reader.read_i64()?.cast_unsigned()),
        };
        let metadata = ObjectId::read(reader)?;
        Ok(Self {
            number: number.unwrap_or(metadata.point),
            metadata,
            time_ms: reader.read_i64()?,
            cluster_id: reader.read_string(COMPACT)?.to_string(),
            owner: reader.read_string(COMPACT)?.to_string(),
            topics: reader.read_i64()?.cast_unsigned(),
            partitions: reader.read_i64()?.cast_unsigned(),
            bytes: reader.read_i64()?.cast_unsigned(),
            lineage: reader.read_array(COMPACT, Reader::read_uuid)?,
            defaults: reader.read_array(COMPACT, |reader| {
                Ok((
                    reader.read_string(COMPACT)?.to_string(),
                    reader.read_string(COMPACT)?.to_string(),
                ))
            })?,
            indexes: reader.read_array(COMPACT, |reader| {
                Ok((reader.read_i32()?, ObjectId::read(reader)?))
            })?,
            has_mirror: !reader.is_empty() && reader.read_bool()?,
            incomplete: if reader.is_empty() {
                Vec::new()
            } else {
                reader.read_array(COMPACT, |reader| {
                    Ok(reader.read_string(COMPACT)?.to_string())
                })?
            },
        })
    }
}

pub(crate) fn encode_index(index: &Index) -> Bytes {
    let mut out = start_object(Version::Whole);
    for (key, copy) in index {
        put_key(&mut out, *key);
        put_copy(&mut out, copy);
    }
    seal(out)
}

pub(crate) fn encode_layer(layer: &Layer) -> Bytes {
    let mut out = start_object(Version::Incremental);
    put_len(&mut out, layer.below.len());
    layer.below.iter().for_each(|id| id.write(&mut out));

    for (key, change) in &layer.changes {
        put_key(&mut out, *key);
        out.put_bool(change.is_some());
        if let Some(change) = change {
            out.put_u32(change.kept_chunks.start as u32);
            out.put_u32(change.kept_chunks.end as u32);
            out.put_bool(change.keeps_manifest);
            put_copy(&mut out, &change.rest);
        }
    }
    seal(out)
}

fn put_key(out: &mut Vec<u8>, (topic, partition): Key) {
    out.put_uuid(topic.0);
    out.put_i32(partition);
}

fn put_copy(out: &mut Vec<u8>, copy: &LogCopy) {
    for number in [copy.start.0, copy.from.0, copy.end.0, copy.writer] {
        out.put_i64(number);
    }
    put_field(out, &copy.tiered);

    put_len(out, copy.chunks.len());
    for chunk in &copy.chunks {
        chunk.object.write(out);
        for number in [chunk.position, chunk.size, chunk.crc, chunk.last_header_crc] {
            out.put_u32(number);
        }
        out.put_i64(chunk.end.0);
        out.put_i64(chunk.shared_ms.unwrap_or(NOT_SHARED));
    }
}

/// Reads what [`encode_index`] or [`encode_layer`] has written.
pub(crate) fn decode_layer(version: Version, reader: &mut Reader) -> Result<Layer, DecodeError> {
    if version == Version::Whole {
        let mut index = Index::new();
        while !reader.is_empty() {
            index.insert(decode_key(reader)?, decode_copy(reader)?);
        }
        return Ok(Layer::whole(index));
    }

    let mut layer = Layer {
        below: reader.read_array(COMPACT, ObjectId::read)?,
        ..Layer::default()
    };
    while !reader.is_empty() {
        let key = decode_key(reader)?;
        let change = reader.read_bool()?.then(|| decode_change(reader));
        layer.changes.insert(key, change.transpose()?);
    }
    Ok(layer)
}

fn decode_key(reader: &mut Reader) -> Result<Key, DecodeError> {
    Ok((TopicId(reader.read_uuid()?), reader.read_i32()?))
}

fn decode_change(reader: &mut Reader) -> Result<Change, DecodeError> {
    Ok(Change {
        kept_chunks: reader.read_u32()? as usize..reader.read_u32()? as usize,
        keeps_manifest: reader.read_bool()?,
        rest: decode_copy(reader)?,
    })
}

fn decode_copy(reader: &mut Reader) -> Result<LogCopy, DecodeError> {
    Ok(LogCopy {
        start: Offset(reader.read_i64()?),
        from: Offset(reader.read_i64()?),
        end: Offset(reader.read_i64()?),
        writer: reader.read_i64()?,
        tiered: reader.read_bytes(COMPACT)?,
        chunks: reader.read_array(COMPACT, decode_chunk)?,
    })
}

fn decode_chunk(reader: &mut Reader) -> Result<Chunk, DecodeError> {
    Ok(Chunk {
        object: ObjectId::read(reader)?,
        position: reader.read_u32()?,
        size: reader.read_u32()?,
        crc: reader.read_u32()?,
        last_header_crc: reader.read_u32()?,
        end: Offset(reader.read_i64()?),
        shared_ms: Some(reader.read_i64()?).filter(|ms| *ms >= 0),
    })
}

pub(crate) fn encode_metadata(image: &MetadataImage) -> Bytes {
    let mut out = start_object(Version::Whole);
    for record in image.to_records() {
        let encoded =
            metadata::record::encode(&record).expect("the metadata log has held the record");
        put_field(&mut out, &encoded);
    }
    seal(out)
}

pub(crate) fn decode_metadata(_: Version, reader: &mut Reader) -> Result<Vec<Record>, DecodeError> {
    let mut records = Vec::new();
    while !reader.is_empty() {
        records.push(metadata::record::decode(reader.read_bytes(COMPACT)?)?);
    }
    Ok(records)
}

/// Returns the version and the fields of an object. `None` if it does not match its checksum.
pub(crate) fn unseal(object: &Bytes) -> Option<(i16, Reader)> {
    let body = tier::unseal(object)?;
    let mut reader = Reader::new(object.slice(..body.len()));
    Some((reader.read_i16().ok()?, reader))
}

fn start_object(version: Version) -> Vec<u8> {
    (version as i16).to_be_bytes().to_vec()
}

fn put_len(out: &mut Vec<u8>, length: usize) {
    out.put_array_len(length, COMPACT)
        .expect("no field has two billion elements");
}

fn put_field(out: &mut Vec<u8>, bytes: &[u8]) {
    put_len(out, bytes.len());
    out.extend_from_slice(bytes);
}
