//! Checks a broker for alarms and harmful settings, and its queues for late and failing jobs.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use queuey_core::{
    Envelope, Error, Health, QueueConfig, backend::now_ms, control::Problem, operate::Operate,
    outbox::OutboxSurvey,
};
use queuey_syntax::auxiliary::Auxiliary;
use regex::Regex;
use uuid::Uuid;

mod finding;
mod parking;
mod cluster;
mod crashes;
mod intakes;
mod outbox;
mod permissions;
mod shards;
mod sources;
mod renewal;
mod reports;
mod workers;
mod symptoms;
mod schedules;

pub use finding::{Finding, Severity};
use finding::{advised, finding, quoted};

use crate::{
    broker::{
        expiry::has_renewals,
        failover::Host,
        level_policy,
        management::{Management, ManagementError, Policy, QueueSeen},
        policies::harmful_policies,
        policy_scope::PolicyScope,
        queue_role::QueuesByRole,
        stuck_levels::find_stuck_levels,
        version::major_and_minor,
    },
    survey::{Log, Request, Session, Sources, Survey},
    topology::{Stranded, find_stranded},
};

/// Time limit for the publish that probes for a broker alarm.
const ALARM_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

const ENABLE_MANAGEMENT: &str = "enable the plugin `rabbitmq_management`, and pass its address to `--mgmt-url` or `Dashboard::management`";

/// Checks a broker's alarms, version, queue settings and policies, and the user's permissions. Also asks the
/// workers if jobs are late or fail and if schedules run.
///
/// Without the management API, only the connection and alarms are checked. The rest is reported as
/// [`Severity::Unseen`].
///
/// The `known` queues tell which queues and shards are current, and their shards are checked even without the management API.
///
/// With an `outbox`, the function also checks for rows that don't reach the broker, and the outbox's lag counts towards the wait of
/// its queues. Pass the result of [`OutboxTables::survey`](queuey_core::outbox::OutboxTables::survey), with the error as a sentence.
pub async fn examine_all(
    backend: &dyn Operate,
    management: Option<&Management>,
    known: &[QueueConfig],
    outbox: Option<Result<&OutboxSurvey, &str>>,
) -> Vec<Finding> {
    let mut listed = None;
    let mut findings = check_broker(backend, management, known, &mut listed).await;
    findings.extend(shards::check(backend, known, listed.as_deref()).await);
    findings.extend(intakes::check(backend, known, listed.as_deref().unwrap_or_default()).await);
    for Stranded { queue, is_consumed, problem } in
        find_stranded(backend, known, listed.as_deref().unwrap_or_default()).await
    {
        let severity = if is_consumed { Severity::Warning } else { Severity::Problem };
        findings.push(finding(
            severity,
            "stranded jobs",
            problem.map_facts(|facts| format!("queue `{queue}`: {facts}")),
        ));
    }
    if let (Some(api), Some(listed)) = (management, &listed) {
        let stuck = find_stuck_levels(api, listed, |_| true).await;
        findings
            .extend(stuck.iter().map(|stuck| finding(Severity::Warning, "delay levels", stuck.describe())));
    }
    let session = Session::of_command("doctor");
    let sources = Sources { backend, management, known, session: &session };
    let mut survey = sources.survey(listed.ok_or_else(String::new), &Request::default()).await;
    if let Some(Ok(outbox)) = outbox {
        survey.add_outbox(outbox);
    }
    if let Some(api) = management {
        findings.extend(sources::check(api, &survey).await);
    }
    let mut of_outbox = Vec::new();
    if let Some(outbox) = outbox {
        let unserved =
            survey.queues.iter().filter(|(_, queue)| queue.lacks_worker()).map(|(name, _)| &**name);
        of_outbox = outbox::examine_rows(backend, outbox, known, &unserved.collect()).await;
    }
    let has_late_rows =
        matches!(outbox, Some(Ok(_))) && of_outbox.iter().any(|it| it.severity == Severity::Problem);
    findings.extend(check_queues(sources, &survey, has_late_rows).await);
    findings.extend(of_outbox);
    findings
}

