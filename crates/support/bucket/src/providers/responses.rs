//! The library takes credentials only in the form in which AWS and Google send them. Proxies and
//! other issuers leave out members that a login does not need.

use crate::login::json;
use transport::oauth::AccessToken;

/// The library panics if a token outlives its calendar.
const MAX_LIFETIME_SECONDS: i64 = 24 * 3600;

/// Returns the body of a successful response as AWS or Google would write it.
pub(super) fn in_usual_form(path: &str, body: &str, now_ms: i64) -> String {
    // The library puts tokens and names of roles into its next request as they are.
    let body = body.trim();
    if path.ends_with("/iam/security-credentials/") {
        return body.lines().next().unwrap_or_default().to_owned();
    }

    let mut response = json(body);
    if response["AccessKeyId"].is_string() {
        response["Code"] = "Success".into();
        response["Token"] = response["Token"].as_str().unwrap_or_default().into();
    } else if let Ok(token) = AccessToken::read(&response, "access_token", now_ms) {
        response["expires_in"] = ((token.expires_ms - now_ms) / 1000)
            .min(MAX_LIFETIME_SECONDS)
            .into();
    } else {
        return body.to_owned();
    }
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
            (
                r#"{"access_token":"t"}"#,
                r#"{"access_token":"t","expires_in":300}"#,
            ),
            (
                r#"{"access_token":"t","expires_in":"60"}"#,
                r#"{"access_token":"t","expires_in":60}"#,
            ),
            (
                r#"{"access_token":"t","expires_in":1e18}"#,
                r#"{"access_token":"t","expires_in":86400}"#,
            ),
        ] {
            assert_eq!(json(&in_usual_form("/", body, 5000)), json(expected));
        }
    }

    #[test]
    fn a_machine_takes_the_first_of_its_roles() {
        let path = "/latest/meta-data/iam/security-credentials/";
        assert_eq!(in_usual_form(path, "writer\nreader\n", 0), "writer");
    }
}
