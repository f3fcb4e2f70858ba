//! Renaming a queue or changing its arguments: the worker consumes both the old and the new queue.

use std::time::Duration;

use queuey::prelude::*;

/// Declarations of the previous release, still used by an old producer.
mod before {
    use queuey::prelude::*;

    #[derive(Clone, Copy, Queues)]
    #[queues(prefix = "renaming")]
    pub(crate) enum Mails {
        #[queue(kind = "classic")]
        Letters,
    }

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Mails::Letters, name = "send")]
    pub(crate) struct Send {
        pub(crate) to: String,
    }
}

/// The arguments of an existing queue are fixed, so a quorum queue in its place needs a new name.
#[derive(Clone, Copy, Queues)]
#[queues(prefix = "renaming")]
enum Mails {
    #[queue(name = "letters.v2", drains = "letters")]
    Letters,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Mails::Letters, name = "send")]
struct Send {
    to: String,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://renaming".to_owned());
    let backend = queuey::connect(&url).await?;
    let forgotten = Producer::<before::Mails>::new(backend.clone()).await?;
    forgotten.enqueue(&before::Send { to: "ada, by the old name".into() }).await?;
    let producer = Producer::<Mails>::new(backend.clone()).await?;
    producer.enqueue(&Send { to: "grace, by the new one".into() }).await?;

    let worker = Worker::<Mails>::builder(backend)
        .handler(FnHandler::<Send, _>::new(async |job, _| {
            println!("to {}", job.to);
            Ok(())
        }))
        .build()
        .await?;
    let handle = worker.handle();
    let both_sent = async {
        while handle.stats().succeeded < 2 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(both_sent).await?;
    Ok(())
}
