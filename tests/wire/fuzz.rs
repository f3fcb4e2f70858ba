//! Fuzzes envelope parsing with mutations of the bodies in `corpus/`. Add regression inputs there.

use std::{fs, path::Path, sync::LazyLock};

use proptest::prelude::*;
use queuey::Envelope;

static CORPUS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("wire/corpus");
    let files = fs::read_dir(folder).unwrap().map(|entry| fs::read(entry.unwrap().path()).unwrap());
    files.collect()
});

/// Mutation of a byte range.
#[derive(Debug, Clone, Copy)]
enum Change {
    Cut,
    Double,
    Turn,
    Set(u8),
}

/// Generates `(offset, length, mutation)`. Offset and length are fractions of the body's length.
fn change() -> impl Strategy<Value = (f64, f64, Change)> {
    let what = prop_oneof![
        Just(Change::Cut),
        Just(Change::Double),
        Just(Change::Turn),
        prop::sample::select(b"\"\\{}[],:0-e.\0\xff".to_vec()).prop_map(Change::Set),
    ];
    (0.0..1.0, 0.0..0.2, what)
}

fn changed(mut body: Vec<u8>, changes: &[(f64, f64, Change)]) -> Vec<u8> {
    for (from, length, change) in changes {
        let from = (from * body.len() as f64) as usize;
        let to = (from + 1 + (length * body.len() as f64) as usize).min(body.len());
        match change {
            _ if from >= to => {}
            Change::Cut => drop(body.drain(from..to)),
            Change::Double => {
                let part = body[from..to].to_vec();
                body.splice(to..to, part);
            }
            Change::Turn => body[from..to].reverse(),
            Change::Set(byte) => body[from] = *byte,
        }
    }
    body
}

/// Asserts that the envelope and its successors round-trip, if `body` parses.
fn check(body: &[u8]) {
    let Ok(envelope) = Envelope::from_bytes(body) else { return };
    let successors = [envelope.next_attempt(), envelope.deferred(u8::MAX), envelope.redelivered()];
    for envelope in successors.iter().chain([&envelope]) {
        let again = Envelope::from_bytes(&envelope.to_bytes()).expect("it was written by us");
        assert_eq!(again.to_bytes(), envelope.to_bytes());
        assert_eq!(again.payload.get(), envelope.payload.get());
        drop((envelope.check(), envelope.age(), format!("{envelope:?}")));
    }
}

#[test]
fn corpus_bodies_round_trip_or_are_rejected() {
    assert!(CORPUS.len() >= 10, "the corpus is gone");
    CORPUS.iter().for_each(|body| check(body));
    let read = CORPUS.iter().filter(|body| Envelope::from_bytes(body).is_ok()).count();
    assert!(read >= 4 && read < CORPUS.len(), "{read} of {} are envelopes", CORPUS.len());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_000))]

    #[test]
    fn a_damaged_body_is_read_or_refused(which in any::<prop::sample::Index>(), changes in prop::collection::vec(change(), 0..6)) {
        check(&changed(which.get(&CORPUS).clone(), &changes));
    }
}
