use queuey::prelude::*;

mod shop {
    use super::*;

    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    enum AppQueues {
        Emails,
    }

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = AppQueues::Emails, name = "send_email")]
    pub struct SendEmail;
}

fn main() {
    let _ = shop::SendEmail;
}
