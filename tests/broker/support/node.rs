//! A dedicated broker that a test can kill, stop or put into an alarm, run by `scripts/broker-node`.

use std::{
    collections::BTreeMap,
    env, fs, mem,
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{Arc, LazyLock, Mutex, PoisonError},
    thread,
};

use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::spawn_blocking,
};
use uuid::Uuid;

use crate::{data_folder, port::PortReservation, require};

/// Returns the release of the nodes that tests start, as `scripts/broker-node` names it: `QUEUEY_BROKER_VERSION`,
/// otherwise `4.3` or `4.2` if that is installed, otherwise `host`, the system's installation.
pub fn node_release() -> &'static str {
    static RELEASE: LazyLock<String> = LazyLock::new(|| {
        let default = || ["4.3", "4.2"].into_iter().find(|it| is_installed(it)).unwrap_or("host").to_owned();
        env::var("QUEUEY_BROKER_VERSION").unwrap_or_else(|_| default())
    });
    &RELEASE
}

/// Pool of idle nodes. Tests reuse nodes because a start costs three seconds of CPU time.
static SPARE: Mutex<Vec<(NodeOptions, Node)>> = Mutex::new(Vec::new());

/// Maximum number of nodes with equal options. Further tests wait for one of them. It must exceed the number of
/// tests that take a second node while they hold their first.
const MAX_EQUAL_NODES: usize = 4;

/// Erlang code that resets a node: removes a test's connections, queues, users, virtual hosts and alarm.
const AS_NEW: &str = r#"
    Close = fun Close() ->
        case [catch rabbit_networking:close_connection(Each, "its test is over") || Each <- rabbit_networking:connections()] of
            [] -> ok;
            _ -> timer:sleep(10), Close()
        end
    end,
    Close(),
    [rabbit_vhost:delete(Each, <<"tests">>) || Each <- rabbit_vhost:list_names()],
    [rabbit_auth_backend_internal:delete_user(Name, <<"tests">>) ||
        User <- rabbit_auth_backend_internal:list_users(), {user, Name} <- User, Name =/= <<"guest">>],
    vm_memory_monitor:set_vm_memory_high_watermark(0.4),
    rabbit_vhost:add(<<"/">>, <<"tests">>),
    rabbit_auth_backend_internal:set_permissions(<<"guest">>, <<"/">>, <<".*">>, <<".*">>, <<".*">>, <<"tests">>)."#;

/// Lines of `rabbitmq.conf` that accept the common name of a certificate besides passwords.
const EXTERNAL_LOGIN: &str =
    "auth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = EXTERNAL\nssl_cert_login_from = common_name";

/// A broker for the exclusive use of one test.
///
/// A dropped node is reset and reused by the next test with the same options. Cluster members and the nodes
/// of failed tests are removed instead. All nodes stop when the process exits.
#[derive(Debug)]
pub struct Node {
    pub(crate) name: String,
    pub(crate) url: String,
    tls_port: Option<u16>,
    pub(crate) management_port: Option<u16>,
    management_tls_port: Option<u16>,
    folder: PathBuf,
    /// Options under which the node returns to the pool on drop. `None` removes the node instead.
    shared_as: Option<NodeOptions>,
    /// The node's place among those with equal options. `None` for a member of a cluster, and in the pool.
    permit: Option<OwnedSemaphorePermit>,
}

/// The configuration of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeOptions {
    conf: String,
    advanced: String,
    /// Certificate and private key in PEM. `None` disables TLS.
    tls: Option<(String, String)>,
    /// Authority of the clients' certificates in PEM. `None` accepts clients without a certificate.
    client_authority: Option<String>,
    has_management: bool,
}

impl NodeOptions {
    /// Sets extra lines for `rabbitmq.conf`, such as `heartbeat = 5`.
    pub fn conf(mut self, lines: &str) -> Self {
        self.conf = lines.to_owned();
        self
    }

    /// Sets the contents of `advanced.config`, as Erlang terms.
    pub fn advanced(mut self, terms: &str) -> Self {
        self.advanced = terms.to_owned();
        self
    }

    /// Adds a TLS listener with this PEM certificate and key; see [`Node::tls_url`].
    pub fn tls(mut self, certificate: &str, key: &str) -> Self {
        self.tls = Some((certificate.to_owned(), key.to_owned()));
        self
    }

    /// Makes the [`tls`](Self::tls) listeners demand a certificate from this PEM authority, and accepts its common
    /// name as the login `EXTERNAL` until the node restarts. Also enables [`management`](Self::management),
    /// because only such a node has plugins.
    pub fn client_certificates(mut self, authority: &str) -> Self {
        self.client_authority = Some(authority.to_owned());
        self.management()
    }

