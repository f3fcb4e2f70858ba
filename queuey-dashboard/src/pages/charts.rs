//! The charts of the last hour: runs for each minute, and the backlog.

use maud::{Html, html};
use queuey_core::{backend::now_ms, control::Minute};

use super::widgets::sentence;
use crate::format::{count, timestamp};

const MINUTE_MS: u64 = 60_000;
const MINUTES: u64 = 60;

/// Size of a bar and of its gap, and the size of a chart, in SVG units.
const BAR_WIDTH: u64 = 4;
const BAR_STEP: u64 = 5;
const WIDTH: u64 = MINUTES * BAR_STEP;
const HEIGHT: u64 = 100;

/// The minutes of the last hour that had runs.
struct Runs<'a> {
    /// Each minute with its position from the left.
    shown: Vec<(u64, &'a Minute)>,
    succeeded: u64,
    failed: u64,
    peak: u64,
}

/// Renders the small chart of one queue's runs.
pub(super) fn of_runs(queue: &str, minutes: &[Minute]) -> Html {
    let runs = Runs::new(minutes, now_ms());
    html! {
        figure .card.chart data-key=(queue) {
            figcaption { strong { (queue) } (runs.legend()) }
            (runs.bars(runs.peak))
            div .axis { small { "1h ago" } small { "peak " (count(runs.peak)) " per minute" } small { "now" } }
        }
    }
}

/// Renders the large chart of a queue: its runs above its backlog, each with its own scale. An error says why figures are
/// missing. `ready` is the current backlog, which is newer than the last sample.
pub(super) fn of_queue(
    runs: Result<&[Minute], &str>,
    backlog: Result<&[u64], &str>,
    ready: Option<u64>,
) -> Html {
    let runs = runs.map(|minutes| Runs::new(minutes, now_ms()));
    let backlog = backlog.map(|samples| last_hour(samples, ready));
    html! {
        figure #chart .card.chart.large {
            figcaption { strong { "Runs per minute" } @if let Ok(runs) = &runs { (runs.legend()) } }
            @match &runs {
                Ok(runs) => (with_scale(runs.peak, |top| runs.bars(top))),
                Err(why) => p .muted { (sentence(&format!("the runs are missing: {why}."))) },
            }
            div .caption { strong { "Backlog" } @if let Some(ready) = ready { span .in { (count(ready)) " ready now" } } }
            @match &backlog {
                Ok(samples) => (with_scale(samples.iter().copied().max().unwrap_or(0), |top| area(samples, top))),
                Err(why) => p .muted { (sentence(&format!("its history is missing: {why}."))) },
            }
            @if runs.is_ok() || backlog.is_ok() {
                div .axis { @for time in ["1h ago", "45m", "30m", "15m", "now"] { small { (time) } } }
            }
            small { "A failure is a retry or a dead letter. The runs of stopped workers are missing." }
        }
    }
}

impl<'a> Runs<'a> {
    fn new(minutes: &'a [Minute], now_ms: u64) -> Self {
        let position = |minute: &Minute| {
            (MINUTES - 1).checked_sub((now_ms / MINUTE_MS).saturating_sub(minute.at_ms / MINUTE_MS))
        };
        let shown = Vec::from_iter(minutes.iter().filter_map(|minute| Some((position(minute)?, minute))));
        Runs {
            succeeded: shown.iter().map(|(_, minute)| minute.succeeded).sum(),
            failed: shown.iter().map(|(_, minute)| minute.failed).sum(),
            peak: shown.iter().map(|(_, minute)| minute.succeeded + minute.failed).max().unwrap_or(0),
            shown,
        }
    }

    fn legend(&self) -> Html {
        html! {
            span .succeeded { (count(self.succeeded)) " succeeded" }
            span .failed { (count(self.failed)) " failed" }
        }
    }

