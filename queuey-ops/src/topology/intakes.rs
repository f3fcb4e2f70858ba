//! Compares the intake queues and bindings of this program's jobs with those on the broker, and creates them.

use queuey_core::{
    __private::FormerNames,
    Error, QueueConfig, QueueKind, Result,
    backend::{BindFailure, Intake},
    events::Binding,
    operate::{Level, Operate},
};
use queuey_syntax::auxiliary::Auxiliary;

use super::{
    judge::{describe_ready, entry, name_prefix},
    report::{Plan, Planned, Standing},
};
use crate::{
    broker::management::{Management, ManagementError, QueueSeen},
    fleet::renames::read_record,
};

/// Adds the entries of intake queues and bindings to `plan`. `listed` is `None` without the management API.
pub(super) async fn add_to_plan(
    plan: &mut Plan,
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    management: Option<&Management>,
    listed: Option<&[QueueSeen]>,
) -> Result<()> {
    let mut intakes = Vec::new();
    for own in known.iter().flat_map(Intake::of_queue) {
        intakes.push(intake_in_use(backend, own).await?);
    }
    let (api, listed, mut unseen) =
        (management.filter(|_| listed.is_some()), listed.unwrap_or_default(), None);
    for intake in &intakes {
        let level = match backend.level(&intake.name).await {
            Err(Error::NoQueue(_)) => None,
            level => Some(level?),
        };
        plan.queues.retain(|one| one.queue != intake.name);
        plan.queues.push(judge_queue(intake, level, listed.iter().find(|seen| seen.name == intake.name)));
        let bound = match (level, api) {
            (None, _) => Ok(Vec::new()),
            (Some(_), Some(api)) => api.bindings(&intake.name).await,
            (Some(_), None) => Err(ManagementError::NotAsked),
        };
        match bound {
            Ok(bound) => plan.queues.extend(judge_bindings(intake, &bound)),
            Err(error) => unseen = Some(error),
        }
    }
    plan.queues.extend(judge_stale_queues(&intakes, known, listed));
    if let Some(error) = unseen {
        plan.unseen = Some(match plan.unseen.take() {
            Some(others) => format!("bindings, {others}"),
            None => format!("bindings: {error}"),
        });
    }
    Ok(())
}

/// Creates the intake queues and bindings. Marks each failure in `plan` as a problem, and continues.
pub(super) async fn declare(plan: &mut Plan, backend: &(impl Operate + ?Sized), known: &[QueueConfig]) {
    let transport = backend.intake_transport();
    for own in known.iter().flat_map(Intake::of_queue) {
        let name = own.name.clone();
        let mut intake = match prepare_rename(backend, own).await {
            Ok(intake) => intake,
            Err(error) => {
                plan.queues.push(entry(Standing::Problem, name, format!("not created: {error}")));
                continue;
            }
        };
        if plan.queues.iter().any(|one| one.queue == intake.name && one.state == Standing::Change) {
            let missing = plan.queues.iter_mut().filter(|one| one.queue == intake.name);
            for one in missing.filter(|one| one.state == Standing::Create) {
                one.state = Standing::Problem;
                one.detail =
                    format!("not created, because the queue has different arguments: {}", one.detail);
            }
            continue;
        }
        // One request for each part, so that a missing exchange fails only its own bindings.
        let bindings = std::mem::take(&mut intake.bindings);
        for binding in [None].into_iter().chain(bindings.into_iter().map(Some)) {
            let is_this = |one: &Planned| one.queue == intake.name && one.binding == binding;
            if plan.queues.iter().any(|one| is_this(one) && one.state == Standing::Fine) {
                continue;
            }
            let mut part = intake.clone();
            part.bindings.extend(binding.clone());
            let error = match transport.try_bindings(&part).await {
                Ok(failures) => failures.into_iter().next().map(BindFailure::into_error),
                Err(error) => Some(error),
            };
            if let Some(error) = error {
                plan.queues.retain(|one| !is_this(one));
                let failed = entry(Standing::Problem, part.name, format!("not created: {error}"));
                plan.queues.push(Planned { binding, ..failed });
            }
        }
    }
}

/// Returns the intake queue in use. For a former one, also creates the record that its workers write.
async fn prepare_rename(backend: &(impl Operate + ?Sized), own: Intake) -> Result<Intake> {
    let intake = intake_in_use(backend, own).await?;
    if intake.is_former {
        backend.cancel_streams().declare(&FormerNames::stream(&intake.queue.name)).await?;
    }
    Ok(intake)
}

/// Returns the intake queue that workers use for a subscription. A second queue would get each event too.
async fn intake_in_use(backend: &(impl Operate + ?Sized), own: Intake) -> Result<Intake> {
    let Some(drained) = &own.queue.drains else { return Ok(own) };
    if backend.has_queue(&own.name).await? {
        return Ok(own);
    }
    let job = own.name.strip_prefix(&Auxiliary::Intake("").name(&own.queue.name)).unwrap_or_default();
    let record = read_record(backend, drained).await?;
    let former = own.under_former_name(record.owner_in_use(Auxiliary::Intake(job)).unwrap_or(drained));
    Ok(if backend.has_queue(&former.name).await? { former } else { own })
}

