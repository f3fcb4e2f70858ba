//! The pause with which a clear keeps the workers from a queue. Its reason is the only record of the clear. No I/O.

use jiff::Timestamp;
use queuey_core::Pause;

const BEGINNING: &str = "a clear began at ";
const ADVICE: &str = "; if its process has ended, ";
const UNTIL: &str = " --until ";

/// Age from which a clear counts as abandoned.
const MAX_AGE_MS: u64 = 4 * 60_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClearPause {
    pub(crate) began_ms: u64,
    /// The step that finishes the clear. It names the cut-off after `--until`.
    pub(crate) advice: String,
}

impl ClearPause {
    /// Returns `None` for any other pause.
    pub(crate) fn read(pause: &Pause) -> Option<Self> {
        let (began, advice) = pause.why.strip_prefix(BEGINNING)?.split_once(ADVICE)?;
        Some(ClearPause { began_ms: parse_ms(began)?, advice: advice.to_owned() })
    }

    pub(crate) fn to_pause(&self, by: &str) -> Pause {
        Pause::new(by, format!("{BEGINNING}{}{ADVICE}{}", format_ms(self.began_ms), self.advice))
    }

    pub(crate) fn is_abandoned(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.began_ms) > MAX_AGE_MS
    }

    /// Returns the cut-off that the advice names.
    pub(crate) fn until_ms(&self) -> Option<u64> {
        parse_ms(self.advice.rsplit_once(UNTIL)?.1.split([' ', '`']).next()?)
    }
}

/// Returns the option of `queuey queue clear` for a cut-off, with a space before it.
pub(crate) fn cut_off_option(until_ms: u64) -> String {
    format!("{UNTIL}{}", format_ms(until_ms))
}

fn parse_ms(text: &str) -> Option<u64> {
    text.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()
}

fn format_ms(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_of_the_pause_keeps_the_start_and_the_cut_off() {
        let advice = format!("run `queuey queue clear q{}`", cut_off_option(1_700_000_000_000));
        let clear = ClearPause { began_ms: 1_700_000_000_001, advice };
        let pause = clear.to_pause("ana");
        assert_eq!(
            pause.why,
            "a clear began at 2023-11-14T22:13:20.001Z; if its process has ended, run `queuey queue clear q --until \
             2023-11-14T22:13:20.000Z`"
        );
        assert_eq!(ClearPause::read(&pause).as_ref(), Some(&clear));
        assert_eq!(clear.until_ms(), Some(1_700_000_000_000));
        assert_eq!(ClearPause::read(&Pause::new("ana", "a clear began at noon")), None);
    }
}
