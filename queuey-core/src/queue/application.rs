//! The identity of a program in tables that several programs share.

use super::identity::SetIdentity;

/// The program to which a worker belongs.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Application {
    /// The scope of the worker's innermost [layer](crate::store::StoreLayer::scope) that has one, or an empty text.
    pub scope: String,
    /// The worker's queue set.
    pub queues: SetIdentity,
    /// The [name](crate::Layer::layer_name) of the worker's tracker, if it has one.
    pub tracker: Option<&'static str>,
}

impl Application {
    /// Describes a program outside its workers.
    pub fn new(scope: &str, queues: SetIdentity) -> Self {
        Application { scope: scope.to_owned(), queues, tracker: None }
    }
}
