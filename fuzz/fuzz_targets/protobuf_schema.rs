#![cfg_attr(fuzzing, no_main)]

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|data: &[u8]| mainstem_fuzz::protobuf_schema(data));

#[cfg(not(fuzzing))]
fn main() {}
