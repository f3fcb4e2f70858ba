//! The state that requests share: the broker, and the latest view of each topic.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::http::Uri;
use parking_lot::Mutex;
use queuey_core::control::JobQuery;
use queuey_ops::{DelayedJobs, JobSearch, Management};
use uuid::Uuid;

use crate::{
    broker::{Broker, in_time},
    cache::{Cache, Dated, Loaded},
    dead::{
        operations::Operations,
        scans::{Listing, NEWEST, PageRequest},
        selection::Selection,
    },
    delayed::{Delayed, DelayedView, Query},
    failure::{Failure, Result},
    health::{self, Health},
    hidden::Hidden,
    jobs::{self, Activity, JOBS_MAX_AGE, Searches},
    outbox::Outbox,
    params::Params,
    queues::{self, Overview, Queue},
    schedules::{self, ManualRuns, Schedules},
    workers::Roster,
};

mod job_search;

const OVERVIEW_MAX_AGE: Duration = Duration::from_secs(2);
const SCHEDULES_MAX_AGE: Duration = Duration::from_secs(5);
const HEALTH_MAX_AGE: Duration = Duration::from_secs(15);
const BACKLOG_MAX_AGE: Duration = Duration::from_secs(30);

/// Intervals at which the navigation renews the views of the pages that aren't open.
const OVERVIEW_GLANCE: Duration = Duration::from_secs(10);
const SCHEDULES_GLANCE: Duration = Duration::from_secs(30);
const HEALTH_GLANCE: Duration = Duration::from_secs(60);

/// The extractor of the shared state.
pub(crate) type App = axum::extract::State<Arc<Shared>>;

pub(crate) struct Shared {
    pub(crate) broker: Broker,
    pub(crate) dead: Arc<Operations>,
    pub(crate) delayed: Arc<Delayed>,
    pub(crate) hidden: Arc<Hidden>,
    /// Its lock lets one manual run start at a time.
    pub(crate) manual_runs: tokio::sync::Mutex<ManualRuns>,
    outbox: Option<Outbox>,
    roster: Roster,
    /// The client for the checks in the background.
    quiet_management: Option<Management>,
    overview: Arc<Cache<Overview>>,
    schedules: Arc<Cache<Schedules>>,
    health: Arc<Cache<Health>>,
    activity: Arc<Cache<Activity>>,
    /// The history of the ready jobs, by queue.
    backlogs: Mutex<BTreeMap<String, Arc<Cache<Vec<u64>>>>>,
    searches: Searches,
}

/// The views that the navigation sums up. Each is `None` until it has been loaded.
pub(crate) struct Glance {
    pub(crate) overview: Option<Arc<Dated<Overview>>>,
    pub(crate) schedules: Option<Arc<Dated<Schedules>>>,
    pub(crate) health: Option<Arc<Dated<Health>>>,
}

impl Shared {
    pub(crate) fn new(broker: Broker, outbox: Option<Outbox>, hidden: Arc<Hidden>) -> Arc<Self> {
        Arc::new(Shared {
            quiet_management: broker.management.as_ref().map(Management::remembering_refusals),
            broker,
            outbox,
            manual_runs: Default::default(),
            roster: Roster::default(),
            dead: Arc::new(Operations::new(hidden.clone())),
            delayed: Delayed::new(hidden.clone()),
            hidden,
            overview: Cache::new(OVERVIEW_MAX_AGE),
            schedules: Cache::new(SCHEDULES_MAX_AGE),
            health: Cache::new(HEALTH_MAX_AGE),
            activity: Cache::new(JOBS_MAX_AGE),
            backlogs: Mutex::default(),
            searches: Searches::default(),
        })
    }

    pub(crate) async fn overview(self: &Arc<Self>) -> Loaded<Overview> {
        self.broker.ensure_connected().await?;
        self.overview.get(self.clone().load_overview()).await
    }

    async fn load_overview(self: Arc<Self>) -> Result<Overview> {
        queues::load(&self.broker, self.outbox.as_ref(), &self.roster, &self.hidden).await
    }

    /// Discards the overview after a control message.
    pub(crate) async fn forget_overview(&self) {
        self.overview.clear().await;
    }

    pub(crate) async fn schedules(self: &Arc<Self>) -> Loaded<Schedules> {
        self.broker.ensure_connected().await?;
        self.schedules.get(self.clone().load_schedules()).await
    }

    async fn load_schedules(self: Arc<Self>) -> Result<Schedules> {
        let overview = self.overview().await?;
        let manual_runs = self.manual_runs.lock().await.clone();
        schedules::load(&self.broker, self.outbox.as_ref(), &overview, &manual_runs).await
    }

    /// Discards the schedules after a manual run.
    pub(crate) async fn forget_schedules(&self) {
        self.schedules.clear().await;
    }

    pub(crate) async fn health(self: &Arc<Self>) -> Loaded<Health> {
        self.broker.ensure_connected().await?;
        self.health.get(self.clone().load_health(self.broker.management.clone())).await
    }

