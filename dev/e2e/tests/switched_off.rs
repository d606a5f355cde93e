//! Requests for features that are switched off get Kafka's empty response or a final error, in
//! every version.
use protocol::*;
use testkit::{TestBroker, Wire};

/// Sends a request in each advertised version. `codes` returns the error codes of the response.
#[track_caller]
fn check<R: Request>(
    wire: &mut Wire,
    request: &R,
    codes: impl Fn(R::Response) -> Vec<i16>,
    expected: &[ErrorCode],
) {
    let served = wire.ask(0, &ApiVersionsRequest::default()).api_keys;
    let api = served
        .iter()
        .find(|api| api.api_key == R::KEY as i16)
        .unwrap();
    for version in api.min_version..=api.max_version {
        let found: Vec<_> = codes(wire.ask(version, request))
            .into_iter()
            .map(ErrorCode)
            .collect();
        assert_eq!(found, expected, "{:?} v{version}", R::KEY);
    }
}

/// For requests whose response has one error code.
macro_rules! whole {
    ($wire:ident, $code:ident: $($request:ident),+) => {
        $(check($wire, &$request::default(), |response| vec![response.error_code], &[ErrorCode::$code]);)+
    };
}

/// For requests with a list, whose response has an error code for each of its two items.
macro_rules! each {
    ($wire:ident, $code:ident: $($request:ident . $list:ident => $results:ident),+) => {$(
        let request = $request { $list: vec![Default::default(); 2], ..Default::default() };
        check($wire, &request, |response| response.$results.iter().map(|result| result.error_code).collect(), &[ErrorCode::$code; 2]);
    )+};
}

#[test]
#[allow(clippy::needless_update, reason = "some requests have only their list")]
fn security_is_off() {
    let broker = TestBroker::start();
    let wire = &mut broker.connect();
    whole!(wire, SECURITY_DISABLED: DescribeAclsRequest);
    each!(wire, SECURITY_DISABLED: CreateAclsRequest.creations => results, DeleteAclsRequest.filters => filter_results);
    whole!(wire, ILLEGAL_SASL_STATE: SaslHandshakeRequest, SaslAuthenticateRequest);
    whole!(wire, DELEGATION_TOKEN_REQUEST_NOT_ALLOWED: RenewDelegationTokenRequest, ExpireDelegationTokenRequest, DescribeDelegationTokenRequest);
    whole!(wire, DELEGATION_TOKEN_REQUEST_NOT_ALLOWED: CreateDelegationTokenRequest);
    each!(wire, INVALID_REQUEST: AlterClientQuotasRequest.entries => entries);

    let alter = AlterUserScramCredentialsRequest {
        deletions: vec![Default::default()],
        upsertions: vec![Default::default()],
    };
    check(
        wire,
        &alter,
        |response| {
            response
                .results
                .iter()
                .map(|user| user.error_code)
                .collect()
        },
        &[ErrorCode::UNACCEPTABLE_CREDENTIAL],
    );
    for (count, expected) in [
        (0, &[][..]),
        (1, &[ErrorCode::RESOURCE_NOT_FOUND]),
        (2, &[ErrorCode::DUPLICATE_RESOURCE]),
    ] {
        let describe = DescribeUserScramCredentialsRequest {
            users: Some(vec![Default::default(); count]),
        };
        check(
            wire,
            &describe,
            |response| {
                response
                    .results
                    .iter()
                    .map(|user| user.error_code)
                    .collect()
            },
            expected,
        );
    }
}
