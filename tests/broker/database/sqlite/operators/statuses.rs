//! Tracked jobs and groups in the command line and in the dashboard.

use std::{env, fs};

use queuey::{prelude::*, status::JobState};
use queuey_broker_tests::{Admin, Browser, ClosedPort, Running, eventually, http_client};
use queuey_sqlx::{Group, Progress};
use serde_json::{Value, json};
use sqlx::Sqlite;
use tokio::{sync::Semaphore, task::spawn_blocking};
use uuid::Uuid;

use crate::{
    command_line::{Cli, HOSTILE, Service, assert_has},
    jobs::{HOUR, MOMENT, Work},
    test_database::Store,
};

/// The queue of [`Work`] in a set of its own, so that only these tests discover the handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Shop {
    Reports,
}

impl QueueSet for Shop {
    fn all() -> &'static [Self] {
        &[Shop::Reports]
    }

    fn name(&self) -> &'static str {
        Work.name()
    }

    fn config(&self) -> QueueConfig {
        Work.config()
    }

    fn from_name(name: &str) -> Option<Self> {
        Work::from_name(name).map(|_| Shop::Reports)
    }
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Reports, name = "export", answer = Link, tracked)]
pub(super) enum Export {
    Succeed,
    Wait,
    Fail,
    RetryLate,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Link {
    file: String,
    pin: String,
}

#[handler]
async fn export(job: Export, progress: Progress, gate: State<Arc<Semaphore>>) -> Result<Link, JobError> {
    match job {
        Export::Succeed => {}
        Export::Wait => {
            progress.set(3, 4);
            gate.0.acquire().await.unwrap().forget();
        }
        Export::RetryLate => return Err(JobError::retry_after(HOUR, HOSTILE)),
        Export::Fail => return Err(JobError::retryable_msg(HOSTILE)),
    }
    Ok(Link { file: "<b>a.zip".to_owned(), pin: "s3cret".to_owned() })
}

/// A group with a succeeded, a running and a dead member. Its worker answers no search unless it `has_control`.
pub(super) struct Scene {
    pub(super) cli: Cli,
    admin: Admin,
    pub(super) parts: queuey_sqlx::Store<Shop, Sqlite>,
    worker: Option<Running>,
    /// A permit lets the running member succeed.
    pub(super) gate: Arc<Semaphore>,
    pub(super) group: Uuid,
    succeeded: Uuid,
    pub(super) running: Uuid,
    pub(super) dead: Uuid,
    has_control: bool,
    _store: Store<Sqlite>,
}

impl Scene {
    pub(super) async fn start() -> Self {
        Self::start_with(false).await
    }

    pub(super) async fn start_with(has_control: bool) -> Self {
        let store = Store::<Sqlite>::shared().await;
        let (cli, url) = Cli::with_broker(&store.url);
        let backend = queuey::connect(&url).await.unwrap();
        let parts = queuey_sqlx::Store::start(store.pool.clone(), backend).await.unwrap();
        let [succeeded, running, dead] = [(); 3].map(|()| Uuid::now_v7());
        let members = [(Export::Succeed, succeeded), (Export::Wait, running), (Export::Fail, dead)];
        let group = members.iter().fold(Group::new().name(HOSTILE), |group, (job, id)| {
            group.job_with(job, EnqueueOptions::now().job_id(*id))
        });
        let (group, gate) = (enqueue(&store, group).await, Arc::new(Semaphore::new(0)));
        let (admin, worker) = (Admin::new(&url), None);
        let mut scene = Scene {
            cli,
            admin,
            parts,
            worker,
            gate,
            group,
            succeeded,
            running,
            dead,
            has_control,
            _store: store,
        };
        scene.start_worker().await;
        scene.reaches(succeeded, JobState::Succeeded).await;
        scene.reaches(dead, JobState::Dead).await;
        let status = async || scene.parts.tracker.raw_status(running).await.unwrap().unwrap();
        eventually("the progress is stored", async || status().await.progress.is_some()).await;
        scene.has_dead_letters(1).await;
        scene
    }

