//! What must hold for any bytes in the place of a certificate or a key store. The fuzzer calls it.
use super::{
    Algorithms, Certificate, CertificateFields, ClientAuth, Kind, Pem, Roots, StoreOptions,
    store::{Decryptor, Store},
    trust::ClientVerifier,
};
use rustls::{
    pki_types::{CertificateDer, UnixTime, pem::PemObject as _},
    server::danger::ClientCertVerifier as _,
};

/// Enough for the stores that `keytool` writes.
const MAX_ITERATIONS: u32 = 200_000;

/// Returns the certificates of a PEM text in DER.
pub fn certificates(pem: &str) -> Vec<Vec<u8>> {
    let all = CertificateDer::pem_slice_iter(pem.as_bytes()).flatten();
    all.map(|der| der.to_vec()).collect()
}

/// Panics if a server that trusts the certificates of `pem` accepts one that is not among them. A
/// fuzzer has no key, so that one would be forged.
pub fn certificate(data: &[u8], pem: &str) {
    let described = Certificate::parse(data);
    let algorithms = Algorithms::default();
    let trusted = Roots::Pem(Pem::Text(pem.to_owned()))
        .read(&StoreOptions::default(), &algorithms)
        .expect("the text has certificates");
    let genuine = trusted.certificates.clone();
    let verifier = ClientVerifier::new(trusted, ClientAuth::Required, &algorithms.provider);

    // The bytes also serve as their own issuer.
    let chain = [CertificateDer::from(data)];
    if verifier
        .verify_client_cert(&chain[0], &chain, UnixTime::now())
        .is_ok()
    {
        let key = |der: &[u8]| CertificateFields::parse(der).map(|it| it.public_key_info.to_vec());
        let is_genuine = genuine
            .iter()
            .any(|der| Certificate::parse(der) == described && key(der) == key(data));
        assert!(is_genuine, "a forged certificate is accepted");
    }
}

/// Reads the bytes as a store and as an encrypted key. Without a password, a store has no checksum
/// that would keep changed bytes from the parsers.
pub fn key_store(data: &[u8], password: &str) {
    let decryptor = |password| Decryptor::new(password).within(MAX_ITERATIONS);
    let _ = decryptor(Some(password)).key(data);

    let Some(kind) = Kind::of(data) else {
        return;
    };
    for of_store in [None, Some(password)] {
        if let Ok(store) = Store::parse(kind, data, &mut decryptor(of_store)) {
            let _ = store.key(&mut decryptor(Some(password)));
        }
    }
}
