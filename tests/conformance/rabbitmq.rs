//! The conformance suite on RabbitMQ: on classic queues with hold queues, and on quorum queues.

#[macro_use]
mod suite;
mod backend;
mod cases;

use futures_util::future::LocalBoxFuture;
use queuey::queue_settings::QueueKind;
use queuey_broker_tests::{
    Admin, Node, World, clean_up, rabbit_world, require_4_3, set_default_kind, shared_broker,
};
use queuey_rabbitmq::topology::delay_level_name;

/// Runs every case on classic queues, on the real clock.
macro_rules! on_rabbitmq {
    ($($group:ident :: $file:ident $pace:ident { $($case:ident),+ $(,)? })+) => {
        mod each_version {
            $(mod $file {
                $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn $case() {
                    let broker = crate::conformance::Broker::for_case(stringify!($case)).await;
                    let world = broker.world().await;
                    crate::conformance::$group::$file::$case(world.clone()).await;
                    queuey_broker_tests::clean_up(&world, &broker.url).await;
                })+
            })+
        }
    };
}

suite!(on_rabbitmq);

/// Runs every case that applies on quorum queues with delay levels, which are the defaults.
macro_rules! on_quorum_queues {
    ($($group:ident :: $file:ident $pace:ident { $($case:ident),+ $(,)? })+) => {
        mod quorum {
            $(mod $file { $(unless_exempt!($case $pace $group::$file);)+ })+
        }
    };
}

/// Leaves out the cases that don't apply to quorum queues, and leaves the slow cases to the long run.
macro_rules! unless_exempt {
    // A quorum queue has no `max_priority`.
    (a_priority_above_the_maximum_counts_as_the_maximum $($rest:tt)+) => {};
    // A quorum queue always has priorities.
    (a_queue_without_priorities_ignores_them $($rest:tt)+) => {};
    // It changes arguments that only a classic queue has.
    (a_queue_with_other_arguments_is_a_mismatch $($rest:tt)+) => {};
    // A quorum queue needs a redelivery limit.
    (a_limit_of_zero_makes_no_copies $($rest:tt)+) => {};
    // A quorum queue counts redeliveries itself.
    (a_redelivery_is_counted_on_the_message_before_it_runs $($rest:tt)+) => {};
    ($case:ident slow $($rest:tt)+) => {
        unless_exempt!($case fast #[ignore = "long: scripts/test --all"] $($rest)+);
    };
    ($case:ident fast $(#[$attribute:meta])? $group:ident :: $file:ident) => {
        #[test]
        $(#[$attribute])?
        fn $case() {
            crate::conformance::run_on_quorum_queues(stringify!($case), |world| {
                Box::pin(crate::conformance::$group::$file::$case(world))
            });
        }
    };
}

suite!(on_quorum_queues);

fn run_on_quorum_queues(name: &str, case: fn(World) -> LocalBoxFuture<'static, ()>) {
    let use_quorum_queues = || set_default_kind(QueueKind::Quorum);
    use_quorum_queues();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.worker_threads(2).enable_all().on_thread_start(use_quorum_queues);
    runtime.build().unwrap().block_on(async {
        let broker = Broker::for_case(name).await;
        require_4_3(&broker.url);
        let world = broker.world().await;
        let admin = Admin::new(&broker.url);
        case(world.clone()).await;
        clean_up(&world, &broker.url).await;
        for queue in world.operator.made() {
            if admin.exists(&delay_level_name(&queue, 0)).await {
                let has_long_delays = admin.exists(&delay_level_name(&queue, 3)).await;
                admin.delete_levels(&queue, if has_long_delays { 24 } else { 2 }).await;
            }
        }
    });
}

/// The broker on which a case runs.
struct Broker {
    url: String,
    /// A node that refuses messages above [`SMALL_LIMIT`]. `None` for the shared broker.
    small_node: Option<Node>,
}

/// Other tests use this `max_message_size` too, so that they share the nodes.
const SMALL_LIMIT: usize = 1024 * 1024;

impl Broker {
    /// Returns the shared broker, except for the case that exceeds the size limit. A message above the default
    /// limit can take longer than a publish may.
    async fn for_case(name: &str) -> Self {
        if name != "a_message_too_large_is_refused_and_its_neighbours_are_not" {
            return Broker { url: shared_broker(), small_node: None };
        }
        let node = Node::options().conf(&format!("max_message_size = {SMALL_LIMIT}")).start().await;
        Broker { url: node.url().to_owned(), small_node: Some(node) }
    }

    async fn world(&self) -> World {
        let mut world = rabbit_world(&self.url).await;
        if self.small_node.is_some() {
            world.max_message_size = SMALL_LIMIT;
        }
        world
    }
}