/// Checks the workers, jobs and schedules. `has_late_rows` is `true` if another finding has the trouble of the outbox's rows.
async fn check_queues(sources: Sources<'_>, survey: &Survey, has_late_rows: bool) -> Vec<Finding> {
    let backend = sources.backend;
    let schedules = sources.schedules(&survey.scheduled_queues()).await;
    let reported = reports::gather(&survey.logs.reports);
    let errors = survey.uncounted.values().filter(|error| !matches!(error, Error::NoQueue(_)));
    let mut gaps = BTreeMap::from_iter(errors.map(|error| (error.to_string(), Severity::Unseen)));
    let hides_workers =
        survey.queues.values().any(|queue| queue.log == Log::Unread && queue.workers.silent > 0);
    for (log, why) in &survey.logs.unread {
        // The broker also refuses the question about a missing log, if the user has no permission on its name.
        let is_risk = hides_workers && backend.has_stream(log).await.unwrap_or(false);
        gaps.insert(why.clone(), if is_risk { Severity::Warning } else { Severity::Unseen });
    }
    let mut marked = BTreeSet::new();
    for (name, _) in survey.queues.iter().filter(|(_, queue)| queue.lacks_worker()) {
        // The broker logs an error for each question about a missing queue.
        let is_marked = match &survey.listed {
            Ok(listed) => listed.iter().any(|queue| queue.name == Auxiliary::PauseMarker.name(name)),
            Err(_) => backend.is_marked(name).await.unwrap_or(false),
        };
        if is_marked {
            marked.insert(name.as_str());
        }
    }
    // The question would add a timeout to each check of an unreachable broker.
    let has_silent = survey.queues.values().any(|queue| queue.silent_on_log() > 0);
    let version = if has_silent { backend.broker_version().await.ok().flatten() } else { None };
    let now_ms = now_ms();
    let mut findings =
        Vec::from_iter(gaps.iter().map(|(why, severity)| finding(*severity, "workers", &**why)));
    findings.extend(survey.logs.crash_suspects.values().flat_map(|jobs| crashes::judge(jobs, now_ms)));
    findings.extend(workers::judge(&survey.queues, now_ms));
    findings.extend(workers::judge_crashed_nodes(&survey.queues, version));
    let uncovered = reported.iter().filter(|it| !reports::is_covered(it, survey, &schedules, has_late_rows));
    findings.extend(uncovered.map(reports::judge));
    findings.extend(reports::judge_paused_keys(&survey.logs.reports, now_ms));
    findings.extend(symptoms::judge(&survey.queues, &reported, &marked, !gaps.is_empty(), now_ms));
    findings.extend(schedules::judge(&schedules, &reported, now_ms));
    findings.extend(symptoms::count_dead_letters(&survey.queues));
    findings
}

/// Runs all checks except those of shards, intake queues and workers. Stores the management API's queues in `listed`.
async fn check_broker(
    backend: &dyn Operate,
    management: Option<&Management>,
    known: &[QueueConfig],
    listed: &mut Option<Vec<QueueSeen>>,
) -> Vec<Finding> {
    probe_for_alarm(backend).await;
    let mut findings = vec![check_connection(&backend.health().await)];
    let Some(api) = management else {
        let facts = "version, permissions and policies: the management API was not asked";
        findings.push(advised(Severity::Unseen, "management", facts, ENABLE_MANAGEMENT));
        return findings;
    };
    let unseen = |about, error: ManagementError| vec![finding(Severity::Unseen, about, error.to_string())];
    let mut known_version = None;
    match api.overview().await {
        Ok(overview) => {
            findings.push(check_version(overview.rabbitmq_version.as_deref()));
            known_version = overview.rabbitmq_version;
        }
        Err(error @ ManagementError::Unreachable { .. }) => {
            findings.push(advised(Severity::Unseen, "management", &error.to_string(), ENABLE_MANAGEMENT));
            return findings;
        }
        Err(error) => findings.extend(unseen("version", error)),
    }
    findings.extend(match api.virtual_host().await {
        Ok(vhost) => vec![check_default_queue_type(vhost.default_queue_type.as_deref())],
        Err(error) => unseen("default queue type", error),
    });
    let queues = api.queues().await.map(|queues| {
        findings.extend(check_dead_letter_replication(&queues, &backend.dead_letter_queue("")));
        findings.extend(check_ack_timeouts(&queues, known_version.as_deref()));
        findings.extend(check_durability(&queues, &backend.dead_letter_queue("")));
        QueuesByRole::of_listed(listed.insert(queues), &backend.dead_letter_queue(""))
    });
    let mut readable = None;
    findings.extend(match api.permissions().await {
        Ok(granted) => {
            readable = Some(granted.read.clone());
            let listed = listed.as_deref().unwrap_or_default();
            let (bound, errors) = intakes::bound_exchanges(api, known, listed).await;
            let found =
                permissions::check(api.user(), &granted, listed, &bound, &backend.dead_letter_queue(""));
            [found, errors].concat()
        }
        Err(error) => unseen("permissions", error),
    });
    let (policies, roles) = match (api.policies().await, queues) {
        (Ok(policies), Ok(roles)) => (policies, roles),
        (Err(error), _) | (_, Err(error)) => return [findings, unseen("policies", error)].concat(),
    };
    let host = Host { name: api.vhost(), queues: listed.as_deref().unwrap_or_default(), policies: &policies };
    findings.extend(check_policies_on(known_version.as_deref(), &policies, &roles, host.queues));
    if has_renewals(known_version.as_deref()) {
        let reader = readable.as_deref().map(|pattern| (api.user(), pattern));
        findings.extend(renewal::check(&PolicyScope::new(&policies, host.queues), &roles, reader));
    }
    if level_policy::is_needed(known_version.as_deref()) {
        findings.extend(
            level_policy::warnings(&host)
                .into_iter()
                .map(|detail| finding(Severity::Warning, "delay levels", detail)),
        );
    }
    findings.extend(match api.nodes().await {
        Ok(nodes) => cluster::check(&host, &nodes, known_version.as_deref()),
        Err(error) => unseen("cluster", error),
    });
    findings
}

