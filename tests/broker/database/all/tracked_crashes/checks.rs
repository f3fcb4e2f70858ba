//! Compares the final statuses with the ledger.

use std::collections::{BTreeMap, HashMap, HashSet};

use queuey_sqlx::{GroupState, JobState, Status, Tracker};
use uuid::Uuid;

use super::{
    fleet::Records,
    ledger::Entry,
    program::{Fate, FollowUp, Task},
};
use crate::{DB, test_database::Store};

/// The ledger, by job and by group.
#[derive(Default)]
pub(super) struct History {
    /// The id of each task number.
    ids: HashMap<usize, Uuid>,
    /// The entries of each job or group, with their positions in the ledger.
    entries: HashMap<Uuid, Vec<(usize, Entry)>>,
    dead_letters: HashSet<Uuid>,
}

impl History {
    pub(super) fn new(Records { entries, dead_letters }: Records) -> Self {
        let mut history = History { dead_letters, ..History::default() };
        for (position, entry) in entries.into_iter().enumerate() {
            let subject = match entry {
                Entry::Started { job, number, .. } => {
                    assert_eq!(*history.ids.entry(number).or_insert(job), job, "task {number} has two ids");
                    job
                }
                Entry::Saved { job, .. }
                | Entry::Paused { job, .. }
                | Entry::Superseded { job }
                | Entry::Returned { job, .. }
                | Entry::Settling { job, .. } => job,
                Entry::Relayed { group, .. } | Entry::Followed { group, .. } => group,
            };
            history.entries.entry(subject).or_default().push((position, entry));
        }
        history
    }

    pub(super) async fn check_jobs(&self, store: &Store<DB>, tasks: &[Task]) {
        let (tracker, mut states) = (Tracker::new(store.pool.clone()), BTreeMap::<_, usize>::new());
        for task in tasks {
            let status = tracker.status::<Task>(self.id(task)).await.unwrap().unwrap();
            if let Some(problem) = self.problem(*task, &status) {
                panic!("{problem}: {task:?}\n{status:?}\n{:#?}", self.entries[&status.id]);
            }
            *states.entry(status.state.as_str()).or_default() += 1;
        }

        // A cursor that went backwards repeats a row, and one that committed without its row skips it.
        let mut counts = HashMap::<String, usize>::new();
        store.facts("row").await.into_iter().for_each(|row| *counts.entry(row).or_default() += 1);
        for task in tasks {
            for row in 1..=task.rows() {
                let count = counts.remove(&format!("{} {row}", task.number));
                assert_eq!(count, Some(1), "row {row} of {task:?}: {:#?}", self.entries[&self.id(task)]);
            }
        }
        assert!(counts.is_empty(), "{counts:?}");

        let count = |is_counted: fn(&Entry) -> bool| {
            self.entries.values().flatten().filter(|(_, entry)| is_counted(entry)).count()
        };
        println!(
            "{} jobs: {states:?}; {} runs, {} from a cursor, {} superseded",
            tasks.len(),
            count(|entry| matches!(entry, Entry::Started { .. })),
            count(|entry| matches!(entry, Entry::Started { cursor: 1.., .. })),
            count(|entry| matches!(entry, Entry::Superseded { .. })),
        );
    }

    pub(super) async fn check_groups(&self, store: &Store<DB>, groups: &HashMap<Uuid, Vec<Task>>) {
        let (tracker, mut succeeded) = (Tracker::new(store.pool.clone()), 0);
        for (id, members) in groups {
            let count =
                |fates: &[Fate]| members.iter().filter(|task| fates.contains(&task.fate)).count() as u64;
            let (group, dead) = (tracker.group(*id).await.unwrap().unwrap(), count(&[Fate::Fatal]));
            let state = if dead == 0 { GroupState::Succeeded } else { GroupState::Failed };
            assert_eq!((group.state, group.total), (state, members.len() as u64), "{group:?}");
            assert_eq!(
                [group.succeeded, group.discarded, group.dead, group.cancelled],
                [count(&[Fate::Succeed, Fate::RetryOnce]), count(&[Fate::Discard]), dead, 0],
            );
            assert_eq!([group.waiting, group.running, group.retrying], [0; 3], "{group:?}");

            let ends = |fate: Option<Fate>| {
                let chosen = members.iter().filter(|task| fate.is_none_or(|fate| task.fate == fate));
                chosen.map(|task| self.first_end(task)).max()
            };
            self.check_follow_up(*id, FollowUp::Then, ends(None).filter(|_| dead == 0));
            self.check_follow_up(*id, FollowUp::OnFailure, ends(Some(Fate::Fatal)));
            self.check_follow_up(*id, FollowUp::Finally, ends(None));
            self.check_members(&tracker, *id, members).await;
            succeeded += usize::from(dead == 0);
        }
        println!("{} groups, of which {succeeded} have succeeded", groups.len());
    }

