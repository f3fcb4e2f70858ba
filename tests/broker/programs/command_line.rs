//! The `queuey` binary, built here so that this package's tests can locate it.

use std::process::ExitCode;

fn main() -> ExitCode {
    queuey_cli::main()
}
