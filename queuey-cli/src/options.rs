//! The options that every command accepts.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

#[derive(Debug, Args)]
#[command(next_help_heading = "For every command")]
pub(crate) struct GlobalOptions {
    /// The broker, amqp://user:password@host:port/vhost. Without it, $QUEUEY_URL or $AMQP_URL
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) url: Option<String>,
    /// The management API, where it is not on port 15672 of the broker. Without it, $QUEUEY_MGMT_URL
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) mgmt_url: Option<String>,
    /// The queues that there are, as `topology print` writes them
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) spec: Option<PathBuf>,
    /// What is behind the name of a queue in that of its dead letters
    #[arg(long, global = true, value_name = "SUFFIX", default_value = ".dead", hide = true)]
    pub(crate) dead_suffix: String,
    /// One JSON object a line, for programs
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Leave out the column names that data in a file or a pipe begins with
    #[arg(long, global = true)]
    pub(crate) no_headers: bool,
    /// Do it without asking. Needed where there is no terminal
    #[arg(long, short, global = true)]
    pub(crate) yes: bool,
    /// Colours and progress bars
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: ColorMode,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ColorMode {
    Auto,
    Always,
    Never,
}
