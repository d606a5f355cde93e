//! Decides whether the server's binary log is the one that an offset was read from.
//!
//! A restored server gives out the same file names, positions and GTIDs again. But it begins a new
//! file at each start, so the offset's file is then shorter, younger or missing. Another server has
//! its own files, and must have the offset's GTIDs.

use super::{
    super::database::{GAP, Review, records, scalar},
    catalog::unless_denied,
    connection::{Mysql, explain_log},
    gtid::GtidSet,
    position::Position,
};
use connect_api::{Error, Result, record::Document};

const KEY: &str = "mainstem_history";

pub(super) fn store(offset: &mut Document, server: &str, position: &Position) {
    if let Some(time) = position.file_time {
        offset.insert(
            KEY.to_owned(),
            format!("{server}:{time}:{}", position.file).into(),
        );
    }
}

/// Returns the server of an offset and the time of its file. `None` if it has neither, or if its
/// file was set by hand.
pub(super) fn stored(offset: &Document) -> Option<(&str, u32)> {
    let rest = offset
        .get(KEY)?
        .as_str()?
        .strip_suffix(offset.get("file")?.as_str()?)?;
    let (server, time) = rest.strip_suffix(':')?.rsplit_once(':')?;
    Some((server, time.parse().ok()?))
}

impl Mysql {
    pub(super) async fn identify(&mut self) -> Result<String> {
        let is_galera = self.variable("wsrep_on").await?.as_deref() == Some("ON");
        let name = match self.is_mariadb {
            false => "server_uuid",
            // The nodes of a Galera cluster can share their id.
            true if is_galera => "wsrep_node_name",
            true => "server_id",
        };
        Ok(self.variable(name).await?.unwrap_or_default())
    }

    pub(super) async fn file_time(&self, file: &str) -> Result<u32> {
        const FORMAT_DESCRIPTION: u8 = 15;
        let (mut stream, mut event) = self
            .open_stream(&Position::at(file, 4), self.server_id)
            .await?
            .map_err(explain_log)?;
        while event.header().event_type_raw() != FORMAT_DESCRIPTION {
            event = stream.next().await.map_err(explain_log)?;
        }
        Ok(event.header().timestamp())
    }

    /// Returns the end of each file.
    async fn files(&mut self) -> Result<Vec<Position>> {
        let files = unless_denied(records(self, "SHOW BINARY LOGS").await)?;
        Ok(files
            .iter()
            .map(|[name, size]| Position::at(name, size.parse().unwrap_or(0)))
            .collect())
    }

    /// Returns why the log before the offset is not the one that was read.
    pub(super) async fn compare_history(&mut self, offset: &Document) -> Result<Option<String>> {
        let (
            Some((server, time)),
            Position {
                file,
                pos,
                gtids,
                row,
                ..
            },
        ) = (stored(offset), Position::of(offset))
        else {
            return Ok(None);
        };

        if let Some(gtids) = gtids.clone().filter(|_| server != self.identity) {
            return self.compare_gtids(gtids).await;
        }
        let files = self.files().await?;
        let is_same = match (
            files.iter().find(|end| end.file == file),
            files.first(),
            gtids,
        ) {
            (Some(end), ..) => {
                end.pos >= pos + u64::from(row.is_some()) && self.file_time(&file).await? == time
            }
            // If the file was purged, so were all transactions of the offset.
            (None, Some(first), Some(gtids)) => {
                let purged = self.variable("gtid_purged").await?.unwrap_or_default();
                self.position(&first.file, "4", purged)
                    .await?
                    .gtids
                    .is_some_and(|purged| purged.contains(&gtids))
            }
            // The user may not list the files.
            (None, None, _) => unless_denied(self.file_time(&file).await.map(Some))?
                .is_none_or(|found| found == time),
            // The server will refuse the offset.
            (None, Some(_), None) => true,
        };
        Ok((!is_same).then(|| format!("the binary log up to the offset {file}:{pos} is not the one that was read, as after \
             a restore")))
    }

    async fn compare_gtids(&mut self, mut read: GtidSet) -> Result<Option<String>> {
        read.retain_sources(|source| self.settings.gtid_sources.allows(source));
        let name = if self.is_mariadb {
            "gtid_current_pos"
        } else {
            "gtid_executed"
        };
        let executed = GtidSet::parse(&scalar(self, &format!("SELECT @@global.{name}")).await?)
            .unwrap_or_default();
        if executed.contains(&read) {
            return Ok(None);
        }

        let reason = format!(
            "the server lacks transactions that were read from another one: it has `{executed}`, \
             and the offset `{read}`"
        );

        // A replica can still catch up.
        if self.is_replica().await? {
            Err(Error::retriable(reason))
        } else {
            Ok(Some(reason))
        }
    }

    /// Fails with a loss if the server leaves captured tables out of its log.
    pub(super) async fn require_logging(&mut self) -> Result<()> {
        self.check_logging().await?.map_or(Ok(()), |it| {
            Err(Error::loss(GAP, format!("{} {}", it.key, it.message)))
        })
    }

    pub(super) async fn review_all(&mut self, position: Position) -> Result<Review> {
        self.require_logging().await?;
        let files = self.files().await?;
        let bytes_from = |index: usize| files[index..].iter().map(|end| end.pos).sum::<u64>();
        let unread = files
            .iter()
            .position(|end| end.file == position.file)
            .map(bytes_from);
        Ok(Review {
            findings: self.check_server().await?,
            blocked_writes: None,
            lag_bytes: unread.map(|bytes| bytes.saturating_sub(position.pos)),
            retained_bytes: (!files.is_empty()).then(|| bytes_from(0)),
            new_tables: Vec::new(),
            unlogged_tables: Vec::new(),
        })
    }
}
