//! Defaults, extreme values and the errors of `build`.

mod build_errors;
mod defaults;
mod extreme_values;
mod job_retries;
mod queue_overrides;
