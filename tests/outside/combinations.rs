//! `build()` accepts and refuses what the table of combinations says. The macros' own tests check its compile errors.

use std::collections::BTreeMap;

use queuey::{FnBatchHandler, job_handling::Breaker, prelude::*};
use queuey_sqlx::Store;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "combinations")]
enum Set {
    Plain,
    AlsoPlain,
    #[queue(kind = "quorum", shards = 1)]
    Ordered,
    #[queue(kind = "quorum", shards = 1)]
    AlsoOrdered,
}

/// Returns the cells of the table, by the titles of their row and their column.
fn table() -> BTreeMap<String, String> {
    let page = include_str!("../../docs/reference/macros.md");
    let section = page.split("\n## ").find(|text| text.starts_with("Which features combine")).unwrap();
    let title = |cell: &str| cell.split("](").next().unwrap().trim_matches([' ', '[', '`']).to_owned();
    let rows = Vec::from_iter(
        section.lines().filter_map(|line| Some(Vec::from_iter(line.strip_prefix("| ")?.split('|')))),
    );
    let cells = rows[1..]
        .iter()
        .flat_map(|row| row.iter().zip(&rows[0]).skip(1).map(|(cell, column)| (row[0], column, cell.trim())));
    let cells = cells.filter(|(.., cell)| !cell.is_empty());
    cells.map(|(row, column, cell)| (format!("{}, {}", title(row), title(column)), cell.to_owned())).collect()
}

/// Returns the name of a job type with these keys, and a function that adds its handler. The name is that of its cell.
macro_rules! job {
    ($name:tt, $($keys:tt)*) => {{
        #[derive(Default, Serialize, Deserialize, Job)]
        #[job(name = $name, $($keys)*)]
        struct Probe {
            id: u8,
        }
        let add: fn(WorkerBuilder<Set>) -> WorkerBuilder<Set> = |builder| {
            let handler = FnHandler::<Probe, _>::new(async |_, _| Ok(()));
            match $name.split(',').next() {
                Some("batch handler") => {
                    builder.batch_handler(FnBatchHandler::<Probe, _>::new(2, async |_: JobBatch<Probe>| Ok(())))
                }
                Some("breaker") => builder.handler(handler.breaker(Breaker::new())),
                _ => builder.handler(handler),
            }
        };
        ($name, add)
    }};
}

