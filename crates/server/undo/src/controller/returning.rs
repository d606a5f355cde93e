//! Reserves the name of a topic, and creates it again with its id.
use super::keeping;
use crate::{
    Error, TOPIC_RESTORE_STEP,
    catalog::{
        self, Draft, Fact, KeptTopic, Layout, Origin, Reservation, RestoreEpoch, ReturnEpoch,
    },
    choice,
    messages::{Attempt, Id, KeptLog, Placement, SavedTopic},
};
use base::NodeId;
use metadata::{
    ConfigResource, ConfigValues, DirectoryId, MetadataImage,
    controller::{
        CreateOptions, Moment, NewTopic, ProposedTopic, check_collision, create_topics,
        validate_topic_name,
    },
};
use protocol::{
    ErrorCode,
    metadata_records::{PartitionRecord, RemoveTopicRecord, TopicRecord},
};
use std::collections::BTreeMap;
use wire::Text;

/// How long a reservation lasts without renewal.
const RESERVATION_MS: i64 = 90_000;
/// A topic that had to give up its name is kept at least this long, also if undo is off.
const REPLACED_MS: i64 = 24 * 3_600_000;

pub(super) fn reserve(
    draft: &mut Draft,
    attempt: &Attempt,
    replace: bool,
    moment: &Moment<'_>,
) -> Result<(), Error> {
    if renew(draft, attempt, moment) {
        return Ok(());
    }
    let id = attempt.id.0;
    let has_records =
        KeptTopic::of(&draft.image, id).is_some_and(|topic| topic.records_until_ms.is_some());
    let Some(mut layout) = Layout::of(&draft.image, id).filter(|_| has_records) else {
        return Err(Error::NotKept(attempt.name.clone()));
    };

    // Clients that know no topic ids ignore metadata whose leader epoch has gone back.
    if let Some(newer) = draft.image.topic_named(&attempt.name) {
        let epoch = keeping::layout(&draft.image, newer).leader_epoch;
        // A larger step would look like a restore.
        if (0..base::LeaderEpoch::RESTORE_STEP / 4).contains(&(epoch - layout.leader_epoch)) {
            layout.leader_epoch = epoch;
            draft.set(id, &layout);
        }
    }

    let replaced = free_name(draft, attempt, replace, moment)?;
    check_rules(&draft.image, attempt, &layout, moment)?;
    claim(draft, attempt, Origin::KeptLogs, replaced, moment);
    Ok(())
}

/// A partition that is added again would find the tier of the lost one. No restore point need have
/// that partition, so the command cannot always tell. With this error code, it makes a copy.
fn check_tiered_partitions(deleted: Option<&KeptTopic>, saved: &SavedTopic) -> Result<(), Error> {
    let is_tiered = saved.settings.iter().any(|(key, value)| {
        key == "remote.storage.enable" && value.trim().eq_ignore_ascii_case("true")
    });
    let restored = usize::try_from(saved.partitions).unwrap_or(0);
    if is_tiered && deleted.is_some_and(|topic| topic.partitions > restored) {
        let reason = "it has got further tiered partitions after this point";
        return Err(Error::refused(ErrorCode::UNSUPPORTED_VERSION, reason));
    }
    Ok(())
}

pub(super) fn reserve_for_restore(
    draft: &mut Draft,
    attempt: &Attempt,
    saved: &SavedTopic,
    replace: bool,
    moment: &mut Moment<'_>,
) -> Result<Placement, Error> {
    let id = attempt.id.0;
    if !renew(draft, attempt, moment) {
        if DirectoryId(id.0).is_reserved() {
            return Err(metadata::Error::UnknownTopicId(id).into());
        }
        // The backup takes the place of what is kept under its id, so the topic itself cannot be
        // kept in its favour.
        if let Some(topic) = draft.image.topic(id) {
            return Err(Error::Exists(topic.name.to_string()));
        }
        check_tiered_partitions(KeptTopic::of(&draft.image, id).as_ref(), saved)?;

        let replaced = free_name(draft, attempt, replace, moment)?;
        let layout = place(&draft.image, attempt, saved, moment)?;
        let earlier = KeptTopic::of(&draft.image, id).filter(|_| saved.with_positions);
        let kept = KeptTopic {
            id: attempt.id,
            name: attempt.name.clone(),
            partitions: earlier
                .as_ref()
                .map_or(layout.partitions.len(), |topic| topic.partitions),
            deleted_ms: earlier.as_ref().map_or(0, |topic| topic.deleted_ms),
            records_until_ms: None,
            positions_until_ms: earlier.and_then(|topic| topic.positions_until_ms),
        };

        draft.forget(id);
        draft.set(id, &kept);
        draft.set(id, &layout);
        claim(draft, attempt, Origin::Filling, replaced, moment);
    }

    let (_, layout) = reserved(&draft.image, attempt)?;
    let first_replicas = layout
        .partitions
        .iter()
        .filter_map(|replicas| replicas.in_sync.first());
    Ok(Placement {
        brokers: first_replicas.copied().collect(),
        leader_epoch: layout.leader_epoch,
        has_positions: KeptTopic::of(&draft.image, id)
            .is_some_and(|topic| topic.positions_until_ms.is_some()),
        has_share_state: catalog::keeps_share_state(&draft.image, id),
    })
}

