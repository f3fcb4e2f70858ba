use super::*;

const SECOND: Duration = Duration::from_secs(1);

struct Bench {
    circuits: Circuits,
    now: Instant,
    jobs: u128,
}

impl Bench {
    fn new() -> Self {
        Bench { circuits: Circuits::new(Breaker::new().failures(3), 8), now: Instant::now(), jobs: 0 }
    }

    fn at_once() -> Self {
        Bench { circuits: Circuits::new(Breaker::new().failures(3).at_once(true), 8), ..Bench::new() }
    }

    fn job<'a>(&mut self, attempt: Attempt, key: Option<&'a str>) -> Candidate<'a> {
        self.jobs += 1;
        Candidate { job_id: Uuid::from_u128(self.jobs), attempt, key, since_ms: 0 }
    }

    fn begin<'a>(&mut self, key: Option<&'a str>) -> Result<(Candidate<'a>, Run), Refusal> {
        let job = self.job(Attempt::First, key);
        Ok((job, self.circuits.begin(job, self.now, false)?))
    }

    fn end(&mut self, (job, run): (Candidate<'_>, Run), evidence: Evidence<'_>) -> Option<Change> {
        self.circuits.end(job, run, evidence, self.now)
    }

    /// Plays one character for each job, and returns those of the jobs that have run, with `-` for the others.
    ///
    /// First attempts succeed (`s`), fail (`f`), fail after five seconds (`h`) or tell nothing (`u`). Retries succeed (`S`)
    /// or fail (`F`), and an only attempt fails (`o`). A dot is five seconds.
    fn play(&mut self, events: &str, key: Option<&str>) -> String {
        let play_one = |event: char| {
            let (attempt, evidence) = match event {
                's' => (Attempt::First, Evidence::Works),
                'f' | 'h' => (Attempt::First, Evidence::Fails("down")),
                'u' => (Attempt::First, Evidence::Unknown),
                'S' => (Attempt::Retry, Evidence::Works),
                'F' => (Attempt::Retry, Evidence::Fails("down")),
                'o' => (Attempt::Only, Evidence::Fails("down")),
                _ => {
                    self.now += 5 * SECOND;
                    return event;
                }
            };
            let job = self.job(attempt, key);
            let Ok(run) = self.circuits.begin(job, self.now, false) else { return '-' };
            if event == 'h' {
                self.now += 5 * SECOND;
            }
            self.end((job, run), evidence);
            event
        };
        events.chars().map(play_one).collect()
    }
}

#[test]
fn first_attempts_in_a_row_open_the_circuit_and_one_success_closes_it() {
    for (events, ran) in [
        ("ffsffsffSff", "ffsffsffSff"),
        ("FFFFFFs", "FFFFFFs"),
        ("fufufsS", "fufuf--"),
        ("fff.ss", "fff.ss"),
        ("fff.fs.s.ss", "fff.f-.-.ss"),
        ("fff.uuf", "fff.uuf"),
        // A broken job keeps no new job from trying.
        ("fff.FFsS", "fff.F-sS"),
        ("fff.F.S.SS", "fff.F.-.SS"),
        ("fff.Ff.s.s", "fff.Ff.-.s"),
        ("fff.f..f....f........f.........s.s", "fff.f..f....f........f.........-.s"),
    ] {
        assert_eq!(Bench::at_once().play(events, None), ran, "{events}");
        assert_eq!(Bench::new().play(events, Some("key")), ran, "{events}");
    }
}

#[test]
fn a_whole_type_spares_only_retries_and_last_attempts_for_thirty_seconds() {
    for (events, ran) in [
        ("ffffFoffsFo", "ffff--ffsFo"),
        ("fff.FFo.o", "fff.F-o.-"),
        ("fff.....ff.fs.s", "fff.....ff.f-.s"),
        ("fff......Fs", "fff......Fs"),
        ("fff.F..F...fs.s", "fff.F..F...f-.s"),
        // An earlier failure takes no time from a later burst.
        ("f..........ffffs", "f..........ffffs"),
    ] {
        assert_eq!(Bench::new().play(events, None), ran, "{events}");
    }
}

#[test]
fn jobs_that_hang_beside_successes_open_nothing() {
    let mut bench = Bench::at_once();
    let runs = [(); 9].map(|()| bench.begin(None).unwrap());
    bench.play("sf", None);
    for run in runs {
        assert_eq!(bench.end(run, Evidence::Fails("timeout")), None);
    }
    assert_eq!(bench.play("fs", None), "fs");
    assert!(bench.circuits.by_key.is_empty());
}

#[test]
fn one_job_tries_at_a_time_and_the_success_of_an_earlier_run_closes_the_circuit() {
    let mut bench = Bench::at_once();
    let [failing, working] = [(); 2].map(|()| bench.begin(None).unwrap());
    bench.play("fff.", None);
    let trial = bench.begin(None).unwrap();
    assert_eq!(bench.end(failing, Evidence::Fails("late")), None);
    assert_eq!(bench.play("..sS", None), "..--");
    assert_eq!(bench.end(working, Evidence::Works), Some(Change::Closed));
    assert_eq!(bench.end(trial, Evidence::Fails("busy")), None);
    assert!(bench.circuits.by_key.is_empty());
}

