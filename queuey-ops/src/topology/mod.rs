//! Compares a program's queues with those on the broker, and creates missing queues.

use queuey_core::{QueueConfig, QueueKind, Result, backend::shard_state_name, operate::Operate};

mod report;
mod judge;
mod intakes;
mod stranded;
mod cleanup;

pub(crate) use cleanup::delete_companions;
pub use cleanup::{CleanUp, clean_up, clean_up_only};
use judge::BrokerListing;
pub use judge::is_stream;
pub use report::{Plan, Planned, Standing};
pub(crate) use stranded::{Stranded, find_stranded};

use crate::broker::{
    failover::{self, Host},
    management::{Management, ManagementError, QueueSeen},
    shards::{listed_or_recorded, recorded_counts},
};

/// Returns the number of delayed jobs for `queue`, in its delay queues and in the queue itself. `None` if
/// one of these queues has no count, for example because its node is down.
pub fn held_for(queues: &[QueueSeen], queue: &str) -> Option<u64> {
    Some(judge::count_delayed(queues, queue)?.iter().sum())
}

/// Returns the number of delayed jobs inside `queue` itself. `None` if the queue is listed without counts.
pub fn delayed_in_place(queues: &[QueueSeen], queue: &str) -> Option<u64> {
    queues.iter().find(|seen| seen.name == queue).map_or(Some(0), QueueSeen::delayed_in_place)
}

/// Returns the delay queues of `queue`, highest level first, because jobs move down the levels. Includes
/// queues that appear empty, because the counts lag.
pub(crate) fn delay_queues_of(queues: &[QueueSeen], queue: &str) -> Vec<String> {
    let holds = queues.iter().filter(|hold| judge::delay_target(hold).as_deref() == Some(queue));
    let mut names: Vec<String> = holds.map(|hold| hold.name.clone()).collect();
    names.sort_unstable_by(|one, other| other.cmp(one));
    names
}

/// Lists the queues and the policies over the management API.
async fn fetch_listing(management: Option<&Management>) -> Result<BrokerListing, ManagementError> {
    let Some(api) = management else { return Err(ManagementError::NotAsked) };
    let (queues, policies, overview) = (api.queues().await?, api.policies().await?, api.overview().await?);
    Ok(BrokerListing { queues, policies, version: overview.rabbitmq_version })
}

/// Compares the `known` queues with those on the broker without changing anything.
///
/// Other queues, delayed jobs and policies are checked only with the management API. Without it,
/// [`Plan::unseen`] is set.
///
/// # Errors
///
/// Fails on an invalid queue configuration or a connection error.
pub async fn plan(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    management: Option<&Management>,
) -> Result<Plan> {
    compare(backend, known, management, false).await
}

/// Compares like [`plan`], and also the intake queues and bindings of this program's derived jobs. Others are
/// [stale](Standing::Stale), so the program must contain all jobs of the `known` queues.
///
/// The bindings of an existing queue are checked only with the management API.
///
/// # Errors
///
/// The errors of [`plan`].
pub async fn plan_with_jobs(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    management: Option<&Management>,
) -> Result<Plan> {
    compare(backend, known, management, true).await
}

async fn compare(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    management: Option<&Management>,
    knows_jobs: bool,
) -> Result<Plan> {
    let mut inspected = Vec::new();
    for queue in known {
        inspected.push((queue, backend.inspect(queue).await?));
    }
    let dead_suffix = backend.dead_letter_queue("");
    let listing = fetch_listing(management).await;
    let mut queues = judge::judge(&inspected, listing.as_ref().ok(), &dead_suffix);
    let listed = listing.as_ref().ok().map(|listing| &listing.queues[..]);
    for queue in known.iter().filter(|queue| queue.kind == QueueKind::Quorum) {
        judge::judge_former_shards(
            &mut queues,
            queue,
            &listed_or_recorded(backend, &queue.name, listed).await?,
        );
    }
    let mut warnings = match management.zip(listing.as_ref().ok()) {
        Some((api, listing)) => failover_warnings(api, listing, known).await,
        None => Vec::new(),
    };
    for Stranded { queue, is_consumed, problem } in
        find_stranded(backend, known, listed.unwrap_or_default()).await
    {
        match is_consumed {
            true => warnings.push(format!("queue `{queue}`: {problem}")),
            false => judge::judge_stranded(&mut queues, queue, problem.to_string()),
        }
    }
    let unseen =
        listing.as_ref().err().map(|error| format!("other queues, delayed jobs and policies: {error}"));
    let mut plan = Plan { queues, unseen, warnings };
    if knows_jobs {
        intakes::add_to_plan(&mut plan, backend, known, management, listed).await?;
    }
    Ok(plan)
}

/// Returns the warnings about slow failovers. There are none if the user may not list the nodes.
async fn failover_warnings(api: &Management, listing: &BrokerListing, known: &[QueueConfig]) -> Vec<String> {
    let nodes = api.nodes().await.map_or(0, |nodes| nodes.len());
    if !failover::is_needed(listing.version.as_deref(), nodes) {
        return Vec::new();
    }
    let shards: Vec<String> = known.iter().flat_map(QueueConfig::shard_names).collect();
    failover::warnings(
        &Host { name: api.vhost(), queues: &listing.queues, policies: &listing.policies },
        &shards,
    )
    .iter()
    .map(ToString::to_string)
    .collect()
}

/// Creates missing queues and leaves existing queues unchanged. Returns the plan from before the change.
///
/// A work queue and its dead-letter queue are declared together. If one exists with different arguments, the
/// missing one is skipped and marked as a [problem](Standing::Problem).
///
/// # Errors
///
/// The errors of [`plan`], or a declaration that the broker refuses.
pub async fn declare(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    management: Option<&Management>,
) -> Result<Plan> {
    create_queues(backend, known, plan(backend, known, management).await?).await
}

/// Creates queues like [`declare`], and also the intake queues and bindings of this program's derived jobs. One
/// that can't be created, such as a binding to a missing exchange, is marked as a [problem](Standing::Problem).
///
/// # Errors
///
/// The errors of [`declare`].
pub async fn declare_with_jobs(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    management: Option<&Management>,
) -> Result<Plan> {
    let mut plan = create_queues(backend, known, plan_with_jobs(backend, known, management).await?).await?;
    intakes::declare(&mut plan, backend, known).await;
    Ok(plan)
}

async fn create_queues(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    mut plan: Plan,
) -> Result<Plan> {
    for queue in known {
        let mut names = vec![queue.name.clone(), backend.dead_letter_queue(&queue.name)];
        names.extend(queue.shard_names().into_iter().flat_map(|shard| [shard_state_name(&shard), shard]));
        let both = || plan.queues.iter().filter(|one| names.contains(&one.queue));
        if both().all(|one| one.state != Standing::Create) {
            // Programs that only verify their queues can't create the record of shard counts.
            if let Some(count) = queue.shards
                && both().all(|one| one.state == Standing::Fine)
                && !recorded_counts(backend, &queue.name).await?.contains(&count)
            {
                backend.declare(std::slice::from_ref(queue)).await?;
            }
            continue;
        }
        let Some(other) = both().find(|one| one.state == Standing::Change).map(|one| one.queue.clone())
        else {
            backend.declare(std::slice::from_ref(queue)).await?;
            continue;
        };
        let missing =
            plan.queues.iter_mut().filter(|one| names.contains(&one.queue) && one.state == Standing::Create);
        missing.for_each(|one| {
            one.state = Standing::Problem;
            one.detail = format!("not created: `{other}` exists with different arguments");
        });
    }
    Ok(plan)
}
