//! UnregisterController.
use super::{Decide, Moment};
use crate::{Error, MetadataImage, controller::Decision, feature};
use base::NodeId;
use protocol::{
    ErrorCode, UnregisterControllerRequest, UnregisterControllerResponse,
    metadata_records::UnregisterControllerRecord,
};
use wire::Text;

impl Decide for UnregisterControllerRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<UnregisterControllerResponse>, Error> {
        let id = NodeId(self.controller_id);
        if moment
            .settings
            .quorum()
            .is_some_and(|quorum| quorum.leader == id)
        {
            return Err(Error::InvalidRequest(format!(
                "controller {id} leads the quorum; remove it from the voters and stop it first"
            )));
        }

        let level = image.feature_level(feature::METADATA_VERSION);
        if level < feature::CONTROLLER_UNREGISTRATION_LEVEL {
            return Err(Error::UnsupportedVersion(format!(
                "metadata.version is {level}, and controllers can be unregistered from {} on; \
                 raise it first (kafka-features upgrade --release-version 4.4)",
                feature::CONTROLLER_UNREGISTRATION_LEVEL
            )));
        }

        if image.controllers().all(|controller| controller.id != id) {
            let message = format!("controller {id} is not registered");
            return Ok(Decision::reply(self.refuse(
                moment.version,
                ErrorCode::CONTROLLER_ID_NOT_REGISTERED,
                &message,
            )));
        }

        let records = vec![
            UnregisterControllerRecord {
                controller_id: id.0,
            }
            .into(),
        ];
        Ok(Decision {
            records,
            reply: UnregisterControllerResponse {
                error_message: None,
                ..Default::default()
            },
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> UnregisterControllerResponse {
        let error_message = Some(Text::copy_from(message));
        UnregisterControllerResponse {
            error_code: code.0,
            error_message,
            ..Default::default()
        }
    }
}
