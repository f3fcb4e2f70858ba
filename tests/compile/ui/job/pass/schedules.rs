use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Reports,
}

#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = AppQueues::Reports, name = "report", every = "15m")]
#[job(every = "1h", missed = "skip", overlap = false)]
#[job(cron = "30 2 * * mon-fri", zone = "Europe/Berlin", missed = "latest", catch_up = "1h")]
#[job(cron = "0 0 9 L * *", missed = "all", schedule = "reports.monthly")]
struct Report {
    in_detail: bool,
}

fn main() {}