    /// Returns the way in which a status contradicts the ledger, if any.
    fn problem(&self, task: Task, status: &Status<u64>) -> Option<&'static str> {
        let entries = || self.of(status.id);
        let expected: &[JobState] = match task.fate {
            Fate::Succeed | Fate::RetryOnce => &[JobState::Succeeded],
            Fate::Discard => &[JobState::Discarded],
            Fate::Fatal | Fate::Exhaust => &[JobState::Dead],
            Fate::Random => &[JobState::Succeeded, JobState::Discarded, JobState::Dead],
        };
        let has_succeeded = status.state == JobState::Succeeded;
        let is_source = |entry: &Entry| match *entry {
            Entry::Returned { state, .. } if state != status.state => false,
            Entry::Returned { run, .. } if has_succeeded => status.answer == Some(run),
            Entry::Returned { run, .. } => {
                status.errors.last().is_some_and(|error| error.message.contains(&run.to_string()))
            }
            _ => false,
        };
        let is_success = |entry: &Entry| matches!(entry, Entry::Settling { has_succeeded: true, .. });
        let is_death = |entry: &Entry| matches!(entry, Entry::Returned { state: JobState::Dead, .. });
        let starts = entries().filter(|entry| matches!(entry, Entry::Started { .. })).count() as u64;
        let has_dead_letter = self.dead_letters.contains(&status.id);
        let rules = [
            (expected.contains(&status.state), "the state contradicts the job's fate"),
            (entries().any(is_source), "no run has returned the stored outcome"),
            (has_succeeded || !entries().any(is_success), "a recorded success is undone"),
            (has_succeeded || status.answer.is_none(), "a job without a success has an answer"),
            (has_dead_letter || status.state != JobState::Dead, "a dead job has no dead letter"),
            (!has_dead_letter || entries().any(is_death), "no run has caused the dead letter"),
            (status.runs >= starts, "a run is not counted"),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map(|(_, problem)| problem)
    }

    /// Checks that a follow-up has run under one id, and was relayed only after the position `due`. With `None`, the
    /// follow-up must not exist.
    fn check_follow_up(&self, group: Uuid, wanted: FollowUp, due: Option<usize>) {
        let (mut ids, mut has_run) = (HashSet::new(), false);
        for (position, entry) in self.entries.get(&group).into_iter().flatten() {
            if let Entry::Relayed { kind, job, .. } | Entry::Followed { kind, job, .. } = *entry
                && kind == wanted
            {
                assert!(due.is_some_and(|due| due < *position), "{entry:?} at {position} is due at {due:?}");
                ids.insert(job);
                has_run |= matches!(entry, Entry::Followed { .. });
            }
        }
        assert_eq!(
            (ids.len(), has_run),
            (usize::from(due.is_some()), due.is_some()),
            "{wanted:?} of {group}"
        );
    }

    /// Checks that each member has arrived twice, and that each run of `then` has read the final answers.
    async fn check_members(&self, tracker: &Tracker<DB>, group: Uuid, members: &[Task]) {
        let mut stored = Vec::new();
        for id in members.iter().map(|task| self.id(task)) {
            for copy in [false, true] {
                let is_it =
                    |entry: &Entry| matches!(entry, Entry::Settling { is_copy, .. } if *is_copy == copy);
                assert!(self.of(id).any(is_it), "a copy has never arrived: {:#?}", self.entries[&id]);
            }
            let status = tracker.status::<Task>(id).await.unwrap().unwrap();
            assert_eq!(status.group, Some(group));
            stored.extend(status.answer.map(|answer| (id, answer)));
        }
        stored.sort_unstable();
        for entry in self.of(group) {
            if let Entry::Followed { kind: FollowUp::Then, answers, .. } = entry {
                assert_eq!(*answers, stored, "the answers of {group}");
            }
        }
    }

    /// Returns the position at which a handler has first asked for the job's end.
    fn first_end(&self, task: &Task) -> usize {
        let is_end = |entry: &Entry| matches!(entry, Entry::Returned { state, .. } if state.is_final());
        self.entries[&self.id(task)].iter().find(|(_, entry)| is_end(entry)).unwrap().0
    }

    fn id(&self, task: &Task) -> Uuid {
        *self.ids.get(&task.number).unwrap_or_else(|| panic!("{task:?} has never run"))
    }

    fn of(&self, id: Uuid) -> impl Iterator<Item = &Entry> {
        self.entries.get(&id).into_iter().flatten().map(|(_, entry)| entry)
    }
}
