//! Tests the output of a program whose `main` returns an error.

use std::process::Command;

use queuey_broker_tests::ClosedPort;

/// Runs `ends-in-an-error` with these arguments and returns its stderr.
fn printed(error: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_ends-in-an-error"))
        .args(error)
        .env("RUST_LOG", "off")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[tokio::test]
async fn an_unreachable_broker_is_named_with_the_reason() {
    let closed = ClosedPort::new();
    let broker = printed(&["no broker", &format!("amqp://ada:hunter2@{}", closed.address())]);
    let refused =
        format!("Error: could not connect to the broker at {}: Connection refused", closed.address());
    assert!(broker.starts_with(&refused) && broker.lines().count() == 1, "{broker}");
}

#[test]
fn a_main_that_ends_in_an_error_prints_what_to_do() {
    assert_eq!(
        printed(&["no handler"]),
        "Error: the worker has no handler, so no job would run: add `.handler(...)`, or `.discover_handlers()` for functions with `#[handler]`, whose crate needs a `use my_jobs as _;`\n"
    );
    let mistakes = printed(&["two mistakes"]);
    let lines: Vec<_> = mistakes.lines().collect();
    assert_eq!(lines[0], "Error: the worker can't be built:", "{mistakes}");
    assert!(lines.len() == 3 && lines[1..].iter().all(|line| line.starts_with("- ")), "{mistakes}");
    let serde = printed(&["no way back"]);
    assert!(
        serde.starts_with("Error: job `work` does not survive JSON") && serde.lines().count() == 2,
        "{serde}"
    );
    assert!(serde.contains("\ncaused by: invalid type: string, expected u32"), "{serde}");
    for text in [mistakes, serde] {
        assert!(!text.contains("hunter2") && !text.contains(" { "), "{text}");
    }
}
