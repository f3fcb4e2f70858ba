//! Encodes and decodes the notices of a schedule queue. They use headers, so that the body can be any job.

use lapin::{
    BasicProperties,
    types::{AMQPValue, FieldArray},
};
use queuey_core::{
    Envelope, Result,
    recurring::{Firing, Notice},
};
use uuid::Uuid;

use crate::{
    amqp::message::{Message, short_name},
    topology::headers::{HEADER_GENERATION, HEADER_SCHEDULE, HEADER_TICK},
};

/// Header with the schedule's rule as text, such as `every 15m`.
const HEADER_RULE: &str = "x-rule";
/// Header with the name of the worker that enqueued the scheduled run.
const HEADER_FIRED_BY: &str = "x-fired-by";
/// Header with the time since which the schedule is missing from the leader's configuration, in milliseconds
/// since the Unix epoch.
const HEADER_UNKNOWN_SINCE: &str = "x-unknown-since";
/// Header with the id of a marker message. A new leader that receives its own marker has all earlier
/// messages.
const HEADER_BARRIER: &str = "x-barrier";
/// Header that marks a scheduled job whose publish has an unknown outcome.
const HEADER_DOUBT: &str = "x-doubt";

/// Header with additional routing keys. The broker copies the message to those queues and removes the header.
const HEADER_BCC: &str = "BCC";

/// Encodes a scheduled job with `firing`, the record of its run. One publish routes the message to the work
/// queue and the schedule queue.
///
/// # Errors
///
/// Fails if the queue name is too long.
pub(super) fn fired(job: &Envelope, firing: &Firing, schedules: &str) -> Result<Message> {
    let copy = FieldArray::from(vec![AMQPValue::LongString(schedules.into())]);
    let message = with_firing(Message::job(job, &job.queue, true)?, firing);
    Ok(message.with_header(HEADER_BCC, AMQPValue::FieldArray(copy)))
}

/// Encodes a notice for the schedule queue `schedules`.
///
/// # Errors
///
/// Fails if the queue name or the reply address is too long.
pub(super) fn message(notice: &Notice, schedules: &str) -> Result<Message> {
    // A notice without a job gets a placeholder envelope, so that all messages share one encoder.
    let bare =
        || Message::job(&Envelope::raw("queuey.schedule", schedules, Default::default()), schedules, true);
    Ok(match notice {
        Notice::Fired(firing) => with_firing(bare()?, firing),
        Notice::Barrier(id) => bare()?.with_header(HEADER_BARRIER, text(&id.to_string())),
        Notice::Doubt { firing, job } => {
            let message = with_firing(Message::job(job, schedules, true)?, firing);
            message.with_header(HEADER_DOUBT, AMQPValue::Boolean(true))
        }
        Notice::Question { reply_to } => {
            let reply_to = short_name(reply_to)?;
            bare()?.map_properties(move |properties| properties.with_reply_to(reply_to.clone()))
        }
        _ => bare()?,
    })
}

/// Adds the record of a schedule's latest run to the message's headers.
fn with_firing(message: Message, firing: &Firing) -> Message {
    let message = message
        .with_header(HEADER_SCHEDULE, text(&firing.schedule))
        .with_header(HEADER_TICK, number(firing.tick))
        .with_header(HEADER_GENERATION, number(firing.generation))
        .with_header(HEADER_RULE, text(&firing.rule))
        .with_header(HEADER_FIRED_BY, text(&firing.by));
    match firing.unknown_since {
        Some(since) => message.with_header(HEADER_UNKNOWN_SINCE, number(since)),
        None => message,
    }
}

/// Decodes a notice. Returns [`Notice::Unknown`] for an unrecognized message.
pub(super) fn read(properties: &BasicProperties, body: &[u8]) -> Notice {
    let text = |name| match header(properties, name)? {
        AMQPValue::LongString(text) => std::str::from_utf8(text.as_bytes()).ok().map(str::to_owned),
        _ => None,
    };
    let number = |name| match header(properties, name)? {
        AMQPValue::LongLongInt(number) => u64::try_from(*number).ok(),
        _ => None,
    };
    let firing = || {
        Some(Firing {
            schedule: text(HEADER_SCHEDULE)?,
            tick: number(HEADER_TICK)?,
            generation: number(HEADER_GENERATION)?,
            rule: text(HEADER_RULE)?,
            by: text(HEADER_FIRED_BY).unwrap_or_default(),
            unknown_since: number(HEADER_UNKNOWN_SINCE),
        })
    };
    let barrier = text(HEADER_BARRIER).and_then(|id| Uuid::parse_str(&id).ok());
    match (barrier, firing(), header(properties, HEADER_DOUBT)) {
        (Some(id), ..) => Notice::Barrier(id),
        (None, Some(firing), None) => Notice::Fired(firing),
        (None, Some(firing), Some(_)) => Envelope::from_bytes(body)
            .map_or(Notice::Unknown, |job| Notice::Doubt { firing, job: Box::new(job) }),
        (None, None, _) => match properties.reply_to() {
            Some(reply_to) => Notice::Question { reply_to: reply_to.to_string() },
            None => Notice::Unknown,
        },
    }
}

fn header<'a>(properties: &'a BasicProperties, name: &str) -> Option<&'a AMQPValue> {
    properties.headers().as_ref()?.inner().get(name)
}

fn text(value: &str) -> AMQPValue {
    AMQPValue::LongString(value.into())
}

fn number(value: u64) -> AMQPValue {
    AMQPValue::LongLongInt(i64::try_from(value).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_survives_encoding_and_decoding() {
        let firing = Firing {
            schedule: "reports.daily#2".into(),
            tick: 1_774_746_000_000,
            generation: 7,
            rule: "30 2 * * mon-fri europe/berlin".into(),
            by: "mailer 17".into(),
            unknown_since: Some(5),
        };
        let job = Envelope::raw("reports.daily", "reports", Default::default());
        for notice in [
            Notice::Fired(firing.clone()),
            Notice::Fired(Firing { unknown_since: None, ..firing.clone() }),
            Notice::Barrier(Uuid::now_v7()),
            Notice::Doubt { firing: firing.clone(), job: Box::new(job.clone()) },
            Notice::Question { reply_to: "amq.rabbitmq.reply-to".into() },
            Notice::Unknown,
        ] {
            let message = message(&notice, "reports.cron").unwrap();
            assert_eq!(message.queue().as_str(), "reports.cron");
            assert_eq!(read(&message.properties(), &message.body), notice);
        }
        let fired = fired(&job, &firing, "reports.cron").unwrap();
        assert_eq!(fired.queue().as_str(), "reports");
        assert_eq!(read(&fired.properties(), &fired.body), Notice::Fired(firing));
        assert_eq!(Envelope::from_bytes(&fired.body).unwrap(), job);
    }
}
