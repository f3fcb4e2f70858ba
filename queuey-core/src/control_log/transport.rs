//! A place at a control log, as backends keep it.

use std::pin::Pin;

use futures_util::Stream;

use super::message::Message;
use crate::{BoxFuture, error::Result};

/// A message of a log, and where an answer to it goes.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Entry {
    /// What was told; `None` for what nobody can read.
    pub message: Option<Message>,
    /// Where answers go, if some are wanted.
    pub reply_to: Option<String>,
}

impl Entry {
    /// For backends to tell.
    pub fn new(message: Option<Message>, reply_to: Option<String>) -> Self {
        Entry { message, reply_to }
    }
}

/// All that is in a log from its beginning, and then what comes. It ends when the place is lost.
pub type Heard = Pin<Box<dyn Stream<Item = Entry> + Send>>;

/// The answers to a question, as they come.
pub type Answers = Pin<Box<dyn Stream<Item = Vec<u8>> + Send>>;

/// Where somebody tells all who hear a log.
pub trait Line: Send + Sync {
    /// Adds a message to the log. Resolves when it is kept there.
    fn tell<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<()>>;

    /// The same for a message that wants answers.
    fn ask<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<Answers>>;

    /// Answers a message. Whoever has asked may be gone.
    fn answer<'a>(&'a self, reply_to: &'a str, answer: &'a [u8]) -> BoxFuture<'a, ()>;
}

/// A place at a log, and what is heard there.
pub type Joined = (Box<dyn Line>, Heard);

/// What [`Backend::join_control`](crate::Backend::join_control) gives.
pub type Joining<'a> = BoxFuture<'a, Result<Joined>>;