/// Publishes to a nonexistent queue, because the broker reports alarms only to connections that publish.
async fn probe_for_alarm(backend: &dyn Operate) {
    let missing_queue = format!("queuey.doctor.{}", Uuid::now_v7());
    let probe = Envelope::raw("doctor", missing_queue, Default::default());
    // It is refused as unroutable, unless there is an alarm.
    let _ = tokio::time::timeout(ALARM_PROBE_TIMEOUT, backend.publish(&probe, None)).await;
}

fn check_connection(health: &Health) -> Finding {
    match &health.blocked {
        Some(reason) => finding(
            Severity::Problem,
            "alarm",
            Problem::from(format!("the broker blocks publishers ({reason})"))
                .hence("free memory or disk space; new jobs wait in their producers"),
        ),
        None if health.connected => {
            finding(Severity::Fine, "connection", "the broker is reachable and accepts messages")
        }
        None => advised(
            Severity::Problem,
            "connection",
            "the connection was lost",
            "check the broker and the network",
        ),
    }
}

fn check_version(version: Option<&str>) -> Finding {
    let Some(version) = version else {
        return finding(Severity::Unseen, "version", "the broker does not report its version");
    };
    let untested = format!("RabbitMQ {version} is untested: queuey is tested with 3.13, 4.0, 4.2 and 4.3");
    match major_and_minor(version) {
        Some((3, 13) | (4, 0 | 2 | 3)) => finding(Severity::Fine, "version", format!("RabbitMQ {version}")),
        Some((3, 10..) | (4, _)) => finding(Severity::Fine, "version", untested),
        _ => advised(Severity::Problem, "version", &untested, "use a tested version of RabbitMQ"),
    }
}

/// Reports the default queue type of the virtual host for information. Every type passes.
fn check_default_queue_type(default: Option<&str>) -> Finding {
    let default = default.filter(|default| *default != "undefined").unwrap_or("classic");
    let detail = format!("{default}; no effect, because each queue declares its type");
    finding(Severity::Fine, "default queue type", detail)
}

/// Finds quorum queues whose dead letters are in a classic queue, as earlier versions declared it.
fn check_dead_letter_replication(queues: &[QueueSeen], dead_suffix: &str) -> Option<Finding> {
    let quorum: BTreeSet<&str> =
        queues.iter().filter(|queue| queue.is_quorum()).map(|queue| &*queue.name).collect();
    let is_weaker = |queue: &&QueueSeen| {
        let owner = queue.name.strip_suffix(dead_suffix);
        !queue.is_quorum() && owner.is_some_and(|owner| quorum.contains(owner))
    };
    let names = quoted(queues.iter().filter(is_weaker).map(|queue| &*queue.name))?;
    let facts = format!("{names} belong to quorum queues but are classic queues, which are not replicated");
    let advice = "docs/operating/classic-queues.md says how to replace them";
    Some(finding(Severity::Problem, "dead letters", Problem::from(facts).hence(advice)))
}

