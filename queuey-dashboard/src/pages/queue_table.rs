//! The page of all queues, and the list of queues with dead letters.

use queuey_core::backend::now_ms;

use super::widgets::{Action, badge, dead_url, empty, heading, muted, number, table, unknown};
use crate::{
    access::Access,
    format::{capitalize, count, counted, duration},
    html::{Html, each},
    params::Params,
    queues::{Figures, Overview, Queue},
};

const COLUMNS: [&str; 10] = [
    "Queue",
    ">Ready",
    ">In flight",
    ">Delayed",
    ">Dead",
    ">Per second",
    "Last 10 minutes",
    ">Oldest job",
    ">Workers",
    ">",
];

pub(super) fn render(view: &Overview, access: Access) -> Html {
    let content = if view.queues.is_empty() {
        empty(
            "No queues found",
            "Start a worker. Without the management API, name the queues: `queuey dashboard QUEUE…` or `Dashboard::queues`.",
        )
    } else {
        html!(
            "{}{}",
            totals(&view.queues),
            table(COLUMNS, view.queues.iter().map(|queue| (queue.name.clone(), row(queue, access))))
        )
    };
    html!("{}{}", heading("Queues", &view.missing), content)
}

pub(super) fn render_dead(view: &Overview) -> Html {
    let mut queues: Vec<_> = view.queues.iter().collect();
    queues.sort_by_key(|queue| std::cmp::Reverse(queue.dead));
    let rows = queues.into_iter().map(|queue| {
        let link = html!("<a href='{}'>{}</a>", dead_url(&Params::of_queue(&queue.name)), queue.name);
        (queue.name.clone(), [link, dead_count(queue)])
    });
    html!(
        "<h1>Dead letters</h1><p class='muted'>A dead letter is a job that failed permanently. \
         Choose a queue to see why, and to replay its jobs.</p>{}",
        table(["Queue", ">Dead letters"], rows)
    )
}

fn totals(queues: &[Queue]) -> Html {
    let total = |label: &str, hint: &str, figure: fn(&Queue) -> Option<u64>| {
        let sum = queues.iter().filter_map(figure).reduce(|sum, next| sum + next);
        let bound = (sum.is_some() && queues.iter().any(|queue| figure(queue).is_none())).then_some("≥ ");
        html!("{}<strong>{}{}</strong><small>{}</small>", label, bound, number(sum), hint)
    };
    let affected: Vec<_> = queues.iter().filter(|queue| queue.dead != Some(0)).collect();
    let dead_page = match affected[..] {
        [only] => dead_url(&Params::of_queue(&only.name)),
        _ => "dead".to_owned(),
    };
    html!(
        "<div class='totals'><div class='card'>{}</div><div class='card'>{}</div><div class='card'>{}</div>\
         <a class='card' href='{}'>{}</a></div>",
        total("Ready", "waiting for a worker", |queue| queue.figures.ready),
        total("In flight", "delivered to a worker", |queue| queue.figures.in_flight),
        total("Delayed", "due later, or retrying", |queue| queue.figures.delayed),
        dead_page,
        total("Dead", "failed permanently: see why →", |queue| queue.dead),
    )
}

fn row(queue: &Queue, access: Access) -> [Html; 10] {
    let figures = &queue.figures;
    let rates = figures.in_per_s.last().zip(figures.out_per_s.last()).map(|(incoming, outgoing)| {
        html!(
            "<span class='rate in'>{} in</span><span class='rate out'>{} out</span>",
            format!("{incoming:.1}"),
            format!("{outgoing:.1}")
        )
    });
    [
        html!(
            "<strong>{}</strong> {}{}",
            queue.name,
            state(queue),
            (!queue.shards.is_empty()).then(|| shards(queue))
        ),
        number(figures.ready),
        number(figures.in_flight),
        number(figures.delayed),
        dead_count(queue),
        rates.unwrap_or_else(unknown),
        graph(figures),
        oldest(queue),
        number(queue.workers),
        html!("{}", (access == Access::Write && queue.log.is_some()).then(|| pause_or_resume(queue))),
    ]
}

fn state(queue: &Queue) -> Option<Html> {
    match &queue.paused {
        Some(pause) => {
            Some(html!("{}<small>{}</small>", badge("warn", "Paused"), capitalize(&pause.told(now_ms()))))
        }
        None if queue.paused_workers > 0 => {
            Some(badge("warn", &format!("Paused on {}", counted(queue.paused_workers, "worker"))))
        }
        None => queue.lacks_worker().then(|| badge("bad", "No worker")),
    }
}

fn shards(queue: &Queue) -> Html {
    let lines = each(&queue.shards, |(name, shard)| {
        html!("<small>{}: {} ready, {} in flight</small>", name, number(shard.ready), number(shard.in_flight))
    });
    html!(
        "<details class='more' data-key='shards'><summary>{}</summary>{}</details>",
        counted(queue.shards.len() as u64, "shard"),
        lines
    )
}

fn dead_count(queue: &Queue) -> Html {
    let Some(dead @ 1..) = queue.dead else { return number(queue.dead) };
    html!(
        "<a class='badge bad' href='{}' title='Show the dead letters'>{}</a>",
        dead_url(&Params::of_queue(&queue.name)),
        count(dead)
    )
}

fn oldest(queue: &Queue) -> Html {
    match (queue.figures.oldest_ms, queue.latency_ms) {
        _ if queue.figures.ready == Some(0) => muted("–"),
        (Some(age), _) => html!("{}", duration(age)),
        (None, Some(waited)) if queue.paused_workers == 0 => {
            html!("<span title='The wait of the job that started last'>≈ {}</span>", duration(waited))
        }
        _ => html!(
            "<span class='muted' title='RabbitMQ reports this only for classic queues, through its management API'>unknown</span>"
        ),
    }
}

fn graph(figures: &Figures) -> Html {
    let Some(peak) = figures.in_per_s.iter().chain(&figures.out_per_s).copied().reduce(f64::max) else {
        return unknown();
    };
    let points = |rates: &[f64]| {
        let step = 120.0 / (rates.len().max(2) - 1) as f64;
        let point = |(index, rate): (usize, &f64)| {
            format!("{:.1},{:.1}", index as f64 * step, 29.0 - 28.0 * rate / peak.max(1.0))
        };
        rates.iter().enumerate().map(point).collect::<Vec<_>>().join(" ")
    };
    html!(
        "<svg viewBox='0 0 120 30' role='img'><title>Peak: {} per second</title>\
         <polyline class='out' points='{}'/><polyline class='in' points='{}'/></svg>",
        format!("{peak:.1}"),
        points(&figures.out_per_s),
        points(&figures.in_per_s)
    )
}

fn pause_or_resume(queue: &Queue) -> Html {
    let (route, label, effect) = match queue.paused {
        Some(_) => ("resume", "Resume", "All workers start jobs of this queue again."),
        None => ("pause", "Pause", "Running jobs finish. All other jobs wait in the queue."),
    };
    let (params, question) = (&Params::of_queue(&queue.name), &format!("{label} {}?", queue.name));
    Action { route, params, label, question, effect, fields: route }.button()
}
