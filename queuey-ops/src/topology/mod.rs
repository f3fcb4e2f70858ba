//! The queues that a program declares, beside those that there are.

use queuey_core::{QueueConfig, Result, operate::Operate};

mod report;
mod judge;
mod cleanup;

pub(crate) use cleanup::delete_companions;
pub use cleanup::{CleanUp, clean_up, prune};
use judge::BrokerListing;
pub use report::{Plan, Planned, Standing};

use crate::{
    management::{Management, ManagementError, QueueSeen},
    policies::effective_policies,
};

/// How many jobs wait for a time to be on a queue, as the management API tells. `None` where it does not know it of all queues that hold
/// some, as of those whose node is down.
pub fn held_for(queues: &[QueueSeen], queue: &str) -> Option<u64> {
    let holds = queues.iter().filter(|hold| judge::delay_target(hold).as_deref() == Some(queue));
    holds.map(QueueSeen::total_messages).sum()
}

/// The queues in which jobs wait for another one, or may: how many there are is told too late. The highest delay level is the first, for
/// jobs go down from there.
pub(crate) fn delay_queues_of(queues: &[QueueSeen], queue: &str) -> Vec<String> {
    let holds = queues.iter().filter(|hold| judge::delay_target(hold).as_deref() == Some(queue));
    let mut names: Vec<String> = holds.map(|hold| hold.name.clone()).collect();
    names.sort_unstable_by(|one, other| other.cmp(one));
    names
}

/// Lists the queues and the effective policies over the management API.
async fn fetch_listing(management: Option<&Management>) -> Result<BrokerListing, ManagementError> {
    let Some(api) = management else { return Err(ManagementError::NotAsked) };
    let (queues, policies, overview) = (api.queues().await?, api.policies().await?, api.overview().await?);
    Ok(BrokerListing { queues, policies: effective_policies(policies, overview.rabbitmq_version.as_deref()) })
}

/// Compares queues with how a program would declare them. It makes and changes nothing.
///
/// Without the management API only those queues can be looked at: others, jobs that are held and policies stay unseen, which the plan says.
///
/// # Errors
///
/// Queues that can't be declared together, or the state of the connection.
pub async fn plan(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    management: Option<&Management>,
) -> Result<Plan> {
    let mut inspected = Vec::new();
    for queue in known {
        inspected.push((queue, backend.inspect(queue).await?));
    }
    let dead_suffix = backend.dead_letter_queue("");
    let listing = fetch_listing(management).await;
    let queues = judge::judge(&inspected, listing.as_ref().ok(), &dead_suffix);
    let unseen =
        listing.err().map(|error| format!("other queues, jobs that are held, and policies: {error}"));
    Ok(Plan { queues, unseen })
}

/// Makes the queues that are missing, and leaves those alone that are there with other arguments. Gives the plan from before, in
/// which a queue is a [problem](Standing::Problem) that was not made for what belongs to it.
///
/// # Errors
///
/// As [`plan`]; what the broker refuses.
pub async fn declare(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    management: Option<&Management>,
) -> Result<Plan> {
    let mut plan = plan(backend, known, management).await?;
    for queue in known {
        let names = [queue.name.clone(), backend.dead_letter_queue(&queue.name)];
        let both = || plan.queues.iter().filter(|one| names.contains(&one.queue));
        if both().all(|one| one.state != Standing::Create) {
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
            one.detail = format!("not made: `{other}` is there with other arguments");
        });
    }
    Ok(plan)
}
