//! Connections that stop replying without a reset, while the server keeps their sessions.

use crate::servers::extra::failover::silence::{check_silent_batch, check_stop};

#[tokio::test]
async fn jobs_continue_after_silence_in_the_middle_of_a_batch() {
    check_silent_batch().await;
}

#[tokio::test]
async fn a_store_stops_while_its_database_is_silent() {
    check_stop().await;
}
