//! Finds the region and the endpoints that AWS's own tools would use on this machine.

use super::profiles::{Profiles, selected_profile};
use crate::Environment;

/// Returns the region of the variables, or else that of the profile.
pub fn configured_region(variable: Environment<'_>) -> Option<String> {
    variable("AWS_REGION")
        .or_else(|| variable("AWS_DEFAULT_REGION"))
        .or_else(|| Profiles::read(variable).get(&selected_profile(variable), "region"))
}

/// Returns the URL that the variables or the profile name for a service, such as `s3`.
pub fn configured_endpoint(service: &str, variable: Environment<'_>) -> Option<String> {
    let profiles = Profiles::read(variable);
    let profile = selected_profile(variable);

    let is_ignored = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")
        .or_else(|| profiles.get(&profile, "ignore_configured_endpoint_urls"))
        .is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if is_ignored {
        return None;
    }

    let in_services_section = || {
        let section = format!("services {}", profiles.get(&profile, "services")?);
        profiles.get(&section, &format!("{service}.endpoint_url"))
    };
    variable(&format!("AWS_ENDPOINT_URL_{}", service.to_uppercase()))
        .or_else(|| variable("AWS_ENDPOINT_URL"))
        .or_else(in_services_section)
        .or_else(|| profiles.get(&profile, "endpoint_url"))
}
