//! Defaults, extreme values and the errors of `build`.

mod build_errors;
mod extreme_values;
mod production_defaults;
