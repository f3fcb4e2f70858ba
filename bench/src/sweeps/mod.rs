//! Scaling benchmarks: cost per job by number of hold queues, handlers, queues and waiting jobs.

use crate::{
    measure::{AtEach, Measured, each},
    statistics::slope_per_tenfold,
    table::{Bar, Row, Unit},
};

pub(crate) mod backlog;
pub(crate) mod flow;
pub(crate) mod handlers;
pub(crate) mod holds;
pub(crate) mod queues;
pub(crate) mod spread;

/// Expands to the results of the caller's `known::<A, B, C>()`: a hundred for each given leading digit.
macro_rules! hundreds {
    ($($a:literal)*) => { [$(hundreds!(@hundred $a; 0 1 2 3 4 5 6 7 8 9)),*].concat() };
    (@hundred $a:literal; $($b:literal)*) => { [$(hundreds!(@ten $a $b; 0 1 2 3 4 5 6 7 8 9)),*].concat() };
    (@ten $a:literal $b:literal; $($c:literal)*) => { [$(known::<$a, $b, $c>()),*] };
}
use hundreds;

/// Results of one scaling benchmark.
pub(crate) struct Sweep<'a> {
    /// Plural name of the varied quantity, such as "queues".
    pub(crate) over: &'static str,
    /// Values of the varied quantity, ascending.
    pub(crate) points: &'a [u64],
    /// Maximum allowed ratio of the last point's cost to the first point's.
    pub(crate) most: f64,
    /// Microseconds per job, indexed by point and then by round.
    pub(crate) queuey: Vec<Vec<f64>>,
    /// Costs of the lapin baseline, which show the broker's share. `None` without a baseline.
    pub(crate) lapin: Option<Vec<Vec<f64>>>,
}

impl<'a> Sweep<'a> {
    /// Creates a sweep with a lapin baseline.
    pub(crate) fn beside_lapin(
        over: &'static str,
        points: &'a [u64],
        most: f64,
        measured: &AtEach<Measured>,
    ) -> Self {
        let costs =
            |side: &[Vec<Measured>]| side.iter().map(|rounds| each(rounds, |round| round.micros())).collect();
        Sweep { over, points, most, queuey: costs(&measured.queuey), lapin: Some(costs(&measured.other)) }
    }

    /// A row for each point, the growth from the first to the last, and the slope.
    pub(crate) fn rows(&self) -> Vec<Row> {
        let Sweep { over, points, .. } = self;
        let mut rows: Vec<_> = points.iter().enumerate().map(|(at, point)| self.at(at, *point)).collect();
        let (first, last) = (points.first().unwrap_or(&1), points.last().unwrap_or(&1));
        let range = format!("over {over}, {first} to {last}");
        rows.push(self.row(format!("growth {range}"), Unit::Times, &growths).bar(Bar::AtMost(self.most)));
        rows.push(
            self.row(format!("slope {range}"), Unit::PercentPerTenfold, &|costs| slopes(points, costs)),
        );
        rows
    }

    fn at(&self, at: usize, point: u64) -> Row {
        self.row(format!("cost per job, {}: {point}", self.over), Unit::Microseconds, &|costs| {
            costs.get(at).cloned().unwrap_or_default()
        })
    }

    fn row(&self, what: String, unit: Unit, of: &dyn Fn(&[Vec<f64>]) -> Vec<f64>) -> Row {
        let row = Row::new(what, unit, of(&self.queuey));
        match &self.lapin {
            Some(lapin) => row.beside("lapin", of(lapin)),
            None => row,
        }
    }
}

/// Returns the last point's cost divided by the first point's, for each round.
fn growths(costs: &[Vec<f64>]) -> Vec<f64> {
    match (costs.first(), costs.last()) {
        (Some(first), Some(last)) => first.iter().zip(last).map(|(first, last)| last / first).collect(),
        _ => Vec::new(),
    }
}

/// Returns the cost increase per tenfold size in percent, for each round.
fn slopes(points: &[u64], costs: &[Vec<f64>]) -> Vec<f64> {
    let rounds = costs.first().map_or(0, Vec::len);
    let slope = |round: usize| {
        let costs: Vec<_> = points.iter().zip(costs).map(|(point, costs)| (*point, costs[round])).collect();
        slope_per_tenfold(&costs) * 100.0
    };
    (0..rounds).map(slope).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_and_slope_are_those_of_each_round() {
        let sweep = Sweep {
            over: "queues",
            points: &[1, 10, 100],
            most: 1.1,
            // The machine is half as fast in the second round.
            queuey: vec![vec![10.0, 20.0], vec![11.0, 22.0], vec![12.0, 24.0]],
            lapin: None,
        };
        let rows = sweep.rows();
        let scenarios: Vec<_> = rows.iter().map(|row| row.scenario.as_str()).collect();
        assert_eq!(
            scenarios,
            [
                "cost per job, queues: 1",
                "cost per job, queues: 10",
                "cost per job, queues: 100",
                "growth over queues, 1 to 100",
                "slope over queues, 1 to 100",
            ]
        );
        assert_eq!(rows[1].queuey, [11.0, 22.0]);
        assert_eq!((&rows[3].queuey[..], &rows[3].bars[..]), (&[1.2, 1.2][..], &[Bar::AtMost(1.1)][..]));
        assert!(rows[4].queuey.iter().all(|slope| (slope - 10.0).abs() < 1e-9));
    }
}
