//! Pure: keeps the placeholder of change data capture from replacing a stored value.

use connect_api::{Error, Result, placeholder::is_placeholder};
use connector_support::service::json::Member;

/// Leaves out the fields that an update did not change.
pub(crate) fn leave_out(mut members: Vec<Member<'_>>) -> Vec<Member<'_>> {
    members.retain(|(_, value)| !is_placeholder(*value));
    members
}

/// Refuses a record that replaces all fields, and lacks the value of one. `remedy` is the setting
/// with which the sink keeps other fields.
pub(crate) fn refuse(members: &[Member<'_>], remedy: &str) -> Result<()> {
    match members.iter().find(|(_, value)| is_placeholder(*value)) {
        Some((name, _)) => Err(Error::new(format!(
            "the field `{name}` has the placeholder for an unchanged value, which would replace \
             that value; set {remedy}"
        ))),
        None => Ok(()),
    }
}
