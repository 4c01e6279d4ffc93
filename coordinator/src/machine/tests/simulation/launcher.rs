//! A simulated launcher and its workers: tests the leader's decisions against processes that start late,
//! never start, or die.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::ids::WorkerId;
use flott_schema::stats::WorkerProfile;

use super::World;
use super::worker::SimWorker;
use crate::machine::tests::offering;
use crate::machine::{Demand, DemandPolicy, Event, LaunchReport, WorkerRequest, WorkerSize};

const SLOTS: u32 = 2;
const IDLE_MS: u64 = 300;

/// The launcher's view, and the processes that actually exist.
pub(super) struct SimLauncher {
    demand: Demand,
    asked: BTreeSet<String>,
    to_release: Vec<String>,
    /// Live processes and their registered worker ids. They outlive leaders.
    processes: BTreeMap<String, Option<WorkerId>>,
    /// Every name ever started.
    ever: BTreeSet<String>,
    /// Workers started, refused, released while idle, and ended on their own.
    pub(super) counts: [u32; 4],
}

impl SimLauncher {
    pub(super) fn new() -> Self {
        let policy = DemandPolicy {
            size: WorkerSize { slots: SLOTS, memory_bytes: 0 },
            // The largest job needs 8.
            slots_max: 11,
            idle_ms: IDLE_MS,
            registration_ms: 500,
            failures_max: 2,
            pause_ms: 20,
            ..DemandPolicy::default()
        };
        SimLauncher {
            demand: Demand::new(policy),
            asked: BTreeSet::new(),
            to_release: Vec::new(),
            processes: BTreeMap::new(),
            ever: BTreeSet::new(),
            counts: [0; 4],
        }
    }

    pub(super) fn start(&mut self, workers: Vec<WorkerRequest>) {
        for worker in workers {
            assert_eq!(worker.size.slots, SLOTS);
            assert!(!self.ever.contains(&worker.name), "{} is asked for twice", worker.name);
            self.asked.insert(worker.name);
        }
    }

    pub(super) fn release(&mut self, name: String) {
        self.to_release.push(name);
    }
}

impl World {
    fn launcher(&mut self) -> &mut SimLauncher {
        self.launcher.as_mut().expect("this world has a launcher")
    }

    fn say(&mut self, report: LaunchReport) {
        self.apply(Event::LaunchReported { report, at_ms: self.now_ms });
    }

    /// The leader checks for missing or idle workers.
    fn decide(&mut self) -> bool {
        let now_ms = self.now_ms;
        let events = self.launcher.as_mut().map_or(Vec::new(), |one| one.demand.decide(&self.state, now_ms));
        let decided = !events.is_empty();
        events.into_iter().for_each(|event| self.apply(event));
        decided
    }

    pub(super) fn random_launch(&mut self) {
        self.decide();
        let _ = match self.random.below(8) {
            0..3 => self.start_one(),
            3..6 => self.register_one(),
            6 => self.release_one(),
            _ => self.faults && self.end_one(),
        };
    }

    fn start_one(&mut self) -> bool {
        let asked = self.launcher().asked.iter().next().cloned();
        let Some(name) = asked else { return false };
        let reason = "simulated".to_string();
        match self.random.below(if self.faults { 10 } else { 1 }) {
            0..7 => {
                let launcher = self.launcher();
                launcher.asked.remove(&name);
                assert!(launcher.ever.insert(name.clone()), "{name} is started twice");
                launcher.processes.insert(name.clone(), None);
                launcher.counts[0] += 1;
                // The leader may stall before it receives the report.
                if self.leads {
                    self.say(LaunchReport::Started { id: format!("process of {name}"), name });
                }
            }
            7 if self.leads => self.say(LaunchReport::Waiting { name, reason }),
            _ if self.leads => {
                self.launcher().asked.remove(&name);
                self.launcher().counts[1] += 1;
                self.say(LaunchReport::Refused { name, reason, for_good: false });
            }
            _ => {}
        }
        true
    }

