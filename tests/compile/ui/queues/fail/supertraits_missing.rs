// A queue set needs `Clone` and `Copy`,
// and no other trait.

use queuey::prelude::*;

#[derive(Queues)]
enum AppQueues {
    Emails,
}

fn main() {}
