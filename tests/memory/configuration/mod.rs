//! Defaults, extreme values and the errors of `build`.

mod build_errors;
mod extreme_values;
mod job_retries;
mod production_defaults;
mod queue_overrides;
