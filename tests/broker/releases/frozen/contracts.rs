//! Checks this checkout against the contract files of each release.

use std::{fs, path::Path};

use queuey::{prelude::*, testing::Contract};

use super::{
    application::{Case, ChangedOffice, Office, Post},
    releases_with,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "post")]
enum ChangedPost {
    Orders,
}

/// An order with a new field, which the waiting jobs lack.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = ChangedPost::Orders, name = "post.order")]
struct ChangedOrder {
    case: Case,
    coupon: String,
}

#[test]
fn the_contracts_of_each_release_accept_the_same_jobs_and_refuse_a_harmful_change() {
    for release in releases_with("post.contract.json") {
        update::<Post>(&release.join("post.contract.json")).unwrap();
        update::<Office>(&release.join("office.contract.json")).unwrap();
        let error = update::<ChangedPost>(&release.join("post.contract.json")).unwrap_err();
        assert!(error.contains("coupon"), "{release:?}: {error}");
    }
}

#[test]
fn the_contracts_of_each_release_refuse_a_signal_of_another_type() {
    let files = releases_with("office.contract.json").into_iter().map(|it| it.join("office.contract.json"));
    let files =
        Vec::from_iter(files.filter(|file| fs::read_to_string(file).unwrap().contains("office.refund")));
    assert!(!files.is_empty());
    for file in files {
        let error = update::<ChangedOffice>(&file).unwrap_err();
        assert!(error.contains("in its signal"), "{error}");
    }
}

/// Records the harmless changes in a copy of the file, and checks that copy.
fn update<Q: QueueSet>(file: &Path) -> Result<(), String> {
    let copy = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}.json", uuid::Uuid::now_v7()));
    fs::copy(file, &copy).unwrap();
    let contract = Contract::<Q>::new(&copy);
    let verdict = contract.check_with("update").and_then(|()| contract.check_with(""));
    fs::remove_file(copy).unwrap();
    verdict.map_err(|error| format!("{file:?}: {error}"))
}