    async fn start_worker(&mut self) {
        let builder =
            self.parts.worker().state(self.gate.clone()).discover_handlers().control(self.has_control);
        self.worker = Some(Running::start(builder).await);
    }

    async fn stop_worker(&mut self) {
        self.gate.add_permits(1);
        self.worker.take().unwrap().stop().await;
    }

    pub(super) async fn reaches(&self, id: Uuid, state: JobState) {
        let status = async || self.parts.tracker.raw_status(id).await.unwrap().unwrap();
        eventually(state.as_str(), async || status().await.state == state).await;
    }

    async fn has_dead_letters(&self, count: u32) {
        let queue = format!("{}.dead", Work.name());
        eventually("the dead letters are ready", async || self.admin.ready(&queue).await == count).await;
    }

    /// Starts the dashboard, and returns it with its address.
    pub(super) fn dashboard(&self, options: &str) -> (Service, String) {
        dashboard(&self.cli, options)
    }

    pub(super) async fn finish(mut self) {
        self.stop_worker().await;
        self.parts.stop().await;
        self.admin.delete_all(Work.name(), &[MOMENT]).await;
        self.admin.delete_levels(Work.name(), 6).await;
    }
}

async fn enqueue(store: &Store<Sqlite>, group: Group<'_, Shop>) -> Uuid {
    let mut tx = store.pool.begin().await.unwrap();
    let id = store.enqueuer().await.on(&mut tx).enqueue_group(group).await.unwrap();
    tx.commit().await.unwrap();
    id
}

pub(super) fn dashboard(cli: &Cli, options: &str) -> (Service, String) {
    let (server, report) =
        Service::start(cli, &format!("dashboard --listen 127.0.0.1:0 {}{options}", Work.name()));
    (server, queuey_broker_tests::dashboard_url(&report))
}

/// Returns the body of a response, and checks its status. The worker on this thread runs meanwhile.
pub(super) async fn get(url: String, status: u16) -> String {
    let request = move || {
        let mut response = http_client().get(&url).call().unwrap();
        let body = response.body_mut().read_to_string().unwrap();
        assert_eq!(response.status().as_u16(), status, "{url}: {body}");
        body
    };
    spawn_blocking(request).await.unwrap()
}

pub(super) async fn get_json(url: String) -> Value {
    serde_json::from_str(&get(url, 200).await).unwrap()
}

#[tokio::test]
async fn the_command_shows_the_state_progress_and_errors_of_a_job_and_the_bar_of_its_group() {
    let scene = Scene::start().await;
    let (cli, job) = (&scene.cli, |id: Uuid| format!("job {id} --queue {}", Work.name()));
    let bar = "group.progress: [######--------------] 1 of 3 (33%)";

    let running = cli.run(&job(scene.running), 0).await.out;
    assert_has(&running, &["runs attempt 1\n", "status.progress: [###############-----] 3 of 4 (75%)", bar]);
    assert!(!running.contains("unknown"), "{running}");
    let running = &cli.json(&job(scene.running), 0).await[0];
    assert_eq!(
        json!([
            running["state"],
            running["status"]["state"],
            running["status"]["progress"],
            running["group"]["id"]
        ]),
        json!(["unknown", "running", { "done": 3, "total": 4 }, scene.group])
    );

    let dead = cli.run(&job(scene.dead), 0).await.out;
    assert_has(
        &dead,
        &["is a dead letter", "\ntype: export", "status.state: dead", "status.errors.2: attempt 2"],
    );

    for options in ["", " --json"] {
        let shown = async |more| cli.run(&format!("{}{options}{more}", job(scene.succeeded)), 0).await.out;
        let plain = shown("").await;
        assert!(plain.contains(" succeeded ") || plain.contains("\"succeeded "), "{plain}");
        assert!(!plain.contains("s3cret") && shown(" --payload").await.contains("s3cret"));
    }

    let group = cli.run(&format!("job {}", scene.group), 0).await.out;
    let members = "group.members: 1 running, 1 succeeded, 1 dead";
    assert_has(&group, &["has failed, and 1 member is open", bar, members, "group.name: <img"]);

    let unknown = &cli.json(&job(Uuid::now_v7()), 4).await[0];
    assert_eq!(
        json!([unknown["state"], unknown["status"], unknown["group"]]),
        json!(["unknown", null, null])
    );
    scene.finish().await;
}

#[tokio::test]
async fn statuses_and_groups_are_shown_while_the_broker_is_down() {
    let (store, closed) = (Store::<Sqlite>::shared().await, ClosedPort::new());
    let cli = Cli { broker: Some(format!("amqp://{}", closed.address())), ..Cli::new(&store.url) };
    let job = store.enqueue(&Export::Succeed, EnqueueOptions::after(HOUR)).await;
    let empty = enqueue(&store, Group::new()).await;

    let ran = cli.run(&format!("job {job}"), 4).await;
    assert_has(&ran.out, &["waits for its start; it is due in", "status.state: waiting"]);
    assert_has(&ran.err, &["the broker was not searched"]);
    assert_has(&cli.run(&format!("job {empty}"), 0).await.out, &["has succeeded\n", "0 of 0 (100%)"]);
    cli.run(&format!("job {}", Uuid::now_v7()), 6).await;

    let (_server, url) = dashboard(&cli, "");
    assert_has(&get(format!("{url}jobs?id={job}"), 200).await, &[">Waiting<", "The broker was not searched"]);
    assert_has(&get(format!("{url}groups"), 200).await, &["Unnamed", "0 of 0 (100%)"]);
    get(format!("{url}api/job?id={}", Uuid::now_v7()), 503).await;

    let (_server, url) = dashboard(&Cli { database: None, ..cli }, "");
    assert!(!get(format!("{url}groups"), 404).await.contains("href=\"groups\""));
}

#[tokio::test]
async fn a_job_is_found_in_an_outbox_of_version_2_which_the_command_then_migrates() {
    let store = Store::<Sqlite>::without_tables().await;
    let (cli, _) = Cli::with_broker(&store.url);
    store.sql(queuey_sqlx::Schema::sqlite()).await;
    store.sql(queuey_sqlx::Schema::sqlite_v2()).await;
    let id = store.enqueue(&crate::jobs::Order(1), EnqueueOptions::now()).await;
    let ran = cli.run(&format!("job {id} --queue {}", Work.name()), 0).await;
    assert!(ran.out.contains("state: in_outbox") && !ran.err.contains("status"), "{ran:?}");
    let (_server, url) = dashboard(&cli, "");
    assert_has(&get(format!("{url}groups"), 200).await, &["No groups"]);
    assert_has(&get(format!("{url}jobs?id={id}"), 200).await, &[">In the outbox<", "row 1 of the outbox"]);

    cli.run("outbox migrate --yes", 0).await;
    let id = store.enqueue(&Export::Succeed, EnqueueOptions::now()).await;
    let found = &cli.json(&format!("job {id} --queue {}", Work.name()), 0).await[0];
    assert_eq!([&found["state"], &found["status"]["state"]], ["in_outbox", "waiting"]);
    assert_eq!(cli.json("outbox ls", 0).await[1]["type"], "export");
}

#[tokio::test]
async fn the_routes_show_jobs_and_groups_without_their_hidden_parts() {
    let scene = Scene::start().await;
    let Scene { group, succeeded, running, dead, .. } = scene;
    let (_server, url) = scene.dashboard(" --write");
    let view = get_json(format!("{url}api/job?id={running}")).await;
    assert_eq!(
        json!([view["state"], view["status"]["state"], view["status"]["progress"], view["group"]["dead"]]),
        json!(["unknown", "running", { "done": 3, "total": 4 }, 1])
    );
    let link = format!("href=\"groups?id={group}\"");
    let page = get(format!("{url}jobs?id={running}"), 200).await;
    assert_has(&page, &[">Running<", "3 of 4 (75%)", "1 of 3 (33%)", &link]);
    assert_has(
        &get(format!("{url}jobs?id={succeeded}"), 200).await,
        &[">Succeeded<", "&lt;b&gt;a.zip", "s3cret"],
    );
    let page = get(format!("{url}jobs?id={dead}"), 200).await;
    assert_has(&page, &["Attempt 1, ", "Attempt 2, ", "<dd>&lt;img"]);

    assert_eq!(get_json(format!("{url}api/groups")).await["groups"][0]["id"], json!(group));
    assert_eq!(get_json(format!("{url}api/group?id={group}")).await["name"], HOSTILE);
    assert_eq!(get_json(format!("{url}api/job?id={group}")).await["group"]["total"], 3);
    for path in ["groups".to_owned(), format!("groups?id={group}"), format!("jobs?id={group}")] {
        let page = get(format!("{url}{path}"), 200).await;
        assert_has(&page, &["&lt;img src=x", ">Failed<", "1 of 3 (33%)"]);
        assert!(!page.contains("<img src=x"));
    }
    get(format!("{url}api/group?id={running}"), 404).await;
    get(format!("{url}groups?id=7"), 400).await;

    for (options, shows_file) in [(" --hide-field pin", true), (" --hide-payloads", false)] {
        let (_server, url) = scene.dashboard(options);
        for route in ["api/job", "jobs"] {
            let shown = get(format!("{url}{route}?id={succeeded}"), 200).await;
            assert!(!shown.contains("s3cret") && shown.contains("a.zip") == shows_file, "{shown}");
        }
        let view = get_json(format!("{url}api/job?id={dead}")).await;
        assert_eq!(view["status"]["errors"][1]["message"], "[hidden]");
    }
    scene.finish().await;
}

#[tokio::test]
async fn the_bar_of_a_group_advances_in_the_browser() {
    let scene = Scene::start().await;
    let ((_server, url), gate, running) = (scene.dashboard(""), scene.gate.clone(), scene.running);
    let visit = move || {
        let browser = Browser::start();
        browser.open(&format!("{url}jobs?id={running}"));
        browser.sees("#job .bar:has(progress[value='75'])", "3 of 4");
        browser.click("#member-of a", "<img src=x");
        browser.sees("#group .bar:has(progress[value='33'])", "1 of 3");
        gate.add_permits(1);
        browser.sees("#group .bar:has(progress[value='66'])", "2 of 3");
        browser.click("nav a", "Groups");
        browser.sees("#newest td", "<img src=x");
        assert_eq!(browser.evaluate("document.querySelectorAll('main img').length"), 0);
        browser.assert_no_errors();
    };
    spawn_blocking(visit).await.unwrap();
    scene.finish().await;
}

#[tokio::test]
async fn a_dead_member_keeps_its_name_and_completes_its_group_after_an_export_an_import_and_an_edit() {
    let mut scene = Scene::start().await;
    scene.stop_worker().await;
    let (cli, queue, id) = (&scene.cli, Work.name(), scene.dead);
    assert_eq!(cli.json(&format!("dead ls {queue} --type export"), 0).await[0]["type"], "export");
    assert_eq!(cli.json(&format!("dead show {queue} {id}"), 0).await[0]["type"], "export");

    let file = env::temp_dir().join(format!("queuey-{id}.json"));
    fs::write(&file, cli.run(&format!("dead export {queue}"), 0).await.out).unwrap();
    cli.run(&format!("dead rm {queue} --all --yes"), 0).await;
    cli.run(&format!("dead import {} --to-dead --yes", file.display()), 0).await;
    fs::write(&file, "\"Succeed\"").unwrap();
    cli.run(&format!("dead replay {queue} --id {id} --new-payload {} --yes", file.display()), 0).await;
    fs::remove_file(file).unwrap();

    scene.start_worker().await;
    scene.reaches(id, JobState::Succeeded).await;
    let group = &scene.cli.json(&format!("job {}", scene.group), 0).await[0]["group"];
    assert_eq!(json!([group["state"], group["succeeded"], group["dead"]]), json!(["succeeded", 3, 0]));
    scene.finish().await;
}
