//! Opens a pool as a store does.

use crate::{DB, tracked_application::Shop};

pub(crate) async fn open(url: &str) -> queuey_sqlx::Result<sqlx::Pool<DB>> {
    queuey_sqlx::Store::<Shop, DB>::open_pool(url).await
}
