//! What brokers and controllers say about themselves: BrokerRegistration, BrokerHeartbeat,
//! ControllerRegistration and AllocateProducerIds. And UnregisterBroker, for those that say nothing
//! any more.
use super::{Decide, Moment};
use crate::{
    BrokerRegistration, ControllerRegistration, DirectoryId, Endpoint, Error, MetadataImage,
    VersionRange,
    controller::{
        Decision, Heartbeat, RegisterBroker, allocate_producer_ids,
        directories::cordon_directories, fail_directories, register_broker_with_logs,
        register_controller, unregister_broker,
    },
};
use base::{BrokerEpoch, CollectOrdered, NodeId, Offset};
use protocol::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse,
    ControllerRegistrationRequest, ControllerRegistrationResponse, ErrorCode,
    UnregisterBrokerRequest, UnregisterBrokerResponse, broker_registration,
    controller_registration,
};
use std::sync::Arc;
use wire::Text;

impl Decide for BrokerRegistrationRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<BrokerRegistrationResponse>, Error> {
        let endpoint = |listener: &broker_registration::request::Listener| Endpoint {
            listener: listener.name.clone(),
            host: listener.host.clone(),
            port: listener.port,
            security_protocol: listener.security_protocol,
        };
        let feature = |feature: &broker_registration::request::Feature| {
            let range = VersionRange {
                min: feature.min_supported_version,
                max: feature.max_supported_version,
            };
            (feature.name.clone(), range)
        };

        let registration = RegisterBroker {
            id: NodeId(self.broker_id),
            cluster_id: self.cluster_id.clone(),
            incarnation_id: self.incarnation_id,
            endpoints: self.listeners.iter().map(endpoint).collect(),
            features: self.features.iter().map(feature).collect_map(),
            rack: self.rack.clone(),
            directories: self.log_dirs.iter().copied().map(DirectoryId).collect(),
            previous_epoch: BrokerEpoch(self.previous_broker_epoch),
        };

        let id = registration.id;
        let now = moment.now;
        let is_alive = |broker: &Arc<BrokerRegistration>| {
            moment.sessions.is_valid(id, broker.epoch, now) && !is_restart_of(broker, &registration)
        };
        let session_is_valid = image.broker(id).is_some_and(is_alive);
        let flushed = moment.sessions.flushed_logs(image, id, self.incarnation_id);
        let decision = register_broker_with_logs(
            image,
            moment.settings.cluster_id(),
            &registration,
            session_is_valid,
            &flushed,
        )?;
        moment.sessions.renew(id, decision.reply.epoch, now);

        let reply = BrokerRegistrationResponse {
            broker_epoch: decision.reply.epoch.0,
            ..Default::default()
        };
        Ok(Decision {
            records: decision.records,
            reply,
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> BrokerRegistrationResponse {
        BrokerRegistrationResponse {
            error_code: code.0,
            ..Default::default()
        }
    }
}

/// Whether the request proves that the registered process has ended. A broker learns its previous
/// epoch from log directories that it has locked, and only after an orderly stop or a kill. A copy
/// of a running broker's directories does not tell it.
fn is_restart_of(registered: &BrokerRegistration, request: &RegisterBroker) -> bool {
    request.previous_epoch == registered.epoch
        && request
            .directories
            .iter()
            .any(|directory| registered.directories.contains(directory))
}

impl Decide for BrokerHeartbeatRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<BrokerHeartbeatResponse>, Error> {
        let beat = Heartbeat {
            broker: NodeId(self.broker_id),
            epoch: BrokerEpoch(self.broker_epoch),
            metadata_offset: Offset(self.current_metadata_offset),
            want_fence: self.want_fence,
            want_shutdown: self.want_shut_down,
        };

        let Decision { mut records, reply } =
            moment.sessions.heartbeat(image, &beat, moment.now)?;
        if !self.offline_log_dirs.is_empty() {
            let offline: Vec<_> = self
                .offline_log_dirs
                .iter()
                .copied()
                .map(DirectoryId)
                .collect();
            let mut after = image.clone();
            after.apply_all(&records)?;
            records.extend(fail_directories(&after, beat.broker, beat.epoch, &offline)?.records);
        }

        if let Some(cordoned) = &self.cordoned_log_dirs {
            records.extend(cordon_directories(image, beat.broker, cordoned));
        }

        let reply = BrokerHeartbeatResponse {
            is_caught_up: reply.is_caught_up,
            is_fenced: reply.is_fenced,
            should_shut_down: reply.should_shut_down,
            ..Default::default()
        };
        Ok(Decision { records, reply })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> BrokerHeartbeatResponse {
        BrokerHeartbeatResponse {
            error_code: code.0,
            ..Default::default()
        }
    }
}

impl Decide for UnregisterBrokerRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<UnregisterBrokerResponse>, Error> {
        let id = NodeId(self.broker_id);
        let Decision { records, reply: () } = unregister_broker(image, id)?;
        moment.sessions.forget(id);
        let reply = UnregisterBrokerResponse {
            error_message: None,
            ..Default::default()
        };
        Ok(Decision { records, reply })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> UnregisterBrokerResponse {
        let error_message = Some(Text::copy_from(message));
        UnregisterBrokerResponse {
            error_code: code.0,
            error_message,
            ..Default::default()
        }
    }
}

impl Decide for ControllerRegistrationRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<ControllerRegistrationResponse>, Error> {
        let endpoint = |listener: &controller_registration::request::Listener| Endpoint {
            listener: listener.name.clone(),
            host: listener.host.clone(),
            port: listener.port,
            security_protocol: listener.security_protocol,
        };
        let feature = |feature: &controller_registration::request::Feature| {
            let range = VersionRange {
                min: feature.min_supported_version,
                max: feature.max_supported_version,
            };
            (feature.name.clone(), range)
        };

        let registration = ControllerRegistration {
            id: NodeId(self.controller_id),
            incarnation_id: self.incarnation_id,
            endpoints: self.listeners.iter().map(endpoint).collect(),
            features: self.features.iter().map(feature).collect_map(),
        };
        let Decision { records, reply: () } = register_controller(image, &registration);
        let reply = ControllerRegistrationResponse {
            error_message: None,
            ..Default::default()
        };
        Ok(Decision { records, reply })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> ControllerRegistrationResponse {
        let error_message = Some(Text::copy_from(message));
        ControllerRegistrationResponse {
            error_code: code.0,
            error_message,
            ..Default::default()
        }
    }
}

impl Decide for AllocateProducerIdsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<AllocateProducerIdsResponse>, Error> {
        let broker = NodeId(self.broker_id);
        let epoch = BrokerEpoch(self.broker_epoch);
        let Decision {
            records,
            reply: block,
        } = allocate_producer_ids(image, broker, epoch)?;
        let reply = AllocateProducerIdsResponse {
            producer_id_start: block.first.0,
            producer_id_len: block.count,
            ..Default::default()
        };
        Ok(Decision { records, reply })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> AllocateProducerIdsResponse {
        AllocateProducerIdsResponse {
            error_code: code.0,
            ..Default::default()
        }
    }
}
