//! Changes of queues and job names.

changes! {
    nothing_changes: passes
        { [Work(1)] pub struct Work(u8); } => { [] pub struct Work(u8); }

    a_queue_is_added: passes
        { [Work(1)] pub struct Work(u8); } => { set { Main, Other } [] pub struct Work(u8); }

    a_queue_is_renamed: fails "queue `main`" "`drains`"
        { [Work(1)] pub struct Work(u8); }
        => { set { #[queue(name = "new")] Main } [] pub struct Work(u8); }

    a_renamed_queue_is_drained: passes
        { [Work(1)] pub struct Work(u8); }
        => { set { #[queue(name = "new", drains = "main")] Main } [] pub struct Work(u8); }

    a_job_moves_to_another_queue: passes
        { [Work(1)] pub struct Work(u8); }
        => { set { #[queue(name = "new")] Main, #[queue(name = "main")] Old } [] pub struct Work(u8); }

    the_kind_changes: fails "queue `main`" "keep it with `kind = \"quorum\"`"
        { [Work(1)] pub struct Work(u8); }
        => { set { #[queue(kind = "classic")] Main } [] pub struct Work(u8); }

    the_priorities_change: fails "queue `main`" "x-max-priority"
        { set { #[queue(kind = "classic")] Main } [Work(1)] pub struct Work(u8); }
        => { set { #[queue(kind = "classic", max_priority = 3)] Main } [] pub struct Work(u8); }

    prefetch_and_retries_change: passes
        { [Work(1)] pub struct Work(u8); }
        => { set { #[queue(prefetch = 3, retry(max_attempts = 9))] Main } [] pub struct Work(u8); }

    former_shards_are_named: passes
        { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = 0) [Work(1), Work(2)] pub struct Work(u8); }
        => { set { #[queue(kind = "quorum", shards = 4, drains_shards = 2)] Main } job(name = "work", key = 0) [] pub struct Work(u8); }

    former_shards_are_not_named: passes
        { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = 0) [Work(1), Work(2)] pub struct Work(u8); }
        => { set { #[queue(kind = "quorum", shards = 4)] Main } job(name = "work", key = 0) [] pub struct Work(u8); }

    shards_are_removed: passes
        { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = 0) [Work(1), Work(2)] pub struct Work(u8); }
        => { set { #[queue(kind = "quorum")] Main } [] pub struct Work(u8); }

    a_queue_with_shards_is_renamed: fails "queue `main`" "shards"
        { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = 0) [Work(1)] pub struct Work(u8); }
        => { set { #[queue(name = "new", drains = "main", kind = "quorum")] Main } [] pub struct Work(u8); }

    a_job_is_renamed: fails "job `work`" "#[job(alias = \"work\")]"
        { [Work(1)] pub struct Work(u8); } => { job(name = "task") [] pub struct Work(u8); }

    a_renamed_job_has_an_alias: passes
        { [Work(1)] pub struct Work(u8); } => { job(name = "task", alias = "work") [] pub struct Work(u8); }

    a_job_with_an_alias_is_narrowed: fails "job `work`" "dead letter"
        { [Work(300)] pub struct Work(u16); } => { job(name = "task", alias = "work") [] pub struct Work(u8); }
}