#[tokio::test]
async fn a_worker_is_built_exactly_for_the_pairs_that_the_table_allows() {
    #[rustfmt::skip]
    let jobs = [
        job!("rate, key", queue = Set::Ordered, rate = "1/s", key = id),
        job!("concurrency, rate", queue = Set::Plain, concurrency = 1, rate = "1/s"),
        job!("tracked, key", queue = Set::Ordered, tracked, key = id),
        job!("tracked, rate", queue = Set::Plain, tracked, rate = "1/s"),
        job!("tracked, concurrency", queue = Set::Plain, tracked, concurrency = 1),
        job!("answer, key", queue = Set::Ordered, answer = u8, key = id),
        job!("answer, rate", queue = Set::Plain, answer = u8, rate = "1/s"),
        job!("answer, concurrency", queue = Set::Plain, answer = u8, concurrency = 1),
        job!("answer, tracked", queue = Set::Plain, answer = u8, tracked),
        job!("on, key", queue = Set::Ordered, on(exchange = "events", key = "a", declare = "topic"), key = id),
        job!("on, rate", queue = Set::Plain, on(exchange = "events", key = "a", declare = "topic"), rate = "1/s"),
        job!("on, concurrency", queue = Set::Plain, on(exchange = "events", key = "a", declare = "topic"), concurrency = 1),
        job!("on, tracked", queue = Set::Plain, on(exchange = "events", key = "a", declare = "topic"), tracked),
        job!("schedule, key", queue = Set::Ordered, every = "1h", key = id),
        job!("schedule, rate", queue = Set::Plain, every = "1h", rate = "1/s"),
        job!("schedule, concurrency", queue = Set::Plain, every = "1h", concurrency = 1),
        job!("schedule, tracked", queue = Set::Plain, every = "1h", tracked),
        job!("schedule, answer", queue = Set::Plain, every = "1h", answer = u8),
        job!("schedule, on", queue = Set::Plain, every = "1h", on(exchange = "events", key = "a", declare = "topic")),
        job!("several queues, key", queue = [Set::Ordered, Set::AlsoOrdered], key = id),
        job!("several queues, concurrency", queue = [Set::Plain, Set::AlsoPlain], concurrency = 1),
        job!("several queues, tracked", queue = [Set::Plain, Set::AlsoPlain], tracked),
        job!("several queues, answer", queue = [Set::Plain, Set::AlsoPlain], answer = u8),
        job!("several queues, on", queue = [Set::Plain, Set::AlsoPlain], on(exchange = "events", key = "a", declare = "topic")),
        job!("several queues, schedule", queue = [Set::Plain, Set::AlsoPlain], every = "1h"),
        job!("priority, rate", queue = Set::Plain, rate = "1/s", priority = 1),
        job!("priority, concurrency", queue = Set::Plain, concurrency = 1, priority = 1),
        job!("priority, tracked", queue = Set::Plain, tracked, priority = 1),
        job!("priority, answer", queue = Set::Plain, answer = u8, priority = 1),
        job!("priority, on", queue = Set::Plain, on(exchange = "events", key = "a", declare = "topic"), priority = 1),
        job!("priority, schedule", queue = Set::Plain, every = "1h", priority = 1),
        job!("priority, several queues", queue = [Set::Plain, Set::AlsoPlain], priority = 1),
        job!("batch handler, priority", queue = Set::Plain, priority = 1),
        job!("unique, key", queue = Set::Ordered, key = id, unique),
        job!("unique, rate", queue = Set::Plain, rate = "1/s", unique),
        job!("unique, concurrency", queue = Set::Plain, concurrency = 1, unique),
        job!("unique, tracked", queue = Set::Plain, tracked, unique),
        job!("unique, answer", queue = Set::Plain, answer = u8, unique),
        job!("unique, several queues", queue = [Set::Plain, Set::AlsoPlain], unique),
        job!("unique, priority", queue = Set::Plain, priority = 1, unique),
        job!("batch handler, unique", queue = Set::Plain, unique),
        job!("batch handler, key", queue = Set::Ordered, key = id),
        job!("batch handler, rate", queue = Set::Plain, rate = "1/s"),
        job!("batch handler, concurrency", queue = Set::Plain, concurrency = 1),
        job!("batch handler, tracked", queue = Set::Plain, tracked),
        job!("batch handler, answer", queue = Set::Plain, answer = u8),
        job!("batch handler, on", queue = Set::Plain, on(exchange = "events", key = "a", declare = "topic")),
        job!("batch handler, schedule", queue = Set::Plain, every = "1h"),
        job!("batch handler, several queues", queue = [Set::Plain, Set::AlsoPlain]),
        job!("breaker, key", queue = Set::Ordered, key = id),
        job!("breaker, rate", queue = Set::Plain, rate = "1/s"),
        job!("breaker, concurrency", queue = Set::Plain, concurrency = 1),
        job!("breaker, tracked", queue = Set::Plain, tracked),
        job!("breaker, answer", queue = Set::Plain, answer = u8),
        job!("breaker, on", queue = Set::Plain, on(exchange = "events", key = "a", declare = "topic")),
        job!("breaker, schedule", queue = Set::Plain, every = "1h"),
        job!("breaker, several queues", queue = [Set::Plain, Set::AlsoPlain]),
        job!("breaker, priority", queue = Set::Plain, priority = 1),
        job!("breaker, unique", queue = Set::Plain, unique),
        job!("signal, rate", queue = Set::Plain, signal = u8, rate = "1/s"),
        job!("signal, concurrency", queue = Set::Plain, signal = u8, concurrency = 1),
        job!("signal, tracked", queue = Set::Plain, signal = u8, tracked),
        job!("signal, answer", queue = Set::Plain, signal = u8, answer = u8),
        job!("signal, on", queue = Set::Plain, signal = u8, on(exchange = "events", key = "a", declare = "topic")),
        job!("signal, schedule", queue = Set::Plain, signal = u8, every = "1h"),
        job!("signal, several queues", queue = [Set::Plain, Set::AlsoPlain], signal = u8),
        job!("signal, priority", queue = Set::Plain, signal = u8, priority = 1),
        job!("signal, unique", queue = Set::Plain, signal = u8, unique),
        job!("batch handler, signal", queue = Set::Plain, signal = u8),
        job!("breaker, signal", queue = Set::Plain, signal = u8),
    ];
    let pool = sqlx::sqlite::SqlitePoolOptions::new()
        .max_connections(1)
        .test_before_acquire(false)
        .connect("sqlite::memory:")
        .await
        .unwrap();
    let mut found = BTreeMap::new();
    for (name, add) in jobs {
        let store =
            Store::<Set, _>::without_relay(pool.clone(), Arc::new(MemoryBackend::new())).await.unwrap();
        let is_built = add(store.worker().allow_missing_handlers())
            .build()
            .await
            .inspect_err(|error| println!("{name}: {error}"))
            .is_ok();
        found.insert(name.to_owned(), if is_built { "yes" } else { "`build()` fails" }.to_owned());
    }
    assert_eq!(found, table().into_iter().filter(|(_, cell)| cell != "compile error").collect());
}
