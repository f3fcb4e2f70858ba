// errors: 2
// One error per missing trait.

use queuey::prelude::*;

#[derive(Queues)]
enum AppQueues {
    Emails,
}

fn main() {}
