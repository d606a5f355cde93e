//! The interface to the host.
use std::cell::RefCell;

#[link(wasm_import_module = "mainstem_v1")]
// SAFETY: the host checks the bounds of what it gets, and only reads it.
unsafe extern "C" {
    #[link_name = "result"]
    safe fn host_result(pointer: *const u8, length: usize);
    #[link_name = "fail"]
    safe fn host_fail(pointer: *const u8, length: usize);
    /// Makes the result NULL.
    pub safe fn null();
}

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

#[unsafe(no_mangle)]
extern "C" fn _initialize() {
    std::panic::set_hook(Box::new(|panic| fail(&panic.to_string())));
}

#[unsafe(no_mangle)]
extern "C" fn mainstem_buffer(length: usize) -> *mut u8 {
    BUFFER.with_borrow_mut(|buffer| {
        buffer.resize(length, 0);
        buffer.as_mut_ptr()
    })
}

/// Returns an argument of type BYTES.
pub fn bytes(pointer: usize, length: usize) -> Vec<u8> {
    BUFFER.with_borrow(|buffer| buffer[pointer - buffer.as_ptr().addr()..][..length].to_vec())
}

/// Returns an argument that is a STRING or JSON.
pub fn text(pointer: usize, length: usize) -> String {
    String::from_utf8(bytes(pointer, length)).expect("the argument is declared as text")
}

/// Sets a result that is a STRING, BYTES or JSON.
pub fn result(value: impl AsRef<[u8]>) {
    host_result(value.as_ref().as_ptr(), value.as_ref().len());
}

/// Reports an error of this row.
pub fn fail(message: &str) {
    host_fail(message.as_ptr(), message.len());
}
