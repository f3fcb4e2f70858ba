//! Tests of `service-import` in headless Chromium.

use std::{
    fs::{self, File},
    path::PathBuf,
    process::{Child, Command},
    time::Duration,
};

use queuey_broker_tests::{Browser, Node, eventually, is_long};
use sqlx::{SqlitePool, sqlite::SqliteConnectOptions};

/// The program, with a folder for its database and its output. Dropping it removes both.
struct Service {
    child: Child,
    folder: PathBuf,
}

impl Service {
    /// Starts the program, on the memory backend if `broker` is `None`, and opens its page.
    async fn open(browser: &Browser, broker: Option<&str>) -> Self {
        let folder = std::env::temp_dir().join(format!("queuey-import-{}", uuid::Uuid::now_v7()));
        fs::create_dir(&folder).unwrap();
        let child = Command::new(env!("CARGO_BIN_EXE_service-import"))
            .env_remove("AMQP_URL")
            .envs(broker.map(|url| ("AMQP_URL", url)))
            .envs([("LISTEN", "127.0.0.1:0"), ("RUST_LOG", "error,lapin=off")])
            .env("DATABASE", folder.join("db"))
            .stdout(File::create(folder.join("output")).unwrap())
            .spawn()
            .unwrap();
        let service = Service { child, folder };
        eventually("it prints its address", async || !service.output().is_empty()).await;
        browser.open(&service.output()[0]);
        service
    }

    fn output(&self) -> Vec<String> {
        fs::read_to_string(self.folder.join("output")).unwrap().lines().map(str::to_owned).collect()
    }

    async fn database(&self) -> SqlitePool {
        let options = SqliteConnectOptions::new().filename(self.folder.join("db"));
        SqlitePool::connect_with(options.busy_timeout(Duration::from_secs(60))).await.unwrap()
    }

    /// Waits for a mail, stops the program, and returns all its mails.
    async fn mails(mut self) -> Vec<String> {
        eventually("a mail is sent", async || self.output().len() > 1).await;
        assert!(
            Command::new("kill").args(["-TERM", &self.child.id().to_string()]).status().unwrap().success()
        );
        assert!(self.child.wait().unwrap().success());
        self.output().split_off(1)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait(), fs::remove_dir_all(&self.folder));
    }
}

/// Makes the job of customer 500 fail, so that its import stays open.
const REFUSE_ONE_ROW: &str = "create trigger refuse before insert on customers
    when new.address = 'c500@example.org' begin select raise(abort, 'refused'); end";

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_rows_show_their_progress_and_end_with_one_mail() {
    let Some(browser) = Browser::start() else { return };
    let node = if is_long() { Node::start().await } else { None };
    let service = Service::open(&browser, node.as_ref().map(Node::url)).await;
    let database = service.database().await;
    sqlx::query(REFUSE_ONE_ROW).execute(&database).await.unwrap();
    let customers = async || {
        sqlx::query_scalar::<_, i64>("select count(*) from customers").fetch_one(&database).await.unwrap()
    };

    browser.click("#start", "Import");
    eventually("the other rows are imported", async || customers().await == 999).await;
    browser.sees("progress[value='999'][max='1000']", "");
    browser.evaluate("location.reload()");
    browser.sees("#heading", "999 of 1000 rows: running");
    assert_eq!(service.output()[1..], [""; 0], "the mail waits for the last row");

    sqlx::query("drop trigger refuse").execute(&database).await.unwrap();
    browser.sees("#heading", "1000 of 1000 rows: succeeded");
    assert_eq!(customers().await, 1_000);
    browser.assert_no_errors();
    assert_eq!(
        service.mails().await,
        ["mail to ada@example.org: 1000 imported, 0 invalid, 0 failed, 0 cancelled"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_import_ends_its_progress_and_sends_one_mail() {
    let Some(browser) = Browser::start() else { return };
    let service = Service::open(&browser, None).await;
    sqlx::query(REFUSE_ONE_ROW).execute(&service.database().await).await.unwrap();

    browser.fill("#rows", "c1@example.org,Ada\nno address\nc500@example.org,Grace");
    browser.click("#start", "Import");
    browser.sees("#counts", "1 imported, 1 invalid, 0 failed, 0 cancelled, 1 retrying");
    browser.click("#cancel", "Cancel");
    browser.sees("#heading", "3 of 3 rows: cancelled");
    browser.assert_no_errors();
    assert_eq!(
        service.mails().await,
        ["mail to ada@example.org: 1 imported, 1 invalid, 0 failed, 1 cancelled"]
    );
}
