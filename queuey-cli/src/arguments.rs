//! What can be asked for.

use clap::{Parser, Subcommand};
use clap_complete::Shell;

use crate::{
    dead::arguments::DeadArgs,
    exit::EXIT_CODES_HELP,
    options::GlobalOptions,
    queue::QueueCommand,
    schedules::SchedulesArgs,
    stats::StatsArgs,
    topology::TopologyCommand,
    workers::{WorkerCommand, WorkersArgs},
};

/// Looks at and mends what jobs leave on RabbitMQ.
#[derive(Debug, Parser)]
#[command(name = "queuey", version, after_help = EXIT_CODES_HELP, arg_required_else_help = true)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) options: GlobalOptions,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Dead letters: why jobs died, and what becomes of them. Without a command: how many each queue has, which takes `--spec`
    /// or the management API
    Dead(Box<DeadArgs>),
    /// Queues while their workers run
    #[command(subcommand)]
    Queue(QueueCommand),
    /// Lists the workers, and what each does
    Workers(WorkersArgs),
    /// One worker
    #[command(subcommand)]
    Worker(WorkerCommand),
    /// How much each queue has, and who works on it
    Stats(StatsArgs),
    /// The queues that programs declare
    #[command(subcommand)]
    Topology(TopologyCommand),
    /// The schedules of a queue: when each was fired last, and when it comes round next
    Schedules(SchedulesArgs),
    /// Says what is wrong with the broker, or will be
    Doctor,
    /// Writes the completions of a shell
    Completions {
        /// Which shell
        shell: Shell,
    },
    /// Writes the manual page
    #[command(hide = true)]
    Man,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;
    use queuey_ops::Filter;

    use super::*;
    use crate::dead::arguments::DeadCommand;

    #[test]
    fn the_arguments_fit_together() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn a_filter_is_what_was_asked_for() {
        let asked =
            "queuey dead ls q --type a --cause fatal --payload-has /a=b=c --payload-has /n=1.0 --attempts 3";
        let arguments = Arguments::try_parse_from(asked.split(' ')).unwrap();
        let Command::Dead(dead) = arguments.command else { panic!("another command") };
        let Some(DeadCommand::Ls { filters, .. }) = dead.command else { panic!("another command") };
        let expected =
            Filter::new().job_type("a").cause("fatal").attempts(3).payload("/a", "b=c").payload("/n", "1.0");
        assert_eq!(filters.filter(), expected);
        assert!(Arguments::try_parse_from(["queuey", "dead", "ls", "q", "--payload-has", "a=b"]).is_err());
    }
}
