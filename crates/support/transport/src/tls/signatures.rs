//! The signatures that Java verifies and rustls does not: ECDSA with SHA-512 or on P-521, and those
//! of keys for RSA-PSS only.
use p521::ecdsa::{Error, signature::hazmat::PrehashVerifier};
use ring::{digest, signature};
use rustls::{
    SignatureScheme,
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id},
};
use std::sync::LazyLock;

/// `id-RSASSA-PSS` without parameters (RFC 4055).
const PSS_KEY: AlgorithmIdentifier =
    AlgorithmIdentifier::from_slice(b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a");

/// These and those of rustls.
pub(super) static EXTENDED: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let standard = crate::tls::crypto_provider().signature_verification_algorithms;
    let mut all = standard.all.to_vec();
    let mut mapping = standard.mapping.to_vec();
    let mut add = |key, signature, method| {
        let algorithm: &'static dyn SignatureVerificationAlgorithm =
            Box::leak(Box::new(Algorithm {
                key,
                signature,
                method,
            }));
        all.push(algorithm);
        algorithm
    };

    // In TLS 1.2 a scheme names only the hash, and any curve fits. TLS 1.3 takes only the first
    // algorithm of a scheme.
    for (scheme, algorithms) in &mut mapping {
        let (id, hash) = match scheme {
            SignatureScheme::ECDSA_NISTP256_SHA256 => (alg_id::ECDSA_SHA256, &digest::SHA256),
            SignatureScheme::ECDSA_NISTP384_SHA384 => (alg_id::ECDSA_SHA384, &digest::SHA384),
            _ => continue,
        };
        let mut extended = algorithms.to_vec();
        extended.push(add(
            alg_id::ECDSA_P521,
            id,
            Method::Ecdsa(Curve::P521, hash),
        ));
        *algorithms = extended.leak();
    }

    let curves = [
        (alg_id::ECDSA_P521, Curve::P521),
        (alg_id::ECDSA_P384, Curve::P384),
        (alg_id::ECDSA_P256, Curve::P256),
    ];
    let with_sha512 = curves.map(|(key, curve)| {
        add(
            key,
            alg_id::ECDSA_SHA512,
            Method::Ecdsa(curve, &digest::SHA512),
        )
    });
    mapping.push((
        SignatureScheme::ECDSA_NISTP521_SHA512,
        Vec::from(with_sha512).leak(),
    ));

    // The schemes `rsa_pss_pss_*` of RFC 8446.
    for (scheme, id, parameters) in [
        (
            0x0809_u16,
            alg_id::RSA_PSS_SHA256,
            &signature::RSA_PSS_2048_8192_SHA256,
        ),
        (
            0x080a,
            alg_id::RSA_PSS_SHA384,
            &signature::RSA_PSS_2048_8192_SHA384,
        ),
        (
            0x080b,
            alg_id::RSA_PSS_SHA512,
            &signature::RSA_PSS_2048_8192_SHA512,
        ),
    ] {
        mapping.push((
            scheme.into(),
            Vec::from([PSS_KEY, id].map(|key| add(key, id, Method::Rsa(parameters)))).leak(),
        ));
    }

    WebPkiSupportedAlgorithms {
        all: all.leak(),
        mapping: mapping.leak(),
    }
});

#[derive(Debug)]
struct Algorithm {
    key: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    method: Method,
}

#[derive(Debug)]
enum Method {
    Ecdsa(Curve, &'static digest::Algorithm),
    Rsa(&'static signature::RsaParameters),
}

#[derive(Clone, Copy, Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

impl Curve {
    fn verify(self, key: &[u8], digest: &[u8], signed: &[u8]) -> Result<(), Error> {
        match self {
            Self::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(digest, &p256::ecdsa::Signature::from_der(signed)?),
            Self::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(digest, &p384::ecdsa::Signature::from_der(signed)?),
            Self::P521 => p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(digest, &p521::ecdsa::Signature::from_der(signed)?),
        }
    }
}

impl SignatureVerificationAlgorithm for Algorithm {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signed: &[u8],
    ) -> Result<(), InvalidSignature> {
        let is_valid = match self.method {
            Method::Ecdsa(curve, hash) => curve
                .verify(key, digest::digest(hash, message).as_ref(), signed)
                .is_ok(),
            Method::Rsa(parameters) => signature::UnparsedPublicKey::new(parameters, key)
                .verify(message, signed)
                .is_ok(),
        };
        is_valid.then_some(()).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.key
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}
