//! `queuey outbox`.

use sqlx::MySql;

use crate::{command_line::Cli, test_database::Store};

/// Oracle MySQL often closes its Unix socket before the client has ended the TLS session.
#[tokio::test]
async fn a_command_connects_although_mysql_closes_the_probe_first() {
    let store = Store::<MySql>::shared().await;
    let cli = Cli::new(&store.url);
    for _ in 0..30 {
        cli.run("outbox", 0).await;
    }
}