    /// Enables the management API; see [`Node::management_url`]. With [`tls`](Self::tls), the API also
    /// listens on an HTTPS port; see [`Node::management_tls_url`].
    pub fn management(mut self) -> Self {
        self.has_management = true;
        self
    }

    /// Returns the lines of `rabbitmq.conf` that these options add, and writes the files they name.
    fn set_up(&self, node: &Node) -> String {
        let (Some((certificate, key)), Some(port)) = (&self.tls, node.tls_port) else {
            return self.conf.clone();
        };
        // This folder is deleted together with the node's data.
        let place = node.folder.join("data/tls");
        fs::create_dir_all(&place).expect("the folder is made");
        let write = |name: &str, text: &str| {
            let file = place.join(name);
            fs::write(&file, text).expect("the file is written");
            file.display().to_string()
        };
        let (certificate, key) = (write("certificate.pem", certificate), write("key.pem", key));
        let authority = self.client_authority.as_ref().map(|authority| write("clients.pem", authority));
        let (verify, is_demanded) =
            authority.as_ref().map_or(("verify_none", false), |_| ("verify_peer", true));
        let authority = authority.as_ref().unwrap_or(&certificate);
        let tls = |key_prefix: &str| {
            format!(
                "{key_prefix}.cacertfile = {authority}\n{key_prefix}.certfile = {certificate}\n{key_prefix}.keyfile = {key}\n{key_prefix}.verify = {verify}\n{key_prefix}.fail_if_no_peer_cert = {is_demanded}\n"
            )
        };
        let management = node.management_tls_port.map(|port| {
            format!("management.ssl.ip = 127.0.0.1\nmanagement.ssl.port = {port}\n{}", tls("management.ssl"))
        });
        let (management, logins) =
            (management.unwrap_or_default(), if is_demanded { EXTERNAL_LOGIN } else { "" });
        // A node loads code in its first handshake, which can exceed the default of 5 s on a busy machine.
        format!(
            "{}\n{management}listeners.ssl.1 = 127.0.0.1:{port}\nssl_handshake_timeout = 60000\n{}{logins}",
            self.conf,
            tls("ssl_options")
        )
    }

    /// Reuses an idle node with these options, or starts a new node, which takes a few seconds. Waits while
    /// other tests use four such nodes.
    pub async fn start(self) -> Node {
        require_nodes();
        let permit = self.permits().acquire_owned().await.ok();
        while let Some(mut spare) = take_spare(&self) {
            if spare.renew().await {
                (spare.shared_as, spare.permit) = (Some(self), permit);
                return spare;
            }
        }
        let (name, folder) = new_place();
        // Create the `Node` first, so that its `Drop` cleans up after a failed start.
        let mut node = Node::to_be(name, folder);
        node.tls_port = self.tls.is_some().then(free_port);
        node.management_port = self.has_management.then(free_port);
        node.management_tls_port = self.has_management.then(free_port);
        node.url = node.boot(&self).await;
        if self.client_authority.is_some() {
            node.enable_external_login().await;
        }
        (node.shared_as, node.permit) = (Some(self), permit);
        node
    }

    /// Returns the permits of the nodes with these options.
    fn permits(&self) -> Arc<Semaphore> {
        static PERMITS: Mutex<BTreeMap<NodeOptions, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());
        let mut permits = PERMITS.lock().unwrap_or_else(PoisonError::into_inner);
        permits.entry(self.clone()).or_insert_with(|| Arc::new(Semaphore::new(MAX_EQUAL_NODES))).clone()
    }
}

impl Node {
    /// Starts a node without options; see [`NodeOptions::start`].
    pub async fn start() -> Self {
        NodeOptions::default().start().await
    }

    /// Resets the node for the next test. Returns false if the node is stopped, frozen or broken.
    async fn renew(&self) -> bool {
        let mut clean = script(&["ctl", &self.name, "eval", AS_NEW]);
        clean.env("CTL_TIMEOUT", "20");
        blocking(clean).await.is_ok()
    }

    /// Creates the handle for a node that is about to start. Dropping the handle removes the node.
    pub(crate) fn to_be(name: String, folder: PathBuf) -> Self {
        Node {
            name,
            url: String::new(),
            tls_port: None,
            management_port: None,
            management_tls_port: None,
            folder,
            shared_as: None,
            permit: None,
        }
    }

    /// Stops and deletes the node instead of keeping it for another test.
    pub fn remove(mut self) {
        self.shared_as = None;
    }

