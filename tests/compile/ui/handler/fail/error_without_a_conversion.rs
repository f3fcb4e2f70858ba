// errors: 3
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set {
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "plain")]
struct Plain;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, answer = u8, name = "asked")]
struct Asked;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "batched")]
struct Batched;

#[handler]
async fn plain(_: Plain) -> Result<(), AppError> {
    work()
}

#[handler]
async fn asked(_: Asked) -> Result<u8, AppError> {
    work().map(|()| 1)
}

#[handler(batch = 10)]
async fn batched(_: queuey::JobBatch<Batched>) -> Result<(), AppError> {
    work()
}

struct AppError;

fn work() -> Result<(), AppError> {
    Err(AppError)
}

fn main() {}