    fn register_one(&mut self) -> bool {
        let waiting = self.launcher().processes.iter().find(|(_, worker)| worker.is_none());
        let Some(name) = waiting.map(|(name, _)| name.clone()) else { return false };
        let worker = self.state.next_worker_id();
        self.workers_ever = worker.0;
        let mut process = SimWorker::new(SLOTS);
        process.ending = self.healing;
        self.workers.insert(worker, process);
        self.launcher().processes.insert(name.clone(), Some(worker));
        let profile = WorkerProfile { name, ..offering(SLOTS) };
        self.apply(Event::WorkerRegistered { worker, profile, at_ms: self.now_ms });
        true
    }

    /// A released worker exits; both its launcher and its connection report this.
    fn release_one(&mut self) -> bool {
        if !self.leads {
            return false;
        }
        let Some(name) = self.launcher().to_release.pop() else { return false };
        self.launcher().asked.remove(&name);
        if let Some(Some(worker)) = self.launcher().processes.remove(&name) {
            self.launcher().counts[2] += 1;
            // No job may be affected.
            self.workers.remove(&worker);
            self.apply(Event::WorkerLost { worker, at_ms: self.now_ms });
        }
        self.say(LaunchReport::Lost { name, reason: "it was released".into() });
        true
    }

    /// A process dies.
    fn end_one(&mut self) -> bool {
        let names: Vec<String> = self.launcher().processes.keys().cloned().collect();
        let Some(index) = self.random.pick(0..names.len()) else { return false };
        let name = names[index].clone();
        if let Some(worker) = self.launcher().processes[&name] {
            self.give_up(worker);
        }
        self.launcher().processes.remove(&name);
        self.launcher().counts[3] += 1;
        if self.leads {
            self.say(LaunchReport::Lost { name, reason: "killed".into() });
        }
        true
    }

    /// A worker's connection is lost; its process registers again.
    pub(super) fn note_disconnected(&mut self, worker: WorkerId) {
        let processes = self.launcher.iter_mut().flat_map(|launcher| launcher.processes.values_mut());
        processes.filter(|known| **known == Some(worker)).for_each(|known| *known = None);
    }

    /// A new leader's launcher receives the open launches and looks for their processes.
    pub(super) fn take_over_launches(&mut self) {
        let Some(launcher) = &mut self.launcher else { return };
        launcher.demand.clear();
        launcher.asked.clear();
        launcher.to_release = self.state.launches().to_release().collect();
        let known = self.state.launches().known();
        let names: BTreeSet<&String> =
            known.iter().map(|known| &known.request.name).chain(&launcher.to_release).collect();
        let strangers = launcher.processes.keys().filter(|name| !names.contains(name)).count();
        assert_eq!(strangers, 0, "nobody knows of a worker that was started");
        for known in known {
            let name = known.request.name;
            let lives = self.launcher().processes.contains_key(&name);
            match known.id {
                None if !lives && !self.launcher().ever.contains(&name) => {
                    self.launcher().asked.insert(name);
                }
                None if lives => self.say(LaunchReport::Started { id: format!("process of {name}"), name }),
                _ if lives => {}
                _ => self.say(LaunchReport::Lost { name, reason: "it is not there any more".into() }),
            }
        }
    }

    /// Runs one launcher step without faults; false if there is nothing to do.
    pub(super) fn launch_in_peace(&mut self) -> bool {
        self.launcher.is_some()
            && (self.decide() || self.start_one() || self.register_one() || self.release_one())
    }

    /// Advances time to the leader's next demand check.
    pub(super) fn wait_for_launches(&mut self) -> bool {
        let due_ms = self.launcher.as_ref().and_then(|launcher| launcher.demand.due_ms());
        self.now_ms = due_ms.map_or(self.now_ms, |due_ms| due_ms.max(self.now_ms));
        due_ms.is_some()
    }

    /// Once all jobs have ended, so must the workers started for them.
    pub(super) fn assert_nobody_is_left(&self) {
        let Some(launcher) = &self.launcher else { return };
        assert_eq!(self.state.launches().open().count(), 0, "{:?}", self.state.launches());
        assert!(launcher.processes.is_empty() && launcher.asked.is_empty(), "{:?}", launcher.processes);
    }
}