    /// Returns a builder for a node with a custom configuration.
    pub fn options() -> NodeOptions {
        NodeOptions::default()
    }

    /// Returns the AMQP URL, which is stable across restarts.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the `amqps://` URL, with the host name `localhost`.
    ///
    /// # Panics
    ///
    /// Panics if the node was started without [`tls`](NodeOptions::tls).
    pub fn tls_url(&self) -> String {
        let port = self.tls_port.expect("the node was set up for TLS");
        format!("amqps://guest:guest@localhost:{port}/%2f")
    }

    /// Returns the HTTP URL of the management API.
    ///
    /// # Panics
    ///
    /// Panics if the node was started without [`management`](NodeOptions::management).
    pub fn management_url(&self) -> String {
        format!(
            "http://127.0.0.1:{}",
            self.management_port.expect("the node was set up for the management API")
        )
    }

    /// Returns the HTTPS URL of the management API, with the host name `localhost`.
    ///
    /// # Panics
    ///
    /// Panics if the node was started without [`management`](NodeOptions::management).
    pub fn management_tls_url(&self) -> String {
        format!(
            "https://localhost:{}",
            self.management_tls_port.expect("the node was set up for the management API")
        )
    }

    /// Returns the node's directory. The log is `log/node.log` inside it.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Flushes the node's log and returns all of it.
    pub async fn log(&self) -> String {
        let flush = "[catch rabbit_logger_std_h:filesync(Id) || Id <- logger:get_handler_ids()].";
        self.run("ctl", &["eval", flush]).await;
        fs::read_to_string(self.folder.join("log/node.log")).expect("the node has a log")
    }

    /// Writes the queue metadata to disk, which an idle broker does within a second. A node that is killed
    /// right after a declare may otherwise lose the queue, including confirmed jobs.
    pub async fn flush(&self) {
        let write = "catch mnesia:dump_log(), [dets:sync(Table) || Table <- dets:all()].";
        self.run("ctl", &["eval", write]).await;
    }

    /// Kills the node with SIGKILL.
    pub async fn kill9(&self) {
        self.run("kill9", &[]).await;
    }

    /// Stops the node gracefully, which notifies its clients.
    pub async fn stop(&self) {
        self.run("stop", &[]).await;
    }

    /// Restarts the node from its data on disk, after [`kill9`](Self::kill9) or [`stop`](Self::stop).
    pub async fn restart(&self) {
        self.run("restart", &[]).await;
    }

    /// Freezes the node with SIGSTOP. Its connections stay open but get no replies.
    pub async fn pause(&self) {
        self.run("pause", &[]).await;
    }

    /// Unfreezes the node after [`pause`](Self::pause).
    pub async fn resume(&self) {
        self.run("continue", &[]).await;
    }

    /// Runs a command of `rabbitmqctl` on the node, and returns the output, without headers.
    pub async fn ctl(&self, arguments: &[&str]) -> String {
        let Some(expression) = in_erlang(arguments) else { return self.run("ctl", arguments).await };
        let mut printed = self.run("ctl", &["eval", &expression]).await;
        // The value of the expression is the last line.
        printed.truncate(printed.trim_end().rfind('\n').map_or(0, |end| end + 1));
        printed
    }

    /// Returns the names of the queues in `/`. Unlike a passive declare, this does not postpone their expiry.
    pub async fn queues(&self) -> Vec<String> {
        self.ctl(&["list_queues", "name"]).await.lines().map(str::to_owned).collect()
    }

    /// Raises or clears the memory alarm.
    pub async fn memory_alarm(&self, on: bool) {
        let part = if on { "0.0000001" } else { "0.4" };
        self.ctl(&["eval", &format!("vm_memory_monitor:set_vm_memory_high_watermark({part}).")]).await;
    }

    /// Raises or clears the disk alarm. Use it only in a cluster, because a reused node keeps the alarm.
    pub async fn disk_alarm(&self, on: bool) {
        let bytes: u64 = if on { 1 << 60 } else { 50_000_000 };
        self.ctl(&["eval", &format!("rabbit_disk_monitor:set_disk_free_limit({bytes}).")]).await;
    }

    async fn boot(&self, options: &NodeOptions) -> String {
        let folder = self.folder.to_str().expect("a folder's name is text");
        // Port 0 selects a free port.
        let mut start = script(&["start", node_release(), &self.name, "0", folder]);
        start.env("EXTRA_CONF", options.set_up(self)).env("ADVANCED_CONF", &options.advanced);
        if let Some(port) = self.management_port {
            start.env("MGMT_PORT", port.to_string());
        }
        started(start).await.remove(0)
    }

