//! Tests of `Node`: restarts, configuration, reuse and cleanup.

use std::{
    collections::BTreeMap,
    env, fs,
    os::unix::process::CommandExt,
    process::{Command, Stdio},
};

use lapin::{BasicProperties, types::AMQPValue};
use queuey_broker_tests::{Admin, Node, eventually, node_release, unique, until};
use tokio::{net::TcpStream, task::spawn_blocking};

use super::{Client, declare};

#[tokio::test]
async fn a_crash_and_a_stop_keep_durable_messages_and_the_url() {
    let node = Node::start().await;
    let (admin, queue) = (Admin::new(node.url()), unique("node", "durable"));
    declare(&admin, &queue).await;
    node.flush().await;
    for (way, body) in [("crash", b"1"), ("stop", b"2")] {
        let client = Client::connect(node.url()).await.unwrap();
        admin.publish(&queue, body, BasicProperties::default().with_delivery_mode(2)).await;
        match way {
            "crash" => node.kill9().await,
            _ => node.stop().await,
        }
        until(way, || !client.connection.status().connected()).await;
        eventually("nobody answers", async || TcpStream::connect(address(&node)).await.is_err()).await;
        node.restart().await;
    }
    let bodies: Vec<_> = admin.take_all(&queue).await.into_iter().map(|message| message.body).collect();
    assert_eq!(bodies, [b"1", b"2"]);
}

#[tokio::test]
async fn a_node_has_the_requested_version_and_configuration() {
    let options = Node::options().conf("consumer_timeout = 5000\nheartbeat = 7");
    let options = options.advanced("[{rabbit, [{channel_tick_interval, 1000}]}].");
    let node = options.start().await;
    let keys = ["consumer_timeout", "heartbeat", "channel_tick_interval"];
    let keys = keys.map(|key| format!("application:get_env(rabbit, {key})")).join(", ");
    node.kill9().await;
    node.restart().await;
    let values = node.ctl(&["eval", &format!("[{keys}].")]).await;
    assert_eq!(values.trim(), "[{ok,5000},{ok,7},{ok,1000}]");
    let version = node.ctl(&["version"]).await;
    assert!(node_release() == "host" || version.starts_with(node_release()), "{version}");
}

#[tokio::test]
async fn a_memory_alarm_holds_publishes_up_until_it_ends() {
    let node = Node::start().await;
    let (admin, queue) = (Admin::new(node.url()), unique("node", "alarm"));
    declare(&admin, &queue).await;
    let client = Client::connect(node.url()).await.unwrap();
    node.memory_alarm(true).await;
    let publishing = async { client.publish(&queue, b"late").await.unwrap() };
    tokio::pin!(publishing);
    let blocked = async { until("blocked", || client.connection.status().blocked()).await };
    tokio::select! {
        _ = &mut publishing => panic!("confirmed during the alarm"),
        () = blocked => {}
    }
    assert_eq!(admin.ready(&queue).await, 0);
    node.memory_alarm(false).await;
    assert!(publishing.await);
    assert_eq!(admin.ready(&queue).await, 1);
}

#[tokio::test]
async fn nodes_run_side_by_side_and_end_with_their_test() {
    let (one, other) = tokio::join!(Node::options().start(), Node::options().start());
    assert_ne!(address(&one), address(&other));
    let (gone, folder) = (address(&one), one.folder().to_owned());
    assert!(folder.join("log/node.log").exists());
    one.remove();
    // Both the server and its epmd have stopped.
    for port in [port(&gone), port(&gone) + 21_000] {
        assert!(TcpStream::connect(("127.0.0.1", port)).await.is_err(), "{port}");
    }
    assert!(!folder.exists());
    assert!(TcpStream::connect(address(&other)).await.is_ok());
}

#[tokio::test]
async fn an_interrupted_start_leaves_no_process_or_files() {
    Node::start().await;
    let name = unique("node", "interrupted").replace('.', "-");
    let folder = env::temp_dir().join(&name);
    let mut start = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/broker-node"));
    start.args(["start", node_release(), &name, "0"]).arg(&folder);
    let mut start = start.stdin(Stdio::null()).process_group(0).spawn().unwrap();
    let environment = format!("RABBITMQ_PID_FILE={}/pid", folder.display());
    let runs = || {
        let is_its = |entry: fs::DirEntry| {
            fs::read(entry.path().join("environ"))
                .is_ok_and(|all| all.split(|byte| *byte == 0).any(|one| one == environment.as_bytes()))
        };
        fs::read_dir("/proc").unwrap().flatten().any(is_its)
    };
    until("the server runs", runs).await;
    // Signal the whole process group, as `timeout` does.
    Command::new("kill").args(["-TERM", "--", &format!("-{}", start.id())]).status().unwrap();
    assert!(!spawn_blocking(move || start.wait().unwrap()).await.unwrap().success());
    assert!(!runs() && !folder.exists());
}

fn address(node: &Node) -> String {
    let (_, address) = node.url().split_once('@').unwrap();
    address.trim_end_matches("/%2f").to_owned()
}

fn port(address: &str) -> u16 {
    address.rsplit(':').next().unwrap().parse().unwrap()
}

#[tokio::test]
async fn a_reused_node_is_reset() {
    let node = Node::start().await;
    let client = Client::connect(node.url()).await.unwrap();
    let admin = Admin::new(node.url());
    for (name, kind) in [("classic", "classic"), ("quorum", "quorum"), ("stream", "stream")] {
        let arguments = [("x-queue-type".into(), AMQPValue::LongString(kind.into()))];
        admin.declare(name, arguments.into_iter().collect::<BTreeMap<_, _>>().into()).await.unwrap();
    }
    node.ctl(&["add_user", "somebody", "secret"]).await;
    node.ctl(&["add_vhost", "elsewhere"]).await;
    node.memory_alarm(true).await;
    let url = node.url().to_owned();
    drop(node);
    // This may be a different node, if another test took the first from the pool.
    let node = Node::start().await;
    if node.url() == url {
        until("its connections are closed", || !client.connection.status().connected()).await;
    }
    assert_eq!(node.queues().await, [""; 0]);
    let all = "[rabbit_vhost:list_names(), [proplists:get_value(user, U) || U <- rabbit_auth_backend_internal:list_users()]].";
    assert_eq!(node.ctl(&["eval", all]).await.trim(), r#"[[<<"/">>],[<<"guest">>]]"#);
    declare(&Admin::new(node.url()), "again").await;
    assert!(Client::connect(node.url()).await.unwrap().publish("again", b"body").await.unwrap());
}
