//! Progress bar and graceful interruption for long operations.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use queuey_ops::OperationProgress;

use crate::{Context, Exit, audit::Audit, signal::shutdown_signal};

/// Time that an operation runs before its progress bar appears.
const PROGRESS_BAR_DELAY: Duration = Duration::from_secs(1);

/// Time after a signal in which further signals belong to the same request: process groups may deliver one
/// stop as two signals.
const SIGNAL_DEBOUNCE: Duration = Duration::from_secs(1);

/// Time between two redraws of the progress bar.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);

impl Context {
    /// Runs `work` with a progress bar. The first signal stops it gracefully, which requeues unprocessed
    /// messages. Another signal, at least a second later, exits the process immediately.
    pub(crate) async fn with_progress<T>(
        &self,
        progress: &OperationProgress,
        work: impl Future<Output = T>,
    ) -> T {
        self.audit.watch(progress);
        tokio::pin!(work);
        let started = tokio::time::Instant::now();
        let bar = ProgressBar::hidden();
        // Created outside the loop, so that no signal is missed between iterations.
        let mut signal = Box::pin(shutdown_signal());
        let mut stopped_at: Option<tokio::time::Instant> = None;
        loop {
            tokio::select! {
                biased;
                result = &mut work => {
                    bar.finish_and_clear();
                    return result;
                }
                () = &mut signal => {
                    signal.set(shutdown_signal());
                    if let Some(stopped_at) = stopped_at {
                        if stopped_at.elapsed() < SIGNAL_DEBOUNCE {
                            continue;
                        }
                        abort(&self.audit, "aborted: messages already sent may still arrive, and their originals are kept");
                    }
                    stopped_at = Some(tokio::time::Instant::now());
                    message!("interrupted: finishing the current batch and requeueing the rest");
                    progress.stop();
                }
                () = tokio::time::sleep(REDRAW_INTERVAL) => {
                    if self.output.shows_progress && started.elapsed() > PROGRESS_BAR_DELAY {
                        draw_bar(&bar, progress);
                    }
                }
            }
        }
    }

    /// Runs `work`, which may block its thread. A signal exits the process immediately.
    pub(crate) async fn abort_on_signal<T>(
        &self,
        progress: &OperationProgress,
        work: impl Future<Output = T>,
    ) -> T {
        self.audit.watch(progress);
        let (audit, (_running, ended)) = (self.audit.clone(), tokio::sync::oneshot::channel::<()>());
        std::thread::spawn(move || {
            // Without a runtime, a signal ends the process before the change is logged.
            let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
                return;
            };
            runtime.block_on(async {
                tokio::select! {
                    _ = ended => {}
                    () = shutdown_signal() => abort(&audit, "aborted: messages already sent may still arrive"),
                }
            });
        });
        work.await
    }
}

fn abort(audit: &Audit, why: &str) -> ! {
    message!("{why}");
    audit.finish(Exit::Interrupted, why);
    std::process::exit(Exit::Interrupted as i32)
}

fn draw_bar(bar: &ProgressBar, progress: &OperationProgress) {
    if bar.is_hidden() {
        bar.set_draw_target(indicatif::ProgressDrawTarget::stderr());
        let style = ProgressStyle::with_template("{bar:30} {pos}/{len} scanned, {msg}, {elapsed}");
        bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    }
    bar.set_length(progress.all());
    bar.set_position(progress.seen());
    bar.set_message(format!("{} done", progress.done()));
}
