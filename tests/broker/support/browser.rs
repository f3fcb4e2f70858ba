//! Drives headless Chromium over WebDriver. All calls block, so tests need the multi-threaded runtime.

use std::{
    env, fs,
    io::{self, BufRead, BufReader},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use ureq::Agent;

use crate::require;

/// Time limit for a request, and for a page to reach an expected state.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Lock for the start of a browser. On a busy machine, a test program gets only a small part of the processors, so several
/// starts at once would all exceed [`TIMEOUT`].
static STARTING: Mutex<()> = Mutex::new(());

/// Flags that keep Chromium off the network.
const FLAGS: [&str; 10] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--no-proxy-server",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

/// A browser with one tab. Dropping it ends the browser and deletes its files.
#[derive(Debug)]
pub struct Browser {
    driver: Child,
    client: Agent,
    session: String,
    folder: PathBuf,
}

/// Returns an HTTP client that ignores proxies and accepts every status.
pub fn http_client() -> Agent {
    Agent::config_builder()
        .proxy(None)
        .http_status_as_error(false)
        .timeout_global(Some(TIMEOUT))
        .build()
        .into()
}

/// Returns the address that `queuey dashboard --json` has printed, with its new token as the password.
pub fn dashboard_url(report: &Value) -> String {
    let login = report["token"].as_str().map_or(String::new(), |token| format!(":{token}@"));
    report["url"].as_str().expect("the address").replace("://", &format!("://{login}"))
}

/// Finds Chromium's build without a user interface, which needs a third of the processor time. Only some systems have it.
fn headless_shell() -> Option<PathBuf> {
    let folders = env::var_os("PATH")?;
    env::split_paths(&folders).map(|folder| folder.join("chromium-headless-shell")).find(|path| path.exists())
}

/// Starts the driver, and returns it with its port. Returns `None` if it has exited instead.
fn start_driver() -> Option<(Child, String)> {
    let driver = Command::new("chromedriver").arg("--port=0").stdout(Stdio::piped()).spawn();
    require(driver.is_ok(), "Chromium");
    let mut driver = driver.expect("the driver has started");
    let mut output = BufReader::new(driver.stdout.take().expect("the output is piped"));
    let mut lines = (&mut output).lines().map_while(Result::ok);
    let Some(port) =
        lines.find_map(|line| Some(line.split_once("successfully on port ")?.1.replace('.', "")))
    else {
        driver.wait().expect("the driver has exited");
        return None;
    };
    thread::spawn(move || io::copy(&mut output, &mut io::sink()));
    Some((driver, port))
}

impl Browser {
    /// Starts `chromedriver` from the `PATH`.
    pub fn start() -> Self {
        let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
        // The driver picks a port that is free for IPv6, and exits if that port is taken for IPv4.
        let (driver, port) = (0..10).find_map(|_| start_driver()).expect("the driver finds a free port");
        let session = format!("http://127.0.0.1:{port}/session");
        let folder = env::temp_dir().join(format!("queuey-browser-{}", uuid::Uuid::now_v7()));
        let mut browser = Browser { driver, client: http_client(), session, folder };
        browser.open_session();
        browser
    }

    fn open_session(&mut self) {
        fs::create_dir(&self.folder).expect("the folder is created");
        let is_root = fs::metadata(&self.folder).expect("the folder exists").uid() == 0;
        let profile = format!("--user-data-dir={}/profile", self.folder.display());
        // Chromium refuses to run as root with its sandbox.
        let flags: Vec<&str> =
            FLAGS.into_iter().chain([&*profile]).chain(is_root.then_some("--no-sandbox")).collect();
        let mut wanted =
            json!({ "goog:chromeOptions": { "args": flags }, "goog:loggingPrefs": { "browser": "SEVERE" } });
        if let Some(shell) = headless_shell() {
            wanted["browserName"] = json!("chrome-headless-shell");
            wanted["goog:chromeOptions"]["binary"] = json!(shell);
        }
        let created =
            self.post("", &json!({ "capabilities": { "alwaysMatch": wanted } })).expect("Chromium starts");
        self.session =
            format!("{}/{}", self.session, created["sessionId"].as_str().expect("a session has an id"));
        self.devtools(
            "Browser.setDownloadBehavior",
            &json!({ "behavior": "allow", "downloadPath": self.folder }),
        );
        self.emulate(1280, 800, "light");
    }

    /// Loads a page.
    pub fn open(&self, url: &str) {
        self.post("/url", &json!({ "url": url })).expect("the page loads");
    }

    /// Reloads the page, and waits until it has loaded.
    pub fn reload(&self) {
        self.post("/refresh", &json!({})).expect("the page loads");
    }

    /// Sets the size of the viewport, and the colour scheme `light` or `dark`.
    pub fn emulate(&self, width: u32, height: u32, scheme: &str) {
        let metrics = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.devtools("Emulation.setDeviceMetricsOverride", &metrics);
        self.devtools("Emulation.setScrollbarsHidden", &json!({ "hidden": true }));
        self.devtools(
            "Emulation.setEmulatedMedia",
            &json!({ "features": [{ "name": "prefers-color-scheme", "value": scheme }] }),
        );
    }

    /// Returns the value of a JavaScript expression.
    pub fn evaluate(&self, expression: &str) -> Value {
        self.post("/execute/sync", &json!({ "script": format!("return {expression}"), "args": [] }))
            .expect("the script runs")
    }

    /// Waits for a visible element that matches `selector` and contains `text`.
    #[track_caller]
    pub fn sees(&self, selector: &str, text: &str) {
        self.retry(|| self.find(selector, text));
    }

    /// Waits for an element like [`sees`](Self::sees), and clicks it.
    #[track_caller]
    pub fn click(&self, selector: &str, text: &str) {
        self.retry(|| self.post(&(self.find(selector, text)? + "/click"), &json!({})));
    }

    /// Confirms the dashboard's open dialog, and waits until it closes.
    #[track_caller]
    pub fn confirm(&self) {
        self.click("#confirm", "");
        self.sees("body:not(:has(dialog[open]))", "");
    }

    /// Confirms the open dialog, and reloads the page without waiting for the response.
    #[track_caller]
    pub fn confirm_and_reload(&self) {
        self.evaluate(
            "document.body.id = 'left', document.querySelector('#confirm').click(), location.reload()",
        );
        self.sees("body:not(#left)", "");
    }

    /// Opens the same dialog here and for a colleague who has logged in. Confirms only this one, with a reload.
    #[track_caller]
    pub fn confirm_before(&self, colleague: &Browser, selector: &str, label: &str) {
        self.click(selector, label);
        colleague.open(self.evaluate("location.href").as_str().expect("an address is text"));
        colleague.click(selector, label);
        self.confirm_and_reload();
    }

    /// Confirms the open dialog, and waits for a refusal that contains `text`.
    #[track_caller]
    pub fn confirm_in_vain(&self, text: &str) {
        self.click("#confirm", "");
        self.sees("#refusal", text);
    }

    /// Replaces the text of an input by typing.
    #[track_caller]
    pub fn fill(&self, selector: &str, text: &str) {
        let element = self.retry(|| self.find(selector, ""));
        self.post(&format!("{element}/clear"), &json!({})).expect("the input is cleared");
        self.post(&format!("{element}/value"), &json!({ "text": text })).expect("the text is typed");
    }

    /// Presses keys on the focused element. `\t` is Tab, and `\n` is Enter.
    pub fn press(&self, keys: &str) {
        let keys = keys.replace('\t', "\u{e004}").replace('\n', "\u{e006}");
        let actions: Vec<Value> = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key })))
            .collect();
        self.post("/actions", &json!({ "actions": [{ "type": "key", "id": "keys", "actions": actions }] }))
            .expect("the keys are pressed");
    }

    /// Waits for a download, and returns its text.
    #[track_caller]
    pub fn download(&self, name: &str) -> String {
        self.retry(|| {
            fs::read_to_string(self.folder.join(name))
                .ok()
                .filter(|text| !text.is_empty())
                .ok_or_else(|| format!("no download {name}"))
        })
    }

    /// Saves the viewport as a PNG file.
    pub fn screenshot(&self, path: &Path) {
        let picture = self.devtools("Page.captureScreenshot", &json!({}));
        let bytes =
            STANDARD.decode(picture["data"].as_str().expect("there is a picture")).expect("it is Base64");
        fs::write(path, bytes).expect("the picture is written");
    }

    /// Fails if a script has thrown an error or the content security policy was violated.
    #[track_caller]
    pub fn assert_no_errors(&self) {
        let log = self.post("/se/log", &json!({ "type": "browser" })).expect("the log is read");
        assert!(
            log.as_array().expect("the log is a list").iter().all(|entry| entry["source"] == "network"),
            "{log:#}"
        );
    }

    /// Returns the WebDriver path of the first visible element that matches `selector` and contains `text`.
    fn find(&self, selector: &str, text: &str) -> Result<String, String> {
        let script = "return document.readyState == 'complete' && [...document.querySelectorAll(arguments[0])]\
            .find(node => node.checkVisibility() && node.textContent.includes(arguments[1]))";
        let found = self.post("/execute/sync", &json!({ "script": script, "args": [selector, text] }))?;
        let id = found.as_object().and_then(|reference| reference.values().next()?.as_str());
        id.map(|id| format!("/element/{id}")).ok_or_else(|| format!("no `{selector}` with {text:?}"))
    }

    #[track_caller]
    fn retry<T>(&self, attempt: impl Fn() -> Result<T, String>) -> T {
        let started = Instant::now();
        loop {
            match attempt() {
                Ok(value) => return value,
                Err(why) => assert!(
                    started.elapsed() < TIMEOUT,
                    "{why} on {}",
                    self.evaluate("document.body.innerText.slice(0, 2000)")
                ),
            }
            thread::sleep(Duration::from_millis(100));
        }
    }

    fn devtools(&self, command: &str, params: &Value) -> Value {
        self.post("/goog/cdp/execute", &json!({ "cmd": command, "params": params }))
            .expect("the command succeeds")
    }

    fn post(&self, path: &str, body: &Value) -> Result<Value, String> {
        let mut response = self
            .client
            .post(format!("{}{path}", self.session))
            .send_json(body)
            .map_err(|error| error.to_string())?;
        let mut reply: Value = response.body_mut().read_json().map_err(|error| error.to_string())?;
        if response.status().is_success() {
            Ok(reply["value"].take())
        } else {
            Err(reply["value"]["message"].to_string())
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.client.delete(&self.session).call();
        let _ = (self.driver.kill(), self.driver.wait(), fs::remove_dir_all(&self.folder));
    }
}
