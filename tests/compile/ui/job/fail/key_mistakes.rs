// errors: 4
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    #[queue(kind = "quorum", shards = 4)]
    Orders,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, key = customer, name = "optional")]
struct Optional {
    customer: Option<u64>,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, key = (tenant, customer), name = "compound")]
struct Compound {
    tenant: u64,
    customer: Option<u32>,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, rate = "10/m", rate_by = 0, name = "optional_rate_key")]
struct OptionalRateKey(Option<String>);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, rate = "10/m", rate_by = [tenant, customer], name = "compound_rate_key")]
struct CompoundRateKey {
    tenant: u64,
    customer: u64,
}

fn main() {}
