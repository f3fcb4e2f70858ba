//! A job type for each of the numbered queues, because a worker leaves a queue without a handler alone.

use std::{marker::PhantomData, sync::LazyLock};

use anyhow::Result;
use queuey::{Envelope, prelude::*};

use crate::{
    message::{Kind, Message},
    sweeps::{flow::Gate, hundreds},
    work::{Noop, OneOfMany},
};

/// The job type of the queue with this three-digit number.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Spread<const A: u8, const B: u8, const C: u8>(Noop);

impl<const A: u8, const B: u8, const C: u8> Spread<A, B, C> {
    const TEXT: [u8; 8] = [b'm', b'a', b'n', b'y', b'.', b'0' + A, b'0' + B, b'0' + C];
}

impl<const A: u8, const B: u8, const C: u8> Job for Spread<A, B, C> {
    type Queue = OneOfMany;
    const NAME: &'static str = match std::str::from_utf8(&Self::TEXT) {
        Ok(name) => name,
        Err(_) => panic!("digits are text"),
    };
    const QUEUE: OneOfMany = OneOfMany(100 * A as usize + 10 * B as usize + C as usize);
}

/// Handler that passes a gate.
struct Passes<J>(Gate, PhantomData<fn() -> J>);

impl<J: Job> JobHandler for Passes<J> {
    type Job = J;

    async fn handle(&self, job: J, _ctx: JobContext) -> JobResult {
        self.0.pass().await;
        std::hint::black_box(&job);
        self.0.all.one();
        Ok(())
    }
}

type Builder = WorkerBuilder<OneOfMany>;

/// A job name and the function that registers its handler.
type Known = (&'static str, fn(Builder, Gate) -> Builder);

fn known<const A: u8, const B: u8, const C: u8>() -> Known {
    let add = |builder: Builder, gate| builder.handler(Passes::<Spread<A, B, C>>(gate, PhantomData));
    (Spread::<A, B, C>::NAME, add)
}

/// The job types in the order of their queues.
static TYPES: LazyLock<Vec<Known>> = LazyLock::new(|| hundreds!(0 1));

pub(crate) fn add_handler(builder: Builder, queue: OneOfMany, gate: &Gate) -> Builder {
    (TYPES[queue.0].1)(builder, gate.clone())
}

/// Returns job `number` of a queue for queuey.
pub(crate) fn envelope(number: u64, queue: OneOfMany) -> Result<Envelope> {
    let payload = serde_json::value::to_raw_value(&Noop::from(number))?;
    Ok(Envelope::raw(TYPES[queue.0].0, queue.name(), payload))
}

/// Returns the same job for the baseline.
pub(crate) fn message(number: u64, queue: OneOfMany) -> Result<Message> {
    Kind::Same.message_of_type(TYPES[queue.0].0, queue.name(), number)
}
