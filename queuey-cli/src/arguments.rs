//! The top-level commands and arguments.

use clap::{Parser, Subcommand};
use clap_complete::Shell;

use crate::{
    cancel::CancelArgs,
    dashboard::DashboardArgs,
    dead::arguments::DeadArgs,
    delayed::arguments::DelayedCommand,
    doctor::DoctorArgs,
    enqueue::EnqueueArgs,
    exit::EXIT_CODES_HELP,
    job::JobArgs,
    job_signal::SignalArgs,
    jobs::{EraseArgs, JobsArgs, WaiveArgs},
    options::GlobalOptions,
    outbox::OutboxArgs,
    queue::QueueCommand,
    rate_keys::RateKeysArgs,
    schedules::SchedulesArgs,
    stats::StatsArgs,
    topology::TopologyCommand,
    workers::{WorkerCommand, WorkersArgs},
};

/// Inspects and manages queuey's queues, workers and dead letters on RabbitMQ.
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
    /// Inspects, replays and deletes dead letters. Without a subcommand, counts them by queue and cause,
    /// which needs `--spec` or the management API
    Dead(Box<DeadArgs>),
    /// Lists retries, deferrals and scheduled jobs, and runs or removes them
    ///
    /// Reads all delay queues of a queue, and with `--database` its rows in the outbox. A job that becomes due meanwhile waits
    /// until its delay queue is read. Exits with 4 if jobs are out of reach, and names them
    #[command(subcommand)]
    Delayed(Box<DelayedCommand>),
    /// Pauses, resumes, inspects, moves and deletes queues
    #[command(subcommand)]
    Queue(QueueCommand),
    /// Inspects and repairs the outbox and the unique keys in `--database`. Without a subcommand, counts the rows
    /// of each queue
    ///
    /// WAITING includes the LATE rows, which have been due for more than 30 seconds. LAG S is the time for
    /// which the oldest waiting row has been due. ASLEEP rows wait for a signal. Counting reads the whole table. Only `relay` needs the
    /// broker
    Outbox(OutboxArgs),
    /// Says where a job is, and why its earlier attempts failed. With `--database`, also shows the status and
    /// progress of a tracked job or of a group, and its waits for signals
    ///
    /// The id of a group needs no broker. A group's bar counts the members that have succeeded or were
    /// discarded. In `--json`, `status` and `group` are null unless the database has them, and the outer
    /// `state` describes only the search. If the broker is unreachable, the command prints a stored status
    /// and exits with 4
    ///
    /// The `state` is `waiting`, `running` or `settling` for a job in a worker, `on_broker` for a delayed job, and `in_outbox`
    /// for one that is unpublished or waits for a signal. A job that has ended is `succeeded`, `discarded`, `cancelled` or
    /// `dead`, or `finished` if only its mark is left. Any other job is `unknown`
    Job(JobArgs),
    /// Lists the tracked jobs and the members of groups in `--database`, the newest first
    ///
    /// `queuey delayed` also lists untracked jobs. An index serves `--tag` and `--group`, and `outbox migrate --state-index`
    /// adds one for `--state`. For the other filters, the command reads up to 50,000 jobs, and exits with 4 if it stops
    /// there. In `--json`, `next` is the value for `--after`
    Jobs(JobsArgs),
    /// Sends a signal to a job, which ends its wait. Needs `--database`
    ///
    /// Exits with 0 if the signal has counted, and with 1 if an earlier signal, the deadline or the job's end has come first. A
    /// signal that precedes its wait is kept. Only the handler checks the value's type: an unreadable value fails the attempt,
    /// and another signal replaces it
    ///
    /// The value is JSON of at most 64 KiB. In `--json`, `receipt` is `woken`, `kept` or `replaced` if the signal has counted,
    /// and otherwise `already_signalled`, `timed_out` or `ended`
    Signal(SignalArgs),
    /// Counts members of groups as discarded, so that `then` can follow without them. Needs `--database`
    ///
    /// Use it for a dead member that doesn't matter, or for one that a purge has removed. Exits with 4 if it
    /// skips a job, or with 1 if it skips all
    Waive(WaiveArgs),
    /// Deletes the marks, the status and the cursor of jobs, or groups with the statuses of their members. Needs `--database`
    ///
    /// Delete their dead letters first, because a replay would repeat what a job has committed. Each id of a job reads all
    /// marks. Exits with 4 if it skips an id, or with 1 if it skips all
    ///
    /// Skips a group that has yet to end, a member of an existing group, and a tracked job that has neither ended nor is overdue.
    /// A waived or cancelled member may keep a status without errors and cursor, which stops it from running
    Erase(EraseArgs),
    /// Enqueues a job, after checking its payload against its type. Needs the command line in your own program
    ///
    /// The job goes straight to the broker, without the hooks of your producers. A tracked job gets its status from its worker
    Enqueue(EnqueueArgs),
    /// Lists the keys and job types that `JobError::key_limited` or a breaker has paused, up to 1,000 for each queue, and resumes them
    ///
    /// With `--database`, also covers the keys of a `concurrency`. Their TYPE is the concurrency group, and they have no QUEUE,
    /// because their pause applies to the whole queue set. Exits with 4 if the workers or the database are out of reach
    RateKeys(RateKeysArgs),
    /// Cancels jobs by id or by tag
    Cancel(CancelArgs),
    /// Lists the workers with their queues and running jobs
    ///
    /// While the broker blocks publishers, shows the broker's statistics instead of the list, and exits with
    /// 4
    Workers(WorkersArgs),
    /// Controls a single worker
    #[command(subcommand)]
    Worker(WorkerCommand),
    /// Shows job counts, consumers and rates for each queue
    ///
    /// LATENCY MS is the wait of the job that started last. An unknown number appears as a dash.
    ///
    /// `--types` prints a row for each job type, over the last five minutes. RUN MS and WAIT MS are averages, and SLOT
    /// PERCENT is the type's share of the time that its queue's jobs have spent in slots. JSON adds the maxima,
    /// `failing_since_ms`, and `missing_workers` for the workers without figures.
    Stats(StatsArgs),
    /// Prints, checks and creates the queues that a program declares
    #[command(subcommand)]
    Topology(TopologyCommand),
    /// Lists the schedules of a queue with their last and next runs
    ///
    /// While the broker blocks publishers, shows the broker's statistics instead of the list, and exits with
    /// 4
    Schedules(SchedulesArgs),
    /// Checks whether jobs are late or fail, and the broker, the workers and the outbox for the causes
    ///
    /// Exits with 3 for a problem. A warning, such as a queue that is behind or has no worker, leaves the exit code at 0
    /// unless you pass `--strict`
    Doctor(DoctorArgs),
    /// Serves a web page with queues, dead letters, workers, schedules and health
    Dashboard(DashboardArgs),
    /// Prints a shell completion script
    Completions {
        /// The shell to generate the script for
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
    fn the_argument_definitions_are_valid() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn filter_options_are_parsed_into_a_filter() {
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