#[test]
fn keys_that_hang_share_a_quarter_of_the_slots() {
    let mut bench = Bench::new();
    for (events, key) in
        [("hh", "a"), ("hh", "b"), ("hh", "c"), ("h", "once"), ("hf", "quick"), ("hhs", "well")]
    {
        bench.play(events, Some(key));
    }
    let [first, _] = ["a", "b"].map(|key| bench.begin(Some(key)).unwrap());
    let refusal = bench.begin(Some("c")).err().unwrap();
    assert_eq!((refusal.cause, refusal.delay), (Cause::HangingKeys, 32 * SECOND));
    let listed = Vec::from_iter(bench.circuits.listed(bench.now).map(|(_, failures)| failures.key.clone()));
    assert_eq!(listed, [Some("c".to_owned())]);
    assert!(["once", "quick", "well"].iter().all(|key| bench.begin(Some(key)).is_ok()));
    bench.end(first, Evidence::Unknown);
    assert!(bench.begin(Some("c")).is_ok());
}

#[test]
fn a_refusal_stops_the_type_only_if_no_other_job_could_start() {
    for (events, has_keys, stops_type) in [
        ("fff", false, false),
        ("fff......f", false, true),
        ("fff......F", false, false),
        ("fff......f", true, false),
    ] {
        let mut bench = Bench::new();
        bench.play(if has_keys { "s" } else { "" }, Some("key"));
        bench.play(events, None);
        let retry = bench.job(Attempt::Retry, None);
        assert_eq!(
            bench.circuits.refuse(retry, bench.now, false).unwrap().stops_type,
            stops_type,
            "{events}"
        );
    }
}

#[test]
fn the_delays_grow_with_the_backlog_of_their_own_key() {
    let mut bench = Bench::new();
    let [large, small] = ["large", "small"].map(|key| {
        bench.play("fff", Some(key));
        bench.job(Attempt::First, Some(key))
    });
    let mut delay = |job, coin| bench.circuits.refuse(job, bench.now, coin).unwrap().delay.as_secs();
    let delays = Vec::from_iter((0..60_000).map(|index| delay(large, index % 2 == 1)));
    assert_eq!([0, 1, 2_000, 59_998, 59_999].map(|index| delays[index]), [4, 2, 16, 512, 256]);
    assert_eq!([(); 100].map(|()| delay(small, false)), [4; 100]);
}

#[test]
fn many_keys_share_one_pace_and_two_jobs_of_each_return_early() {
    let mut bench = Bench::new();
    let keys = Vec::from_iter((0..1_000).map(|key| key.to_string()));
    for key in &keys {
        bench.play("fff", Some(key));
    }
    let mut delays_of_last = Vec::new();
    for _ in 0..7 {
        let mut delay = Duration::ZERO;
        for key in &keys {
            delay = bench.begin(Some(key)).err().unwrap().delay;
        }
        delays_of_last.push(delay.as_secs());
    }
    assert_eq!(delays_of_last, [4, 4, 16, 32, 32, 32, 64]);
    bench.now += 4 * SECOND;
    assert_eq!(bench.begin(Some("999")).err().unwrap().delay, 4 * SECOND);
}

#[test]
fn the_oldest_waiting_job_counts_until_it_returns() {
    let mut bench = Bench::at_once();
    bench.play("fff", None);
    for since_ms in [20, 10, 30] {
        let job = Candidate { since_ms, ..bench.job(Attempt::First, None) };
        bench.circuits.refuse(job, bench.now, false);
    }
    let oldest = |seconds| bench.circuits.of_type().unwrap().oldest_since_ms(bench.now + seconds * SECOND);
    assert_eq!([oldest(3), oldest(4)], [Some(10), None]);
}

#[test]
fn each_key_has_its_circuit_and_their_number_is_bounded() {
    let mut bench = Bench::new();
    assert_eq!([bench.play("fffs", Some("down")), bench.play("s", Some("up"))], ["fff-", "s"]);
    for key in 0..2 * MAX_CIRCUITS {
        bench.play("f", Some(&key.to_string()));
    }
    assert_eq!(bench.circuits.by_key.len(), MAX_CIRCUITS);
    bench.circuits.sweep(bench.now);
    assert_eq!([bench.play("s", Some("down")), bench.play("fffs", Some("new"))], ["-", "fff-"]);
    bench.circuits.close("down");
    assert_eq!(
        Vec::from_iter(bench.circuits.listed(bench.now).map(|(_, failures)| failures.key.as_deref())),
        [Some("new")]
    );
    bench.circuits.sweep(bench.now + IDLE_TTL);
    assert!(bench.circuits.by_key.is_empty());
}
