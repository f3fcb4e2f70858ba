use super::*;

/// Asserts that the reasons of each list share a group, and that no two lists do.
fn assert_groups(groups: &[Vec<&str>]) {
    for (index, own) in groups.iter().enumerate() {
        let group = reason_group(own[0]);
        for (other, reasons) in groups.iter().enumerate() {
            for reason in reasons {
                assert_eq!(reason_group(reason) == group, index == other, "{group} / {reason}");
            }
        }
        // A link passes the group as the example of its filter.
        assert_eq!(reason_group(&group), group);
    }
}

#[test]
fn codes_split_a_group_and_ids_do_not() {
    let groups = [
        [
            r#"failed: {"code":"rate_limited","request":"req_1"}"#,
            r#"failed: {"code":"rate_limited","request":"r22"}"#,
        ],
        [
            r#"failed: {"code":"charged","request":"req_2"}"#,
            r#"failed: {"code":"charged","request":"req_3"}"#,
        ],
        ["returned 503 for order 402", "returned 503 for order 48000"],
        ["returned 402 for order 1", "returned 402 for order 503"],
        ["returned 17 for order 1", "returned 48000 for order …"],
        [r#"{"status_code":503,"ms":1}"#, r#"{"status_code":503,"ms":20}"#],
        [r#"{"status_code":402,"ms":1}"#, r#"{"status_code":402,"ms":20}"#],
        ["(502 Bad Gateway) for a@b.c", "(502 Bad Gateway) for d.e@f.g"],
        ["(400 Bad Gateway) for a@b.c", "(400 Bad Gateway) for 0190b2c0-abcd-7000"],
        ["os error 104", "os  error 104"],
        ["os error 111", "os error 111\n"],
        ["", "17"],
        ["smtp 421 for a@b.c", "smtp 421 for d@e.f"],
        ["smtp 550 for a@b.c", "smtp 550 for d@e.f"],
        ["order 1 failed: 402", "order 503 failed: 402"],
        ["order 1 failed: 503", "order 402 failed: 503"],
        ["mail 1: ses_v2.Throttling", "mail 2: ses_v2.Throttling"],
        ["mail 1: ses_v2.MessageRejected", "mail 2: ses_v2.MessageRejected"],
        ["no reply from db1.example.com", "no reply from db2.example.org"],
        ["gave up at 2027-01-08T10:00:00Z: 450 ms passed", "gave up at 2027-01-09T11:30:15Z: 12 ms passed"],
        ["unknown customer: 404", "unknown customer: 17"],
        ["rejected: 455 records", "rejected: 17 records"],
        [r#"relation "tenant_404.orders" does not exist"#, r#"relation "tenant_17.orders" does not exist"#],
    ];
    assert_groups(&groups.map(Vec::from));
}

/// The file has the output of reqwest, serde_json and sqlx, with an empty line between two causes.
#[test]
fn real_errors_have_one_group_for_each_cause() {
    let causes = include_str!("real_errors.txt").split("\n\n");
    assert_groups(&Vec::from_iter(causes.map(|cause| Vec::from_iter(cause.lines()))));
}

#[test]
fn the_end_of_a_long_reason_splits_its_group() {
    let reason =
        |id: u32, cause: &str| format!("order {id}: {}{cause}", "while charging the card: ".repeat(40));
    let [first, second, other] =
        [(1, "timed out"), (22, "timed out"), (1, "already charged")].map(|(id, cause)| reason(id, cause));
    assert_groups(&[vec![&first, &second], vec![&other]]);
    assert!(reason_group(&"a,1,".repeat(9_000)).len() < 2 * MAX_SPLIT_BYTES);
}
