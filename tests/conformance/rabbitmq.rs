//! The conformance suite on RabbitMQ: on classic queues, and on quorum queues with `retry_in_place`.

#[macro_use]
mod suite;
mod backend;
mod cases;

use futures_util::future::LocalBoxFuture;
use queuey::{QueueKind, topology::delay_level_name};
use queuey_broker_tests::{
    Admin, World, clean_up, rabbit_world, require_4_3, set_default_kind, shared_broker,
};

/// Runs every case on the broker of `AMQP_URL`, on the real clock.
macro_rules! on_rabbitmq {
    ($($group:ident :: $file:ident $pace:ident { $($case:ident),+ $(,)? })+) => {
        mod each_version {
            $(mod $file {
                $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn $case() {
                    let url = queuey_broker_tests::shared_broker();
                    let world = queuey_broker_tests::rabbit_world(&url, false).await;
                    crate::conformance::$group::$file::$case(world.clone()).await;
                    queuey_broker_tests::clean_up(&world, &url).await;
                })+
            })+
        }
    };
}

suite!(on_rabbitmq);

/// Runs every case that applies on quorum queues with `retry_in_place`.
macro_rules! in_place {
    ($($group:ident :: $file:ident $pace:ident { $($case:ident),+ $(,)? })+) => {
        mod in_place {
            $(mod $file {
                $(unless_exempt! {
                    $case $pace
                    #[test]
                    fn $case() {
                        crate::conformance::run_in_place(|world| Box::pin(crate::conformance::$group::$file::$case(world)));
                    }
                })+
            })+
        }
    };
}

/// Leaves out the cases that don't apply with `retry_in_place`, and leaves the slow cases to the long run.
macro_rules! unless_exempt {
    // A quorum queue has no `max_priority`.
    (a_priority_above_the_maximum_counts_as_the_maximum $pace:ident $test:item) => {};
    // A quorum queue always has priorities.
    (a_queue_without_priorities_ignores_them $pace:ident $test:item) => {};
    // It changes arguments that only a classic queue has.
    (a_queue_with_other_arguments_is_a_mismatch $pace:ident $test:item) => {};
    // A quorum queue needs a redelivery limit.
    (a_limit_of_zero_makes_no_copies $pace:ident $test:item) => {};
    // A quorum queue counts redeliveries itself.
    (a_redelivery_is_counted_on_the_message_before_it_runs $pace:ident $test:item) => {};
    ($case:ident slow $test:item) => {
        #[ignore = "long: scripts/test --all"]
        $test
    };
    ($case:ident fast $test:item) => {
        $test
    };
}

mod extra {
    suite!(in_place);
}

fn run_in_place(case: fn(World) -> LocalBoxFuture<'static, ()>) {
    let url = shared_broker();
    let use_quorum_queues = || set_default_kind(QueueKind::Quorum);
    use_quorum_queues();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.worker_threads(2).enable_all().on_thread_start(use_quorum_queues);
    runtime.build().unwrap().block_on(async {
        require_4_3(&url);
        let (world, admin) = (rabbit_world(&url, true).await, Admin::new(&url));
        case(world.clone()).await;
        clean_up(&world, &url).await;
        for queue in world.operator.made() {
            if admin.exists(&delay_level_name(&queue, 0)).await {
                let has_long_delays = admin.exists(&delay_level_name(&queue, 3)).await;
                admin.delete_levels(&queue, if has_long_delays { 24 } else { 2 }).await;
            }
        }
    });
}
