use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "send_email")]
struct SendEmail;

mod axum {
    pub struct State<T>(pub T);
}

use axum::State;

#[handler]
async fn send_email(_: SendEmail, _: State<u8>) {}

fn main() {}
