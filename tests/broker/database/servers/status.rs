//! A locked status holds up only its own job.

use queuey::prelude::*;
use uuid::Uuid;

use crate::{
    DB,
    test_database::Store,
    tracked_application::{Export, Site, link},
};

#[tokio::test]
async fn a_row_of_an_open_transaction_holds_up_only_its_own_job() {
    let store = Store::<DB>::shared().await;
    let (site, id) = (Site::new(store).await, Uuid::now_v7());
    let (mut open, options) = (site.pool.begin().await.unwrap(), EnqueueOptions::now().job_id(id));
    site.on(&mut open).enqueue_with(&Export(99), options.clone()).await.unwrap();
    let mut worker = site.worker().await;
    let others = async {
        let results = site.producer.enqueue_many(&Vec::from_iter((0..8).map(Export))).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        for run in worker.take::<8>().await {
            worker.answer(run, &link(0)).await;
        }
        open.commit().await.unwrap();
    };
    let _ = tokio::join!(site.producer.enqueue_with(&Export(99), options), others);
    assert_eq!(worker.next().await.ctx.job_id, id);
}
