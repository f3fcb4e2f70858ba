//! Chains and questions with several connections, network faults and the command line.

use futures_util::{StreamExt, stream};
use queuey::{Chain, Error, error_details::Unanswered, prelude::*};
use queuey_broker_tests::{
    Admin, Fault, Heard, Node, Proxy, Running, eventually, is_long, queue_set, shared_broker,
};

use crate::{
    fixtures::backend_and_jobs::{SECOND, SLACK, clear, connect},
    fixtures::command_line::program,
};

#[tokio::test(flavor = "multi_thread")]
async fn an_ask_ends_with_its_answer_or_a_true_error_despite_a_cut_at_any_frame() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "echo", answer = u64)]
    struct Echo(u64);
    let url = shared_broker();
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let handler = FnHandler::<Echo, _>::answering(async |job: Echo, _| Ok(job.0));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    // Returns the frames of the first `ask`, and `true` if it reported the loss.
    let ask_with = async |fault| {
        let proxy = Proxy::start(&url).await;
        let (asking, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
        let (producer, known) = (Producer::<Set>::new_undeclared(asking.clone()), proxy.frames().len());
        if let Some((frame, fault)) = fault {
            proxy.plan(frame, fault);
        }
        for losses in 0..2 {
            let number = fastrand::u64(..);
            match producer.ask(&Echo(number), SLACK).await {
                Ok(answer) => {
                    assert_eq!(answer, number);
                    return (proxy.frames().split_off(known), losses > 0);
                }
                Err(Error::Unanswered { why: Unanswered::ConnectionLost, .. } | Error::NotConnected) => {
                    assert!(!proxy.struck().is_empty());
                }
                Err(error) => panic!("{fault:?}: {error}"),
            }
        }
        panic!("{fault:?}: the second question failed too");
    };
    let (frames, _) = ask_with(None).await;
    let faults = &[Fault::CutBefore, Fault::CutAfter, Fault::CutWithin][..if is_long() { 3 } else { 1 }];
    let points = frames.iter().flat_map(|frame| faults.iter().map(|fault| Some((*frame, *fault))));
    let results: Vec<_> = stream::iter(points).map(ask_with).buffer_unordered(8).collect().await;
    assert!(frames.len() > 15 && results.iter().any(|(_, was_lost)| *was_lost), "{frames:?}");
    worker.stop().await;
    clear(&backend, &Admin::new(&url), &[Set::Work.name()], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_arrive_while_the_connections_of_the_worker_are_cut() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "echo", answer = u32)]
    struct Echo(u32);
    let url = shared_broker();
    let proxy = Proxy::start(&url).await;
    let (working, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let handler = FnHandler::<Echo, _>::answering(async |job: Echo, _| Ok(job.0));
    let worker = Running::start(Worker::<Set>::builder(working).handler(handler)).await;
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let producer = Producer::<Set>::new_undeclared(backend.clone());
    let count = if is_long() { 1_200 } else { 300 };
    let mut answers =
        stream::iter(0..count).map(|number| producer.ask(&Echo(number), 3 * SLACK)).buffered(30);
    for number in 0..count {
        assert_eq!(answers.next().await.unwrap().unwrap(), number);
        if number % 150 == 50 {
            proxy.cut();
        }
    }
    worker.stop().await;
    clear(&backend, &Admin::new(&url), &[Set::Work.name()], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_answer_for_a_closed_connection_disturbs_no_other_answer() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "ping", answer = u8)]
    struct Ping;
    let url = shared_broker();
    let (admin, heard) = (Admin::new(&url), Heard::default());
    let (asking, _) = connect(&url, RabbitMqOptions::default()).await;
    tokio::spawn(Producer::<Set>::new(asking.clone()).await.unwrap().ask(&Ping, 9 * SLACK));
    eventually("the question is enqueued", async || admin.ready(Set::Work.name()).await == 1).await;
    asking.close().await.unwrap();
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let builder = Worker::<Set>::builder(backend.clone()).observer(heard.clone());
    let worker = Running::start(builder.handler(FnHandler::<Ping, _>::answering(async |_, _| Ok(1)))).await;
    worker.until_ended(1).await;
    Producer::<Set>::new_undeclared(backend.clone()).ask(&Ping, SLACK).await.unwrap();
    worker.stop().await;
    assert_eq!((heard.count("QuestionEnded dropped"), heard.count("QuestionEnded replied")), (0, 2));
    assert!(backend.publish_reply(Set::Work.name(), Default::default(), Vec::new()).await.is_err());
    clear(&backend, &admin, &[Set::Work.name()], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_survives_missing_queues_and_shows_in_its_dead_letter() {
    queue_set!(Set { Work, Later });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "first")]
    struct First(bool);
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Later, name = "second")]
    struct Second(String);
    let url = shared_broker();
    let ((backend, _), admin) = (connect(&url, RabbitMqOptions::default()).await, Admin::new(&url));
    let handler = FnHandler::<First, _>::new(
        async |job: First, _| if job.0 { Ok(()) } else { Err(JobError::fatal_msg("no")) },
    );
    let worker =
        Running::start(Worker::<Set>::builder(backend.clone()).queues(&[Set::Work]).handler(handler)).await;
    let (producer, second) = (Producer::<Set>::new_undeclared(backend.clone()), Second("secret".into()));
    Chain::of(&First(true)).then(&second).enqueue(&producer).await.unwrap();
    eventually("the settlement is blocked", async || !backend.health().await.held_up.is_empty()).await;
    assert_eq!(worker.ended(), 0);
    // The worker declares the queue of a delayed job.
    Chain::of(&First(true))
        .then_with(&second, EnqueueOptions::after(SECOND))
        .enqueue(&producer)
        .await
        .unwrap();
    let ids = Chain::of(&First(false)).then(&second).enqueue(&producer).await.unwrap();
    worker.until_ended(3).await;
    eventually("both jobs have arrived", async || admin.ready(Set::Later.name()).await == 2).await;
    let shown = program(&url, &["dead", "show", Set::Work.name(), &ids[0].to_string()]).output().unwrap();
    let shown = String::from_utf8(shown.stdout).unwrap();
    assert!(
        shown.contains("type: first") && shown.contains(&format!("chain.1: second {}", ids[1])),
        "{shown}"
    );
    assert!(!shown.contains("secret"), "{shown}");
    worker.stop().await;
    clear(&backend, &admin, &[Set::Work.name(), Set::Later.name()], &[SECOND]).await;
}

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn an_answer_at_the_queue_limit_keeps_the_connection() {
        queue_set!(Set { Work });
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "ping", answer = u8)]
        struct Ping;
        let node = Node::start().await;
        node.ctl(&["add_vhost", "limited"]).await;
        node.ctl(&["set_permissions", "-p", "limited", "guest", ".*", ".*", ".*"]).await;
        let (backend, events) =
            connect(&node.url().replace("%2f", "limited"), RabbitMqOptions::default()).await;
        let handler = FnHandler::<Ping, _>::answering(async |_, _| Ok(1));
        let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
        node.ctl(&["set_vhost_limits", "-p", "limited", r#"{"max-queues": 1}"#]).await;
        let answer = Producer::<Set>::new_undeclared(backend.clone()).ask(&Ping, SLACK).await;
        assert_eq!((answer.unwrap(), events.lost()), (1, 0));
        worker.stop().await;
        backend.close().await.unwrap();
    }
}
