//! The restore points of one timeline in a bucket: the keys of its objects, and reads that check
//! them.
use crate::{
    Error, ObjectId, Point,
    cache::ObjectCache,
    copy::{Chunk, Index, LogCopy},
    format::{self, Version},
    layers::{self, StoredLayer},
};
use base::{CollectOrdered, NodeId};
use bucket::{ErrorKind, Pending, Store};
use bytes::Bytes;
use config::ServerConfig;
use host::Host;
use metadata::MetadataImage;
use std::{
    collections::BTreeSet,
    fmt::Display,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use wire::{DecodeError, Reader};

/// The folders below `backup/`. The crate's documentation says what each holds.
pub(crate) const POINTS: &str = "points";
pub(crate) const DATA: &str = "data";
pub(crate) const DAMAGED: &str = "damaged";
/// For how long a command repeats a request while the bucket is unavailable.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(180);
const FIRST_RETRY_TIMEOUT: Duration = Duration::from_secs(10);
const PARALLEL_READS: usize = 32;
const MISSING: &str = "is missing";
const MISMATCH: &str = "does not match its checksum";

/// The restore points of one timeline.
#[derive(Clone, Debug)]
pub struct Repository {
    pub(crate) store: Store,
    timeline: Arc<str>,
    /// The store of tiered topics, if points get copies of its objects.
    pub(crate) mirrored_tier: Option<Store>,
    /// Only an [incremental](Self::incremental) repository has one.
    pub(crate) cache: Option<Arc<ObjectCache>>,
}

/// Checks the name of a timeline or a restore, which becomes a part of keys.
pub fn check_name(name: &str) -> Result<String, String> {
    let is_allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);

    if !(1..=64).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err("expected up to 64 lower-case letters, digits, `-` and `_`".to_owned());
    }
    Ok(name.to_owned())
}

impl Repository {
    /// Returns the repository of a timeline, without sending a request.
    pub fn new(store: Store, timeline: &str) -> Self {
        Self {
            store,
            timeline: timeline.into(),
            mirrored_tier: None,
            cache: None,
        }
    }

