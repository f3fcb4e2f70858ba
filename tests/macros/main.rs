//! Run-time behaviour of the generated code.

mod log;

mod discovery;
mod job_names;