/// Checks and places a topic from a backup like a new one.
fn place(
    image: &MetadataImage,
    attempt: &Attempt,
    saved: &SavedTopic,
    moment: &mut Moment<'_>,
) -> Result<Layout, Error> {
    let topic = NewTopic {
        name: Text::copy_from(&attempt.name),
        partitions: saved.partitions,
        replication_factor: saved.replication_factor,
        assignments: Vec::new(),
        configs: to_values(&saved.settings)
            .into_iter()
            .map(|(key, value)| (key, Some(value)))
            .collect(),
    };
    let options = CreateOptions {
        defaults: moment.settings.topic_defaults(),
        schema: moment.settings,
        seed: moment.seed,
        ids: &mut *moment.ids,
        validate_only: false,
    };
    let mut decision = create_topics(image, &[topic], options);
    let created = decision.reply.remove(0)?;
    let mut with_topic = image.clone();
    with_topic.apply_all(&decision.records)?;

    let topic = with_topic.topic(created.id).expect("it was just created");
    let mut layout = keeping::layout(&with_topic, topic);
    for replicas in &mut layout.partitions {
        // One replica is filled, and the others copy from it.
        replicas.in_sync.truncate(1);
    }

    let last_restore = RestoreEpoch::of(image, attempt.id.0).map_or(0, |epoch| epoch.0);
    let epoch = saved
        .leader_epoch
        .max(last_restore)
        .checked_add(TOPIC_RESTORE_STEP + 1);
    layout.leader_epoch = epoch.ok_or_else(|| {
        Error::refused(
            ErrorCode::INVALID_REQUEST,
            "the topic's leader epochs are used up; restore it under another name",
        )
    })?;
    // A broker that was cut off may still lead the deleted topic, in a partition epoch that nobody
    // remembers.
    layout.partition_epoch = layout.leader_epoch;
    Ok(layout)
}

pub(super) fn note_filled(
    draft: &mut Draft,
    attempt: &Attempt,
    ends: &[i64],
    settings: &BTreeMap<String, String>,
    moment: &Moment<'_>,
) -> Result<(), Error> {
    let (reservation, mut layout) = reserved(&draft.image, attempt)?;
    if reservation.origin == Origin::KeptLogs || ends.len() != layout.partitions.len() {
        return Err(Error::NotReserved(attempt.name.clone()));
    }

    let resource = ConfigResource::topic(attempt.name.clone());
    if let Err(reason) = moment.settings.validate(&resource, &to_values(settings)) {
        return Err(metadata::Error::InvalidConfig { resource, reason }.into());
    }
    layout.settings.clone_from(settings);
    draft.remove::<Reservation>(attempt.id.0);
    check_rules(&draft.image, attempt, &layout, moment)?;

    draft.set(attempt.id.0, &layout);
    claim(
        draft,
        attempt,
        Origin::Backup(ends.to_vec()),
        reservation.replaced,
        moment,
    );
    Ok(())
}

/// Creates the topic of a reservation.
pub(super) fn create(draft: &mut Draft, attempt: &Attempt, logs: &[KeptLog]) -> Result<(), Error> {
    let id = attempt.id.0;
    if draft.image.topic_id(&attempt.name) == Some(id) {
        return Ok(());
    }
    let (reservation, layout) = reserved(&draft.image, attempt)?;
    let chosen = choice::best_logs(&draft.image, &attempt.name, &layout, logs)?;

    match &reservation.origin {
        Origin::KeptLogs => {}
        Origin::Backup(ends) if chosen.iter().map(|logs| &logs[0].bounds.end).eq(ends) => {
            draft.set(id, &RestoreEpoch(layout.leader_epoch));
        }
        Origin::Backup(_) | Origin::Filling => {
            return Err(Error::refused(
                ErrorCode::KAFKA_STORAGE_ERROR,
                "a broker lacks a part of the restored records",
            ));
        }
    }
    draft.remove::<KeptTopic>(id);
    draft.remove::<Layout>(id);
    draft.remove::<Reservation>(id);
    draft.set(id, &ReturnEpoch(layout.leader_epoch));

    let name = Text::copy_from(&attempt.name);
    check_collision(&draft.image, &name)?;
    let resource = ConfigResource::topic(name.clone());
    draft.push(TopicRecord {
        name,
        topic_id: id.0,
    })?;
    for (key, value) in &layout.settings {
        draft.configure(&resource, key, Some(value));
    }

    for (replicas, in_sync) in layout.partitions.iter().zip(chosen) {
        let partition = PartitionRecord {
            topic_id: id.0,
            leader_epoch: layout.leader_epoch,
            partition_epoch: layout.partition_epoch,
            ..partition_on(&draft.image, &replicas.assigned, &in_sync)
        };
        draft.push(partition)?;
    }
    Ok(())
}

