//! Shows the executor's jobs to an inquiry.

use crate::{
    control::{JobReport, JobStage},
    worker::{
        inquiry::{Inquiry, Position},
        run::{
            executor::Executor,
            runner::{AssignedJob, Step},
        },
    },
};

impl Executor {
    /// Answers the pending inquiry, if there is one.
    pub(super) fn answer_pending_inquiry(&mut self) {
        if let Ok(inquiry) = self.inquiries.try_recv() {
            self.answer(inquiry);
        }
    }

    /// Shows the jobs of the runners, the longest run first, and then the waiting jobs.
    pub(super) fn answer(&self, mut inquiry: Inquiry) {
        let is_closed =
            |queue| self.starter.scheduler.backlog.is_paused(queue) || self.shared.shutdown.is_cancelled();
        let is_returned = |queue: &usize| is_closed(*queue) && !self.requeue_tasks.has_jobs_of(*queue);
        inquiry.findings.returned.extend((0..self.shared.settings.queues.len()).filter(is_returned));
        let mut assigned = Vec::from_iter(self.assigned());
        assigned.sort_by_cached_key(|(runner, _)| {
            runner.in_flight.attempt().as_ref().and_then(|it| it.started_at)
        });
        for (runner, job) in assigned {
            let attempt = runner.in_flight.attempt();
            if let Some(attempt) = &*attempt
                && let Some(since) = attempt.started_at
            {
                inquiry.findings.longest_run.get_or_insert(since.elapsed());
                let queue = self.shared.settings.queues[job.queue].name;
                inquiry.show(&*attempt.delivery, queue, Position::running(since));
                continue;
            }
            inquiry.findings.returned.remove(&job.queue);
            if inquiry.selects_id(job.job_id) {
                inquiry.findings.jobs.push(self.describe(job));
            }
        }
        self.starter.show_waiting(&mut inquiry);
        inquiry.reply();
    }

    /// Describes a job before or after its run. Only the runner's task has its envelope then.
    fn describe(&self, job: &AssignedJob) -> JobReport {
        let settings = &self.shared.settings;
        let report = JobReport {
            id: job.job_id,
            job_type: job.handler.map_or("", |handler| settings.registry.get(handler).job).to_owned(),
            queue: settings.queues[job.queue].name.to_owned(),
            attempt: job.attempt,
            redeliveries: job.redeliveries,
            ..JobReport::default()
        };
        let (reason, detail) = match job.step {
            Step::Starting => ("start", "it has a slot, and waits for the broker before its start"),
            Step::Pausing => {
                ("layer", "its store can't start it yet, as when an earlier run still has its claim")
            }
            Step::Settling => return JobReport { stage: JobStage::Settling, ..report },
        };
        JobReport { stage: JobStage::Waiting, reason: reason.to_owned(), detail: detail.to_owned(), ..report }
    }
}
