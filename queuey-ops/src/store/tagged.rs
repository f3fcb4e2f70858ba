//! Finds the jobs with a tag in the database.

use std::ops::ControlFlow;

use queuey_core::{
    BoxError,
    outbox::{OutboxTables, RowFilter, StoredRow},
    status::{JobFilter, JobPage},
};

use crate::store::outbox::visit_outbox_rows;

/// Lists tracked jobs. If none has the tag, tries it without the white space that pasting may have added.
///
/// # Errors
///
/// The error of the database.
pub async fn list_jobs(tables: &dyn OutboxTables, filter: &JobFilter) -> Result<JobPage, BoxError> {
    let page = tables.jobs(filter).await?;
    match &filter.tag {
        Some(tag) if page.jobs.is_empty() && page.next.is_none() && tag.trim() != tag => {
            tables.jobs(&filter.clone().tag(tag.trim())).await
        }
        _ => Ok(page),
    }
}

/// Counts the unfinished jobs with each tag, on the queues that are `covered`: the tracked jobs, and the others in the outbox.
/// Reads the whole outbox. After an error or a dropped future, the `counts` are lower bounds.
///
/// # Errors
///
/// The error of the database.
pub async fn count_tagged(
    tables: &dyn OutboxTables,
    counts: &mut [(&str, u64)],
    covered: impl Fn(&str) -> bool,
) -> Result<(), BoxError> {
    for (tag, count) in &mut *counts {
        let mut filter = JobFilter::new().tag(*tag).limit(JobFilter::MAX_LIMIT);
        loop {
            let page = tables.jobs(&filter).await?;
            *count +=
                page.jobs.iter().filter(|job| !job.state.is_final() && covered(&job.queue)).count() as u64;
            if page.next.is_none() {
                break;
            }
            filter = filter.after(page.next);
        }
    }
    let visit = |row: StoredRow| {
        if let Some(job) = row.envelope.filter(|job| !job.is_tracked() && covered(&job.queue)) {
            for (tag, count) in &mut *counts {
                *count += u64::from(job.tags().any(|own| own == *tag));
            }
        }
        ControlFlow::Continue(())
    };
    visit_outbox_rows(tables, RowFilter::default(), visit).await
}
