//! Checks the period that the statistics of a broker cover, and waits for newer ones.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::{Instant, sleep};

use super::{Management, ManagementError, Node, Overview};

/// Pause between two requests for new statistics.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time limit for new statistics.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(600);

impl Management {
    /// Waits until the statistics are newer than this call. That takes 12 s with the default settings, and
    /// longer with a longer `collect_statistics_interval`. A user without the tag `monitoring` can't see that
    /// interval, and always waits for 12 s.
    ///
    /// # Errors
    ///
    /// [`ManagementError::NoFigures`] if the broker collects no statistics within ten minutes.
    #[doc(hidden)]
    pub async fn refreshed(&self) -> Result<(), ManagementError> {
        let (started, mut collections) = (Instant::now(), CollectionCounter::default());
        loop {
            // If the nodes can't be listed, only the minimum time is waited.
            let is_old = self.nodes().await.is_ok_and(|nodes| !collections.record_and_check_fresh(&nodes));
            if !is_old && started.elapsed() >= Self::LATE {
                return Ok(());
            }
            if started.elapsed() >= REFRESH_TIMEOUT {
                let why = "the broker has gathered no new statistics for ten minutes".to_owned();
                return Err(ManagementError::NoFigures { why });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns an error if the statistics don't cover the last ten minutes.
    pub(crate) async fn check_statistics_coverage(&self) -> Result<(), ManagementError> {
        let why = coverage_gap(&self.overview().await?, &self.nodes().await?);
        why.map_or(Ok(()), |why| Err(ManagementError::NoFigures { why }))
    }
}

/// Map from node name to the last reported uptime and the number of statistics collections observed. The
/// reported uptime changes only when the node collects statistics.
#[derive(Debug, Default)]
struct CollectionCounter(BTreeMap<String, (u64, u32)>);

impl CollectionCounter {
    /// Counts one collection for each running node whose uptime changed. Returns `true` once all running
    /// nodes that report an uptime have two collections. Two are needed because the first may have begun
    /// before counting started.
    fn record_and_check_fresh(&mut self, nodes: &[Node]) -> bool {
        let running = nodes.iter().filter(|node| node.running);
        running.filter_map(|node| Some((node, node.uptime?))).fold(true, |is_fresh, (node, uptime)| {
            let (last, collections) = self.0.entry(node.name.clone()).or_insert((uptime, 0));
            *collections += u32::from(std::mem::replace(last, uptime) != uptime);
            is_fresh && *collections >= 2
        })
    }
}

/// Returns why the statistics don't cover the last ten minutes, or `None` if they do.
fn coverage_gap(overview: &Overview, nodes: &[Node]) -> Option<String> {
    if overview.disable_stats == Some(true) {
        return Some("the broker gathers no statistics".to_owned());
    }
    if overview.rates_mode.as_deref() == Some("none") {
        return Some("the broker counts no messages (`management.rates_mode` is `none`)".to_owned());
    }
    let of_node = |node: &Node| {
        let name = &node.name;
        // Each sample stands for a minute.
        let missing = node.memory.values().filter(|memory| *memory == 0).count();
        if !node.running {
            Some(format!("node {name} is down, and its statistics with it"))
        } else if node.mem_alarm || node.disk_free_alarm {
            let what = if node.mem_alarm { "memory" } else { "disk space" };
            Some(format!(
                "node {name} is short of {what}, so the broker blocks publishers; try again ten minutes after that has ended"
            ))
        } else if node.uptime.is_none() || node.memory.values().next().is_none() {
            Some(format!("node {name} has no statistics"))
        } else if missing > 0 {
            Some(format!("node {name} lost its statistics in a restart; try again in {missing} min"))
        } else {
            None
        }
    };
    if nodes.is_empty() {
        Some("the broker lists no node".to_owned())
    } else {
        nodes.iter().find_map(of_node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(running: bool, uptime: Option<u64>) -> Node {
        Node {
            name: "a".to_owned(),
            running,
            uptime,
            memory: [5; 11].into_iter().collect(),
            ..Node::default()
        }
    }

    #[test]
    fn statistics_that_do_not_cover_ten_minutes_say_why() {
        let overview = |disable_stats, mode: &str| Overview {
            disable_stats: Some(disable_stats),
            rates_mode: Some(mode.to_owned()),
            ..Overview::default()
        };
        let (gathers, old) = (overview(false, "basic"), node(true, Some(90 * 86_400_000)));
        // The Erlang VM runs on while the broker in it is stopped.
        let restarted = Node { memory: [0, 0, 0, 5, 5].into_iter().collect(), ..old.clone() };
        assert_eq!(coverage_gap(&gathers, std::slice::from_ref(&old)), None);
        for (overview, nodes, why) in [
            (overview(true, "basic"), vec![old.clone()], "no statistics"),
            (overview(false, "none"), vec![old.clone()], "rates_mode"),
            (gathers.clone(), vec![], "no node"),
            (gathers.clone(), vec![old.clone(), restarted], "try again in 3 min"),
            (gathers.clone(), vec![old.clone(), Node { mem_alarm: true, ..old.clone() }], "short of memory"),
            (
                gathers.clone(),
                vec![old.clone(), Node { disk_free_alarm: true, ..old.clone() }],
                "short of disk",
            ),
            (
                gathers.clone(),
                vec![Node { memory: [].into_iter().collect(), ..old.clone() }],
                "has no statistics",
            ),
            (gathers.clone(), vec![old.clone(), node(true, None)], "has no statistics"),
            (gathers, vec![old, node(false, None)], "is down"),
        ] {
            let found = coverage_gap(&overview, &nodes).unwrap();
            assert!(found.contains(why), "{found}");
        }
    }

    #[test]
    fn statistics_are_new_after_two_rounds_of_each_node() {
        let mut collections = CollectionCounter::default();
        let over =
            [5, 5, 10, 10, 15].map(|uptime| collections.record_and_check_fresh(&[node(true, Some(uptime))]));
        assert_eq!(over, [false, false, false, false, true]);
        let nothing_to_wait_for = [node(true, None), node(false, Some(1))];
        assert!(CollectionCounter::default().record_and_check_fresh(&nothing_to_wait_for));
    }
}
