// errors: 8
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    #[queue(expires_after = "1m")]
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, expires_after = "0s")]
struct Zero;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, expires_after = "1 minute")]
struct UnknownUnit;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, expires = "1m")]
struct Misspelled;

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, every = "1m", overlap = "no")]
struct AsText;

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, overlap = false)]
struct WithoutASchedule;

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, every = "1m", missed = "all", overlap = false)]
struct WithAllMissedRuns;

#[handler(overlap = false)]
async fn on_a_handler(_: Zero) {}

fn main() {}
