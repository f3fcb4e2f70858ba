//! Turns panics in the code of an application into messages.

use std::{any::Any, panic::AssertUnwindSafe};

/// Runs `f`. Returns the panic message as the error if `f` panics.
pub(crate) fn catch_panic<T>(f: impl FnOnce() -> T) -> Result<T, String> {
    std::panic::catch_unwind(AssertUnwindSafe(f)).map_err(panic_message)
}

/// Returns the text of a panic payload, or a placeholder if the payload is not a string.
pub(crate) fn panic_message(panic: Box<dyn Any + Send>) -> String {
    let panic = match panic.downcast::<&'static str>() {
        Ok(text) => return (*text).to_owned(),
        Err(panic) => panic,
    };
    match panic.downcast::<String>() {
        Ok(text) => *text,
        Err(other) => {
            // The payload's own destructor may panic in turn.
            let _ = std::panic::catch_unwind(AssertUnwindSafe(|| drop(other)));
            "a value that is no string".to_owned()
        }
    }
}