    /// Renders one bar for each minute, with the failures below the successes. A bar of `top` runs has the full height.
    fn bars(&self, top: u64) -> Html {
        let label =
            format!("{} succeeded and {} failed in the last hour", count(self.succeeded), count(self.failed));
        canvas(
            &label,
            &html! { @for (position, minute) in &self.shown { (bar(position * BAR_STEP, minute, top)) } },
        )
    }
}

fn bar(x: u64, minute: &Minute, top: u64) -> Html {
    let failed = height(minute.failed, top);
    let all = height(minute.failed + minute.succeeded, top);
    html! {
        g {
            title { (timestamp(minute.at_ms)) ": " (count(minute.succeeded)) " succeeded, " (count(minute.failed)) " failed" }
            rect .failed x=(x) y=(HEIGHT - failed) width=(BAR_WIDTH) height=(failed) {}
            rect .succeeded x=(x) y=(HEIGHT - all) width=(BAR_WIDTH) height=(all - failed) {}
        }
    }
}

/// Returns one number for each minute of the last hour that has a sample, and then the current number.
fn last_hour(samples: &[u64], ready: Option<u64>) -> Vec<u64> {
    let mut all = Vec::from_iter(samples.iter().copied().chain(ready));
    all.split_off(all.len().saturating_sub(MINUTES as usize + 1))
}

/// Renders numbers as a filled line that ends at the right edge.
fn area(samples: &[u64], top: u64) -> Html {
    let left = WIDTH - BAR_STEP * (samples.len().max(1) as u64 - 1);
    let point = |(index, jobs): (usize, &u64)| {
        format!("{},{}", left + index as u64 * BAR_STEP, HEIGHT - height(*jobs, top))
    };
    let line = Vec::from_iter(samples.iter().enumerate().map(point)).join(" ");
    let label =
        format!("up to {} ready jobs in the last hour", count(samples.iter().copied().max().unwrap_or(0)));
    canvas(
        &label,
        &html! {
            polygon .backlog points=(format!("{left},{HEIGHT} {line} {WIDTH},{HEIGHT}")) {}
            polyline .backlog points=(line) {}
        },
    )
}

fn canvas(label: &str, content: &Html) -> Html {
    html! { svg viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) preserveAspectRatio="none" role="img" aria-label=(label) { (content) } }
}

/// Puts a scale that has room for `peak` beside a chart. `draw` receives the top of the scale.
fn with_scale(peak: u64, draw: impl FnOnce(u64) -> Html) -> Html {
    let top = round_up(peak);
    html! {
        div .plot {
            div .scale aria-hidden="true" { @for mark in [top, top / 2, 0] { small { (count(mark)) } } }
            (draw(top))
        }
    }
}

/// Returns the smallest of 2, 4, 6, 8, 10, 20, 40 and so on that is at least `peak`.
fn round_up(peak: u64) -> u64 {
    let unit = 2 * 10_u64.pow((peak.max(2) - 1).ilog10().min(18));
    peak.max(1).div_ceil(unit).saturating_mul(unit)
}

/// Rounding up keeps a single failure visible beside thousands of successes.
fn height(jobs: u64, top: u64) -> u64 {
    jobs.saturating_mul(HEIGHT).div_ceil(top.max(1)).min(HEIGHT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scale_ends_at_a_round_number() {
        assert_eq!([0, 2, 3, 10, 11, 61, 100, 1_234].map(round_up), [2, 2, 4, 10, 20, 80, 100, 2_000]);
    }

    #[test]
    fn the_backlog_ends_with_the_current_number_at_the_right_edge() {
        let drawn = area(&last_hour(&[5; 70], Some(10)), 10).into_string();
        assert!(drawn.contains(r#"points="0,50 5,50 "#) && drawn.contains(r#" 295,50 300,0""#), "{drawn}");
        assert!(area(&last_hour(&[5], Some(0)), 10).into_string().contains(r#"points="295,50 300,100""#));
    }
}