/// Finds queues whose `ack_timeout` the broker ignores.
fn check_ack_timeouts(queues: &[QueueSeen], version: Option<&str>) -> Option<Finding> {
    version.and_then(major_and_minor).filter(|version| *version < (3, 12))?;
    let has_timeout = |queue: &&QueueSeen| queue.argument("x-consumer-timeout").is_some();
    let names = quoted(queues.iter().filter(has_timeout).map(|queue| &*queue.name))?;
    let facts = format!("the `ack_timeout` of {names} has no effect before RabbitMQ 3.12");
    let advice = "set `consumer_timeout` in `rabbitmq.conf`";
    Some(finding(Severity::Problem, "ack_timeout", Problem::from(facts).hence(advice)))
}

/// Reports non-durable work queues. Returns `None` if there are none.
fn check_durability(queues: &[QueueSeen], dead_suffix: &str) -> Option<Finding> {
    let roles = QueuesByRole::of_listed(queues, dead_suffix);
    let is_transient = |queue: &&QueueSeen| queue.durable == Some(false) && roles.work.contains(&queue.name);
    let names = quoted(queues.iter().filter(is_transient).map(|queue| &*queue.name))?;
    let facts = format!(
        "not durable: {names}. A restart of the broker deletes them with their jobs, and RabbitMQ 4.3 does not start while such a queue exists, unless it is set up to"
    );
    let advice = "declare them with `durable = true` under a new name";
    Some(finding(Severity::Problem, "durability", Problem::from(facts).advise(advice)))
}

