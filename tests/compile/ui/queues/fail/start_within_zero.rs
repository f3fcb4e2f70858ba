use queuey::Queues;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set {
    #[queue(start_within = "0s")]
    Mails,
}

fn main() {}