fn judge_queue(intake: &Intake, level: Option<Level>, seen: Option<&QueueSeen>) -> Planned {
    let differs = |seen: &QueueSeen| {
        seen.is_quorum() != (intake.queue.kind == QueueKind::Quorum)
            || seen.argument("x-single-active-consumer").is_none()
    };
    let (state, advice) = match level {
        None => (Standing::Create, ""),
        Some(_) if !intake.is_former && seen.is_some_and(differs) => (
            Standing::Change,
            ": it needs the kind of that queue and a single active consumer; delete it once it is empty",
        ),
        Some(_) => (Standing::Fine, ""),
    };
    let detail = format!("an intake queue of `{}`{advice}", intake.queue.name);
    let (ready, consumers) = (level.map(|level| level.ready), level.map(|level| level.consumers));
    Planned { ready, consumers, ..entry(state, intake.name.clone(), detail) }
}

/// Returns an entry for each binding that the job needs, and for each other one in `bound`.
fn judge_bindings(intake: &Intake, bound: &[Binding]) -> Vec<Planned> {
    let is_in = |all: &[Binding], one: &Binding| {
        all.iter().any(|other| other.exchange == one.exchange && other.key == one.key)
    };
    let planned = |state, one: &Binding, advice: &str| {
        let detail = format!("binding to `{}` with the key `{}`{advice}", one.exchange, one.key);
        Planned { binding: Some(one.clone()), ..entry(state, intake.name.clone(), detail) }
    };
    let needed = intake.bindings.iter().map(|one| match is_in(bound, one) {
        true => planned(Standing::Fine, one, ""),
        false => planned(Standing::Create, one, ""),
    });
    let advice = ": the job lacks it, so its messages find no handler; unbind it once no release needs it, with `queuey queue unbind`";
    let stale = bound.iter().filter(|one| !is_in(&intake.bindings, one));
    needed.chain(stale.map(|one| planned(Standing::Stale, one, advice))).collect()
}

/// Returns the intake queues without a job: those of a known or drained queue, and those of a deleted queue with
/// the program's prefix.
fn judge_stale_queues(intakes: &[Intake], known: &[QueueConfig], listed: &[QueueSeen]) -> Vec<Planned> {
    let is_ours = |owner: &str| {
        let is_gone = listed.iter().all(|seen| seen.name != owner);
        let mut names = known.iter().flat_map(|config| config.drains.iter().chain([&config.name]));
        names.any(|name| {
            name == owner || is_gone && name_prefix(owner).is_some_and(|own| name_prefix(name) == Some(own))
        })
    };
    let is_stale = |seen: &&QueueSeen| {
        seen.intake_owner(listed).is_some_and(is_ours) && intakes.iter().all(|one| one.name != seen.name)
    };
    let planned = |seen: &QueueSeen| {
        let detail = format!(
            "an intake queue without a job in this program: {}; it keeps filling, so delete it once no program needs it",
            describe_ready(seen)
        );
        Planned { ready: seen.messages_ready, ..entry(Standing::Stale, seen.name.clone(), detail) }
    };
    listed.iter().filter(is_stale).map(planned).collect()
}

#[cfg(test)]
mod tests {
    use queuey_core::events::ExchangeKind;

    use super::*;
    use crate::broker::intakes::tests::{plain, single};

    fn welcome(bindings: &[Binding]) -> Intake {
        Intake::of_job("welcome", QueueConfig::new("app.mails"), bindings)
    }

    #[test]
    fn bindings_are_compared_by_exchange_and_key() {
        let intake =
            welcome(&[Binding::new("e", "kept").declare(ExchangeKind::Topic), Binding::new("e", "new")]);
        let planned = judge_bindings(&intake, &[Binding::new("e", "kept"), Binding::new("other", "new")]);
        let states = Vec::from_iter(planned.iter().map(|one| one.state));
        assert_eq!(states, [Standing::Fine, Standing::Create, Standing::Stale]);
        assert_eq!(planned[2].binding, Some(Binding::new("other", "new")));
    }

    #[test]
    fn only_the_intake_queues_of_this_program_can_be_stale() {
        let stale = ["app.mails.intake.removed", "app.old.intake.welcome", "app.gone.intake.welcome"];
        let kept = ["app.mails.intake.welcome", "app.foreign.intake.welcome", "blog.gone.intake.welcome"];
        let queues = ["app.mails", "app.old", "app.foreign"].map(plain);
        let listed = [queues, stale.map(single), kept.map(single)].concat();
        let planned =
            judge_stale_queues(&[welcome(&[])], &[QueueConfig::new("app.mails").drains("app.old")], &listed);
        assert_eq!(Vec::from_iter(planned.iter().map(|one| &*one.queue)), stale);
        assert!(planned.iter().all(|one| !one.state.is_wrong()));
    }
}
