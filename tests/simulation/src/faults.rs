//! The faults, and what users do meanwhile. Each undoes itself after a while.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flott_coordinator::machine::{OperationId, Purpose};
use flott_coordinator::service::{CoordinatorError, SnapshotRequest};
use flott_schema::snapshot::{SavepointFormat, SnapshotKind};
use tokio::time::sleep;

use crate::coordinator::SKEWS_MS;
use crate::scenario::{Cluster, JOBS};
use crate::{chance, trace};

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    CrashCoordinator,
    CrashAllCoordinators,
    StopCoordinator,
    FreezeCoordinator,
    SlowDisks,
    RefuseSyncs,
    SkewClock,
    ChangeMembers,
    CrashWorker,
    FreezeWorker,
    DrainWorker,
    FailTask,
    Isolate,
    Partition,
    BadNetwork,
    StorageOutage,
    Rescale,
    Savepoint,
}

use Fault::*;

pub const ALL: [Fault; 18] = [
    CrashCoordinator,
    CrashAllCoordinators,
    StopCoordinator,
    FreezeCoordinator,
    SlowDisks,
    RefuseSyncs,
    SkewClock,
    ChangeMembers,
    CrashWorker,
    FreezeWorker,
    DrainWorker,
    FailTask,
    Isolate,
    Partition,
    BadNetwork,
    StorageOutage,
    Rescale,
    Savepoint,
];

/// Requests may be refused or time out, as a user's would.
pub async fn strike(cluster: Rc<Cluster>, fault: Fault) -> Option<()> {
    let any = chance::one_of(&cluster.coordinators);
    let host = cluster.leader().filter(|_| !chance::one_in(3)).map_or(any, |(host, ..)| host);
    let (worker, job) = (chance::one_of(&cluster.workers), *chance::one_of(&JOBS));
    let length = chance::millis(*chance::one_of(&[300, 3_000, 9_000]));
    let operation = OperationId(chance::below(u64::MAX).into());
    let target = match fault {
        CrashCoordinator | StopCoordinator | FreezeCoordinator | RefuseSyncs | SkewClock | Isolate => {
            host.address.clone()
        }
        ChangeMembers => any.address.clone(),
        CrashWorker | FreezeWorker | DrainWorker | FailTask => worker.address.clone(),
        Rescale | Savepoint => format!("job {}", job.0),
        CrashAllCoordinators | SlowDisks | Partition | BadNetwork | StorageOutage => "cluster".into(),
    };
    trace::note(format!("fault: {fault:?}, {target}, {length:?}"));
    let conditions = &cluster.world.network.conditions;
    match fault {
        CrashCoordinator | CrashAllCoordinators => {
            let hosts = if matches!(fault, CrashCoordinator) {
                std::slice::from_ref(host)
            } else {
                &cluster.coordinators[..]
            };
            hosts.iter().for_each(|host| host.crash());
            for host in hosts {
                sleep(length / hosts.len() as u32).await;
                host.start();
            }
        }
        StopCoordinator => {
            let (handle, group) = host.service.borrow().clone()?;
            group.hand_over().await;
            handle.stop().await.ok()?;
            drop((handle, group));
            sleep(length).await;
            host.start();
        }
        FreezeCoordinator | FreezeWorker => {
            let process = if matches!(fault, FreezeWorker) { &worker.process } else { &host.process };
            process.borrow().as_ref()?.freeze(true);
            sleep(length).await;
            process.borrow().as_ref()?.freeze(false);
        }
        SlowDisks => cluster
            .coordinators
            .iter()
            .for_each(|host| host.disk.borrow().contents().sync_max_ms = *chance::one_of(&[0, 50, 400])),
        RefuseSyncs => {
            host.disk.borrow().contents().refuses_syncs = true;
            sleep(length).await;
            host.crash();
            host.start();
        }
        SkewClock => SKEWS_MS[host.index].store(chance::below(7_200_000), Ordering::Relaxed),
        ChangeMembers => {
            let (_, _, group) = cluster.leader()?;
            any.start();
            let outcome = match group.own().members.values().any(|address| *address == any.address) {
                true => group.remove(&any.address).await.map(|_| "removed"),
                false => group.promote(group.admit(&any.address).await.ok()?).await.map(|()| "added"),
            };
            trace::note(format!("{}: {outcome:?}", any.address));
        }
        CrashWorker => {
            worker.crash();
            sleep(length).await;
            worker.start();
        }
        DrainWorker => {
            let state = cluster.state().await?;
            let (id, _) = state
                .workers()
                .iter()
                .rfind(|(_, record)| record.profile().data_address == worker.address)?;
            let _ = cluster.leader()?.1.drain_worker(*id).await;
            sleep(length).await;
            worker.crash();
            worker.start();
        }
        FailTask => worker.failure.notify_one(),
        Isolate | Partition => {
            let hosts = cluster
                .coordinators
                .iter()
                .map(|host| &host.address)
                .chain(cluster.workers.iter().map(|host| &host.address));
            let (inside, outside): (Vec<&String>, Vec<&String>) = hosts.partition(|address| {
                if matches!(fault, Isolate) { **address == host.address } else { chance::one_in(2) }
            });
            let mut cut: Vec<_> = inside
                .iter()
                .flat_map(|from| outside.iter().map(|to| (from.to_string(), to.to_string())))
                .collect();
            if !chance::one_in(4) {
                cut.extend(cut.clone().into_iter().map(|(from, to)| (to, from)));
            }
            conditions.send_modify(|now| now.cut.extend(cut.clone()));
            sleep(length).await;
            conditions.send_modify(|now| now.cut.retain(|way| !cut.contains(way)));
        }
        BadNetwork => {
            conditions.send_modify(|now| {
                (now.delay_max_ms, now.losses, now.resets) =
                    (chance::below(100), chance::below(100), chance::below(20))
            });
            sleep(length).await;
            conditions.send_modify(|now| (now.delay_max_ms, now.losses, now.resets) = (0, 0, 0));
        }
        StorageOutage => {
            cluster.world.outages.update(|count| count + 1);
            sleep(length).await;
            cluster.world.outages.update(|count| count - 1);
        }
        Rescale => {
            let state = cluster.state().await?;
            let parallelism = state
                .job(job)?
                .graph()
                .vertices
                .iter()
                .map(|vertex| (vertex.id, 1 + chance::below(4) as u32));
            let request = SnapshotRequest::rescale(parallelism.collect(), operation);
            // The user may give up while the state is prefetched.
            while let Err(CoordinatorError::AwaitsState { .. }) =
                cluster.leader()?.1.request_snapshot(job, request.clone()).await
                && !chance::one_in(100)
            {
                sleep(Duration::from_millis(200)).await;
            }
        }
        Savepoint => {
            let kind = SnapshotKind::Savepoint(SavepointFormat::Canonical);
            let request = SnapshotRequest {
                kind,
                purpose: Purpose::GoOn,
                target: None,
                parallelism: BTreeMap::new(),
                operation,
                is_urgent: false,
            };
            cluster.leader()?.1.request_snapshot(job, request).await.ok()?;
        }
    }
    Some(())
}
