//! Uses every page and action as an operator does. `QUEUEY_SCREENSHOTS=1` also renews the manual's pictures.

use std::path::Path;

use queuey_broker_tests::{Browser, Node, until};

use super::{confirm, sample_shop::Shop, server_process::Server};

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_uses_every_page_and_action() {
    let browser = Browser::start();
    let node = Node::options().management().start().await;
    let shop = Shop::start(node.url()).await;
    node.ctl(&["set_policy", "tidy", "mails.dead$", r#"{"message-ttl":60000}"#, "--apply-to", "queues"])
        .await;
    let server = Server::start(node.url(), &["--write", "--mgmt-url", &node.management_url()]);
    browser.open(&server.url);

    read_queues(&browser);
    pause_by_keyboard_and_resume(&browser);
    read_schedules_and_health(&browser);
    find_and_cancel_a_running_job(&browser, &shop).await;
    edit_a_chained_job(&browser, &shop).await;
    replay_one_customer(&browser, &shop).await;
    export_and_delete_one_group(&browser);
    drain(&browser, shop).await;
    browser.assert_no_errors();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "serves the shop until it is interrupted"]
async fn demo() {
    let node = Node::options().management().start().await;
    let _shop = Shop::start(node.url()).await;
    let server = Server::start(node.url(), &["--write", "--mgmt-url", &node.management_url()]);
    println!("{}", server.url);
    tokio::signal::ctrl_c().await.unwrap();
}

fn read_queues(browser: &Browser) {
    for (queue, column, text) in [
        ("invoices", "Dead", "1,000"),
        ("ledger", "Ready", "37"),
        ("ledger", "Queue", "2 shards"),
        ("ledger", "Queue", "No worker"),
        ("mails", "Delayed", "12"),
        ("mails", "Workers", "1"),
    ] {
        browser.sees(&format!("[data-key='shop.{queue}'] [data-label='{column}']"), text);
    }
    // The peak of a graph is at its top only if the queue has a rate.
    browser.sees("[data-key='shop.mails'] svg:has([points*=',1.0'])", "");
    assert_eq!(browser.evaluate("document.querySelectorAll('tbody tr').length"), 4);
    browser.sees("nav a[href=dead] .bad", "1k");
    browser.sees("nav a[href=health] .bad", "");
    picture(browser, "queues", (1280, 610), "light");
    picture(browser, "phone", (390, 844), "dark");
}

fn pause_by_keyboard_and_resume(browser: &Browser) {
    let mut focused = (0..20).map(|_| {
        browser.press("\t");
        browser.evaluate("document.activeElement.dataset.question")
    });
    assert!(focused.any(|question| question == "Pause shop.invoices?"));
    browser.press("\n");
    browser.press("<b>outage\n");
    browser.sees("[data-key='shop.invoices']", "Paused by the dashboard: <b>outage");
    browser.sees(":focus", "Resume");
    assert_eq!(browser.evaluate("document.activeElement.textContent"), "Resume");
    browser.click("nav a", "Workers");
    browser.sees("td", "shop.invoices Paused");
    browser.click("nav a", "Queues");
    confirm(browser, "button", "Resume");
    browser.sees("[data-key='shop.invoices'] button", "Pause");
}

fn read_schedules_and_health(browser: &Browser) {
    browser.click("nav a", "Schedules");
    browser.sees("td", "At 02:30, on Monday to Friday (UTC)");
    browser.sees("[data-label='Last scheduled run']", "ago");
    browser.sees("[data-label=Outcome]", "Succeeded");
    picture(browser, "schedules", (1280, 380), "light");
    browser.click("nav a", "Health");
    browser.sees("[data-label=Remedy]", "Narrow its pattern");
    browser.sees("td", "shop.ledger has ready jobs, but no worker");
    picture(browser, "health", (1280, 680), "light");
}

async fn find_and_cancel_a_running_job(browser: &Browser, shop: &Shop) {
    browser.fill("header input", "48000\n");
    browser.sees(".notice", "32 hexadecimal digits");
    browser.fill("header input", &format!("job_id={}\n", shop.export));
    browser.sees("#job p", "The job runs on worker");
    browser.sees("#job dd", "the warehouse refused the connection");
    picture(browser, "search", (1280, 520), "light");
    browser.click("nav a", "Jobs");
    browser.sees(".chart[data-key='shop.invoices'] figcaption", "1,000 failed");
    browser.sees(".chart[data-key='shop.mails'] rect.succeeded:not([height='0'])", "");
    let row = format!("#running tr[data-key$='{}']", shop.export);
    browser.sees(&row, "Attempt 1 failed: the warehouse");
    picture(browser, "jobs", (1280, 720), "light");
    confirm(browser, &format!("{row} button"), "Cancel job");
    until("the job has stopped", || shop.reports.stats().cancelled == 1).await;
    browser.fill("header input", &format!("{}\n", shop.export));
    browser.sees("#job p", "was cancelled, and discarded");
    browser.fill("header input", &format!("{}\n", uuid::Uuid::now_v7()));
    browser.sees("#job p", "can only be on the broker");
}

async fn edit_a_chained_job(browser: &Browser, shop: &Shop) {
    browser.click("nav a", "Dead letters");
    browser.click("td a", "shop.invoices");
    browser.sees("button[data-effect*='240 jobs had an error that is not retryable']", "Replay all 1,000");
    browser.sees("#groups tr:first-child", "payment gateway returned 503 for order …");
    browser.sees("#groups tr:first-child", "680");
    picture(browser, "dead", (1280, 800), "light");
    browser.fill("[name=payload]", "order=48000\n");
    browser.sees(".toolbar", "1 of 1,000");
    browser.click(".entry summary", "48000");
    browser.sees(".entry li", "ledger.book on shop.ledger");
    browser.sees(".entry li pre", r#"{"account":1}"#);
    picture(browser, "job", (1280, 1060), "dark");

    browser.click("button", "Edit and replay");
    assert!(browser.evaluate("document.querySelector('textarea').value").to_string().contains("48000"));
    browser.fill("textarea", "{");
    browser.click("#confirm", "");
    browser.sees("#refusal", "not valid JSON");
    browser.fill("textarea", r#"{"costumer": "a", "order": 1}"#);
    browser.click("#confirm", "");
    browser.sees("#refusal", r#"adds the fields ["costumer"]"#);
    browser.fill("textarea", r#"{"customer": "a", "order": 18446744073709551615}"#);
    browser.click("#confirm", "");
    browser.sees("#operations", "Replayed 1 of 1");
    until("the edited job ran", || shop.charged.lock().unwrap().len() == 1).await;
    assert_eq!(shop.charged.lock().unwrap().remove(0).order, u64::MAX);
    browser.click(".toolbar .chip", "order");
}

async fn replay_one_customer(browser: &Browser, shop: &Shop) {
    browser.sees("button", "Replay all 999");
    browser.click(".values a", "globex");
    confirm(browser, "button", "Replay 250");
    browser.sees("#operations", "Replayed 250 of 250");
    until("the jobs ran", || shop.charged.lock().unwrap().len() == 250).await;
    assert!(shop.charged.lock().unwrap().iter().all(|job| job.customer == "globex"));
    browser.click(".toolbar .chip", "globex");
}

fn export_and_delete_one_group(browser: &Browser) {
    browser.sees("button", "Replay all 749");
    browser.click("#groups a", "order … has no billing address");
    browser.click("a", "Export 30");
    let file = browser.download("shop.invoices.dead.jsonl");
    assert!(
        file.lines().count() == 30 && file.lines().all(|line| line.contains("billing address")),
        "{file}"
    );
    browser.sees("#operations", "Exported 30 of 30");
    confirm(browser, "button", "Delete 30");
    browser.sees(".toolbar", "0 of 719");
}

async fn drain(browser: &Browser, shop: Shop) {
    browser.click("nav a", "Queues");
    // The chain of the edited job has continued.
    browser.sees("[data-key='shop.ledger'] [data-label=Ready]", "38");
    browser.click("td a", "shop.invoices");
    browser.sees("#chart .failed", "1,000 failed");
    browser.sees("#chart rect.succeeded:not([height='0'])", "");
    browser.sees("td small", "Last error, ");
    picture(browser, "queue", (1280, 900), "light");
    browser.click("nav a", "Workers");
    browser.sees("[data-label=Started]", "ago");
    picture(browser, "workers", (1280, 410), "light");
    // A view lacks a worker whose reply was late.
    browser.sees("tr[data-key]", "reports");
    let id = browser.evaluate(
        "[...document.querySelectorAll('tr')].find(row => row.innerText.includes('reports')).dataset.key",
    );
    confirm(browser, &format!("[data-key={id}] button"), "Drain");
    browser.sees("tbody tr:only-child", "shop.invoices");
    shop.reports.join().await.unwrap();
    shop.billing.stop().await;
}

/// Checks that the page fits a phone. Saves a picture if `QUEUEY_SCREENSHOTS` is set.
fn picture(browser: &Browser, name: &str, (width, height): (u32, u32), scheme: &str) {
    browser.emulate(360, 800, scheme);
    assert_eq!(browser.evaluate("document.documentElement.scrollWidth"), 360, "{name}");
    if std::env::var_os("QUEUEY_SCREENSHOTS").is_some() {
        browser.emulate(width, height, scheme);
        browser.screenshot(Path::new(&format!(
            "{}/../../docs/pictures/dashboard-{name}.png",
            env!("CARGO_MANIFEST_DIR")
        )));
    }
    browser.emulate(1280, 800, "light");
}
