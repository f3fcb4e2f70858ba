//! The place where workers tell one another of schedules, as backends keep it.

use std::pin::Pin;

use futures_util::Stream;

use super::{
    firing::{Firing, Notice, Told},
    listing::Listing,
};
use crate::{BoxFuture, envelope::Envelope, error::Result};

/// A notice in the hands of this worker, under the number by which it is let go.
pub type Received = (u64, Notice);

/// What comes from a schedule queue. It ends when the worker has lost its place there; what it held goes to another then.
pub type Notices = Pin<Box<dyn Stream<Item = Received> + Send>>;

/// A worker's place at a schedule queue. Of all that have one, one alone is given notices until it goes, and no order of its end
/// matters.
///
/// What is published here arrives only while the place is held: once what this worker held was given to another, nothing more of it
/// arrives. That is what keeps two leaders apart.
pub trait Seat: Send + Sync {
    /// Who sits here, for people.
    fn name(&self) -> &str;

    /// Puts a job on its queue and its firing on the schedule queue, in one step: after a crash both are there, or neither.
    fn fire<'a>(&'a self, job: &'a Envelope, firing: &'a Firing) -> BoxFuture<'a, Told>;

    /// Puts a notice on the schedule queue alone.
    fn tell<'a>(&'a self, notice: &'a Notice) -> BoxFuture<'a, Told>;

    /// Puts a job on its queue alone.
    fn repeat<'a>(&'a self, job: &'a Envelope) -> BoxFuture<'a, Told>;

    /// Answers a [question](Notice::Question).
    fn answer<'a>(&'a self, reply_to: &'a str, listing: &'a Listing) -> BoxFuture<'a, ()>;

    /// Lets go of a notice.
    fn let_go(&self, number: u64) -> BoxFuture<'_, ()>;

    /// Gives the place up, and what is held with it. Dropping it does the same, a little later.
    fn leave(&self) -> BoxFuture<'_, ()>;
}

/// A place at a schedule queue, and what comes from it.
pub type Seated = (Box<dyn Seat>, Notices);

/// What [`Backend::take_seat`](crate::Backend::take_seat) gives.
pub type TakingSeat<'a> = BoxFuture<'a, Result<Seated>>;
