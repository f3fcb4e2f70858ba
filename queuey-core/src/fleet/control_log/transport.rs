//! The interface that backends implement for a control log.

use std::pin::Pin;

use futures_util::Stream;

use super::message::Message;
use crate::{BoxFuture, Result};

/// A message read from a control log, with its reply address.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Entry {
    /// The message. `None` if it can't be parsed.
    pub message: Option<Message>,
    /// The reply address. `None` if the sender expects no replies.
    pub reply_to: Option<String>,
}

impl Entry {
    /// Creates an entry.
    pub fn new(message: Option<Message>, reply_to: Option<String>) -> Self {
        Entry { message, reply_to }
    }
}

/// Stream of a control log's entries, starting at the oldest. Ends when the subscription is lost.
pub type Heard = Pin<Box<dyn Stream<Item = Entry> + Send>>;

/// Stream of the replies to a request.
pub type Answers = Pin<Box<dyn Stream<Item = Vec<u8>> + Send>>;

/// Publishing side of a control log.
pub trait Line: Send + Sync {
    /// Appends a message to the log. `Ok` means that the broker confirmed it.
    fn tell<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<()>>;

    /// Appends a message with a reply address and returns the stream of replies.
    fn ask<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<Answers>>;

    /// Sends a reply. Failures are ignored, because the requester may have disconnected.
    fn answer<'a>(&'a self, reply_to: &'a str, answer: &'a [u8]) -> BoxFuture<'a, ()>;
}

/// Publishing and receiving sides of a control log.
pub type Joined = (Box<dyn Line>, Heard);

/// Future returned by `Backend::join_control`.
pub type Joining<'a> = BoxFuture<'a, Result<Joined>>;
