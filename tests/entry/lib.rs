//! Lets a plain `cargo test` run the unit tests, the tests on the memory backend and the compile errors.
//!
//! Cargo unifies the features of all default members, even for `cargo run --example quickstart`. With the tests as
//! default members, that example would build TLS, HTTP and sqlx. This package has no
//! dependencies. Its test program runs cargo again, and passes its arguments on.

#[cfg(test)]
fn main() -> std::io::Result<std::process::ExitCode> {
    use std::{
        env,
        process::{Command, ExitCode},
    };

    if cfg!(feature = "selected") {
        return Ok(ExitCode::SUCCESS);
    }
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["test", "--workspace", "--no-fail-fast", "--lib", "--test", "memory", "--test", "compile"]);
    for package in
        ["bench", "broker-tests", "examples", "library-tests", "outside-tests", "service", "test-entry"]
    {
        cargo.arg(format!("--exclude=queuey-{package}"));
    }
    // Incremental artifacts and line tables slow a first build down.
    for (name, value) in [("CARGO_INCREMENTAL", "0"), ("CARGO_PROFILE_DEV_DEBUG", "none")] {
        cargo.env(name, env::var_os(name).unwrap_or(value.into()));
    }
    // The compiler is faster if its allocator, jemalloc, asks for transparent huge pages.
    if cfg!(target_os = "linux") && env::var_os("MALLOC_CONF").is_none() {
        cargo.env("MALLOC_CONF", "thp:always");
    }
    // The target folder and the profile may come from options of the outer command:
    // `TARGET/PROFILE/build/PACKAGE/HASH/out/PROGRAM`.
    let program = env::current_exe()?;
    cargo.arg("--target-dir").args(program.ancestors().nth(6));
    if let Some(profile) = program.iter().nth_back(5).filter(|folder| *folder != "debug") {
        cargo.arg("--profile").arg(profile);
    }
    cargo.arg("--").args(env::args_os().skip(1));
    // These tests build crates of their own, or keep the processors busy for long. `scripts/test extra` runs them.
    cargo.args(["--skip", "extra::"]);
    // Cargo sets these variables for a test. Build scripts that watch them would run again.
    let is_of_test = |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for variable in env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(is_of_test) {
        cargo.env_remove(variable);
    }
    let status = cargo.status()?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
