//! Requests to change the prefetch of a subscription.

use tokio::sync::mpsc;
use tokio_util::sync::DropGuard;

/// The requests for one subscription.
pub type Resizes = mpsc::Receiver<Resize>;

/// A request to change the prefetch. The backend drops it once the change has ended.
#[derive(Debug)]
pub struct Resize {
    /// The new prefetch. Earlier deliveries don't count towards it.
    pub prefetch: u16,
    pub(crate) _ended: DropGuard,
}
