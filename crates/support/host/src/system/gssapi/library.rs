//! Loads MIT's library, and declares its C interface (RFC 2744).
use libloading::Library;
use std::{
    ffi::{c_char, c_int, c_void},
    sync::LazyLock,
};

/// The library of macOS itself lacks `gss_acquire_cred_from`.
const FILES: &[&str] = if cfg!(target_os = "macos") {
    &[
        "/opt/homebrew/opt/krb5/lib/libgssapi_krb5.dylib",
        "/usr/local/opt/krb5/lib/libgssapi_krb5.dylib",
    ]
} else if cfg!(windows) {
    &["gssapi64.dll"]
} else {
    &["libgssapi_krb5.so.2"]
};

const ADVICE: &str = if cfg!(all(target_os = "linux", target_feature = "crt-static")) {
    "this program is linked statically and cannot load libraries, so build it from source"
} else if cfg!(target_os = "macos") {
    "run `brew install krb5`"
} else if cfg!(windows) {
    "install MIT Kerberos for Windows"
} else {
    "install the package `libgssapi-krb5-2` or `krb5-libs`"
};

/// A name, a credential or a security context.
pub(super) type Handle = *mut c_void;

/// `gss_buffer_desc` of bytes, and `gss_OID_set_desc` of identifiers.
#[repr(C)]
pub(super) struct Array<T> {
    pub length: usize,
    pub elements: *const T,
}

/// `gss_key_value_set_desc`
#[repr(C)]
pub(super) struct Store {
    pub length: u32,
    pub elements: *const [*const c_char; 2],
}

pub(super) type Buffer = Array<u8>;

/// `gss_OID_desc`, which MIT's header packs on Intel Macs.
#[repr(C)]
#[cfg_attr(all(target_os = "macos", target_arch = "x86_64"), repr(packed(2)))]
pub(super) struct Oid {
    pub length: u32,
    pub elements: *const u8,
}

/// Each function takes a pointer for its minor status first, and returns its major status.
macro_rules! functions {
    ($($name:ident($($parameter:ident: $kind:ty),*);)*) => {
        pub(super) struct Functions {
            $(pub $name: unsafe extern "system" fn(minor: *mut u32, $($parameter: $kind),*) -> u32,)*
            _library: Library,
        }

        fn load(file: &str) -> Result<Functions, libloading::Error> {
            // SAFETY: The library may be loaded by any thread. The signatures are those of its
            // headers, and it is kept beside the pointers.
            unsafe {
                let library = Library::new(file)?;
                Ok(Functions { $($name: *library.get(stringify!($name))?,)* _library: library })
            }
        }
    };
}

functions! {
    gss_import_name(text: *const Buffer, kind: *const Oid, name: *mut Handle);
    gss_canonicalize_name(name: Handle, mechanism: *const Oid, canonical: *mut Handle);
    gss_display_name(name: Handle, text: *mut Buffer, kind: *mut *const Oid);
    gss_release_name(name: *mut Handle);
    gss_acquire_cred_from(
        name: Handle, seconds: u32, mechanisms: *const Array<Oid>, usage: c_int,
        store: *const Store, credential: *mut Handle, actual_mechanisms: *mut Handle,
        actual_seconds: *mut u32
    );
    gss_release_cred(credential: *mut Handle);
    gss_init_sec_context(
        credential: Handle, context: *mut Handle, target: Handle, mechanism: *const Oid,
        flags: u32, seconds: u32, bindings: Handle, input: *const Buffer,
        actual_mechanism: *mut *const Oid, output: *mut Buffer, actual_flags: *mut u32,
        actual_seconds: *mut u32
    );
    gss_accept_sec_context(
        context: *mut Handle, credential: Handle, input: *const Buffer, bindings: Handle,
        client: *mut Handle, mechanism: *mut *const Oid, output: *mut Buffer, flags: *mut u32,
        seconds: *mut u32, delegated: *mut Handle
    );
    gss_delete_sec_context(context: *mut Handle, output: *mut Buffer);
    gss_wrap(
        context: Handle, encrypts: c_int, quality: u32, input: *const Buffer,
        is_encrypted: *mut c_int, output: *mut Buffer
    );
    gss_unwrap(
        context: Handle, input: *const Buffer, output: *mut Buffer, is_encrypted: *mut c_int,
        quality: *mut u32
    );
    gss_display_status(
        status: u32, kind: c_int, mechanism: *const Oid, position: *mut u32, text: *mut Buffer
    );
    gss_release_buffer(buffer: *mut Buffer);
}

/// Returns the functions, or why they cannot be loaded and what to do.
pub(super) fn functions() -> Result<&'static Functions, String> {
    static LOADED: LazyLock<Option<Functions>> =
        LazyLock::new(|| FILES.iter().find_map(|file| load(file).ok()));

    LOADED
        .as_ref()
        .ok_or_else(|| format!("Kerberos needs the library {}; {ADVICE}", FILES[0]))
}
