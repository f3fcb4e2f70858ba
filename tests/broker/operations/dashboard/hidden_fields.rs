//! Tests of hidden payloads and fields.

use queuey::{
    Chain,
    ops::{Dashboard, Filter, Fingerprint, Import, import},
};
use queuey_broker_tests::until;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_hidden_value_is_in_no_response_matches_no_filter_and_survives_a_replay() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "pay", key = pin)]
    struct Pay {
        customer: String,
        pin: String,
        cards: Value,
    }
    let (backend, queue) = (Arc::new(MemoryBackend::new()), Set::Work.name());
    let replayed: Arc<std::sync::Mutex<Vec<String>>> = Arc::default();
    let pins = replayed.clone();
    let handler = FnHandler::<Pay, _>::new(move |job: Pay, context: JobContext| {
        pins.lock().unwrap().extend((context.replays > 0).then_some(job.pin));
        std::future::ready(Err(JobError::fatal_msg("declined")))
    });
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let pay = Pay { customer: "acme".into(), pin: "s3cret".into(), cards: json!([{ "number": "s3cret" }]) };
    let id = producer.enqueue_with(&pay, EnqueueOptions::now().tag("pin:s3cret")).await.unwrap();
    Chain::of(&pay).then(&pay).enqueue(&producer).await.unwrap();
    worker.until_ended(2).await;
    let undecodable = Envelope::raw("old", queue, to_raw_value(&json!({ "pin": "s3cret" })).unwrap());
    let others = [(undecodable.to_bytes(), "decode"), (b"s3cret".to_vec(), "malformed")]
        .map(|(body, cause)| Message::new(body).with_death(Death::new(queue, cause, "invalid: s3cret")));
    backend.put(&format!("{queue}.dead"), &others).await;
    let letters = DeadLetters::open(&backend, queue).await.unwrap();
    let fingerprint = Fingerprint::of(&letters.get(id).await.unwrap().unwrap()).to_string();

    let hiding_fields = Dashboard::new(backend.clone()).hide_fields(["/pin", "cards.number"]);
    for (dashboard, shows_customer) in
        [(hiding_fields, true), (Dashboard::new(backend.clone()).hide_payloads(), false)]
    {
        let root = serve(dashboard.router().layer(Extension(Access::Write))).await;
        let view = listing(&root, &format!("queue={queue}"));
        let (page, file) =
            (format!("{root}dead?queue={queue}"), format!("{root}api/export?queue={queue}&limit=9"));
        let (page, exported) = (get(&page), get(&file));
        for text in [&view.to_string(), &page, &exported] {
            assert!(
                text.contains("[hidden]") && !text.contains("s3cret") && !text.contains(&fingerprint),
                "{text}"
            );
            assert_eq!(text.contains("acme"), shows_customer, "{text}");
        }
        assert!(exported.lines().count() == 4 && !page.contains("Edit and replay"));
        let imported = import(&*backend, exported.as_bytes(), Import::default()).await;
        assert!(imported.imported == 0 && imported.last_line == 0, "{imported:?}");

        let by_value = listing(&root, &format!("queue={queue}&payload=acme"));
        assert_eq!(by_value["matched"] == 2, shows_customer, "{by_value}");
        let whole_array = "payload=/cards=%5B%7B%22number%22:%22s3cret%22%7D%5D";
        for filter in [
            "payload=s3cret",
            "payload=cards.number=s3cret",
            "payload=pin=s3cret",
            "payload=/cards/0/number=s3cret",
            whole_array,
            "reason=s3cret",
        ] {
            let found = listing(&root, &format!("queue={queue}&{filter}"));
            assert!(found["matched"] == 0 || found["error"].to_string().contains("is hidden"), "{found}");
            assert!(!get(&format!("{file}&{filter}")).contains("redacted"), "{filter}");
            post(&format!("{root}api/delete"), &format!("queue={queue}&limit=9&{filter}"));
        }
        let row = view["dead_letters"][0]["fingerprint"].as_str().unwrap();
        let form = format!("queue={queue}&limit=1&id={id}&fingerprint={row}");
        assert_eq!(post(&format!("{root}api/replay"), &format!("{form}&new_payload=1")), 202);
        let operations = finished_operations(&root).await;
        assert!(operations[0]["problems"].to_string().contains("can't be edited"), "{operations:?}");
        assert_eq!(letters.export(Vec::new(), Filter::new(), false).await.unwrap().done, 4);
        if !shows_customer {
            assert_eq!(post(&format!("{root}api/replay"), &form), 202);
        }
    }
    until("the job ran again", || !replayed.lock().unwrap().is_empty()).await;
    assert_eq!(*replayed.lock().unwrap(), ["s3cret"]);
    worker.stop().await;
}
