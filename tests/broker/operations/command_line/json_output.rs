//! Snapshot of the keys and value types in the output of `queuey --json`. Keys may only be added.

use std::{fs, path::Path, time::Duration};

use queuey::{Backend, queue_settings::QueueKind};
use queuey_broker_tests::{Graveyard, Node};
use queuey_tests::simple_queue;
use serde_json::Value;

use crate::command_line::run;

/// Commands to run in order, on a broker with 300 dead letters for `Q`, two jobs on `Q.old` and none on `Q.idle`.
const COMMANDS: [&str; 23] = [
    "dead",
    "dead ls Q --limit 1",
    "dead show Q ID --payload",
    "dead replay Q --all --dry-run",
    "dead replay Q --limit 1 --yes",
    "dead rm Q --all --dry-run",
    "dead rm Q --cause fatal --yes",
    "dead prune Q --older-than 1d --yes",
    "dead purge Q --yes",
    "doctor",
    "stats Q",
    "schedules Q",
    "topology print",
    "topology plan",
    "topology verify",
    "topology declare --yes",
    "topology prune --dry-run",
    "queue peek Q.old --count-a-delivery --limit 1",
    "queue move Q.old Q --dry-run",
    "queue move Q.old Q --yes",
    "queue retire Q.old --yes",
    "queue clear Q --dry-run",
    "queue clear Q --yes",
];

/// Formats the keys of a JSON object with their types. For any other value, returns its type.
fn keys(object: &Value) -> String {
    let kind = |value: &Value| match value {
        Value::Null => "null".to_owned(),
        Value::Bool(_) => "bool".to_owned(),
        Value::Number(_) => "number".to_owned(),
        Value::String(_) => "string".to_owned(),
        Value::Array(values) => format!("[{}]", values.first().map(keys).unwrap_or_default()),
        Value::Object(_) => format!("{{{}}}", keys(value)),
    };
    match object {
        Value::Object(object) => {
            let kind_of = |key: &str, value| match key.ends_with("_per_s") {
                // The broker reports rates with a lag of a few seconds.
                true => "number or null".to_owned(),
                false => kind(value),
            };
            object
                .iter()
                .map(|(key, value)| format!("{key}:{}", kind_of(key, value)))
                .collect::<Vec<_>>()
                .join(" ")
        }
        other => kind(other),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_json_keys_of_each_command_match_the_snapshot() {
    let node = Node::options().management().start().await;
    let yard = Graveyard::dig(node.url(), "answers", QueueKind::Classic, 300).await;
    let (queue, old) = (yard.queue.clone(), format!("{}.old", yard.queue));
    yard.backend.declare(&[simple_queue(&old), simple_queue(format!("{queue}.idle"))]).await.unwrap();
    for _ in 0..2 {
        yard.backend.publish(&queuey::Envelope::raw("job", &old, Default::default()), None).await.unwrap();
    }
    let spec = node.folder().join("queues.json");
    fs::write(
        &spec,
        format!(r#"{{"v":1,"queues":[{{"name":"{queue}","max_priority":3}},{{"name":"{queue}.new"}}]}}"#),
    )
    .unwrap();
    let urls = (node.url(), node.management_url());
    let (mut id, mut answers) = (String::new(), String::new());
    for command in COMMANDS {
        let words = command.split(' ').map(|word| match word {
            "ID" => id.clone(),
            word => word.replace('Q', &queue),
        });
        let mut words: Vec<String> = words.collect();
        words.extend(["--json", "--mgmt-url", &urls.1].map(str::to_owned));
        if command.starts_with("topology") {
            words.extend(["--spec".to_owned(), spec.display().to_string()]);
        }
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let ran = run(urls.0, &words).await;
        let objects: Vec<Value> = match command {
            // This command prints one JSON document instead of JSON lines.
            "topology print" => vec![serde_json::from_str(&ran.data).unwrap()],
            _ => ran.objects(),
        };
        if let Some(found) = objects.first().and_then(|object| object["id"].as_str()) {
            id = found.to_owned();
        }
        let mut shapes: Vec<String> = objects.iter().map(keys).collect();
        shapes.sort_unstable();
        shapes.dedup();
        answers += &format!(
            "$ queuey {command}\n{}=> {}\n",
            shapes.iter().map(|keys| format!("{keys}\n")).collect::<String>(),
            ran.code
        );
        // The broker needs a moment to requeue the messages that a command has read.
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let pinned = Path::new(env!("CARGO_MANIFEST_DIR")).join("operations/command_line/json_output.txt");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(pinned, answers).unwrap();
        return;
    }
    assert_eq!(answers, fs::read_to_string(pinned).unwrap());
}