    /// Returns a repository for one reader or writer that goes from each point to the next. It
    /// neither reads nor writes again what both share, so it finds no damage there.
    #[must_use]
    pub fn incremental(&self) -> Self {
        Self {
            cache: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// Lets the cache forget what the last point has not needed.
    pub(crate) fn begin_point(&self) {
        if let Some(cache) = &self.cache {
            cache.begin_point();
        }
    }

    /// Returns the timelines at a URL that have points, or the one with this name. Fails if there
    /// is none.
    pub async fn find(
        host: &Host,
        config: &ServerConfig,
        url: &str,
        timeline: Option<&str>,
    ) -> Result<Vec<Self>, Error> {
        let store = tier::open_backup_store(url, &config.properties, host)
            .map_err(Error::Refused)?
            .with_retries(RETRY_TIMEOUT);

        // A wrong endpoint looks like an outage, so the first request gives up sooner.
        let impatient = store.clone().with_retries(FIRST_RETRY_TIMEOUT);
        let objects = impatient.list(&format!("backup/{POINTS}")).await?;

        // A key is `backup/points/TIMELINE/NUMBER`.
        let names = objects
            .iter()
            .filter_map(|object| object.path.split('/').nth(2));
        let names: BTreeSet<&str> = names
            .filter(|name| timeline.is_none_or(|wanted| wanted == *name))
            .collect_set();

        if names.is_empty() {
            let which = timeline
                .map(|name| format!(" in the timeline `{name}`"))
                .unwrap_or_default();
            return Err(Error::NotFound(format!(
                "{store} has no restore point{which}"
            )));
        }

        Ok(names
            .into_iter()
            .map(|name| Self::new(store.clone(), name))
            .collect())
    }

    /// Returns the name of the timeline.
    pub fn timeline(&self) -> &str {
        &self.timeline
    }

    /// Returns how many requests of each kind were sent.
    pub fn request_counts(&self) -> [(&'static str, u64); 4] {
        let bucket::RequestCounts {
            get,
            put,
            list,
            delete,
            ..
        } = self.store.counts();
        [
            ("get", get),
            ("put", put),
            ("list", list),
            ("delete", delete),
        ]
        .map(|(kind, count)| (kind, count.load(Relaxed)))
    }

    /// Returns the numbers of the points, the oldest first.
    pub async fn numbers(&self) -> Result<Vec<u64>, Error> {
        Ok(self
            .names(POINTS)
            .await?
            .iter()
            .filter_map(|name| name.parse().ok())
            .collect())
    }

    /// Reads a point.
    pub async fn point(&self, number: u64) -> Result<Point, Error> {
        let key = self.point_key(number);
        decode(&key, &self.get(&key).await?, Point::decode)
    }

    /// Reads a point, or returns `None` if the bucket does not have it.
    async fn point_if_present(&self, number: u64) -> Result<Option<Point>, Error> {
        let key = self.point_key(number);
        match self.store.get(&key).await {
            Ok(object) => decode(&key, &object, Point::decode).map(Some),
            Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether the bucket still has a point.
    pub async fn has_point(&self, point: &Point) -> Result<bool, Error> {
        self.has_point_with(point.id()).await
    }

    async fn has_point_with(&self, id: ObjectId) -> Result<bool, Error> {
        let found = self.point_if_present(id.point).await?;
        Ok(found.is_some_and(|found| found.id() == id))
    }

    /// Returns the last of the points that follow a known one without a gap. That needs no listing,
    /// but misses the points after thinned ones, and those of a bucket that was emptied.
    pub async fn last_point_after(&self, known: u64) -> Result<Option<Point>, Error> {
        let mut last = None;
        let mut number = known + 1;
        while let Some(point) = self.point_if_present(number).await? {
            last = Some(point);
            number += 1;
        }
        Ok(last)
    }

    /// Reads all points, the oldest first. The inner errors are damage.
    pub async fn points(&self) -> Result<Vec<Result<Point, Error>>, Error> {
        self.read_points(&self.numbers().await?).await
    }

    pub(crate) async fn read_points(
        &self,
        numbers: &[u64],
    ) -> Result<Vec<Result<Point, Error>>, Error> {
        let mut points = Vec::new();
        for numbers in numbers.chunks(PARALLEL_READS) {
            let mut requests = Vec::new();
            for &number in numbers {
                let repository = self.clone();
                requests.push(tokio::spawn(async move {
                    repository.point_if_present(number).await
                }));
            }
            for request in requests {
                match request.await? {
                    Ok(Some(point)) => points.push(Ok(point)),
                    // The point has expired since the listing.
                    Ok(None) => {}
                    Err(damage @ Error::Damaged(..)) => points.push(Err(damage)),
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(points)
    }

    /// Returns the first of these points that is not damaged.
    pub async fn first_intact(
        &self,
        numbers: &mut (dyn Iterator<Item = u64> + Send),
    ) -> Result<Option<Point>, Error> {
        for number in numbers {
            if let Some(point) = Error::unless_damaged(self.point(number).await)? {
                return Ok(Some(point));
            }
        }
        Ok(None)
    }

    /// Returns the newest point that is not later than a time. Fails if that point may be a damaged
    /// one: only the operator may choose to fall back to an older point.
    pub async fn point_at(&self, time_ms: Option<i64>) -> Result<Point, Error> {
        let points = match (time_ms, self.numbers().await?.pop()) {
            (None, Some(newest)) => vec![self.point(newest).await],
            _ => self.points().await?,
        };

        // The time of a damaged point is unknown. It is ruled out only if an older point is still
        // too late.
        let mut damage = None;
        for point in points.into_iter().rev() {
            match point {
                Ok(point) if time_ms.is_none_or(|at| point.time_ms <= at) => {
                    return damage.map_or(Ok(point), Err);
                }
                Ok(_) => damage = None,
                Err(error @ Error::Damaged(..)) => damage = Some(error),
                Err(error) => return Err(error),
            }
        }

        let which = if time_ms.is_some() {
            " from that time or before"
        } else {
            ""
        };
        Err(damage.unwrap_or_else(|| {
            Error::NotFound(format!(
                "{} has no restore point{which} in the timeline `{}`",
                self.store, self.timeline
            ))
        }))
    }

    /// Writes a point whose logs the brokers have uploaded. It fails if another broker has written
    /// this number first.
    pub async fn commit(
        &self,
        (number, time_ms): (u64, i64),
        (cluster_id, image, config): (&str, &MetadataImage, &ServerConfig),
        indexes: Vec<(NodeId, ObjectId)>,
    ) -> Result<Point, Error> {
        self.begin_point();
        let metadata = ObjectId {
            point: number,
            random: rand::random(),
        };
        let mut point = Point::new(metadata, time_ms, cluster_id, image);
        point.defaults = crate::retention::defaults(&config.properties);

        let mut logs = Index::new();
        for (broker, id) in indexes {
            let index = Error::unless_damaged(self.index(id).await)?.ok_or_else(|| {
                Error::Refused(format!(
                    "{} lacks what broker {broker} has uploaded; mainstem.backup.url must be the \
                     same place for all brokers",
                    self.store
                ))
            })?;
            logs.extend(index);
            point.indexes.push((broker.0, id));
        }

        self.complete(&mut point, image, &mut logs).await?;
        point.bytes = logs.values().map(LogCopy::bytes).sum();
        Box::pin(self.update_mirror(&mut point, image, &logs)).await?;

        self.store_metadata(&mut point, image).await?;
        self.check_owner(image).await?;

        if !self.is_next(number, config).await? {
            return Err(Error::NotReady(format!(
                "another broker has written restore point {number}"
            )));
        }

        self.create(self.point_key(number), point.encode()).await?;
        if let Some(cache) = &self.cache {
            cache.note_commit(&point);
        }
        Ok(point)
    }

    /// Whether a new point may have this number. The conditional write is not enough: a point with
    /// this number may have been written and have expired meanwhile.
    async fn is_next(&self, number: u64, config: &ServerConfig) -> Result<bool, Error> {
        let backup = config.backup();
        let thinning = Some(backup.mainstem_backup_thinning_ms).filter(|it| !it.is_zero());
        let shortest_life = thinning
            .unwrap_or(Duration::MAX)
            .min(backup.mainstem_backup_retention_ms);

        // That cannot have happened right after the previous point, which saves listing them all.
        let cache = self.cache.as_ref();
        let recent = cache.and_then(|cache| cache.committed_within(shortest_life / 4));
        if let Some(previous) = recent.filter(|id| id.point + 1 == number)
            && Error::unless_damaged(self.has_point_with(previous).await)? == Some(true)
        {
            return Ok(true);
        }
        Ok(self.numbers().await?.last().map_or(1, |last| last + 1) == number)
    }

    /// Writes the metadata of a new point, or lets the point refer to that of the previous one.
    async fn store_metadata(&self, point: &mut Point, image: &MetadataImage) -> Result<(), Error> {
        let object = format::encode_metadata(image);
        let cache = self.cache.as_ref();
        if let Some(shared) = cache.and_then(|cache| cache.shared_metadata(point, &object)) {
            point.metadata = shared;
            return Ok(());
        }

        self.create_data(point.metadata, object.clone()).await?;
        if let Some(cache) = cache {
            cache.insert(point.metadata, object);
        }
        Ok(())
    }

    /// Returns the objects that were found damaged, and have not expired yet.
    pub async fn damaged_objects(&self) -> Result<BTreeSet<ObjectId>, Error> {
        self.objects(DAMAGED).await
    }

    /// Marks an object as damaged, so that the brokers upload its records again for the next point.
    pub async fn mark_damaged(&self, id: ObjectId) -> Result<(), Error> {
        self.create(self.key(DAMAGED, &id), id.to_string().into())
            .await
    }

    /// Marks the object that an error names as damaged, so that no later point shares it. The
    /// caller reports that error, so a failure of this is left to its next attempt.
    pub(crate) async fn mark_cause(&self, error: &Error) {
        if let Error::Damaged(key, _) = error
            && let Some(id) = key.rsplit('/').next().and_then(ObjectId::parse)
        {
            let _ = self.mark_damaged(id).await;
        }
    }

    pub(crate) async fn objects(&self, kind: &str) -> Result<BTreeSet<ObjectId>, Error> {
        Ok(self
            .names(kind)
            .await?
            .iter()
            .filter_map(|name| ObjectId::parse(name))
            .collect_set())
    }

    pub(crate) async fn index(&self, id: ObjectId) -> Result<Index, Error> {
        self.flatten(id, &self.stack(id).await?)
    }

    /// Returns the layers of an index, the lowest first.
    pub(crate) async fn stack(&self, id: ObjectId) -> Result<Vec<StoredLayer>, Error> {
        let top = self.layer(id).await?;
        let mut stack = Vec::new();
        for id in &top.layer.below {
            stack.push(self.layer(*id).await?);
        }
        stack.push(top);
        Ok(stack)
    }

    pub(crate) fn flatten(&self, id: ObjectId, stack: &[StoredLayer]) -> Result<Index, Error> {
        layers::flatten(stack)
            .ok_or_else(|| Error::Damaged(self.key(DATA, &id), "does not fit the earlier indexes"))
    }

    async fn layer(&self, id: ObjectId) -> Result<StoredLayer, Error> {
        let (layer, size) = self.decode_data(id, format::decode_layer).await?;
        Ok(StoredLayer { id, size, layer })
    }

    /// Reads an index or metadata, from the cache if it can. Also returns the object's size.
    async fn decode_data<T>(&self, id: ObjectId, read: Decode<T>) -> Result<(T, usize), Error> {
        let key = self.key(DATA, &id);
        let object = match self.cache.as_ref().and_then(|cache| cache.get(id)) {
            Some(object) => object,
            None => self.get(&key).await?,
        };

        let decoded = decode(&key, &object, read)?;
        let size = object.len();
        if let Some(cache) = &self.cache {
            cache.insert(id, object);
        }
        Ok((decoded, size))
    }

    /// Returns the copies of all logs of a point.
    pub(crate) async fn logs(&self, point: &Point) -> Result<Index, Error> {
        let mut all = Index::new();
        for (_, id) in &point.indexes {
            all.extend(self.index(*id).await?);
        }
        Ok(all)
    }

    pub(crate) async fn image(&self, point: &Point) -> Result<MetadataImage, Error> {
        let key = self.key(DATA, &point.metadata);
        let mut image = MetadataImage::default();
        let (records, _) = self
            .decode_data(point.metadata, format::decode_metadata)
            .await?;
        image
            .apply_all(&records)
            .map_err(|_| Error::Damaged(key, "has records that contradict each other"))?;
        Ok(image)
    }

    /// Downloads the batches of a chunk, and verifies their checksum.
    pub(crate) async fn chunk(&self, chunk: &Chunk) -> Result<Bytes, Error> {
        let key = self.key(DATA, &chunk.object);
        let position = u64::from(chunk.position);
        let bytes = self
            .store
            .read(&key, position..position + u64::from(chunk.size))
            .await
            .map_err(|error| missing_as_damage(&key, error))?;
        if tier::crc32c(&bytes) == chunk.crc {
            Ok(bytes)
        } else {
            Err(Error::Damaged(key, MISMATCH))
        }
    }

    pub(crate) fn create_data(
        &self,
        id: ObjectId,
        bytes: Bytes,
    ) -> Pending<'static, Result<(), Error>> {
        self.create(self.key(DATA, &id), bytes)
    }

    pub(crate) fn create(&self, key: String, bytes: Bytes) -> Pending<'static, Result<(), Error>> {
        let store = self.store.clone();
        Box::pin(async move { Ok(store.create_or_confirm(&key, bytes).await??) })
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Bytes, Error> {
        self.store
            .get(key)
            .await
            .map_err(|error| missing_as_damage(key, error))
    }

    /// Lists one of this timeline's folders, and returns the last part of each key.
    pub(crate) async fn names(&self, kind: &str) -> Result<Vec<String>, Error> {
        let objects = self
            .store
            .list(&format!("backup/{kind}/{}", self.timeline))
            .await?;
        Ok(objects
            .iter()
            .filter_map(|object| Some(object.path.rsplit_once('/')?.1.to_owned()))
            .collect())
    }

    pub(crate) fn point_key(&self, number: u64) -> String {
        self.key(POINTS, &format!("{number:020}"))
    }

    pub(crate) fn key(&self, kind: &str, name: &(dyn Display + Sync)) -> String {
        format!("backup/{kind}/{}/{name}", self.timeline)
    }
}

fn missing_as_damage(key: &str, error: bucket::Error) -> Error {
    if error.kind == ErrorKind::NotFound {
        Error::Damaged(key.to_owned(), MISSING)
    } else {
        error.into()
    }
}

type Decode<T> = fn(Version, &mut Reader) -> Result<T, DecodeError>;

/// Verifies the checksum and the version of an object, and decodes its fields with `read`.
fn decode<T>(key: &str, object: &Bytes, read: Decode<T>) -> Result<T, Error> {
    let (number, mut reader) =
        format::unseal(object).ok_or_else(|| Error::Damaged(key.to_owned(), MISMATCH))?;
    let version = Version::from_wire(number).ok_or_else(|| {
        Error::Refused(format!(
            "{key} has format version {number}; use a newer version of Mainstem"
        ))
    })?;
    read(version, &mut reader).map_err(|_| Error::Damaged(key.to_owned(), "cannot be decoded"))
}
