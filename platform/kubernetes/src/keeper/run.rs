//! The thread that calls the API server: one call at a time, handling requests in between.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use flott_schema::{Error, Result};
use serde::Deserialize;
use serde_json::Value;
use ureq::http::Method;

use super::book::{Book, Call, Former, Report};
use super::watch::{Heard, listen};
use crate::access::Access;
use crate::http::{Api, Fault, encoded};
use crate::pod::{Pod, Reference};
use crate::pod_template::{PodTemplate, Wanted};
use crate::words::{Verdict, judge};

/// Queue capacity: more requests than a coordinator has at once, since it must not block on a thread that may
/// be waiting for it.
const EVENTS_MAX: usize = 16_384;
/// How many of the queued events may be watch events.
const HEARD_MAX: usize = 1_024;
/// The delay before a retry.
const PAUSE: Duration = Duration::from_secs(2);
/// How long to wait when idle.
const IDLE: Duration = Duration::from_secs(3_600);
/// The time limit for requesting deletion of all pods at cluster shutdown.
const FINISH_MAX: Duration = Duration::from_secs(10);

/// A keeper's startup options.
#[derive(Clone, Debug)]
pub struct KeeperOptions {
    pub access: Access,
    pub pod_template: PodTemplate,
    /// Name of the `PodTemplate`.
    pub template: String,
    /// This process's pod; the other pods get the same owner.
    pub own_pod: String,
}

enum Event {
    Lead(Vec<Former>),
    Follow,
    Want(Vec<Wanted>),
    Drop(String),
    /// From the watcher with this number.
    Heard(u64, Heard),
    Finish,
    Leave,
}

/// A handle to a running keeper.
pub struct Keeper {
    events: SyncSender<Event>,
    thread: Option<JoinHandle<()>>,
}

impl std::fmt::Debug for Keeper {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Keeper")
    }
}

impl Keeper {
    /// Starts a keeper, which is idle until it leads. It calls `report` on its own thread with pod status
    /// changes.
    pub fn start(options: KeeperOptions, report: impl FnMut(Report) + Send + 'static) -> Result<Self> {
        let (events, queue) = sync_channel(EVENTS_MAX);
        let (permits, permitted) = sync_channel(HEARD_MAX);
        let mut running = RunningKeeper {
            api: Api::new(options.access.clone()),
            options,
            book: Book::default(),
            former: None,
            listener: None,
            listeners: 0,
            leads: false,
            form: None,
            events: events.clone(),
            permits,
            permitted,
            complaint: None,
            report: Box::new(report),
        };
        let thread = std::thread::Builder::new().name("flott-kubernetes".into());
        let thread = thread.spawn(move || running.run(&queue));
        let thread = thread.map_err(|error| Error::io("the thread that asks for pods", error))?;
        Ok(Keeper { events, thread: Some(thread) })
    }

    /// Starts managing pods. `former` are the pods not known to have ended; this cluster's other pods are
    /// removed.
    pub fn lead(&self, former: Vec<Former>) {
        self.tell(Event::Lead(former));
    }

    /// Another process leads: stops creating and deleting pods.
    pub fn follow(&self) {
        self.tell(Event::Follow);
    }

    /// Requests more pods.
    pub fn want(&self, wanted: Vec<Wanted>) {
        self.tell(Event::Want(wanted));
    }

    /// Releases a pod.
    pub fn drop_pod(&self, name: &str) {
        self.tell(Event::Drop(name.into()));
    }

    /// Removes all pods. Returns when the API server has the requests, or after a deadline.
    pub fn finish(self) {
        self.end(Event::Finish);
    }

    /// Stops the keeper and leaves the pods.
    pub fn leave(self) {
        self.end(Event::Leave);
    }

    fn tell(&self, event: Event) {
        // The thread outlives this handle.
        let _ = self.events.send(event);
    }

