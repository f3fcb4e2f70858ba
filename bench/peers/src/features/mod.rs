//! Each feature through each interface, beside its yardsticks, on two sizes and two payloads.

mod ledger;
mod rows;
mod jobs;
mod ours;
mod tools;
mod river;
mod bull;
mod bare;

use std::{collections::HashMap, time::Duration};

use anyhow::{Context, Result, ensure};

use crate::{Arguments, median, runtime, servers::Urls, store};
use ledger::{Ledger, Load};
use rows::{Contender, Feature, ROWS, YARDSTICKS};
pub(crate) use tools::{COMMAND_ARGUMENT, run_command};

/// The larger load of each payload. The smaller one has a tenth of the jobs.
const LOADS: [Load; 2] = [Load { jobs: 10_000, bytes: 200 }, Load { jobs: 2_000, bytes: 20_000 }];

const DEFAULT_SLOTS: usize = 16;

/// The jobs per second of each round.
type Rates = HashMap<(Feature, Contender, Load), Vec<f64>>;

pub(crate) fn compare(urls: &Urls, arguments: &Arguments) -> Result<()> {
    let loads = match (arguments.jobs, arguments.bytes) {
        (None, None) => LOADS.to_vec(),
        (jobs, bytes) => {
            vec![Load { jobs: jobs.unwrap_or(LOADS[0].jobs), bytes: bytes.unwrap_or(LOADS[0].bytes) }]
        }
    };
    let turns = Vec::from_iter(turns(&loads).filter(|(name, _)| is_chosen(name, &arguments.only)));
    ensure!(!turns.is_empty(), "no turn has all words of {:?}", arguments.only);
    let (slots, mut rates) = (arguments.slots.unwrap_or(DEFAULT_SLOTS), Rates::new());
    for round in 1..=arguments.rounds {
        for (name, key @ (feature, contender, load)) in &turns {
            let time = runtime()?.block_on(turn(urls, *contender, *feature, *load, slots));
            let rate = load.jobs as f64 / time.with_context(|| name.clone())?.as_secs_f64();
            eprintln!("round {round}, {name}: {rate:.0}");
            rates.entry(*key).or_default().push(rate);
        }
    }
    println!("Jobs per second on {slots} slots, as medians of {} rounds.", arguments.rounds);
    println!("A yardstick's cell has queuey's rate divided by its own on both sizes, and its growth.");
    loads.into_iter().for_each(|load| print(&rates, load));
    Ok(())
}

fn sizes(large: Load) -> [Load; 2] {
    [Load { jobs: large.jobs / 10, ..large }, large]
}

/// Returns all turns with their names, such as `retry River small 200`.
fn turns(loads: &[Load]) -> impl Iterator<Item = (String, (Feature, Contender, Load))> {
    let rows = loads.iter().flat_map(|load| ROWS.map(|row| (*load, row)));
    rows.flat_map(|(large, (feature, name, interfaces, yardsticks))| {
        ["small", "large"].into_iter().zip(sizes(large)).flat_map(move |(size, load)| {
            let contenders =
                interfaces.iter().copied().map(Contender::Queuey).chain(yardsticks.iter().copied());
            contenders
                .map(move |it| (format!("{name} {} {size} {}", it.name(), load.bytes), (feature, it, load)))
        })
    })
}

/// Returns `true` if `name` has all words of one of the texts.
fn is_chosen(name: &str, only: &[String]) -> bool {
    let has_word = |word: &str| name.split(' ').any(|own| own == word);
    only.is_empty() || only.iter().any(|text| text.split_whitespace().all(has_word))
}

async fn turn(
    urls: &Urls,
    contender: Contender,
    feature: Feature,
    load: Load,
    slots: usize,
) -> Result<Duration> {
    store::run(&urls.postgres, "drop database if exists turn with (force)".to_owned()).await?;
    store::run(&urls.postgres, "create database turn".to_owned()).await?;
    let (database, ledger) = (format!("{}turn", urls.postgres), Ledger::new(feature, load, slots));
    let time = match contender {
        Contender::Queuey(interface) => ours::turn(urls, &database, interface, &ledger).await?,
        Contender::River => river::turn(&database, &ledger).await?,
        Contender::Bull => bull::turn(&urls.synced_redis, &ledger).await?,
        Contender::Lapin => bare::turn(&urls.rabbitmq, &ledger).await?,
    };
    ledger.check()?;
    Ok(time)
}

fn print(rates: &Rates, large: Load) {
    let sizes = sizes(large);
    let yardsticks = YARDSTICKS.map(Contender::name).join(" | ");
    println!(
        "\n| {} bytes | {} jobs | {} jobs | growth | {yardsticks} |",
        large.bytes, sizes[0].jobs, large.jobs
    );
    println!("|{}", "---|".repeat(4 + YARDSTICKS.len()));
    for (feature, name, interfaces, _) in ROWS {
        let of = |contender| {
            sizes.map(|load| rates.get(&(feature, contender, load)).map_or(&[][..], Vec::as_slice))
        };
        for ours in interfaces.iter().copied().map(Contender::Queuey) {
            let [small, large] = of(ours);
            if small.is_empty() && large.is_empty() {
                continue;
            }
            let rate = |rounds: &[f64]| figure(rounds.iter().copied(), 0);
            let cells = YARDSTICKS.map(|yardstick| match of(yardstick) {
                [[], []] => String::new(),
                [its_small, its_large] => {
                    format!(
                        "{}, {} ({})",
                        ratio(small, its_small),
                        ratio(large, its_large),
                        ratio(its_small, its_large)
                    )
                }
            });
            let (growth, cells) = (ratio(small, large), cells.join(" | "));
            println!(
                "| `{name}`, {} | {} | {} | {growth} | {cells} |",
                ours.name(),
                rate(small),
                rate(large)
            );
        }
    }
}

/// Returns the median of the rounds' ratios.
fn ratio(dividends: &[f64], divisors: &[f64]) -> String {
    figure(dividends.iter().zip(divisors).map(|(dividend, divisor)| dividend / divisor), 2)
}

fn figure(rounds: impl ExactSizeIterator<Item = f64>, decimals: usize) -> String {
    if rounds.len() == 0 { "-".to_owned() } else { format!("{:.decimals$}", median(rounds)) }
}
