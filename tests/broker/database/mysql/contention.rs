//! The settings of a session that waits for a key.

use queuey::prelude::*;
use queuey_broker_tests::eventually;
use queuey_sqlx::Once;
use sqlx::{MySql, pool::PoolOptions};

use crate::{
    servers::contention::job_with_locked_key,
    test_database::{Db, Store},
};

#[tokio::test]
async fn a_wait_for_a_key_leaves_the_lock_timeout_of_a_mysql_session_unchanged() {
    let store = Store::<MySql>::shared().await;
    let (job, open) = job_with_locked_key(&store).await;
    let pool = PoolOptions::<MySql>::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let once = Once::new(pool.clone());
    let read = async |name| {
        let sql = format!("select cast(coalesce({name}, 0) as char)");
        MySql::run(&mut pool.acquire().await.unwrap(), &sql).await.unwrap().remove(0)
    };
    tokio::join!(once.before_cancel(&job), async {
        eventually("a release has waited", async || read("@queuey_lock_wait").await == "50").await;
        open.commit().await.unwrap();
    });
    assert_eq!(read("@@innodb_lock_wait_timeout").await, "50");
}
