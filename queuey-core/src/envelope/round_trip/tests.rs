use std::{
    cell::Cell,
    collections::{BTreeMap, HashMap, HashSet},
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use serde::{Deserialize, Deserializer, Serialize, Serializer, ser::SerializeSeq};

use super::*;
use crate::{
    envelope::Envelope,
    error::format_error_chain,
    queue::{QueueConfig, QueueSet},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Queue;

impl QueueSet for Queue {
    fn all() -> &'static [Self] {
        &[Queue]
    }

    fn name(&self) -> &'static str {
        "q"
    }

    fn config(&self) -> QueueConfig {
        QueueConfig::new("q")
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == "q").then_some(Queue)
    }
}

/// Declares job types that derive `Serialize` and `Deserialize`.
macro_rules! jobs {
    ($($(#[$attribute:meta])* $kind:ident $name:ident $body:tt)+) => {
        $(
            #[derive(Serialize, Deserialize)]
            $(#[$attribute])*
            $kind $name $body
            job!($name);
        )+
    };
}

macro_rules! job {
    ($name:ident) => {
        impl Job for $name {
            type Queue = Queue;
            const NAME: &'static str = stringify!($name);
            const QUEUE: Queue = Queue;
        }
    };
}

#[track_caller]
fn accepted<J: Job>(job: &J) {
    if let Err(error) = Envelope::new(job) {
        panic!("{}", format_error_chain(&error));
    }
}

#[track_caller]
fn refused<J: Job>(job: &J, parts: &[&str]) {
    let error = Envelope::new(job).map(|envelope| envelope.payload).expect_err("accepted");
    let text = format_error_chain(&error);
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

#[test]
fn a_skipped_field_is_detected_after_complete_jobs_passed() {
    jobs! {
        struct Parcel { #[serde(skip_serializing_if = "Vec::is_empty")] notes: Vec<u8> }
        struct Order { id: u32, parcels: Vec<Parcel> }
    }
    let order = |notes: &[&[u8]]| Order {
        id: 1,
        parcels: notes.iter().map(|notes| Parcel { notes: notes.to_vec() }).collect(),
    };
    accepted(&order(&[&[1]]));
    accepted(&order(&[&[1], &[2, 3]]));
    let parts = ["job `Order`", "`parcels[1]`", "missing field `notes`", "`#[serde(default)]`"];
    refused(&order(&[&[1], &[]]), &parts);
    // A rejected shape must not be recorded as verified.
    refused(&order(&[&[1], &[]]), &parts);
    accepted(&order(&[]));
}

#[test]
fn asymmetric_serde_attributes_are_rejected() {
    jobs! {
        struct Skipped { #[serde(skip_serializing)] _a: u8 }
        #[serde(rename_all(serialize = "camelCase"))]
        struct Renamed { a_b: u8 }
        #[serde(rename_all(serialize = "camelCase"), default)]
        #[derive(Default)]
        struct RenamedWithDefault { a_b: u8 }
        #[serde(tag = "kind")]
        enum Kind { A { a: u8 }, Counts { by_id: HashMap<u32, u8> }, Big { a: u128 } }
        #[serde(deny_unknown_fields)]
        struct Strict { n: u8, #[serde(flatten)] kind: Kind }
        enum Named { A, #[serde(rename(serialize = "bee"))] B }
        struct Holds { raw: Box<RawValue>, list: Vec<Named> }
        struct Deep { inner: Option<Box<Deep>> }
    }
    refused(&Skipped { _a: 1 }, &["missing field"]);
    refused(&Renamed { a_b: 1 }, &["missing field `a_b`", "same name"]);
    refused(&RenamedWithDefault { a_b: 1 }, &["`aB` comes back as something else"]);
    refused(&Strict { n: 1, kind: Kind::A { a: 1 } }, &["unknown field", "`flatten`"]);
    refused(&Kind::Big { a: 1 }, &["128-bit numbers"]);
    accepted(&Kind::Counts { by_id: HashMap::new() });
    refused(&Kind::Counts { by_id: [(7, 1)].into() }, &["string keys"]);
    let raw = RawValue::from_string("[\n1,\n2]".to_owned()).unwrap();
    accepted(&Holds { raw: raw.clone(), list: vec![Named::A] });
    refused(&Holds { raw, list: vec![Named::A, Named::B] }, &["`list[1]`", "unknown variant `bee`"]);
    let deep = |levels| (1..levels).fold(Deep { inner: None }, |inner, _| Deep { inner: Some(inner.into()) });
    accepted(&deep(127));
    refused(&deep(128), &["`inner.inner.", "…` back", "127 levels"]);
}

#[test]
fn a_changed_value_is_rejected_with_its_path() {
    jobs! {
        struct Price { list: Vec<Option<f64>>, plain: f64 }
        #[serde(untagged)]
        enum Size { Square { side: u8 }, Box { side: u8, height: u8 } }
        enum Shape { Circle { radius: Option<f32> }, Line(u8, Option<f64>), Point(Option<f64>) }
        struct Patch { #[serde(skip_serializing_if = "Option::is_none", default)] name: Option<Option<u8>> }
        struct ZeroIsTen { #[serde(skip_serializing_if = "is_zero", default = "ten")] n: u8 }
    }
    fn is_zero(n: &u8) -> bool {
        *n == 0
    }
    fn ten() -> u8 {
        10
    }
    accepted(&Price { list: vec![Some(1.0), None], plain: 0.1 });
    refused(&Price { list: vec![None, Some(f64::NAN)], plain: 0.1 }, &["`list[1]`", "NaN"]);
    refused(&Price { list: vec![], plain: f64::INFINITY }, &["`plain`", "NaN"]);
    refused(&Shape::Circle { radius: Some(f32::NAN) }, &["`Circle.radius`"]);
    refused(&Shape::Line(1, Some(f64::NAN)), &["`Line[1]`"]);
    refused(&Shape::Point(Some(f64::NAN)), &["`Point`"]);
    accepted(&Size::Square { side: 1 });
    refused(&Size::Box { side: 1, height: 2 }, &["`height` comes back", "untagged"]);
    accepted(&Patch { name: None });
    refused(&Patch { name: Some(None) }, &["`name` comes back"]);
    accepted(&ZeroIsTen { n: 1 });
    refused(&ZeroIsTen { n: 0 }, &["`n` comes back"]);
}

#[test]
fn a_good_job_is_never_refused() {
    fn null_is_nan<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
        Ok(Option::deserialize(deserializer)?.unwrap_or(f64::NAN))
    }
    fn tidy<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        Ok(String::deserialize(deserializer)?.trim().to_lowercase())
    }
    fn as_seconds<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(duration.as_secs_f64())
    }
    fn from_seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        Ok(Duration::from_secs_f64(f64::deserialize(deserializer)?))
    }
    fn a_new_number<S: Serializer>(_: &u32, serializer: S) -> Result<S::Ok, S::Error> {
        thread_local!(static NEXT: Cell<u32> = const { Cell::new(0) });
        serializer.serialize_u32(NEXT.replace(NEXT.get() + 1))
    }
    jobs! {
        struct Hashed { map: HashMap<String, HashSet<u32>>, set: HashSet<BTreeMap<u8, Vec<u8>>> }
        struct Floats { small: f32, large: f64, #[serde(deserialize_with = "null_is_nan")] nan: f64 }
        struct Waits { #[serde(serialize_with = "as_seconds", deserialize_with = "from_seconds")] wait: Duration }
        struct Tidied { #[serde(deserialize_with = "tidy")] mail: String }
        struct Stamped { #[serde(serialize_with = "a_new_number")] written: u32 }
        struct Dropped { #[serde(skip)] _cache: u8, #[serde(skip_serializing_if = "Option::is_none")] a: Option<u8> }
        struct Raw { raw: Box<RawValue>, #[serde(flatten)] more: HashMap<String, serde_json::Value> }
    }
    for size in 0..40_u32 {
        let map = (0..size).map(|n| (n.to_string(), (0..n).collect())).collect();
        let set = (0..size as u8).map(|n| [(n, vec![n]), (n + 1, vec![])].into()).collect();
        accepted(&Hashed { map, set });
        accepted(&Waits { wait: Duration::from_nanos(1_234_567_891 * u64::from(size)) });
    }
    accepted(&Floats { small: 0.1, large: 1e300, nan: f64::NAN });
    accepted(&Tidied { mail: " Ada@Example.org".to_owned() });
    accepted(&Stamped { written: 0 });
    accepted(&Dropped { _cache: 7, a: None });
    let raw = format!("{{ \"n\" : {}1.10{} }}", "[".repeat(1_000), "]".repeat(1_000));
    let more = [("list".to_owned(), serde_json::json!([null, 1, "a", {}]))].into();
    accepted(&Raw { raw: RawValue::from_string(raw).unwrap(), more });
}

#[test]
fn normalized_values_in_a_set_are_accepted() {
    // The order of a set changes on each round trip, and its elements may change slightly too.
    fn as_seconds<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(duration.as_secs_f64())
    }
    fn from_seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        Ok(Duration::from_secs_f64(f64::deserialize(deserializer)?))
    }
    fn digits<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        Ok(String::deserialize(deserializer)?.chars().filter(char::is_ascii_digit).collect())
    }
    #[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
    struct Call {
        #[serde(serialize_with = "as_seconds", deserialize_with = "from_seconds")]
        took: Duration,
        #[serde(deserialize_with = "digits")]
        number: String,
    }
    jobs! { struct Calls { calls: HashSet<Call> } }
    for seed in 0..50_u64 {
        let call = |n: u64| Call {
            took: Duration::from_nanos((seed * 40 + n).wrapping_mul(987_654_321_987)),
            number: format!("+49 ({n}) 30-{seed}"),
        };
        let job = Calls { calls: (0..20).map(call).collect() };
        // Call `verify` directly, because `check` skips known shapes.
        let found = verify(
            &to_raw_value(&job).unwrap(),
            &Ok(Scanned::default()),
            &|| to_raw_value(&job),
            decode::<Calls>,
        );
        assert!(found.is_ok(), "{found:?}");
    }
}

#[test]
fn a_new_variant_as_a_map_key_triggers_a_check() {
    // The map key is a variant with different names for serializing and deserializing.
    #[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
    enum Colour {
        Red,
        #[serde(rename(serialize = "navy"))]
        Blue,
    }
    jobs! { struct Paints { litres: HashMap<Colour, u8> } }
    accepted(&Paints { litres: [(Colour::Red, 1)].into() });
    refused(&Paints { litres: [(Colour::Red, 1), (Colour::Blue, 1)].into() }, &["unknown variant `navy`"]);
}

#[test]
fn extreme_numbers_and_all_enum_representations_are_accepted() {
    jobs! {
        struct Numbers { i: Vec<i64>, u: u64, wide: (i128, u128), f: Vec<f64>, small: Vec<f32>, c: char }
        #[serde(tag = "t", content = "c")]
        enum Beside { Unit, One(Option<u64>), Two(i64, f64), Named { by_id: HashMap<i64, bool> } }
        #[serde(tag = "t")]
        enum Within { Unit, Named { u: u64, i: i64, list: Vec<Option<i64>> }, One(Inner) }
        struct Inner { #[serde(default, skip_serializing_if = "Vec::is_empty")] list: Vec<char> }
        #[serde(untagged)]
        enum Bare { No(()), Number(i64), Text(String), Pair(u8, String), Named { kind: Option<String> } }
        struct Flat { id: u64, #[serde(flatten)] within: Option<Within> }
        enum Newest { Known(u8), #[serde(other)] Unknown }
        struct Empty {}
        struct Wrapped { inner: Option<Option<u8>> }
        struct Cleared {
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
            phone: Option<Option<u8>>,
            fax: Option<Option<u8>>,
        }
        enum Peano { Zero, After(Box<Peano>) }
    }
    accepted(&Numbers {
        i: vec![i64::MIN, i64::MAX, 0],
        u: u64::MAX,
        wide: (i128::MIN, u128::MAX),
        f: vec![
            f64::MAX,
            f64::MIN,
            f64::MIN_POSITIVE,
            5e-324,
            -0.0,
            0.1 + 0.2,
            1e21,
            123_456_789_012_345_680.0,
        ],
        small: vec![f32::MAX, f32::MIN_POSITIVE, 1e-45, 0.1],
        c: '\u{1F600}',
    });
    accepted(&Beside::Unit);
    accepted(&Beside::One(Some(u64::MAX)));
    accepted(&Beside::One(None));
    accepted(&Beside::Two(i64::MIN, 1.0));
    accepted(&Beside::Named { by_id: [(i64::MIN, true)].into() });
    accepted(&Within::Unit);
    accepted(&Within::Named { u: u64::MAX, i: i64::MIN, list: vec![None, Some(1)] });
    accepted(&Within::One(Inner { list: vec![] }));
    accepted(&Within::One(Inner { list: vec!['"'] }));
    for bare in [
        Bare::No(()),
        Bare::Number(i64::MIN),
        Bare::Text("5".to_owned()),
        Bare::Pair(1, "a".to_owned()),
        Bare::Named { kind: Some("1e5".to_owned()) },
    ] {
        accepted(&bare);
    }
    accepted(&Flat { id: u64::MAX, within: None });
    accepted(&Flat { id: u64::MAX, within: Some(Within::Unit) });
    accepted(&Newest::Known(1));
    accepted(&Newest::Unknown);
    accepted(&Empty {});
    accepted(&Wrapped { inner: None });
    refused(&Wrapped { inner: Some(None) }, &["`inner` comes back", "`Some(None)`"]);
    accepted(&Cleared { phone: Some(None), fax: None });
    refused(&Cleared { phone: Some(None), fax: Some(None) }, &["`fax` comes back"]);
    let peano = |levels| (0..levels).fold(Peano::Zero, |inner, _| Peano::After(inner.into()));
    accepted(&peano(100));
    // Computing the shape must not overflow the stack for a job that serde_json can serialize.
    refused(&peano(4_000), &["127 levels"]);
}

/// Counts its deserializations in `READS[TYPE]`.
struct Counted<const TYPE: usize>;

static READS: [AtomicUsize; 3] = [const { AtomicUsize::new(0) }; 3];

impl<const TYPE: usize> Serialize for Counted<TYPE> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_unit()
    }
}

impl<'de, const TYPE: usize> Deserialize<'de> for Counted<TYPE> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        READS[TYPE].fetch_add(1, SeqCst);
        <()>::deserialize(deserializer).map(|()| Counted)
    }
}

#[test]
fn only_jobs_with_a_new_fingerprint_are_deserialized() {
    jobs! {
        struct Seen { counted: Counted<0>, a: Option<u8>, list: Vec<Option<u8>>, by_name: HashMap<String, u8> }
    }
    let job = |a, list: &[Option<u8>], names: &[&str]| Seen {
        counted: Counted,
        a,
        list: list.to_vec(),
        by_name: names.iter().map(|name| ((*name).to_owned(), 1)).collect(),
    };
    for (job, reads) in [
        (job(None, &[], &[]), 1),
        (job(None, &[], &[]), 1),
        (job(Some(1), &[], &[]), 2),
        (job(Some(2), &[Some(1)], &["a"]), 3),
        (job(Some(2), &[Some(1), None], &[]), 4),
        // Neither a new combination of known fingerprints nor a new map key triggers a check.
        (job(None, &[None, Some(1), None], &["b", "c"]), 4),
    ] {
        accepted(&job);
        assert_eq!(READS[0].load(SeqCst), reads);
    }
}

#[test]
fn checks_stop_at_the_fingerprint_and_byte_limits() {
    jobs! {
        struct Open { counted: Counted<1>, #[serde(flatten)] fields: HashMap<String, u8> }
    }
    for name in 0..3 * MAX_FINGERPRINTS {
        accepted(&Open { counted: Counted, fields: [(name.to_string(), 1)].into() });
    }
    assert!(READS[1].load(SeqCst) <= MAX_FINGERPRINTS);
    assert_eq!(VerifiedShapes::of(TypeId::of::<Open>()).fingerprints.len(), MAX_FINGERPRINTS);
    // The byte limit also stops the checks. A NaN is still detected.
    jobs! {
        struct Large { counted: Counted<2>, float: Option<f64> }
    }
    accepted(&Large { counted: Counted, float: None });
    VerifiedShapes::record(TypeId::of::<Large>(), &[], MAX_VERIFIED_BYTES);
    accepted(&Large { counted: Counted, float: Some(1.0) });
    assert_eq!(READS[2].load(SeqCst), 1);
    refused(&Large { counted: Counted, float: Some(f64::NAN) }, &["`float`"]);
}

#[test]
fn a_panic_in_deserialize_fails_only_that_job() {
    struct Panics;
    impl Serialize for Panics {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.serialize_unit()
        }
    }
    impl<'de> Deserialize<'de> for Panics {
        fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
            panic!("not in a producer")
        }
    }
    job!(Panics);
    /// Panics if serializing a float fails, which never happens with serde_json.
    struct Careless(f64);
    impl Serialize for Careless {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let mut list = serializer.serialize_seq(Some(1))?;
            list.serialize_element(&self.0).unwrap_or_else(|_| panic!("a float can be written"));
            list.end()
        }
    }
    impl<'de> Deserialize<'de> for Careless {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let [float] = <[Option<f64>; 1]>::deserialize(deserializer)?;
            Ok(Careless(float.unwrap_or(f64::NAN)))
        }
    }
    job!(Careless);
    accepted(&Careless(f64::NAN));
    jobs! { struct Fine { a: u8 } }
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| refused(&Panics, &["job `Panics`", "panics"]));
            scope.spawn(|| accepted(&Fine { a: 1 }));
        }
    });
}

fn present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Option<u8>>, D::Error> {
    serde::Deserialize::deserialize(field).map(Some)
}