    async fn enable_external_login(&self) {
        let file = self.folder.join("enabled_plugins");
        fs::write(&file, "[rabbitmq_management, rabbitmq_auth_mechanism_ssl].").expect("the file is written");
        let enable = "{ok, [_ | _], []} = rabbit_plugins:ensure(rabbit_plugins:enabled_plugins_file()).";
        self.run("ctl", &["eval", enable]).await;
    }

    async fn run(&self, command: &str, arguments: &[&str]) -> String {
        let mut script = script(&[command, &self.name]);
        script.args(arguments);
        blocking(script).await.unwrap_or_else(|error| panic!("{command} of {}: {error}", self.name))
    }
}

/// Translates a `rabbitmqctl` command into Erlang, because `rabbitmqctl` takes two seconds to start. Returns
/// `None` for a command without a translation.
fn in_erlang(arguments: &[&str]) -> Option<String> {
    let (vhost, arguments) = match arguments {
        [command, "-p", vhost, rest @ ..] => (*vhost, [&[*command], rest].concat()),
        _ => ("/", arguments.to_vec()),
    };
    // Write strings as byte lists, because the script accepts only ASCII.
    let binary = |text: &str| {
        format!("<<{}>>", text.bytes().map(|byte| byte.to_string()).collect::<Vec<_>>().join(","))
    };
    let call = |function: &str, arguments: &[&str]| {
        let arguments: Vec<_> = arguments.iter().chain([&"tests"]).map(|argument| binary(argument)).collect();
        Some(format!("{function}({}), ok.", arguments.join(", ")))
    };
    let policy = |kind: &str, name: &str, pattern: &str, definition: &str| {
        let [vhost, name, pattern, definition] = [vhost, name, pattern, definition].map(binary);
        Some(format!(
            r#"ok = rabbit_policy:{kind}({vhost}, {name}, {pattern}, {definition}, 0, <<"queues">>, <<"tests">>)."#
        ))
    };
    match arguments[..] {
        ["add_user", user, password] => call("ok = rabbit_auth_backend_internal:add_user", &[user, password]),
        ["delete_user", user] => call("ok = rabbit_auth_backend_internal:delete_user", &[user]),
        ["change_password", user, password] => {
            call("ok = rabbit_auth_backend_internal:change_password", &[user, password])
        }
        ["set_permissions", user, configure, write, read] => {
            call("ok = rabbit_auth_backend_internal:set_permissions", &[user, vhost, configure, write, read])
        }
        ["add_vhost", name] => call("ok = rabbit_vhost:add", &[name]),
        ["delete_vhost", name] => call("rabbit_vhost:delete", &[name]),
        ["set_vhost_limits", limits] => call("ok = rabbit_vhost_limit:parse_set", &[vhost, limits]),
        ["clear_vhost_limits"] => call("ok = rabbit_vhost_limit:clear", &[vhost]),
        ["set_policy", name, pattern, definition, "--apply-to", "queues"] => {
            policy("parse_set", name, pattern, definition)
        }
        ["set_operator_policy", name, pattern, definition, "--apply-to", "queues"] => {
            policy("parse_set_op", name, pattern, definition)
        }
        ["clear_policy", name] => call("ok = rabbit_policy:delete", &[vhost, name]),
        ["close_all_connections", reason] => Some(format!(
            "[catch rabbit_networking:close_connection(Each, {reason:?}) || Each <- rabbit_networking:connections()], ok."
        )),
        ["stop_app"] => Some("rabbit:stop(), ok.".to_owned()),
        ["start_app"] => Some("rabbit:start(), ok.".to_owned()),
        ["version"] => Some(r#"io:format("~s~n", [rabbit_misc:version()])."#.to_owned()),
        ["list_queues", ref columns @ ..] => {
            Some(table(&format!("rabbit_amqqueue:info_all({}, {{}})", binary(vhost)), columns))
        }
        ["list_connections", ref columns @ ..] => {
            // A connection may end while it is asked.
            let list = "[Info || Each <- rabbit_networking:connections(),
                Info <- [catch rabbit_networking:connection_info(Each, {})], is_list(Info)]";
            Some(table(list, columns))
        }
        _ => None,
    }
}

