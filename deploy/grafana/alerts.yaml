# Alert rules for Prometheus (`rule_files`), over the /metrics of coordinators and workers.
# Give each cluster its own scrape job: the rules tell clusters apart by the label `job`.
# Followers may lag, so rules on the state of a job read the leader's series only.
groups:
  - name: flott
    rules:
      - alert: FlottHasNoCoordinator
        # A cluster that was there during the last day, or none at all.
        expr: >-
          (group by (job) (last_over_time(flott_coordinator_leader[1d])) unless group by (job) (flott_coordinator_leader))
          or absent_over_time(flott_coordinator_leader[1d])
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No coordinator answers
          description: All are down, or Prometheus cannot scrape them. Without one, no checkpoint is taken and no job is restarted.

      - alert: FlottHasNoLeader
        expr: sum by (job) (flott_coordinator_leader) < 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The coordinators have no leader
          description: Tasks keep running, without checkpoints and restarts. `flott cluster status` shows which coordinators are missing.

      - alert: FlottHasNoWorkers
        expr: >-
          max by (job) (flink_jobmanager_numRunningJobs > 0 and flink_jobmanager_numRegisteredTaskManagers == 0
          and flott_coordinator_leader == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Jobs are waiting, and no worker is registered
          description: Start workers. If a launcher should start them, `flott cluster status` shows what stops it.

      - alert: FlottWorkerIsSilent
        expr: sum by (job, tm_id) (flott_job_silent_tasks) > 0
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: "Worker {{ $labels.tm_id }} has stopped reporting on {{ $value }} tasks"
          description: The worker or an executor is frozen or cut off. Its tasks fail after `heartbeat.timeout`.

      - alert: FlottJobFailed
        # `collect` is the name of an interactive SELECT, whose user sees the error.
        expr: >-
          max by (job_id, job_name) (flott_job_failed{job_name!="collect"} and on (job, instance) flott_coordinator_leader == 1) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job_name }} has failed and will not restart"
          description: "`flott info {{ $labels.job_id }}` shows the cause. The alert ends when a job of this name is submitted, or after a day."

      - alert: FlottJobDoesNotRun
        # A job that has lost its workers is RUNNING while it waits for slots.
        expr: >-
          max by (job_id, job_name) (flink_jobmanager_job_runningState * flink_jobmanager_job_numRunningTasks
          and on (job, instance) flott_coordinator_leader == 1) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job_name }} has not run for five minutes"
          description: It is waiting for slots, restoring or restarting. `flott info {{ $labels.job_id }}` shows which.

      - alert: FlottJobRestartsOften
        expr: max by (job_id, job_name) (delta(flink_jobmanager_job_numRestarts[15m])) >= 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job_name }} has restarted {{ $value | humanize }} times in 15 minutes"
          description: The dashboard shows the failures, under Exceptions.

      - alert: FlottCheckpointsFail
        expr: max by (job_id, job_name) (delta(flink_jobmanager_job_numberOfFailedCheckpoints[30m])) >= 3
        labels: { severity: warning }
        annotations:
          summary: Checkpoints of {{ $labels.job_name }} fail
          description: A restart would go back to an older one. The dashboard shows the cause, under Checkpoints.

      - alert: FlottCheckpointIsOverdue
        expr: >-
          max by (job_id, job_name) (flott_job_checkpoint_age_seconds > 3 * flott_job_checkpoint_interval_seconds + 300
          and on (job, instance) flott_coordinator_leader == 1)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job_name }} has completed no checkpoint for {{ $value | humanizeDuration }}"
          description: Exactly-once sinks commit nothing meanwhile. The dashboard shows the slow tasks, under Checkpoints.

      - alert: FlottScheduledSavepointsFail
        expr: max by (job_id, job_name) (flott_job_scheduled_savepoints_failed) >= 2
        labels: { severity: warning }
        annotations:
          summary: Scheduled savepoints of {{ $labels.job_name }} fail
          description: The job goes on, but its newest savepoint grows old. The job's page shows the cause.

      - alert: FlottJobFallsBehind
        expr: >-
          sum by (job_id, job_name) (flink_taskmanager_job_task_operator_pendingRecords) > 10000
          and sum by (job_id, job_name) (flink_taskmanager_job_task_operator_pendingRecords)
          > 1.2 * sum by (job_id, job_name) (flink_taskmanager_job_task_operator_pendingRecords offset 15m)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The source lag of {{ $labels.job_name }} grows: {{ $value | humanize }} records"
          description: The dashboard marks its bottleneck. `flott rescale {{ $labels.job_id }} -p N` raises its parallelism.

      - alert: FlottVertexIsTooSlow
        expr: max by (job_id, job_name, task_name) (flink_taskmanager_job_task_backPressuredTimeMsPerSecond) > 800
        for: 15m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.task_name }} of {{ $labels.job_name }} is backpressured"
          description: Backpressure is above 80 %. The bottleneck is downstream, and the dashboard marks it.

      - alert: FlottHostIsShortOfMemory
        expr: min by (host) (flink_taskmanager_System_Memory_Available) < 512 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.host }} has less than 512 MiB of free memory"
          description: The kernel may kill an executor. `worker.slot.memory` limits each slot.

      - alert: FlottSnapshotsAreNotDeleted
        expr: max by (instance) (delta(flott_coordinator_snapshot_deletions_failed[1h])) > 0
        labels: { severity: info }
        annotations:
          summary: Files of old snapshots cannot be deleted
          description: The log of the coordinator at {{ $labels.instance }} names them.
