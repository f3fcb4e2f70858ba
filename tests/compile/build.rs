//! Gives all of trybuild's builds the same flags.
//!
//! trybuild checks the dependencies without `--diagnostic-width`, and then the cases with it, which checks the
//! dependencies again. Cargo passes this variable to the tests, and prefers it to the flags of trybuild.

fn main() {
    let flags = ["--cfg", "trybuild", "--verbose", "-A", "dead_code", "--diagnostic-width=140"];
    println!("cargo::rustc-env=CARGO_ENCODED_RUSTFLAGS={}", flags.join("\x1f"));
    println!("cargo::rerun-if-changed=build.rs");
}
