//! The list of dead letters: selection, order, edits and the most frequent errors.

use queuey::ops::Filter;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn ticks_stay_on_their_rows_and_limit_a_replay_and_a_deletion() {
    let url = shared_broker();
    let browser = Browser::start();
    let dead = Graveyard::dig(&url, "dashboard_ticks", QueueKind::Classic, 30).await;
    let server = Server::start(&url, &["--write", &dead.queue]);
    browser.open(&format!("{}dead?queue={}", server.url, dead.dead_queue()));
    browser.sees("button", "Delete all 30");
    browser.sees("#ticked button:disabled", "Replay ticked");
    browser.click(".entry:nth-child(2) .tick[aria-label^='Tick task ']", "");
    browser.press("\t\t\t\t ");
    browser.sees("#ticked:has(:indeterminate) button:enabled", "Replay 2 ticked");

    browser.click("a[rel=next]", "");
    browser.click("a[rel=prev]", "");
    browser.sees("#ticked button:enabled", "Replay 2 ticked");

    // A colleague deletes the first row, which moves the others up. The rows vanish if the next scan is slow.
    browser.evaluate("document.querySelector('#jobs').remove()");
    assert_eq!(
        post(&format!("{}api/delete", server.url), &format!("queue={}&limit=1", dead.dead_queue())),
        202
    );
    browser.sees("button", "Delete all 29");
    browser.sees(".entry:first-child:has(:checked) code", "1");
    browser.click("#ticked button", "Replay 2 ticked");
    browser.sees("#question", "Replay 2 ticked dead letters of");
    browser.click("#confirm", "");
    browser.sees("#operations", "Replayed 2 of 2");
    assert_eq!(dead.take(&dead.queue).await, [1, 3]);

    browser.sees("button", "Delete all 27");
    browser.click("#ticked label", "Tick all");
    confirm(&browser, "#ticked button", "Delete 25 ticked");
    browser.sees("#operations", "Deleted 25 of 25");
    // The earlier list's "Delete all 27" also contains "Delete all 2".
    browser.sees(".entry:first-child code", "28");
    browser.sees("button", "Delete all 2");
    browser.sees("#ticked:not(:has(:checked)) button:disabled", "Delete ticked");

    // The export is limited to the listed dead letters, too.
    eventually("the scan is over", async || dead.admin.ready(&dead.dead_queue()).await == 2).await;
    assert_eq!(dead.letters().await.remove_at_most(Filter::new(), 1).await.unwrap().done, 1);
    dead.bury(30, 1).await;
    browser.click("a", "Export all 2");
    let file = browser.download(&format!("{}.dead.jsonl", dead.queue));
    assert!(file.lines().count() == 1 && file.contains(r#""payload":29"#), "{file}");
    browser.sees("#operations", "1 dead letter was already gone");
    browser.assert_no_errors();
    dead.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_newest_come_first_on_request() {
    let url = shared_broker();
    let dead = Graveyard::dig(&url, "dashboard_newest", QueueKind::Classic, 130).await;
    let server = Server::start(&url, &[&dead.queue]);
    let payloads = |query: &str| -> Vec<usize> {
        let view = listing(&server.url, &format!("queue={}{query}", dead.queue));
        let entries = view["dead_letters"].as_array().unwrap();
        entries.iter().map(|entry| entry["payload"].as_str().unwrap().parse().unwrap()).collect()
    };
    assert_eq!(payloads(""), Vec::from_iter(0..25));
    assert_eq!(payloads("&order=newest&page=2"), Vec::from_iter((80..105).rev()));
    assert_eq!(payloads("&order=newest&page=6"), [4, 3, 2, 1, 0]);
    assert_eq!(payloads("&order=newest&cause=fatal"), [100, 0]);
    let page = |query: &str| get(&format!("{}dead?queue={}{query}", server.url, dead.queue));
    // A page has no rows at first if its scan has expired.
    for (query, link) in
        [("", r#"&amp;order=newest#jobs">Show newest first"#), ("&order=newest", "order=newest&amp;page=2")]
    {
        eventually(link, async || page(query).contains(link)).await;
    }
    assert!(page("&order=new").contains("must be <code>oldest"));
    dead.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_warns_of_a_stale_order_key_and_the_job_keeps_its_former_payload() {
    let browser = Browser::start();
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = customer)]
    struct Book {
        customer: String,
    }
    let (backend, queue) = (Arc::new(MemoryBackend::new()), Set::Work.name());
    Producer::<Set>::new(backend.clone()).await.unwrap();
    let job = Envelope::new(&Book { customer: "acem".to_owned() }).unwrap();
    backend.put(&format!("{queue}.dead"), &[Message::new(job.to_bytes())]).await;
    let root = serve(queuey::dashboard(backend.clone()).layer(Extension(Access::Write))).await;
    browser.open(&format!("{root}dead?queue={queue}"));
    browser.click(".entry summary", "acem");
    browser.click("button", "Edit and replay");
    browser.fill("textarea", r#"{"customer":"acme"}"#);
    browser.click("#confirm", "");
    browser.sees("#refusal", r#"keeps the order key "acem""#);
    browser.fill("[name=new_order_key]", "acme");
    browser.confirm_and_reload();
    browser.sees("#operations", "Replayed 1 of 1");

    let fail = FnHandler::<Book, _>::new(async |_, ctx| {
        Err(JobError::fatal_msg(format!("key {:?}", ctx.order_key())))
    });
    let builder = Worker::<Set>::builder(backend.clone()).close_backend_on_shutdown(false);
    let running = Running::start(builder.handler(fail)).await;
    running.until_ended(1).await;
    browser.click("a", "Refresh");
    browser.click(".entry summary", r#"key Some("acme")"#);
    browser.sees(".entry .badge", "Edited");
    browser.sees(".entry pre", r#"{"customer":"acem"}"#);

    // A colleague replays the job during the next edit. Its new dead letter has the same id, and must stay.
    browser.click("button", "Edit and replay");
    browser.fill("textarea", r#"{"customer":"apex"}"#);
    browser.fill("[name=new_order_key]", "apex");
    assert_eq!(post(&format!("{root}api/replay"), &format!("queue={queue}&limit=1")), 202);
    running.until_ended(2).await;
    browser.confirm();
    browser.sees("#operations", "Replayed 0 of 1 dead letter. 1 dead letter was already gone");
    browser.sees(".entry:only-child summary code", r#"{"customer":"acme"}"#);
    assert!(backend.is_idle(&[Set::Work]));
    assert_eq!(running.stats().started, 2);
    browser.assert_no_errors();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_shows_its_ending_and_an_unfinished_replay_outlasts_later_operations() {
    let browser = Browser::start();
    let colleague = Browser::start();
    let backend = Arc::new(MemoryBackend::new());
    queuey::Backend::declare(&*backend, &[queuey_tests::simple_queue("mails")]).await.unwrap();
    let messages = (0..36).map(|order| {
        let cause = if order < 2 { "card was already charged" } else { "connection timed out" };
        let reason = format!("order {order}: {}{cause}", "the payment has failed: ".repeat(30));
        let job = Envelope::raw("task", "mails", to_raw_value(&json!({ "customer": order % 12 })).unwrap());
        Message::new(job.to_bytes()).with_death(Death::new("mails", "fatal", reason))
    });
    backend.put("mails.dead", &Vec::from_iter(messages)).await;
    let root = serve(queuey::dashboard(backend.clone()).layer(Extension(Access::Write))).await;
    browser.open(&format!("{root}dead?queue=mails"));
    browser.sees("#groups tr:last-child", "already charged");
    browser.emulate(360, 800, "light");
    let top = browser.evaluate("document.querySelector('[data-route=replay]').getBoundingClientRect().top");
    assert!(top.as_f64() < Some(800.0), "the buttons of a phone begin at {top}");
    browser.emulate(1280, 800, "light");

    browser.click("#groups a", "timed out");
    browser.click("button", "Replay 34");
    browser.evaluate("document.querySelector('[name=rate]').value = '1/s'");
    browser.click("#confirm", "");
    browser.sees("#operations progress:not([value='0'])", "");

    // A colleague stops the replay from the list of all queues, while the same dialog is open here.
    browser.click("button", "Stop");
    colleague.open(&format!("{root}dead"));
    colleague.click("#operations:has(progress) button", "Stop");
    colleague.confirm_and_reload();
    colleague.sees("#operations", "Stopped with");
    let replayed = backend.pending("mails").len();
    browser.confirm();
    for page in [&browser, &colleague] {
        page.sees("#operations:not(:has(button))", &format!("Replayed {replayed} of 34 dead letters."));
    }
    browser.sees("button", &format!("Replay {}", 34 - replayed));

    for _ in 0..40 {
        get(&format!("{root}api/export?queue=mails&limit=1"));
    }
    finished_operations(&root).await;
    for path in ["dead", "dead?queue=mails&reason=mistyped"] {
        browser.open(&format!("{root}{path}"));
        browser.sees("#operations", " of 34 dead letters");
    }
    browser.sees(".empty", "No dead letter matches the filter");
    export_a_group_after_a_reload_and_a_deletion(&browser, &colleague, &root);
}

fn export_a_group_after_a_reload_and_a_deletion(browser: &Browser, colleague: &Browser, root: &str) {
    browser.open(&format!("{root}dead?queue=mails"));
    browser.click("#groups a", "already charged");
    browser.sees("a", "Export 2");
    browser.reload();
    browser.sees("a", "Export 2");
    // A tab in the background doesn't refresh itself, so its link still counts the deleted dead letter.
    browser.evaluate("void Object.defineProperty(document, 'hidden', { value: true })");
    colleague.open(&format!("{root}dead?queue=mails"));
    colleague.click(".entry summary", "order 0:");
    confirm(colleague, ".entry button", "Delete");
    colleague.sees("#operations", "Deleted 1 of 1");

    browser.click("a", "Export 2");
    let file = browser.download("mails.dead.jsonl");
    assert!(file.lines().count() == 1 && file.contains("order 1:"), "{file}");
    browser.reload();
    browser.sees("#operations", "Exported 1 of 2 dead letters. 1 dead letter was already gone");
    browser.sees(".entry:only-child summary", "order 1:");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scan_of_delayed_jobs_drops_those_that_have_become_due() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "later")]
    struct Later;
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue_after(&Later, std::time::Duration::from_secs(3_600)).await.unwrap();
    let root = serve(queuey::dashboard(backend).layer(Extension(Access::Write))).await;
    let scan = |query: &str| {
        get_json(&format!("{root}api/delayed?queue={}{query}", Set::Work.name()))["scan"].take()
    };
    // A busy machine may start a scan too late for one job.
    eventually("a listed job has become due", async || {
        producer.enqueue_after(&Later, std::time::Duration::from_millis(500)).await.unwrap();
        scan(&format!("&read_after={}", scan("")["id"].as_u64().unwrap_or(0)));
        eventually("one job is left", async || scan("")["matched"] == 1).await;
        scan("")["became_due"] == 1
    })
    .await;
    assert_eq!(scan("")["jobs"].as_array().unwrap().len(), 1);
    assert_eq!(scan(&format!("&newer_than={}", u64::MAX)), Value::Null);
}

mod alone {
    use super::*;

    /// Prints the time and the memory of the scan.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "long: scripts/test --all"]
    async fn the_ten_largest_of_5_000_errors_and_customers_are_on_the_first_page_in_bounded_memory() {
        let url = shared_broker();
        let dead = Graveyard::dig(&url, "dashboard_large", QueueKind::Classic, 0).await;
        let word = |number: usize| -> String {
            number.to_string().bytes().map(|digit| char::from(digit + 49)).collect()
        };
        let message = |order: usize| {
            // The ten largest have 30 dead letters each, at the end of the queue. The others have 19 or 20.
            let name = word(if order < 99_700 { order % 4_990 } else { 4_990 + order % 10 });
            let payload = to_raw_value(&json!({ "customer": name, "order": order })).unwrap();
            let death = Death::new(&dead.queue, "fatal", format!("bank {name} refused order {order}"));
            Message::new(Envelope::raw("task", &dead.queue, payload).to_bytes()).with_death(death)
        };
        for first in (0..100_000).step_by(5_000) {
            let messages: Vec<_> = (first..first + 5_000).map(message).collect();
            assert!(dead.backend.put(&dead.dead_queue(), &messages).await.iter().all(Result::is_ok));
        }
        let server = Server::start(&url, &[&dead.queue]);
        let (address, started) = (format!("{}dead?queue={}", server.url, dead.queue), Instant::now());
        eventually("the first jobs are listed", async || get(&address).contains("<summary><strong>task"))
            .await;
        let first_page = started.elapsed();
        assert_eq!(listing(&server.url, &format!("queue={}", dead.queue))["matched"], 100_000);
        println!(
            "first jobs after {first_page:?}, counts after {:?}, {} MiB",
            started.elapsed(),
            server.peak_memory()
        );
        let page = get(&address);
        let visible = |from: &str| page.split_once(from).unwrap().1.split_once("<details").unwrap().0;
        for name in (4_990..5_000).map(word) {
            assert!(visible("Why they failed").contains(&format!("bank {name} refused")), "{name}");
            assert!(visible("By customer").contains(&format!("<span>{name}</span>")), "{name}");
        }
        assert!(server.peak_memory() < 115);
        dead.end().await;
    }
}
