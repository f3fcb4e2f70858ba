//! Lets a plain `cargo test` run every test that needs no server.
//!
//! Cargo unifies the features of all default members, even for `cargo run --example quickstart`. With the tests as
//! default members, that example would build TLS, HTTP and sqlx, and need a newer Rust. This package has no
//! dependencies. Its test program runs `cargo test --workspace`, and passes its arguments on.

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
    cargo.args(["test", "--workspace", "--no-fail-fast", "--features", "dashboard,http,ops,sqlite"]);
    // The target folder may come from an option of the outer command.
    let program = env::current_exe()?;
    cargo.arg("--target-dir").args(program.ancestors().nth(3));
    cargo.arg("--").args(env::args_os().skip(1));
    // Cargo sets these variables for a test. Build scripts that watch them would run again.
    let is_of_test = |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for variable in env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(is_of_test) {
        cargo.env_remove(variable);
    }
    // The documents show the output of the memory backend.
    let status = cargo.env_remove("AMQP_URL").status()?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
