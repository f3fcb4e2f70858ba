//! The memory that intake queues take in a worker.

use queuey::{Source, events::Binding};
use queuey_broker_tests::{Admin, Starts, in_own_process_with, is_long, shared_broker, unique};
use queuey_core::backend::Intake;
use queuey_tests::simple_queue;

use super::*;

/// Runs a test in a process without a temporary folder.
fn without_temporary_folder(test: impl Future<Output = ()>) {
    in_own_process_with(&[("AMQP_URL", &shared_broker()), ("TMPDIR", "/dev/null")], test);
}

async fn fill_intake(admin: &Admin, messages: usize, bytes: usize) -> Intake {
    let intake = Intake::of_job("any", simple_queue(unique("intake", "memory")), &[]);
    admin.declare(&intake.name, Default::default()).await.unwrap();
    for _ in 0..messages {
        admin.publish(&intake.name, &vec![b'x'; bytes], Default::default()).await;
    }
    intake
}

#[test]
fn without_a_temporary_folder_a_backlog_stays_on_the_broker() {
    without_temporary_folder(async {
        let (admin, backend) =
            (Admin::new(&shared_broker()), queuey::connect(&shared_broker()).await.unwrap());
        let intake = fill_intake(&admin, 50, 2_000).await;
        let mut consumer = backend.intake_transport().consume_intake(&intake).await.unwrap();
        consumer.receive().await.unwrap();
        assert_eq!(admin.ready(&intake.name).await, 50 - 16);
        admin.delete(&intake.name).await;
    });
}

#[test]
fn the_memory_alarm_of_a_quiet_source_ends_with_the_backlog_of_its_neighbour() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "small")]
    struct Small;
    without_temporary_folder(async {
        let (admin, backend) =
            (Admin::new(&shared_broker()), queuey::connect(&shared_broker()).await.unwrap());
        let (large, quiet) = (fill_intake(&admin, 10, 1 << 20).await, unique("intake", "quiet"));
        let neighbour = backend.intake_transport().consume_intake(&large).await.unwrap();
        until("the bodies exceed their budget", || neighbour.problem().is_some()).await;
        let builder = Worker::<Set>::builder(backend).handler(Starts::default().handler::<Small>());
        let worker = Running::start(builder.source(Source::queue(&quiet).json::<Small>().declare())).await;
        admin.publish(&quiet, b"null", Default::default()).await;
        until("health reports the memory", || health_says(&worker, "memory budget")).await;
        neighbour.close().await;
        until("health has recovered", || !health_says(&worker, "memory budget")).await;
        worker.stop().await;
        for queue in [&large.name, &quiet, Set::Work.name()] {
            admin.delete_all(queue, &[]).await;
        }
    });
}

fn heap_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    status.split("RssAnon:").nth(1).unwrap().split_whitespace().next().unwrap().parse().unwrap()
}

#[test]
fn the_heap_stays_level_while_bindings_are_renewed() {
    in_own_process_with(&[("AMQP_URL", &shared_broker()), ("MALLOC_ARENA_MAX", "1")], async {
        let backend = queuey::connect(&shared_broker()).await.unwrap();
        let bindings = Vec::from_iter((0..20).map(|key| Binding::new("amq.direct", format!("{key:0250}"))));
        let intake = Intake::of_job("any", simple_queue(unique("intake", "renewals")), &bindings);
        let transport = backend.intake_transport();
        transport.try_bindings(&intake).await.unwrap();
        let _consumer = transport.consume_intake(&intake).await.unwrap();
        let renew = async |renewals: usize| {
            for _ in 0..renewals / bindings.len() {
                transport.try_bindings(&intake).await.unwrap();
            }
            heap_kib()
        };
        let (before, after) = (renew(400).await, renew(if is_long() { 10_000 } else { 2_000 }).await);
        println!("the heap has {before} KiB before, and {after} KiB after the renewals");
        assert!(after < before + 384);
        Admin::new(&shared_broker()).delete(&intake.name).await;
    });
}
