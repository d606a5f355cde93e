//! Owns the handles and buffers of the GSS-API, and turns its status codes into errors.
//!
//! Every call is safe for the same reasons, which the comments call the rules of this module: each
//! handle is null or comes from the library and has one owner, each input outlives the call, and
//! null is passed only where RFC 2744 marks a parameter as optional.
mod library;

use library::{Array, Buffer, Functions, Handle, Oid, Store};
use std::{
    ffi::{CStr, CString, c_int},
    fmt,
    ptr::{null, null_mut},
};

const KERBEROS: Oid = oid(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
/// The forms of names: `NAME[/HOST][@REALM]`, and `SERVICE@HOST`.
const PRINCIPAL_NAME: Oid = oid(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");
const SERVICE_NAME: Oid = oid(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04");

const USAGE_INITIATE: c_int = 1;
const USAGE_ACCEPT: c_int = 2;
const FLAG_MUTUAL: u32 = 2;
const FLAG_INTEGRITY: u32 = 32;
const FLAG_ANONYMOUS: u32 = 64;
const INDEFINITE: u32 = u32::MAX;

const COMPLETE: u32 = 0;
const CONTINUE_NEEDED: u32 = 1;
const FAILURE: u32 = 13 << 16;
const MAJOR_STATUS: c_int = 1;
const MINOR_STATUS: c_int = 2;
/// `KRB5_KDC_UNREACH`, `KRB5_REALM_CANT_RESOLVE` and `KRB5KDC_ERR_SVC_UNAVAILABLE`.
const OUTAGES: [i32; 3] = [-1_765_328_228, -1_765_328_164, -1_765_328_355];

/// Why a call of the Kerberos library has failed.
#[derive(Clone, Debug)]
pub struct Error {
    message: String,
    is_outage: bool,
}

impl Error {
    /// Whether no KDC has responded.
    pub fn is_outage(&self) -> bool {
        self.is_outage
    }
}

impl From<String> for Error {
    fn from(message: String) -> Self {
        Self {
            message,
            is_outage: false,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

/// Returns the realm of principals that name none.
pub fn default_realm() -> Result<String, Error> {
    let name = Name::import("any", &PRINCIPAL_NAME)?;
    let mut canonical = Name(null_mut());
    // SAFETY: The rules of this module.
    call(|gss, minor| unsafe {
        (gss.gss_canonicalize_name)(minor, name.0, &KERBEROS, &raw mut canonical.0)
    })?;

    let principal = canonical.to_text()?;
    let (_, realm) = principal.split_once('@').unwrap_or_default();
    Ok(realm.to_owned())
}

/// The tickets of a client, or the keys of a server.
#[derive(Debug)]
pub struct Credential(Handle);

impl Credential {
    /// Finds the ticket of a client in `cache`. With a `keytab`, the library asks the KDC for one if
    /// there is none, or if half of its lifetime has passed. `None` stands for the system's default.
    pub fn of_client(
        principal: Option<&str>,
        keytab: Option<&str>,
        cache: Option<&str>,
    ) -> Result<Self, Error> {
        let sources = [(c"client_keytab", keytab), (c"ccache", cache)];
        Self::acquire(principal, USAGE_INITIATE, &sources)
    }

    /// Finds the keys of a server. It does not ask the KDC.
    pub fn of_server(principal: &str, keytab: Option<&str>) -> Result<Self, Error> {
        Self::acquire(Some(principal), USAGE_ACCEPT, &[(c"keytab", keytab)])
    }

    fn acquire(
        principal: Option<&str>,
        usage: c_int,
        sources: &[(&CStr, Option<&str>)],
    ) -> Result<Self, Error> {
        let name = match principal {
            Some(principal) => Name::import(principal, &PRINCIPAL_NAME)?,
            None => Name(null_mut()),
        };

        let mut given = Vec::new();
        for (key, value) in sources {
            if let Some(value) = value {
                given.push((
                    key,
                    CString::new(*value).map_err(|error| error.to_string())?,
                ));
            }
        }
        let pairs: Vec<_> = given
            .iter()
            .map(|(key, value)| [key.as_ptr(), value.as_ptr()])
            .collect();
        let store = Store {
            length: pairs.len() as u32,
            elements: pairs.as_ptr(),
        };
        let store = if pairs.is_empty() {
            null()
        } else {
            &raw const store
        };

        let mechanisms = [KERBEROS];
        let mut credential = Self(null_mut());
        // SAFETY: The rules of this module.
        call(|gss, minor| unsafe {
            (gss.gss_acquire_cred_from)(
                minor,
                name.0,
                INDEFINITE,
                &array(&mechanisms),
                usage,
                store,
                &raw mut credential.0,
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(credential)
    }
}

impl Drop for Credential {
    fn drop(&mut self) {
        // SAFETY: The rules of this module.
        release(self.0, |gss, minor| unsafe {
            (gss.gss_release_cred)(minor, &raw mut self.0)
        });
    }
}

/// One side of an authentication.
#[derive(Debug)]
pub struct Context {
    handle: Handle,
    credential: Credential,
}

// SAFETY: The library ties no handle to a thread, and every use of these needs `&mut self`.
unsafe impl Send for Context {}
// SAFETY: A shared reference allows no call.
unsafe impl Sync for Context {}

/// What a token of the other side has led to.
#[derive(Debug)]
pub struct Step {
    /// The token to send. It can be empty.
    pub token: Vec<u8>,
    /// The name of the other side, once it has proved it.
    pub peer: Option<String>,
}

impl Context {
    /// Begins an authentication.
    pub fn new(credential: Credential) -> Self {
        Self {
            handle: null_mut(),
            credential,
        }
    }

    /// Takes a step as the client of `SERVICE@HOST`. The first `token` is empty.
    pub fn initiate(&mut self, service: &str, token: &[u8]) -> Result<Step, Error> {
        let target = Name::import(service, &SERVICE_NAME)?;
        let mut output = Output::new();
        // SAFETY: The rules of this module.
        let status = call(|gss, minor| unsafe {
            (gss.gss_init_sec_context)(
                minor,
                self.credential.0,
                &raw mut self.handle,
                target.0,
                &KERBEROS,
                FLAG_MUTUAL | FLAG_INTEGRITY,
                INDEFINITE,
                null_mut(),
                &array(token),
                null_mut(),
                &raw mut output.0,
                null_mut(),
                null_mut(),
            )
        })?;

        Ok(Step {
            token: output.to_vec(),
            peer: (status == COMPLETE).then(|| service.to_owned()),
        })
    }

    /// Takes a step as the server. Anonymous tickets are refused.
    pub fn accept(&mut self, token: &[u8]) -> Result<Step, Error> {
        let mut client = Name(null_mut());
        let mut output = Output::new();
        let mut flags = 0;
        // SAFETY: The rules of this module.
        let status = call(|gss, minor| unsafe {
            (gss.gss_accept_sec_context)(
                minor,
                &raw mut self.handle,
                self.credential.0,
                &array(token),
                null_mut(),
                &raw mut client.0,
                null_mut(),
                &raw mut output.0,
                &raw mut flags,
                null_mut(),
                null_mut(),
            )
        })?;
        if flags & FLAG_ANONYMOUS != 0 {
            return Err("the ticket is anonymous".to_owned().into());
        }

        Ok(Step {
            token: output.to_vec(),
            peer: (status == COMPLETE).then(|| client.to_text()).transpose()?,
        })
    }

    /// Returns a token with the message and its signature.
    pub fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let mut output = Output::new();
        // SAFETY: The rules of this module.
        call(|gss, minor| unsafe {
            (gss.gss_wrap)(
                minor,
                self.handle,
                0,
                0,
                &array(message),
                null_mut(),
                &raw mut output.0,
            )
        })?;
        Ok(output.to_vec())
    }

    /// Checks the signature of a token, and returns its message.
    pub fn verify(&mut self, token: &[u8]) -> Result<Vec<u8>, Error> {
        // The library rotates some tokens in place.
        let mut token = token.to_vec();
        let input = Buffer {
            length: token.len(),
            elements: token.as_mut_ptr(),
        };
        let mut output = Output::new();
        // SAFETY: The rules of this module.
        call(|gss, minor| unsafe {
            (gss.gss_unwrap)(
                minor,
                self.handle,
                &raw const input,
                &raw mut output.0,
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(output.to_vec())
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: The rules of this module.
        release(self.handle, |gss, minor| unsafe {
            (gss.gss_delete_sec_context)(minor, &raw mut self.handle, null_mut())
        });
    }
}

struct Name(Handle);

impl Name {
    fn import(text: &str, kind: &Oid) -> Result<Self, Error> {
        let mut name = Self(null_mut());
        // SAFETY: The rules of this module.
        call(|gss, minor| unsafe {
            (gss.gss_import_name)(minor, &array(text.as_bytes()), kind, &raw mut name.0)
        })?;
        Ok(name)
    }

    fn to_text(&self) -> Result<String, Error> {
        let mut text = Output::new();
        // SAFETY: The rules of this module.
        call(|gss, minor| unsafe {
            (gss.gss_display_name)(minor, self.0, &raw mut text.0, null_mut())
        })?;
        String::from_utf8(text.to_vec()).map_err(|_| "the principal is not UTF-8".to_owned().into())
    }
}

impl Drop for Name {
    fn drop(&mut self) {
        // SAFETY: The rules of this module.
        release(self.0, |gss, minor| unsafe {
            (gss.gss_release_name)(minor, &raw mut self.0)
        });
    }
}

/// A buffer that the library allocates.
struct Output(Buffer);

impl Output {
    fn new() -> Self {
        Self(Buffer {
            length: 0,
            elements: null(),
        })
    }

    fn to_vec(&self) -> Vec<u8> {
        if self.0.elements.is_null() {
            return Vec::new();
        }
        // SAFETY: The library has written this many bytes, and they are not released yet.
        unsafe { std::slice::from_raw_parts(self.0.elements, self.0.length) }.to_vec()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: The rules of this module.
        release(self.0.elements.cast_mut().cast(), |gss, minor| unsafe {
            (gss.gss_release_buffer)(minor, &raw mut self.0)
        });
    }
}

const fn oid(bytes: &'static [u8]) -> Oid {
    Oid {
        length: bytes.len() as u32,
        elements: bytes.as_ptr(),
    }
}

fn array<T>(elements: &[T]) -> Array<T> {
    Array {
        length: elements.len(),
        elements: elements.as_ptr(),
    }
}

/// Returns [`COMPLETE`] or [`CONTINUE_NEEDED`].
fn call(function: impl FnOnce(&Functions, *mut u32) -> u32) -> Result<u32, Error> {
    let gss = library::functions()?;
    let mut minor = 0;
    let major = function(gss, &raw mut minor);

    let message = match (major, minor) {
        (COMPLETE | CONTINUE_NEEDED, _) => return Ok(major),
        // The codes of Kerberos are negative, and say more than those of the GSS-API.
        (FAILURE, 1..) | (_, 0x8000_0000..) => describe(gss, minor, MINOR_STATUS),
        _ => describe(gss, major, MAJOR_STATUS),
    };
    Err(Error {
        message,
        is_outage: OUTAGES.contains(&minor.cast_signed()),
    })
}

fn release(handle: Handle, function: impl FnOnce(&Functions, *mut u32) -> u32) {
    if !handle.is_null()
        && let Ok(gss) = library::functions()
    {
        function(gss, &mut 0);
    }
}

fn describe(gss: &Functions, status: u32, kind: c_int) -> String {
    let mut text = Output::new();
    // SAFETY: The rules of this module.
    unsafe { (gss.gss_display_status)(&mut 0, status, kind, null(), &mut 0, &raw mut text.0) };
    String::from_utf8_lossy(&text.to_vec()).into_owned()
}
