//! The library takes credentials only in the form in which AWS sends them. Proxies and
//! other issuers leave out members that a login does not need.

use crate::login::json;

/// Returns the body of a successful response as AWS would write it.
pub(super) fn in_usual_form(path: &str, body: &str) -> String {
    // The library puts tokens and names of roles into its next request as they are.
    let body = body.trim();
    if path.ends_with("/iam/security-credentials/") {
        return body.lines().next().unwrap_or_default().to_owned();
    }

    let mut response = json(body);
    if !response["AccessKeyId"].is_string() {
        return body.to_owned();
    }

    response["Code"] = "Success".into();
    response["Token"] = response["Token"].as_str().unwrap_or_default().into();
    response.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_get_the_members_that_the_library_demands() {
        for (body, expected) in [
            (
                r#"{"AccessKeyId":"a"}"#,
                r#"{"AccessKeyId":"a","Code":"Success","Token":""}"#,
            ),
            (
                r#"{"AccessKeyId":"a","Token":"t"}"#,
                r#"{"AccessKeyId":"a","Code":"Success","Token":"t"}"#,
            ),
            (r#"{"Code":"Expired"}"#, r#"{"Code":"Expired"}"#),
        ] {
            assert_eq!(json(&in_usual_form("/", body)), json(expected));
        }
    }

    #[test]
    fn a_machine_takes_the_first_of_its_roles() {
        let path = "/latest/meta-data/iam/security-credentials/";
        assert_eq!(in_usual_form(path, "writer\nreader\n"), "writer");
    }
}
