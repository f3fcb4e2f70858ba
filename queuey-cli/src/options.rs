//! The options that every command accepts.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use queuey_syntax::auxiliary::DEAD_SUFFIX;

#[derive(Debug, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct GlobalOptions {
    /// The broker URL: amqp://user:password@host:port/vhost. Default: $QUEUEY_URL, then $AMQP_URL
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) url: Option<String>,
    /// The management API URL. Default: $QUEUEY_MGMT_URL, then port 15672 of the broker (15671 with TLS)
    ///
    /// Uses the broker's login and certificates. `$HTTP_PROXY` is ignored, because the proxy would see the
    /// login; set `$QUEUEY_MGMT_PROXY` instead
    ///
    /// Without the API, `queue move --holds` and `topology prune` refuse to run, `queue peek` and the filters of `queue move`
    /// refuse quorum queues, `queue retire` needs `--blind`, and `queue wait` needs a control log and refuses ordered queues
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) mgmt_url: Option<String>,
    /// The database with the outbox: postgres://…, mysql://… or sqlite:FILE. Default: $QUEUEY_DATABASE_URL
    ///
    /// `postgresql://` and `mariadb://` work too. `$DATABASE_URL` is ignored. TLS uses rustls with the
    /// system's certificates. Percent-encode `/`, `?` and `#` in a password. If the database is unreachable,
    /// `stats` shows no outbox counts, `doctor` reports a problem, `queue wait` and `queue retire` fail, and
    /// `cancel` still cancels but exits with 4
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) database: Option<String>,
    /// Use only the outbox rows and unique keys of this scope; '' selects those without a scope. Default: all
    ///
    /// Without this option, a change by name is refused if it matches in several scopes
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) scope: Option<String>,
    /// A file with the application's queues, written by `topology print`
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) spec: Option<PathBuf>,
    /// Append one line for each change to this file: who, what, and the result. Default: $QUEUEY_AUDIT_LOG
    ///
    /// The user's name comes from $USER, $LOGNAME or $USERNAME
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) audit_log: Option<PathBuf>,
    /// The suffix of dead-letter queue names
    #[arg(long, global = true, value_name = "SUFFIX", default_value = DEAD_SUFFIX, hide = true)]
    pub(crate) dead_suffix: String,
    /// Print one JSON object per line
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Omit the header line when writing to a file or a pipe
    #[arg(long, global = true)]
    pub(crate) no_headers: bool,
    /// Skip confirmation prompts. Required for changes if there is no terminal
    #[arg(long, short, global = true)]
    pub(crate) yes: bool,
    /// Read all delayed jobs or dead letters even if the broker may lack the memory for that, and then block all publishers
    #[arg(long, global = true)]
    pub(crate) any_size: bool,
    /// Show progress bars. `auto` shows them on a terminal, unless $NO_COLOR is set
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: ColorMode,
}

/// Value of `--color`, which controls when progress bars are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ColorMode {
    Auto,
    Always,
    Never,
}
