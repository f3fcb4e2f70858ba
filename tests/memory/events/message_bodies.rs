//! Bodies as other clients send them.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};
use queuey::events::MAX_BODY_BYTES;

use super::*;

const BODY: &str = r#"{"user": 9007199254740993, "name": "Zoë", "unknown": [1e400]}"#;

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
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
        encoded("UTF-8", BODY),
        encoded("gzip", gzip(BODY.as_bytes())),
        encoded("gzip:UTF-8", gzip(BODY.as_bytes())),
    ];
    let scene = Scene::default();
    scene.run(scene.builder(), &messages).await;
    scene.assert_dead(&[]);
    assert_eq!(scene.jobs(), [r#"Welcome { user: 9007199254740993, name: "Zoë" }"#; 9]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_names_the_cause() {
    let (messages, causes): (Vec<_>, Vec<_>) = [
        (typed("text/xml", "<user/>"), r#"content type is "text/xml""#),
        (created(r#"{"name":"Ada"}"#), "missing field `user`"),
        (created(*b"\xe9"), "not UTF-8"),
        (created(gzip(b"{}")), "looks like gzip"),
        (encoded("gzip", BODY), "neither gzip nor zlib"),
        (encoded("br", BODY), r#"encoding "br" is unknown"#),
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
async fn a_body_above_the_limit_is_kept_unparsed() {
    let (scene, large) = (Scene::default(), BODY.to_owned() + &" ".repeat(MAX_BODY_BYTES));
    scene.run(scene.builder(), &[created(large.clone()), created(BODY)]).await;
    let [(body, reason)] = &scene.backend.malformed(Shop::Mails)[..] else { panic!("not one dead letter") };
    assert!(*body == large.as_bytes() && reason.contains("8388608 is the maximum"), "{reason}");
    assert_eq!(scene.jobs().len(), 1);
}
