//! Run-time behaviour of the generated code.

mod duplicate_job_names;
mod handler_discovery;
mod log_capture;
