#![deny(warnings)]

use queuey::{Envelope, prelude::*};

mod priority {
    pub const HIGH: u8 = 10;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set {
    #[queue(priority = Self::USUAL)]
    Work,
    #[queue(kind = "classic", max_priority = 255, priority = u8::MAX)]
    Widest,
}

impl Set {
    const USUAL: u8 = 5;
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "usual")]
struct Usual;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Set::Work, Set::Widest], name = "urgent", priority = priority::HIGH)]
struct Urgent;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "bulk", priority = Self::PRIORITY)]
struct Bulk;

impl Bulk {
    const PRIORITY: u8 = 1;
}

fn main() {
    let jobs = [Envelope::new(&Usual), Envelope::new(&Urgent), Envelope::new(&Bulk)];
    assert_eq!(jobs.map(|job| job.unwrap().priority), [5, 10, 1]);
}