    fn end(mut self, event: Event) {
        self.tell(event);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The template and owner of new pods.
struct Form {
    template: Value,
    owner: Reference,
}

struct RunningKeeper {
    api: Api,
    options: KeeperOptions,
    book: Book,
    /// Kept until the pods are first listed.
    former: Option<Vec<Former>>,
    /// Stops the watcher thread; `None` if the pods must be listed first.
    listener: Option<Arc<AtomicBool>>,
    listeners: u64,
    leads: bool,
    /// Cached only while there is work, so that template changes take effect soon.
    form: Option<Form>,
    events: SyncSender<Event>,
    permits: SyncSender<()>,
    permitted: Receiver<()>,
    /// The API server's last rejection, until a call succeeds.
    complaint: Option<String>,
    report: Box<dyn FnMut(Report) + Send>,
}

impl RunningKeeper {
    fn run(&mut self, queue: &Receiver<Event>) {
        let mut next = Instant::now() + IDLE;
        loop {
            match queue.recv_timeout(next.saturating_duration_since(Instant::now())) {
                Ok(Event::Finish) => return self.finish(),
                Ok(Event::Leave) | Err(RecvTimeoutError::Disconnected) => return self.stop_listening(),
                Ok(event) => {
                    // Do not retry a call that just failed on every incoming event.
                    let is_idle = next > Instant::now() + PAUSE;
                    self.take(event);
                    if is_idle {
                        next = Instant::now();
                    }
                }
                Err(RecvTimeoutError::Timeout) => next = Instant::now() + self.work(),
            }
        }
    }

    fn take(&mut self, event: Event) {
        let reports = match event {
            Event::Lead(former) => {
                self.stop_listening();
                (self.book, self.former, self.leads) = (Book::default(), Some(former), true);
                Vec::new()
            }
            Event::Follow => {
                self.stop_listening();
                self.leads = false;
                Vec::new()
            }
            Event::Want(wanted) => {
                wanted.into_iter().for_each(|wanted| self.book.want(wanted));
                Vec::new()
            }
            Event::Drop(name) => self.book.drop(&name).into_iter().collect(),
            Event::Heard(listener, heard) => {
                let _ = self.permitted.try_recv();
                match self.listener.is_some() && listener == self.listeners {
                    true => self.hear(heard).into_iter().collect(),
                    false => Vec::new(),
                }
            }
            Event::Finish | Event::Leave => Vec::new(),
        };
        self.say(reports);
    }

    fn hear(&mut self, heard: Heard) -> Option<Report> {
        let name = |pod: &str| self.options.pod_template.name(pod).map(str::to_string);
        match heard {
            Heard::Changed(pod) => name(&pod.metadata.name).and_then(|name| self.book.seen(&name, &pod)),
            Heard::Deleted(pod) => name(&pod).and_then(|name| self.book.gone(&name)),
            Heard::Lapse(reason) => {
                tracing::debug!(reason, "relisting pods");
                self.listener = None;
                None
            }
        }
    }

    fn say(&mut self, reports: Vec<Report>) {
        reports.into_iter().for_each(|report| (self.report)(report));
    }

    fn stop_listening(&mut self) {
        if let Some(listener) = self.listener.take() {
            listener.store(true, Ordering::Relaxed);
        }
    }

    /// Makes one call, if any is pending. Returns the delay until the next.
    fn work(&mut self) -> Duration {
        if !self.leads {
            return IDLE;
        }
        let done = match self.listener {
            None => self.list(),
            Some(_) => match self.book.next() {
                None => {
                    self.form = None;
                    return IDLE;
                }
                Some(Call::Delete(name)) => self.delete(&name),
                Some(Call::Create(wanted)) => self.create(&wanted),
            },
        };
        let Err(fault) = done else {
            self.complaint = None;
            return Duration::ZERO;
        };
        self.form = None;
        let (Verdict::Later(reason) | Verdict::ForGood(reason)) = fault;
        let reports = self.book.held_up(&reason);
        if reports.is_empty() && self.complaint.as_ref() != Some(&reason) {
            tracing::warn!(reason, "pods cannot be managed");
        }
        self.complaint = Some(reason);
        self.say(reports);
        PAUSE
    }

    fn judge(&self, fault: &Fault) -> Verdict {
        judge(fault, &self.api.access().namespace)
    }

    fn path(&self) -> String {
        let selector = encoded(&self.options.pod_template.selector());
        format!("{}?labelSelector={selector}", self.api.access().path("pods"))
    }

    /// All pods of the cluster by their names within it, and the list's version.
    fn pods(&self) -> std::result::Result<(Vec<(String, Pod)>, String), Fault> {
        #[derive(Deserialize)]
        struct List {
            metadata: ListMetadata,
            #[serde(default)]
            items: Vec<Pod>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct ListMetadata {
            resource_version: String,
        }
        let list = self.api.call(Method::GET, &self.path(), None)?;
        let List { metadata, items } = serde_json::from_value(list)
            .map_err(|error| Fault::Away(format!("cannot list pods: {error}")))?;
        let named = |pod: Pod| Some((self.options.pod_template.name(&pod.metadata.name)?.to_string(), pod));
        Ok((items.into_iter().filter_map(named).collect(), metadata.resource_version))
    }

    /// Lists the pods, and watches from that version.
    fn list(&mut self) -> std::result::Result<(), Verdict> {
        let (pods, version) = self.pods().map_err(|fault| self.judge(&fault))?;
        let reports = match self.former.take() {
            Some(former) => self.book.begin(former, &pods),
            None => self.book.listed(&pods),
        };
        self.say(reports);
        self.listeners += 1;
        let (number, stop) = (self.listeners, Arc::<AtomicBool>::default());
        let (api, path, stopped) = (self.api.clone(), self.path(), stop.clone());
        let (events, permits) = (self.events.clone(), self.permits.clone());
        let tell = move |heard| permits.send(()).is_ok() && events.send(Event::Heard(number, heard)).is_ok();
        let body = move || listen(&api, &path, version, &stopped, tell);
        let thread = std::thread::Builder::new().name("flott-pods".into()).spawn(body);
        thread.map_err(|error| Verdict::Later(format!("cannot start the pod watcher thread: {error}")))?;
        self.listener = Some(stop);
        Ok(())
    }

    fn delete(&mut self, name: &str) -> std::result::Result<(), Verdict> {
        let path = format!("{}/{}", self.api.access().path("pods"), self.options.pod_template.pod(name));
        match self.api.call(Method::DELETE, &path, None) {
            Ok(_) => self.book.deleted(name),
            Err(fault) if fault.is(404) => {
                let report = self.book.gone(name);
                self.say(report.into_iter().collect());
            }
            Err(fault) => match self.judge(&fault) {
                Verdict::ForGood(reason) => {
                    tracing::warn!(name, reason, "an unneeded pod could not be deleted");
                    self.book.deleted(name);
                }
                later => return Err(later),
            },
        }
        Ok(())
    }

    fn create(&mut self, wanted: &Wanted) -> std::result::Result<(), Verdict> {
        let made = self.form().and_then(|form| {
            let pod = self
                .options
                .pod_template
                .render(&form.template, wanted, &form.owner)
                .map_err(Verdict::ForGood)?;
            let created = self.api.call(Method::POST, &self.api.access().path("pods"), Some(&pod));
            self.form = Some(form);
            match created {
                // The response to an earlier call was lost. A concurrent quota change is also a conflict, but
                // leaves no pod.
                Err(fault) if !(fault.is(409) && fault.to_string().contains("already exists")) => {
                    Err(self.judge(&fault))
                }
                _ => Ok(()),
            }
        });
        match made {
            Ok(()) => self.book.created(),
            Err(Verdict::ForGood(reason)) => {
                self.form = None;
                let report = self.book.refused(reason);
                self.say(report.into_iter().collect());
            }
            Err(later) => return Err(later),
        }
        Ok(())
    }

    /// The current template, and the pods' owner.
    fn form(&mut self) -> std::result::Result<Form, Verdict> {
        if let Some(form) = self.form.take() {
            return Ok(form);
        }
        let Access { namespace, .. } = self.api.access();
        let KeeperOptions { template, own_pod, .. } = &self.options;
        let get = |kind: &str, name: &str, missing: String| {
            let found = self.api.call(Method::GET, &format!("{}/{name}", self.api.access().path(kind)), None);
            found.map_err(|fault| match fault.is(404) {
                true => Verdict::ForGood(missing),
                false => self.judge(&fault),
            })
        };
        let missing = format!(
            "there is no PodTemplate '{template}' in the namespace '{namespace}'; deploy/kubernetes/session.yaml has one"
        );
        let template = get("podtemplates", template, missing)?;
        let missing = format!(
            "the coordinator's own pod '{own_pod}' is not in the namespace '{namespace}': POD_NAME has to name it"
        );
        let own: Pod = serde_json::from_value(get("pods", own_pod, missing)?)
            .map_err(|error| Verdict::Later(format!("the coordinator's own pod cannot be read: {error}")))?;
        let controller = own.metadata.owner_references.into_iter().find(|owner| owner.controller);
        let owner = controller.unwrap_or_else(|| Reference {
            api_version: "v1".into(),
            kind: "Pod".into(),
            name: own.metadata.name,
            uid: own.metadata.uid,
            controller: false,
        });
        Ok(Form { template, owner })
    }

    fn finish(&mut self) {
        self.stop_listening();
        let deadline = Instant::now() + FINISH_MAX;
        while self.leads && Instant::now() < deadline {
            let told = self.pods().and_then(|(pods, _)| {
                for (_, pod) in pods.iter().filter(|(_, pod)| pod.metadata.deletion_timestamp.is_none()) {
                    let path = format!("{}/{}", self.api.access().path("pods"), pod.metadata.name);
                    match self.api.call(Method::DELETE, &path, None) {
                        Err(fault) if !fault.is(404) => return Err(fault),
                        _ => {}
                    }
                }
                Ok(())
            });
            match told {
                Ok(()) => return,
                Err(fault) => tracing::warn!(%fault, "pods cannot be removed now"),
            }
            std::thread::sleep(PAUSE / 4);
        }
    }
}