    async fn load_health(self: Arc<Self>, management: Option<Management>) -> Result<Health> {
        self.broker.ensure_connected().await?;
        Ok(health::load(&self.broker, management.as_ref(), self.outbox.as_ref(), &self.hidden).await)
    }

    /// Returns the views that are at hand. No page waits for the figures of another one.
    pub(crate) fn glance(self: &Arc<Self>) -> Glance {
        Glance {
            overview: self.overview.glance(OVERVIEW_GLANCE, self.clone().load_overview()),
            schedules: self.schedules.glance(SCHEDULES_GLANCE, self.clone().load_schedules()),
            health: self
                .health
                .glance(HEALTH_GLANCE, self.clone().load_health(self.quiet_management.clone())),
        }
    }

    /// Returns the numbers of a queue's ready jobs in the last hour, one for each minute, oldest first.
    pub(crate) async fn backlog(self: &Arc<Self>, queue: &Queue) -> Loaded<Vec<u64>> {
        let cache = self
            .backlogs
            .lock()
            .entry(queue.name.clone())
            .or_insert_with(|| Cache::new(BACKLOG_MAX_AGE))
            .clone();
        let shared = self.clone();
        let parts = queue.parts.clone();
        cache
            .get(async move {
                shared.broker.sources().ready_by_minute(&parts).await.map_err(Failure::unavailable)
            })
            .await
    }

    pub(crate) async fn activity(self: &Arc<Self>) -> Loaded<Activity> {
        let shared = self.clone();
        let load = async move {
            let mut search = shared.ask_workers(&JobQuery::activity()).await?;
            search.gaps.extend(shared.overview().await?.missing_queues.iter().cloned());
            Ok(Activity::new(search))
        };
        self.activity.get(load).await
    }

    /// Discards the views of a job that was cancelled.
    pub(crate) async fn forget_job(&self, id: Uuid) {
        let search = self.searches.of(id);
        tokio::join!(self.activity.clear(), search.replies.clear());
    }

    async fn ask_workers(self: &Arc<Self>, query: &JobQuery) -> Result<JobSearch> {
        let overview = self.overview().await?;
        let mut search = self.broker.sources().ask_for_jobs(&overview.workers.logs, query).await;
        search.gaps.extend(overview.workers.missing.iter().cloned());
        let is_unasked = |queue: &&Queue| queue.log.is_none() && queue.figures.consumers > Some(0);
        let unasked = overview.queues.iter().filter(is_unasked).map(|queue| format!("`{}`", queue.name));
        let unasked = unasked.reduce(|list, name| format!("{list}, {name}"));
        search.gaps.extend(
            unasked.map(|names| format!("The workers of {names} list no jobs: they lack `control(true)`.")),
        );
        if !self.hidden.is_empty() {
            jobs::hide(&mut search, &self.hidden);
        }
        Ok(search)
    }

    pub(crate) async fn delayed_view(&self, params: Params) -> Result<DelayedView> {
        let query = Query::parse(params, &self.hidden)?;
        self.delayed.view(&query, self.delayed_jobs(query.params.get("queue")).await?)
    }

    pub(crate) async fn delayed_jobs(&self, queue: &str) -> Result<DelayedJobs> {
        let jobs = in_time(DelayedJobs::open(&self.broker.backend, queue)).await?;
        let tables = self.outbox.as_ref().map(|outbox| outbox.tables.clone());
        Ok(jobs
            .management(self.broker.management.clone())
            .any_size(self.broker.reads_any_size)
            .outbox(tables))
    }

    pub(crate) fn outbox(&self) -> Result<&Outbox> {
        let why = "the dashboard has no database: set `--database` or `Dashboard::outbox`";
        self.outbox.as_ref().ok_or_else(|| Failure::not_found(why))
    }

    /// Discards the findings after a change of the outbox.
    pub(crate) async fn forget_health(&self) {
        self.health.clear().await;
    }

    pub(crate) async fn page_request(&self, uri: &Uri) -> Result<PageRequest> {
        PageRequest::parse(self.with_work_queue(Params::of_query(uri)).await?)
    }

    pub(crate) async fn selection(&self, params: Params) -> Result<Selection> {
        Selection::parse(self.with_work_queue(params).await?, &self.hidden)
    }

    /// Replaces `q.dead` with `q` in the parameter `queue`, unless `q.dead` has dead letters of its own.
    async fn with_work_queue(&self, mut params: Params) -> Result<Params> {
        let backend = &self.broker.backend;
        if let Some((_, queue)) = params.0.iter_mut().find(|(name, _)| name == "queue")
            && let Some(owner) = queue.strip_suffix(&backend.dead_letter_queue(""))
            && self.broker.sources().level(&backend.dead_letter_queue(queue)).await?.is_none()
        {
            *queue = owner.to_owned();
        }
        Ok(params)
    }

    pub(crate) async fn dead_letters(&self, request: &PageRequest) -> Result<Listing> {
        self.broker.ensure_connected().await?;
        let selection = Selection::parse(request.params.without("order", NEWEST), &self.hidden)?;
        self.dead.scans.list(&self.broker, &self.dead.readers, selection, request).await
    }
}