/// Returns Erlang code that prints `list` like `rabbitmqctl`: one row per line, separated by tabs.
fn table(list: &str, columns: &[&str]) -> String {
    let list = list.replace("{}", &format!("[{}]", columns.join(", ")));
    format!(
        r#"
        Text = fun
            ({{resource, _, _, Name}}) -> Name;
            (rabbit_quorum_queue) -> "quorum";
            (rabbit_classic_queue) -> "classic";
            (Value) when is_binary(Value) -> Value;
            (Value) when is_pid(Value) -> rabbit_misc:pid_to_string(Value);
            (Value) -> io_lib:format("~0p", [Value])
        end,
        [io:format("~ts~n", [lists:join("\t", [Text(Value) || {{_, Value}} <- Row])]) || Row <- {list}],
        ok."#
    )
}

/// Takes a node with these options from the pool, if any. Releases the lock before the caller's slow reset.
fn take_spare(options: &NodeOptions) -> Option<Node> {
    let mut spare = SPARE.lock().unwrap_or_else(PoisonError::into_inner);
    let fits = spare.iter().position(|(of_spare, _)| of_spare == options)?;
    Some(spare.swap_remove(fits).1)
}

impl Drop for Node {
    fn drop(&mut self) {
        // A failed test may leave its node in any state, so that node is not reused.
        if let Some(options) = self.shared_as.take()
            && !thread::panicking()
        {
            let spare = Node {
                name: mem::take(&mut self.name),
                url: mem::take(&mut self.url),
                folder: mem::take(&mut self.folder),
                shared_as: None,
                permit: None,
                ..*self
            };
            SPARE.lock().unwrap_or_else(PoisonError::into_inner).push((options, spare));
            return;
        }
        // Block here, because a runtime that is shutting down may never run a spawned task.
        let removed = script(&["remove", &self.name]).status();
        if !removed.is_ok_and(|status| status.success()) {
            eprintln!("the node {} in {} could not be removed", self.name, self.folder.display());
        }
    }
}

/// Returns a free port below the ephemeral range and above the ports that nodes pick themselves. The port
/// stays reserved until the process exits, because a node listens only seconds later, and may restart.
pub(crate) fn free_port() -> u16 {
    static RESERVED: Mutex<Vec<PortReservation>> = Mutex::new(Vec::new());
    let reserve = |port: u16| {
        let reservation = PortReservation::new(port)?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok().then_some((port, reservation))
    };
    let (port, reservation) =
        (0..1000).map(|_| fastrand::u16(20_000..25_000)).find_map(reserve).expect("a port is free");
    RESERVED.lock().unwrap_or_else(PoisonError::into_inner).push(reservation);
    port
}

/// Ends the test as not run unless this machine can start nodes.
pub(crate) fn require_nodes() {
    static HAS_NODES: LazyLock<bool> = LazyLock::new(|| is_installed(node_release()));
    require(*HAS_NODES, "rabbitmq-server");
}

fn is_installed(release: &str) -> bool {
    output(script(&["has", release])).is_ok()
}

/// Starts a node that ends with this process, and returns its URL. Blocks for some seconds.
pub(crate) fn start_shared_node() -> String {
    let (name, folder) = new_place();
    let folder = folder.to_str().expect("a folder's name is text");
    start_nodes(script(&["start", node_release(), &name, "0", folder])).remove(0)
}

/// Returns a unique node name and a path for the node's directory.
pub(crate) fn new_place() -> (String, PathBuf) {
    let name = format!("test-{}", Uuid::now_v7().simple());
    let folder = data_folder().join(format!("queuey-{name}"));
    (name, folder)
}

/// Runs a command that starts nodes, and returns the AMQP URLs that it prints.
pub(crate) async fn started(start: Command) -> Vec<String> {
    spawn_blocking(move || start_nodes(start)).await.expect("the nodes start")
}

fn start_nodes(mut start: Command) -> Vec<String> {
    // The nodes stop when this process exits, even if it is killed.
    start.env("OWNER", std::process::id().to_string());
    let printed = output(start).unwrap_or_else(|error| panic!("no node: {error}"));
    let urls: Vec<_> = printed.lines().filter_map(|line| line.strip_prefix("AMQP_URL=")).collect();
    assert!(!urls.is_empty(), "no URL in {printed:?}");
    urls.into_iter().map(str::to_owned).collect()
}

/// Builds a `scripts/broker-node` command.
pub(crate) fn script(arguments: &[&str]) -> Command {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/broker-node"));
    command.args(arguments).stdin(Stdio::null());
    command
}

/// Runs [`output`] on a blocking thread.
async fn blocking(command: Command) -> Result<String, String> {
    spawn_blocking(move || output(command)).await.expect("running a command does not panic")
}

/// Runs a command. Returns its stdout, or else its stderr or the spawn error.
fn output(mut command: Command) -> Result<String, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}
