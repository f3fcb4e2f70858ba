//! A recording observer.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use queuey::observe::{ConnectionState, Observation, Observer};

/// Observer that counts events by label, such as `settled succeeded run`.
#[derive(Debug, Clone, Default)]
pub struct Heard(Arc<Mutex<Notes>>);

#[derive(Debug, Default)]
struct Notes {
    counts: BTreeMap<String, u64>,
    waits: Vec<(String, Duration)>,
}

impl Heard {
    /// Returns the count for each label.
    pub fn counts(&self) -> BTreeMap<String, u64> {
        self.lock(|notes| notes.counts.clone())
    }

    /// Returns the total count of the labels that start with `what`.
    pub fn count(&self, what: &str) -> u64 {
        self.lock(|notes| {
            notes.counts.iter().filter(|(told, _)| told.starts_with(what)).map(|(_, n)| n).sum()
        })
    }

    /// Returns the observed queue waits (`waited {attempt}`) and lateness (`late {operation}`), in order.
    pub fn waits(&self) -> Vec<(String, Duration)> {
        self.lock(|notes| notes.waits.clone())
    }

    fn lock<T>(&self, look: impl FnOnce(&mut Notes) -> T) -> T {
        look(&mut self.0.lock().expect("nobody panics with the lock held"))
    }
}

impl Observer for Heard {
    fn observe(&self, observation: &Observation<'_>) {
        let what = match observation {
            Observation::Published { operation, error, .. } => {
                format!("published {} {}", operation.as_str(), if error.is_some() { "failed" } else { "" })
            }
            Observation::Delivered { late, .. } => {
                if let Some((operation, late)) = late {
                    self.lock(|notes| notes.waits.push((format!("late {}", operation.as_str()), *late)));
                }
                "delivered".to_owned()
            }
            Observation::Started { job, waited, .. } => {
                if let Some(waited) = waited {
                    self.lock(|notes| notes.waits.push((format!("waited {}", job.attempt), *waited)));
                }
                "started".to_owned()
            }
            Observation::QuestionEnded { outcome, .. } => format!("QuestionEnded {}", outcome.as_str()),
            Observation::Finished { .. } => "finished".to_owned(),
            Observation::Settled { outcome, ran, .. } => {
                format!("settled {} {}", outcome.as_str(), if ran.is_some() { "run" } else { "not run" })
            }
            Observation::Connection { role, state: ConnectionState::Down { .. } } => {
                format!("down {}", role.as_str())
            }
            Observation::Connection { role, state } => format!("{state:?} {}", role.as_str()),
            other => format!("{other:?}").split([' ', '(']).next().unwrap_or_default().to_owned(),
        };
        self.lock(|notes| *notes.counts.entry(what.trim_end().to_owned()).or_default() += 1);
    }
}
