//! The relay. Its engine lacks the type of the database, so it is compiled once instead of in each application.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use admission::Admission;
use duties::Cues;
pub use handle::RelayHandle;
use lanes::{Lanes, Pace};
pub use options::Relay;
use parking_lot::Mutex;
use position::Position;
use queuey_core::{Backend, QueueConfig};
use tokio::sync::{Notify, watch::Sender};
use uuid::Uuid;
use watch::Surveys;

use crate::{
    database::Pool,
    feature::{counters::describe, tracking::Statuses},
    outbox::stream::Stream,
    table::{
        leaders::Candidate,
        outbox::selection::{EVENT_LABEL, Selection, label},
    },
};

mod routes;
mod lanes;
mod judge;
mod admission;
mod position;
mod batch;
mod duties;
mod roles;
mod standby;
mod watch;
mod upkeep;
mod tasks;
mod handle;
mod options;

/// Time limit of a batch, in case the backend stops replying.
const BATCH_TIMEOUT: Duration = Duration::from_secs(300);

/// Time limit of each statement with which a relay that stops hands over to the others.
const LAST_STATEMENT_TIMEOUT: Duration = Duration::from_secs(1);

/// The options and the state of a [`Relay`].
#[derive(Clone)]
pub(crate) struct Engine {
    pool: Pool,
    /// The same pool, for all work except batches.
    upkeep: Pool,
    backend: Arc<dyn Backend>,
    batch_size: usize,
    poll_interval: Duration,
    retry_pause: Duration,
    listens: bool,
    /// Confirmed rows whose delete has failed. The relay publishes nothing until they are deleted.
    undeleted: Arc<tokio::sync::Mutex<Vec<(i64, Uuid)>>>,
    scope: Arc<str>,
    /// The queue sets whose rows the relay takes. Empty for all rows.
    sets: Vec<Vec<QueueConfig>>,
    pub(crate) statuses: Statuses,
    stream: Arc<Stream>,
    state: Arc<State>,
}

/// State that the tasks of one running relay share.
#[derive(Default)]
struct State {
    candidate: Candidate,
    role: Sender<Role>,
    /// The labels of the relay's rows that another relay of the SQLite file takes.
    foreign_labels: Mutex<BTreeSet<String>>,
    lanes: Mutex<Lanes>,
    admission: Mutex<Admission>,
    position: Mutex<Position>,
    /// True if the present listener of the leader has had a notification. A follower learns that from its polls.
    leader_hears: AtomicBool,
    /// Wakes the task of each [`Pace`] when it gets a lane, and the main task after a commit.
    wake: [Notify; 3],
    cues: Cues,
    surveys: tokio::sync::Mutex<Surveys>,
    /// The database's error in the last batch, if any.
    failure: Mutex<Option<String>>,
    /// The first failure of the last sweep, if any.
    sweep_failure: Mutex<Option<String>>,
    /// True if the relay of another virtual host takes the same rows.
    is_contested: AtomicBool,
}

/// The part of the shared work that a relay does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Role {
    /// The relay listens, polls, counts and cleans up for all relays of its kind.
    Leader,
    /// The relay checks for due rows, and otherwise relies on a leader.
    #[default]
    Follower,
    /// The relay does all that a leader does, because it can't use a lease.
    Alone,
    /// The relay only counts the rows of SQLite, until it has the lock of its scope.
    Standby,
}

impl Engine {
    fn new(pool: Pool, backend: Arc<dyn Backend>) -> Self {
        describe();
        let second = Duration::from_secs(1);
        Engine {
            statuses: Statuses::new(pool.for_upkeep()),
            upkeep: pool.for_upkeep(),
            pool,
            backend,
            batch_size: 500,
            poll_interval: second,
            retry_pause: second,
            listens: true,
            undeleted: Arc::default(),
            scope: Arc::default(),
            sets: Vec::new(),
            stream: Arc::default(),
            state: Arc::default(),
        }
    }

    fn can_listen(&self) -> bool {
        self.listens && self.pool.has_notifications()
    }

    fn role(&self) -> Role {
        *self.state.role.borrow()
    }

    async fn until_role(&self, is_awaited: impl Fn(Role) -> bool) {
        // The sender outlives this call.
        let _ = self.state.role.subscribe().wait_for(|role| is_awaited(*role)).await;
    }

    fn wake_main(&self) {
        self.state.wake[Pace::Main as usize].notify_one();
    }

    async fn has_broker(&self) -> bool {
        !self.backend.health().await.publishes_wait
    }

    /// Selects the rows that belong to this relay.
    fn selection(&self) -> Selection {
        let mut selection = Selection::of_scope(Some(&self.scope));
        let foreign = self.state.foreign_labels.lock();
        selection.only =
            self.own_labels().map(|labels| labels.into_iter().filter(|it| !foreign.contains(it)).collect());
        selection.has_events = !foreign.contains(EVENT_LABEL);
        selection
    }

    /// Returns the labels of the relay's rows, or `None` if it takes all rows. Every relay takes events and malformed rows.
    fn own_labels(&self) -> Option<Vec<String>> {
        let names = self.sets.iter().flatten().flat_map(|queue| queue.drains.iter().chain([&queue.name]));
        (!self.sets.is_empty())
            .then(|| names.map(|name| label(name)).chain(["", EVENT_LABEL].map(String::from)).collect())
    }
}