/// Reports harmful policies, and policies whose pattern can't be parsed.
fn check_policies_on(
    version: Option<&str>,
    all: &[Policy],
    queues: &QueuesByRole,
    listed: &[QueueSeen],
) -> Vec<Finding> {
    let unread = all.iter().filter(|policy| Regex::new(&policy.pattern).is_err()).map(
        |Policy { name, pattern, .. }| {
            let detail = format!("`{name}`: its pattern `{pattern}` could not be read");
            finding(Severity::Unseen, "policies", detail)
        },
    );
    let harms =
        harmful_policies(&PolicyScope::new(all, listed), queues, version).into_iter().map(|(name, harm)| {
            finding(Severity::Problem, "policies", harm.map_facts(|harm| format!("policy `{name}` {harm}")))
        });
    let mut findings: Vec<Finding> = unread.chain(harms).collect();
    if findings.is_empty() {
        findings.push(finding(Severity::Fine, "policies", "no harmful policy applies"));
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn policy(pattern: &str, key: &str) -> Policy {
        let definition = json!({ key: 60_000 }).as_object().unwrap().clone();
        Policy {
            name: "all".into(),
            pattern: pattern.into(),
            apply_to: "queues".into(),
            definition,
            ..Policy::default()
        }
    }

    fn check_policies(all: &[Policy], queues: &QueuesByRole) -> Vec<Finding> {
        check_policies_on(None, all, queues, &[])
    }

    #[test]
    fn harmful_policies_on_shards_and_their_states_are_reported() {
        let there = queues(&["q", "q.dead", "q.s1.0", "q.s1.0.state", "q.shard-counts"]);
        for (pattern, key, is_harmful) in [
            (r"s1\.0$", "delivery-limit", true),
            (r"s1\.0$", "message-ttl", true),
            (r"s1\.0$", "max-length", true),
            ("state", "delivery-limit", true),
            ("state", "message-ttl", true),
            ("state", "max-length-bytes", true),
            ("state", "max-length", false),
            ("state", "overflow", false),
            ("counts", "expires", true),
        ] {
            let found = check_policies_on(Some("4.3.6"), &[policy(pattern, key)], &there, &[]);
            assert_eq!(found[0].severity == Severity::Problem, is_harmful, "{pattern} {key}");
        }
    }

    #[test]
    fn policies_that_lose_permits_cancellations_or_order_are_reported() {
        let there = queues(&[
            "q",
            "q.dead",
            "q.s1.0",
            "q.s1.0.state",
            "q.rate-permits",
            "a.control",
            "a.control.packs",
        ]);
        let listed: Vec<QueueSeen> = serde_json::from_value(json!([
            { "name": "a.control", "arguments": { "x-queue-type": "stream" } },
            { "name": "a.control.packs", "arguments": { "x-queue-type": "stream" } },
        ]))
        .unwrap();
        let retry = |kind: &str| json!({ "delayed-retry-type": kind, "delayed-retry-min": 1_000 });
        for (pattern, definition, is_harmful) in [
            ("packs", json!({ "max-age": "7D" }), true),
            ("packs", json!({ "max-age": "2Y" }), false),
            ("packs", json!({ "max-length-bytes": 1_000 }), true),
            ("packs", json!({ "max-length-bytes": 1_000, "message-ttl": 1 }), false),
            ("control$", json!({ "max-age": "1s" }), false),
            ("permits", json!({ "message-ttl": 1_000 }), true),
            ("permits", json!({ "expires": 86_400_000 }), false),
            ("permits", json!({ "max-length": 9, "overflow": "reject-publish" }), true),
            (".*", json!({ "max-length": 500_000, "overflow": "reject-publish" }), false),
            (".*", json!({ "overflow": "reject-publish" }), false),
            (".*", json!({ "max-length": 500_000 }), true),
            (r"0\.deferred", json!({ "message-ttl": 1_000 }), false),
            ("permits", retry("all"), true),
            ("state", retry("returned"), true),
            ("0$", retry("all"), true),
            ("0$", retry("disabled"), false),
            ("0$", json!({ "delayed-retry-type": "all" }), false),
            ("^q$", retry("all"), false),
        ] {
            let policy =
                Policy { definition: definition.as_object().unwrap().clone(), ..policy(pattern, "") };
            let found = check_policies_on(Some("4.3.6"), &[policy], &there, &listed);
            assert_eq!(found[0].severity == Severity::Problem, is_harmful, "{pattern} {definition}");
        }
    }

    #[test]
    fn policies_that_lose_or_reorder_events_are_reported() {
        let arguments = json!({ "x-queue-type": "quorum", "x-single-active-consumer": true });
        let intake = |name: &str| json!({ "name": name, "arguments": arguments });
        let listed =
            json!([{ "name": "q" }, intake("q.intake.a"), intake("q.intake.a.dead"), intake("x.intake.a")]);
        let listed: Vec<QueueSeen> = serde_json::from_value(listed).unwrap();
        for (definition, is_harmful) in [
            (json!({ "message-ttl": 1_000 }), true),
            (json!({ "expires": 1_000 }), true),
            (json!({ "max-length-bytes": 1_000 }), true),
            (json!({ "max-length": 9, "overflow": "reject-publish" }), true),
            (json!({ "max-length": 500_000, "overflow": "reject-publish" }), false),
            (json!({ "max-length-bytes": 9, "overflow": "reject-publish" }), true),
            (json!({ "delivery-limit": 5 }), true),
            (json!({ "delayed-retry-type": "all", "delayed-retry-min": 1_000 }), true),
            (json!({ "consumer-disconnected-timeout": 2_000 }), false),
        ] {
            let policy =
                Policy { definition: definition.as_object().unwrap().clone(), ..policy("intake", "") };
            let roles = QueuesByRole::of_listed(&listed, ".dead");
            let found = check_policies_on(Some("4.3.6"), &[policy], &roles, &listed);
            assert_eq!(
                (found.len(), found[0].detail.contains("on 2 intake queues")),
                (1, is_harmful),
                "{found:?}"
            );
        }
    }

    fn queues(names: &[&str]) -> QueuesByRole {
        let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
        QueuesByRole::new(&names, ".dead")
    }

    #[test]
    fn a_length_limit_that_refuses_jobs_harms_no_delay_level() {
        let there = queues(&["app.mails", "app.mails.dead", "app.mails.deferred.5000"]);
        let severity = |pattern, overflow: &str| {
            let mut full = policy(pattern, "max-length");
            full.definition.insert("overflow".into(), overflow.into());
            check_policies(&[full], &there)[0].severity
        };
        assert_eq!(severity(r"\.delay\.", "reject-publish"), Severity::Fine);
        assert_eq!(severity(r"\.delay\.", "drop-head"), Severity::Problem);
        assert_eq!(severity(r"\.deferred\.", "reject-publish"), Severity::Problem);
    }

    /// Returns the findings on a policy for these queues, which have the given type.
    fn judged(version: &str, names: &[&str], kind: &str, pattern: &str, definition: &Value) -> Vec<Finding> {
        let listed = names.iter().map(|name| json!({ "name": name, "arguments": { "x-queue-type": kind } }));
        let listed: Vec<QueueSeen> = serde_json::from_value(listed.collect()).unwrap();
        let policy = Policy { definition: definition.as_object().unwrap().clone(), ..policy(pattern, "") };
        check_policies_on(Some(version), &[policy], &queues(names), &listed)
    }

    #[test]
    fn a_quorum_queue_drops_jobs_with_an_overflow_that_only_classic_queues_know() {
        for (kind, overflow, expected) in [
            ("classic", "reject-publish-dlx", "no harmful policy"),
            ("quorum", "reject-publish-dlx", "treats reject-publish-dlx as drop-head"),
            ("quorum", "reject-publish", "no harmful policy"),
        ] {
            for (pattern, length) in [("^q$", 10), ("dead", 10), ("^q$", 500_000)] {
                let definition = json!({ "max-length": length, "overflow": overflow });
                let found = judged("4.3.6", &["q", "q.dead"], kind, pattern, &definition);
                assert!(found[0].detail.contains(expected), "{kind} {pattern} {definition}: {found:?}");
            }
        }
    }

    #[test]
    fn an_expiry_is_harmful_unless_workers_renew_the_queues_in_time() {
        let ordered = &["q", "q.dead", "q.delay.03", "q.s1.0", "q.s1.0.state", "q.shard-counts"][..];
        let holds = &["q", "q.dead", "q.deferred.5000"][..];
        for (version, names, kind, hours, expected) in [
            ("4.2.5", ordered, "quorum", 2, "no harmful policy"),
            ("4.2.5", ordered, "quorum", 1, "raise it to two hours"),
            ("3.13.7", ordered, "quorum", 28 * 24, "sets expires"),
            ("4.3.6", &["q", "q.dead", "q.delay.00"], "classic", 2, "no harmful policy"),
            ("4.3.6", holds, "classic", 2, "raise it to 25 days"),
            ("4.3.6", holds, "classic", 28 * 24, "no harmful policy"),
        ] {
            let found = judged(version, names, kind, ".*", &json!({ "expires": hours * 3_600_000_u64 }));
            assert!(found.iter().all(|it| it.detail.contains(expected)), "{version} {hours}: {found:?}");
        }
    }

    #[test]
    fn harmful_policies_are_reported() {
        let there = queues(&["app.mails", "app.mails.dead", "app.mails.deferred.5000", "other"]);
        let look = |pattern, key| check_policies(&[policy(pattern, key)], &there);
        let [early] = &look(r"^app\..*\.deferred", "message-ttl")[..] else { panic!("one finding") };
        assert_eq!(
            early.detail,
            r"policy `all` (^app\..*\.deferred) sets message-ttl 60000 on 1 delay queues: releases jobs early; narrow its pattern"
        );
        assert!(look(r"\.delay\.", "message-ttl")[0].detail.contains("on future delay queues"));
        assert_eq!(look(".*", "message-ttl").len(), 3, "jobs and dead letters as well");
        for (pattern, key) in [("^other$", "message-ttl"), (".*", "ha-mode")] {
            assert_eq!(look(pattern, key)[0].severity, Severity::Fine, "{pattern} {key}");
        }
        assert_eq!(look("(", "expires")[0].severity, Severity::Unseen);
        let mut full = policy(r"^app\.mails$", "max-length");
        assert!(check_policies(&[full.clone()], &there)[0].detail.contains("drops the oldest jobs"));
        full.definition.insert("overflow".into(), "reject-publish".into());
        assert_eq!(
            check_policies(&[full], &there)[0].severity,
            Severity::Fine,
            "a rejected publisher retries"
        );
        let narrower =
            Policy { priority: 1, ..policy(r"\.deferred|\.delay|\.dead|mails$", "queue-leader-locator") };
        let both = [policy(".*", "message-ttl"), narrower.clone()];
        assert_eq!(
            check_policies(&both, &there)[0].severity,
            Severity::Fine,
            "a policy hides those below it"
        );
        let other_kind =
            Policy { apply_to: "quorum_queues".into(), priority: 1, ..policy(".*", "queue-leader-locator") };
        let early = &check_policies(&[policy(r"\.deferred", "message-ttl"), other_kind], &there)[0];
        assert_eq!(
            early.severity,
            Severity::Problem,
            "a policy for another queue type overrides nothing: {early:?}"
        );
        let operators = Policy { is_operator_policy: true, ..policy(".*", "message-ttl") };
        assert_eq!(
            check_policies(&[operators, narrower], &there).len(),
            3,
            "an operator policy still applies"
        );
    }

    #[test]
    fn a_timeout_that_the_broker_ignores_is_a_problem() {
        let queue = json!({ "name": "q", "arguments": { "x-consumer-timeout": 60_000 } });
        let queues = [serde_json::from_value::<QueueSeen>(queue).unwrap()];
        assert!(check_ack_timeouts(&queues, Some("3.11.28")).is_some());
        assert_eq!(
            (check_ack_timeouts(&queues, Some("3.12.0")), check_ack_timeouts(&[], Some("3.10.8"))),
            (None, None)
        );
    }

    #[test]
    fn a_work_queue_that_is_not_durable_is_a_problem() {
        let queue = |name: &str, durable| QueueSeen {
            name: name.into(),
            durable: Some(durable),
            ..QueueSeen::default()
        };
        let with = |durable| {
            check_durability(&[queue("q", durable), queue("q.dead", true), queue("other", false)], ".dead")
        };
        let found = with(false).expect("a finding");
        assert!(found.detail.starts_with("not durable: `q`."), "{found:?}");
        assert_eq!(with(true), None);
    }

    #[test]
    fn dead_letters_of_a_quorum_queue_in_a_classic_queue_are_a_problem() {
        let queue = |name: &str, kind: &str| {
            let queue = json!({ "name": name, "arguments": { "x-queue-type": kind } });
            serde_json::from_value::<QueueSeen>(queue).unwrap()
        };
        let both = |kind, of_dead| {
            check_dead_letter_replication(&[queue("q", kind), queue("q.dead", of_dead)], ".dead")
        };
        let found = both("quorum", "classic").expect("a finding");
        assert!(found.detail.starts_with("`q.dead` belong"), "{found:?}");
        assert_eq!((both("quorum", "quorum"), both("classic", "classic")), (None, None));
    }

    #[test]
    fn a_policy_that_an_argument_beats_is_fine() {
        let there = queues(&["app.mails", "app.mails.dead", "app.mails.deferred.5000", "app.mails.delay.00"]);
        let severity = |key: &str, value: Value, there: &QueuesByRole| {
            let definition = [(key.to_owned(), value)].into_iter().collect();
            check_policies(&[Policy { definition, ..policy(".*", key) }], there)[0].severity
        };
        for (key, value, expected) in [
            ("dead-letter-exchange", "lost".into(), Severity::Fine),
            ("dead-letter-routing-key", "lost".into(), Severity::Fine),
            ("delivery-limit", (-1).into(), Severity::Fine),
            ("delivery-limit", 5.into(), Severity::Problem),
            ("consumer-timeout", 7_200_000.into(), Severity::Fine),
            ("consumer-timeout", 10_000.into(), Severity::Problem),
        ] {
            assert_eq!(severity(key, value, &there), expected, "{key}");
        }
        let limit = || vec![policy(".*", "delivery-limit")];
        assert_eq!(check_policies_on(Some("4.3.0"), &limit(), &there, &[])[0].severity, Severity::Fine);
        assert_eq!(check_policies_on(Some("4.2.5"), &limit(), &there, &[])[0].severity, Severity::Problem);
        let leveled = queues(&["app.mails.delay.01"]);
        assert_eq!(severity("dead-letter-routing-key", "lost".into(), &leveled), Severity::Problem);
    }

    #[test]
    fn tested_broker_versions_are_fine() {
        for (text, severity) in [
            ("3.10.8", Severity::Fine),
            ("4.3.6", Severity::Fine),
            ("3.9.1", Severity::Problem),
            ("x", Severity::Problem),
        ] {
            assert_eq!(check_version(Some(text)).severity, severity, "{text}");
        }
        assert_eq!(check_version(None).severity, Severity::Unseen);
    }

    #[test]
    fn only_untested_broker_versions_are_called_untested() {
        for (text, is_untested) in [("3.10.8", true), ("3.13.7", false), ("4.1.8", true), ("4.2.0", false)] {
            assert_eq!(check_version(Some(text)).detail.contains("untested"), is_untested, "{text}");
        }
    }
}
