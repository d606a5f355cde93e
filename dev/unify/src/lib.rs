//! Has no code. Its manifest asks for the features that dependencies have in the whole workspace.
//!
//! Every crate has it as a development dependency, so `cargo test -p NAME` finds the dependencies
//! compiled that `cargo test --workspace` has compiled. `cargo xtask unify` writes the manifest.
