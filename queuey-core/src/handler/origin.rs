//! The message, the job or the group that has caused a job.

use crate::{
    EnqueueOptions, JobContext,
    events::{
        CAUSE_KEY, EXCHANGE_KEY, HEADER_PREFIX, MESSAGE_ID_KEY, MESSAGE_TYPE_KEY, ROUTING_KEY, TIMESTAMP_KEY,
    },
};

impl JobContext {
    /// Returns the exchange of the job's message, or `None` unless the job comes from another service.
    pub fn exchange(&self) -> Option<&str> {
        self.metadata.get(EXCHANGE_KEY).map(String::as_str)
    }

    /// Returns the routing key of the job's message, or `None` unless the job comes from another service.
    pub fn routing_key(&self) -> Option<&str> {
        self.metadata.get(ROUTING_KEY).map(String::as_str)
    }

    /// Returns the property `message-id` of the job's message, if it has one. For an event of queuey, that is the id from
    /// its publish.
    pub fn message_id(&self) -> Option<&str> {
        self.metadata.get(MESSAGE_ID_KEY).map(String::as_str)
    }

    /// Returns the property `type` of the job's message, if it has one.
    pub fn message_type(&self) -> Option<&str> {
        self.metadata.get(MESSAGE_TYPE_KEY).map(String::as_str)
    }

    /// Returns the property `timestamp` of the job's message, if it has one. It usually has Unix seconds.
    pub fn message_timestamp(&self) -> Option<u64> {
        self.metadata.get(TIMESTAMP_KEY)?.parse().ok()
    }

    /// Returns a header of the job's message. A value that is no text is JSON. A job keeps 8 KiB of headers.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.metadata.get(&format!("{HEADER_PREFIX}{name}")).map(String::as_str)
    }

    /// Returns the id of the group that the job is a member or a follow-up of, if any.
    pub fn group(&self) -> Option<uuid::Uuid> {
        self.metadata.get(crate::status::GROUP_KEY)?.parse().ok()
    }

    /// Returns the id of the job that has [caused](EnqueueOptions::caused_by) this job or its event, if it is known.
    pub fn cause(&self) -> Option<&str> {
        self.metadata.get(CAUSE_KEY).map(String::as_str)
    }
}

impl EnqueueOptions {
    /// Records the running job as the cause of a job or an event, and passes its correlation id on. Default: no cause.
    ///
    /// A job stores the id as the metadata `queuey.cause`, and `queuey dead show` displays it.
    pub fn caused_by(self, job: &JobContext) -> Self {
        let options = self.metadata(CAUSE_KEY, job.job_id.to_string());
        job.correlation_id.iter().fold(options, |options, id| options.correlation_id(&**id))
    }
}
