//! The `--spec` file, which lists an application's queues as JSON.

use std::{io, path::Path};

use queuey_core::QueueConfig;
use queuey_ops::as_utf8;
use serde::{Deserialize, Serialize};

use crate::{Failure, Result};

const VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
struct Spec {
    v: u32,
    queues: Vec<QueueConfig>,
}

/// Appends the queues from the spec file, if there is one, to `known`.
pub(crate) fn extend_from_file(mut known: Vec<QueueConfig>, file: Option<&Path>) -> Result<Vec<QueueConfig>> {
    let Some(file) = file else { return Ok(known) };
    let bytes = std::fs::read(file).map_err(|error| Failure::of_file(file, error))?;
    let Spec { v, queues } = parse(&bytes).map_err(|why| Failure::of_file(file, why))?;
    if v != VERSION {
        let why = format!("it has format version {v}, but this program supports only version {VERSION}");
        return Err(Failure::of_file(file, why));
    }
    known.extend(queues);
    Ok(known)
}

fn parse(bytes: &[u8]) -> Result<Spec, String> {
    let text = io::read_to_string(as_utf8(bytes)).map_err(|error| error.to_string())?;
    serde_json::from_str(&text).map_err(|error| format!("it is not what `topology print` writes: {error}"))
}

/// Serializes queues as a spec file.
pub(crate) fn to_json(queues: &[QueueConfig]) -> String {
    let spec = Spec { v: VERSION, queues: queues.to_vec() };
    let text = serde_json::to_string_pretty(&spec);
    text.unwrap_or_else(|error| unreachable!("a configuration is always JSON: {error}")) + "\n"
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use queuey_core::QueueKind;

    use super::*;

    #[test]
    fn white_space_around_the_name_of_a_file_is_shown() {
        let Failure { why, .. } =
            extend_from_file(Vec::new(), Some(Path::new("/missing.json\n"))).unwrap_err();
        assert!(why.starts_with(r#""/missing.json\n": "#), "{why}");
    }

    #[test]
    fn queues_round_trip_through_a_spec_file() {
        let queues = [
            QueueConfig::new("a"),
            QueueConfig::new("b").ack_timeout(Duration::from_secs(60)),
            QueueConfig::new("c")
                .kind(QueueKind::Classic)
                .max_priority(0)
                .durable(false)
                .message_ttl(Duration::from_secs(5)),
        ];
        let text = to_json(&queues);
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf_16 = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
        for saved in [text.as_bytes(), windows.as_bytes(), &utf_16] {
            let spec = parse(saved).unwrap();
            assert_eq!((spec.v, &spec.queues[..]), (1, &queues[..]));
        }
    }
}
