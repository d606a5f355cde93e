//! AlterConfigs (key 33, v0-v2): sets all of a resource's settings at once; what is not named is
//! removed.
//!
//! Deprecated since Kafka 2.3 in favour of [`super::incremental_alter_configs`]. Versions: v2
//! flexible. Errors, for each resource: those of the incremental form.
use super::*;
use crate::api::config_changes;
use base::CollectOrdered;
use protocol::{
    AlterConfigsRequest, AlterConfigsResponse,
    alter_configs::{request::AlterConfigsResource, response::AlterConfigsResourceResponse},
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::AlterConfigs,
    versions: 0..=2,
    authorization: Authorization::ByRequest(&[
        permission!(AlterConfigs on Topic),
        permission!(AlterConfigs on Group),
        permission!(AlterConfigs on Cluster),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let AlterConfigsRequest {
        resources,
        validate_only,
    } = request;
    let answer_here = |resource: &AlterConfigsResource| {
        let resource_type = resource.resource_type;
        let resource_name = resource.resource_name.clone();
        let replace = |own: &mut config::Properties| {
            let values = resource
                .configs
                .iter()
                .filter_map(|new| Some((&new.name, new.value.as_ref()?)));
            *own = values
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect_map();
        };

        let failed =
            config_changes::check_broker(context.node(), resource_type, &resource_name, &replace)
                .err()?;
        Some(AlterConfigsResourceResponse {
            error_code: failed.code.0,
            error_message: Some(Text::from(failed.message)),
            resource_type,
            resource_name,
        })
    };

    let ask = async |resources| {
        context
            .send_to_controller(AlterConfigsRequest {
                resources,
                validate_only,
            })
            .await
            .responses
    };

    let responses = config_changes::answer_each(resources, answer_here, ask).await;
    AlterConfigsResponse {
        responses,
        ..Default::default()
    }
}
