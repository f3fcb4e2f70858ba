//! Schedules, rates, shards and locks that stand still, from states that are planted in the broker.

use std::future::pending;

use queuey::recurring::Schedule;
use queuey_broker_tests::{Proxy, Starts, shared_rate};

use super::*;

queue_set!(Set {
    Limited: |queue| shared_rate(with_defaults(queue), "10/s"),
    Ordered: |queue| with_defaults(queue).shards(1),
    Scheduled: with_defaults,
});

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Limited, name = "call")]
struct Call;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Ordered, name = "book", key = 0)]
struct Book(u32);

#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Set::Scheduled, name = "sweep", every = "1s")]
struct Sweep;

/// A worker whose rate, shard and schedule have each run a job.
struct Scene {
    node: Node,
    worker: Running,
    starts: [Starts; 3],
}

impl Scene {
    async fn start() -> Self {
        let (node, starts) = (Node::start().await, <[Starts; 3]>::default());
        let builder = builder::<Set>(node.url()).await.handler(starts[0].handler::<Call>());
        let builder = builder.handler(starts[1].handler::<Book>()).handler(starts[2].handler::<Sweep>());
        let scene = Scene { node, worker: Running::start(builder).await, starts };
        scene.until_all_continue(1).await;
        scene
    }

    /// Returns the permit queue, the shard and the schedule queue.
    fn companions() -> [String; 3] {
        let shard = Set::Ordered.config().shard_names().remove(0);
        [format!("{}.rate-permits", Set::Limited.name()), shard, format!("{}.cron", Set::Scheduled.name())]
    }

    /// Evaluates Erlang code in which `Servers` lists the Raft servers of the companions.
    async fn evaluate(&self, code: &str) -> String {
        let names = Self::companions().map(|name| format!("<<\"{name}\">>")).join(",");
        let servers =
            "amqqueue:get_pid(element(2, rabbit_amqqueue:lookup(rabbit_misc:r(<<\"/\">>, queue, Name))))";
        self.node.ctl(&["eval", &format!("Servers = [{servers} || Name <- [{names}]], {code}")]).await
    }

    /// Enqueues `jobs` limited and ordered jobs, and waits for them and for three scheduled runs.
    async fn until_all_continue(&self, jobs: u32) {
        let before = self.starts.each_ref().map(Starts::count);
        // A new connection is free of the planted state.
        let producer = producer::<Set>(self.node.url()).await;
        enqueue(&producer, (0..jobs).map(|_| Call)).await;
        enqueue(&producer, (0..jobs).map(Book)).await;
        let has_run = |at: usize, jobs: u32| self.starts[at].count() >= before[at] + jobs as usize;
        tokio::join!(
            timed("the rate continues", || has_run(0, jobs)),
            timed("the shard continues", || has_run(1, jobs)),
            timed("the schedule continues", || has_run(2, 3)),
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn channels_that_have_missed_a_change_of_leader_are_replaced() {
    let scene = Scene::start().await;
    // Each channel remembers the leader of each queue, in the third field of its client's state.
    let plant = r"Walk = fun Walk(Term) when is_tuple(Term), tuple_size(Term) > 3, element(1, Term) =:= state, element(1, element(2, Term)) =:= cfg ->
            case lists:member(element(3, Term), Servers) of true -> setelement(3, Term, {gone, node()}); false -> Term end;
        Walk(Term) when is_tuple(Term) -> list_to_tuple([Walk(Part) || Part <- tuple_to_list(Term)]);
        Walk(Term) when is_map(Term) -> maps:map(fun(_, Part) -> Walk(Part) end, Term);
        Walk(Term) -> Term end,
        {changed, length([Pid || Pid <- rabbit_channel:list_local(),
            begin Before = sys:get_state(Pid), sys:replace_state(Pid, Walk), Before =/= Walk(Before) end])}.";
    let changed = scene.evaluate(plant).await;
    assert!(!changed.contains("{changed,0}"), "{changed}");
    scene.until_all_continue(40).await;
    until("health has recovered", || !health_says(&scene.worker, "still")).await;
    scene.worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn health_names_a_schedule_a_rate_and_a_shard_without_a_leader() {
    let scene = Scene::start().await;
    scene.evaluate("[ok = ra:stop_server(quorum_queues, Server) || Server <- Servers].").await;
    let advice = Scene::companions().map(|name| format!("quorum_status {name}"));
    futures_util::future::join_all(
        advice.iter().map(|text| timed(text, || health_says(&scene.worker, text))),
    )
    .await;
    scene.evaluate("[ok = ra:restart_server(quorum_queues, Server) || Server <- Servers].").await;
    scene.until_all_continue(5).await;
    timed("health has recovered", || !health_says(&scene.worker, "still")).await;
    scene.worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_is_skipped_only_while_the_holder_of_its_lock_replies() {
    queue_set!(Set { Reports: with_defaults });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Reports, name = "report")]
    struct Report;
    let (node, starts) = (Node::start().await, Starts::default());
    let (proxy, schedule) =
        (Proxy::start(node.url()).await, || Schedule::every(SECOND).overlap(false).job(|_| Report));
    // The second worker leads the schedule, and at first leaves the runs to the holder.
    let second = Running::start(
        builder::<Set>(node.url()).await.handler(starts.handler::<Report>()).schedule(schedule()),
    )
    .await;
    second.handle.pause(Set::Reports).unwrap();
    let endless = FnHandler::<Report, _>::new(|_, _| pending());
    let holder =
        Running::start(builder::<Set>(proxy.url()).await.prefetch(1).handler(endless).schedule(schedule()))
            .await;
    until("a run has the lock", || holder.stats().in_flight == 1).await;
    second.handle.resume(Set::Reports).unwrap();
    until("runs are skipped", || second.stats().discarded >= 2).await;

    proxy.stall();
    timed("health names the lock", || health_says(&second, "whose holder doesn't reply")).await;
    let (skipped, deferred, before) = (second.stats().discarded, second.stats().deferred, starts.count());
    until("runs are deferred", || second.stats().deferred >= deferred + 3).await;
    assert_eq!((second.stats().discarded, starts.count()), (skipped, before));
    proxy.cut();
    holder.cut_off().await;
    until("the runs continue", || starts.count() > before && !health_says(&second, "holder")).await;
    second.stop().await;
}