fn partition_on(image: &MetadataImage, assigned: &[i32], in_sync: &[&KeptLog]) -> PartitionRecord {
    let mut replicas = assigned.to_vec();
    let mut isr: Vec<_> = in_sync
        .iter()
        .map(|log| log.broker)
        .filter(|broker| assigned.contains(broker))
        .collect();
    if isr.is_empty() {
        // Only a replica that a reassignment was adding has the records.
        isr.push(in_sync[0].broker);
        replicas.push(in_sync[0].broker);
    }

    let directory = |broker: &i32| match in_sync.iter().find(|log| log.broker == *broker) {
        Some(log) => log.directory.0.0,
        None => {
            image
                .broker(NodeId(*broker))
                .map_or(DirectoryId::UNASSIGNED, |broker| broker.default_directory())
                .0
        }
    };
    PartitionRecord {
        partition_id: in_sync[0].partition,
        directories: replicas.iter().map(directory).collect(),
        leader: isr[0],
        replicas,
        isr,
        ..Default::default()
    }
}

fn reserved(image: &MetadataImage, attempt: &Attempt) -> Result<(Reservation, Layout), Error> {
    catalog::reservation(image, attempt)
        .zip(Layout::of(image, attempt.id.0))
        .ok_or_else(|| Error::NotReserved(attempt.name.clone()))
}

/// Returns whether the attempt has the reservation already.
fn renew(draft: &mut Draft, attempt: &Attempt, moment: &Moment<'_>) -> bool {
    let Some(reservation) = catalog::reservation(&draft.image, attempt) else {
        return false;
    };
    claim(
        draft,
        attempt,
        reservation.origin,
        reservation.replaced,
        moment,
    );
    true
}

fn claim(
    draft: &mut Draft,
    attempt: &Attempt,
    origin: Origin,
    replaced: Option<Id>,
    moment: &Moment<'_>,
) {
    let reservation = Reservation {
        attempt: attempt.clone(),
        until_ms: moment
            .settings
            .undo_policy()
            .now_ms
            .saturating_add(RESERVATION_MS),
        origin,
        replaced,
    };
    draft.set(attempt.id.0, &reservation);
}

/// Ends an earlier attempt, and deletes the topic that has the name. Returns that topic.
fn free_name(
    draft: &mut Draft,
    attempt: &Attempt,
    replace: bool,
    moment: &Moment<'_>,
) -> Result<Option<Id>, Error> {
    let name = Text::copy_from(&attempt.name);
    validate_topic_name(&name)?;
    let earlier = Reservation::of(&draft.image, attempt.id.0);
    draft.remove::<Reservation>(attempt.id.0);

    let Some(topic) = draft.image.topic_named(&name).cloned() else {
        check_collision(&draft.image, &name)?;
        return Ok(earlier.and_then(|reservation| reservation.replaced));
    };
    if !replace {
        return Err(Error::Exists(attempt.name.clone()));
    }
    if !moment.settings.may_delete_topics() {
        return Err(Error::refused(
            ErrorCode::TOPIC_DELETION_DISABLED,
            "no topic can be replaced with delete.topic.enable=false",
        ));
    }

    let mut policy = moment.settings.undo_policy();
    policy.records_ms = policy.records_ms.max(REPLACED_MS);
    for record in keeping::keep(&draft.image, &topic, policy) {
        draft.push(record)?;
    }
    draft.push(RemoveTopicRecord {
        topic_id: topic.id.0,
    })?;
    Ok(Some(Id(topic.id)))
}

/// Applies the operator's rules for new topics, and refuses a name that another topic has reserved.
fn check_rules(
    image: &MetadataImage,
    attempt: &Attempt,
    layout: &Layout,
    moment: &Moment<'_>,
) -> Result<(), metadata::Error> {
    let replication_factor = layout
        .partitions
        .first()
        .map_or(0, |replicas| replicas.assigned.len());
    let topic = ProposedTopic::new(
        &attempt.name,
        layout.partitions.len(),
        replication_factor,
        to_values(&layout.settings),
    );
    moment
        .settings
        .check_topic(image, &topic)
        .map_err(metadata::Error::PolicyViolation)?;
    match moment.settings.is_reserved(image, &attempt.name) {
        true => Err(metadata::Error::TopicExists(attempt.name.clone())),
        false => Ok(()),
    }
}

fn to_values(settings: &BTreeMap<String, String>) -> ConfigValues {
    settings
        .iter()
        .map(|(key, value)| (Text::copy_from(key), Text::copy_from(value)))
        .collect()
}
