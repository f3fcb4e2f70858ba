//! Priorities: jobs with a higher priority run first, and a deferred job returns with its own priority.

use std::time::Duration;

use queuey::prelude::*;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "priorities")]
enum Desk {
    /// The broker can't reorder jobs that it has already delivered, so the prefetch is 1. Without
    /// `deferral_keeps_priority`, a deferred newsletter would return ahead of any complaint.
    #[queue(prefetch = 1, max_priority = 5, deferral_keeps_priority = true)]
    Letters,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Desk::Letters, name = "answer")]
struct Answer {
    letter: String,
}

async fn answer(job: Answer, ctx: JobContext) -> JobResult {
    if job.letter == "a newsletter" && ctx.deferrals == 0 {
        return Err(JobError::deferred_msg(Duration::from_secs(1), "the printer is busy"));
    }
    println!("{}, with priority {}", job.letter, ctx.priority);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://priorities".to_owned());
    let backend = queuey::connect(&url).await?;
    let producer = Producer::<Desk>::new(backend.clone()).await?;
    for (letter, priority) in [("a newsletter", 0), ("an order", 2), ("a complaint", 5), ("another order", 2)]
    {
        let options = EnqueueOptions::now().priority(priority);
        producer.enqueue_with(&Answer { letter: letter.to_owned() }, options).await?;
    }
    let never =
        producer.enqueue_with(&Answer { letter: "a spy".into() }, EnqueueOptions::now().priority(6)).await;
    println!("refused: {}", never.expect_err("5 is the highest"));

    let worker =
        Worker::<Desk>::builder(backend).handler(FnHandler::<Answer, _>::new(answer)).build().await?;
    let handle = worker.handle();
    let all_answered = async {
        while handle.stats().succeeded < 4 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(all_answered).await?;
    Ok(())
}
