//! Bodies as other clients send them.

use std::io::Write;

use flate2::{
    Compression,
    write::{DeflateEncoder, GzEncoder},
};
use queuey_core::events::MAX_BODY_BYTES;

use super::*;

const BODY: &str = r#"{"user": 9007199254740993, "name": "Zoë", "unknown": [1e400]}"#;

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn raw_deflate(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn typed(kind: &str, body: impl Into<Vec<u8>>) -> Message {
    with(created(body), |message| message.content_type = Some(kind.to_owned()))
}

fn encoded(encoding: &str, body: impl Into<Vec<u8>>) -> Message {
    with(created(body), |message| message.content_encoding = Some(encoding.to_owned()))
}

#[tokio::test(start_paused = true)]
async fn each_usual_encoding_gives_the_same_job() {
    let messages = [
        created(BODY),
        created(format!("\u{feff}{BODY}\r\n")),
        created(Vec::from_iter(format!("\u{feff}{BODY}").encode_utf16().flat_map(u16::to_le_bytes))),
        typed("text/plain", BODY),
        typed("application/json; Charset=\"UTF-8\"", BODY),
        typed("application/json;charset=ISO-8859-1", Vec::from_iter(BODY.chars().map(|c| c as u8))),
        typed("application/json; charset=windows-1252", Vec::from_iter(BODY.chars().map(|c| c as u8))),
        typed("application/json; charset=us-ascii", BODY),
        encoded("latin-1", Vec::from_iter(BODY.chars().map(|c| c as u8))),
        encoded("UTF-8", BODY),
        encoded("windows-1252", BODY),
        encoded("ANSI_X3.4-1968", BODY),
        encoded("windows-1252", Vec::from_iter(BODY.chars().map(|c| c as u8))),
        encoded("gzip", gzip(BODY.as_bytes())),
        encoded("gzip:UTF-8", gzip(BODY.as_bytes())),
        encoded("deflate", raw_deflate(BODY.as_bytes())),
        encoded("application/json", BODY),
        with(created(BODY), |message| _ = message.headers.insert("compression".into(), "lossless".into())),
        typed(
            "application/json; charset=utf-16",
            Vec::from_iter(BODY.encode_utf16().flat_map(u16::to_le_bytes)),
        ),
        typed(
            "application/json; charset=utf-16",
            Vec::from_iter(BODY.encode_utf16().flat_map(u16::to_be_bytes)),
        ),
    ];
    let scene = Scene::default();
    scene.run(scene.builder(), &messages).await;
    scene.assert_dead(&[]);
    assert_eq!(scene.jobs(), [r#"Welcome { user: 9007199254740993, name: "Zoë" }"#; 20]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_names_the_cause() {
    let (messages, causes): (Vec<_>, Vec<_>) = [
        (typed("text/xml", "<user/>"), r#"content type is "text/xml""#),
        (created(r#"{"name":"Ada"}"#), "missing field `user`"),
        (created(*b"\xe9"), "not UTF-8"),
        (typed("application/json; charset=shift_jis", *b"\x81"), "not Shift_JIS"),
        (typed("application/json; charset=ebcdic", BODY), r#"encoding "ebcdic" is unknown"#),
        (created(gzip(b"{}")), "looks like gzip"),
        (encoded("gzip", BODY), "neither gzip nor zlib"),
        (encoded("br", *b"\x8b\x03"), r#"encoding "br" is unknown"#),
        (
            with(encoded("utf-8", *b"BZh9\x8b"), |it| {
                _ = it.headers.insert("compression".into(), "application/x-bz2".into());
            }),
            r#"encoding "application/x-bz2" is unknown"#,
        ),
        (encoded("gzip", gzip(&vec![b' '; MAX_BODY_BYTES + 1])), "unpacks to more than 8388608 bytes"),
    ]
    .into_iter()
    .unzip();
    let scene = Scene::default();
    scene.run(scene.builder(), &messages).await;
    scene.assert_dead(&causes);
    assert!(scene.jobs().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_large_body_runs_unless_it_is_compressed_or_no_job_can_hold_it() {
    let (log, _guard) = queuey_tests::captured();
    let of_size = |size: usize| {
        let empty = r#"{"user":1,"name":""}"#;
        format!(r#"{{"user":1,"name":"{}"}}"#, "x".repeat(size - empty.len()))
    };
    let compressed =
        with(created(vec![0; MAX_BODY_BYTES + 1]), |it| it.content_encoding = Some("gzip".into()));
    let largest = 16 << 20;
    let scene = Scene::default();
    scene.run(scene.builder(), &[created(of_size(9_500_026)), compressed, created(of_size(largest))]).await;

    assert_eq!(scene.jobs().len(), 1);
    let dead = scene.backend.malformed(Shop::Mails);
    assert_eq!(Vec::from_iter(dead.iter().map(|(body, _)| body.len())), [MAX_BODY_BYTES + 1, largest]);
    for ((body, reason), limit) in dead.iter().zip([MAX_BODY_BYTES, largest]) {
        assert!(reason.contains(&limit.to_string()), "{reason}");
        assert_eq!(log.lines_with(&["ERROR", &format!("bytes={}", body.len()), reason]), 1, "{}", log.text());
    }
}

#[tokio::test(start_paused = true)]
async fn any_damaged_event_or_task_ends_as_a_job_or_a_dead_letter() {
    let task = r#"[[7], {"name": {"__type__": "bytes", "__value__": "x"}}, {"chain": null}]"#;
    let words = ["gzip", "deflate", "utf-16", "utf-16be", "latin1", "br", "json; charset=utf-16", "json", ""];
    let random = &mut fastrand::Rng::with_seed(1);
    let messages = Vec::from_iter((0..1_500).map(|_| {
        let is_task = random.bool();
        let text = match random.u8(..8) {
            0 => r#"[[{"__type__": "uuid", "__value__": "#.repeat(random.usize(..300)),
            _ => if is_task { task } else { BODY }.to_owned(),
        };
        let mut body =
            random.choice([gzip, raw_deflate, <[u8]>::to_vec, <[u8]>::to_vec]).unwrap()(text.as_bytes());
        for _ in 0..random.usize(..3).min(body.len()) {
            let at = random.usize(..body.len());
            if random.bool() { body[at] = random.u8(..) } else { body.truncate(at + 1) }
        }
        let mut message = if is_task { Message::new("", "rust", body) } else { created(body) };
        let mut word = || random.bool().then(|| random.choice(words).unwrap().to_owned());
        (message.content_encoding, message.content_type, message.expiration) = (word(), word(), word());
        message.headers.extend(
            ["compression", "id", "eta"].into_iter().filter_map(|name| Some((name.into(), word()?.into()))),
        );
        message.headers.insert("task".into(), "welcome".into());
        message.timestamp = Some(random.u64(..) >> random.u8(..64));
        message
    }));
    let scene = Scene::default();
    scene.run(scene.builder().source(Source::celery("rust").declare()), &messages).await;
    let (jobs, dead) = (scene.jobs().len(), scene.backend.dead_letters(Shop::Mails));
    assert!(jobs > 50 && jobs + dead.len() == messages.len(), "{jobs} jobs, {} dead letters", dead.len());
    assert!(dead.iter().all(|(_, reason)| !reason.contains("panics")));
}
