# Cases for `promtool test rules`, run by alerts.rs. A value stands for a minute; each check lists all alerts that fire.
rule_files: [../deploy/grafana/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flott_coordinator_leader{job="a", instance="c2"}', values: 0x60 }
      - { series: 'flink_jobmanager_numRunningJobs{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_jobmanager_numRegisteredTaskManagers{job="a", instance="c1"}', values: 2x60 }
      - { series: 'flink_jobmanager_job_runningState{job="a", instance="c1", job_id="1", job_name="pay"}', values: 1x60 }
      - { series: 'flink_jobmanager_job_numRunningTasks{job="a", instance="c1", job_id="1", job_name="pay"}', values: 8x60 }
      - { series: 'flink_jobmanager_job_numRestarts{job="a", instance="c1", job_id="1", job_name="pay"}', values: 7x60 }
      - { series: 'flink_jobmanager_job_numberOfFailedCheckpoints{job="a", instance="c1", job_id="1", job_name="pay"}', values: 9x60 }
      - { series: 'flott_job_checkpoint_age_seconds{job="a", instance="c1", job_id="1", job_name="pay"}', values: 3500x60 }
      - { series: 'flott_job_checkpoint_interval_seconds{job="a", instance="c1", job_id="1", job_name="pay"}', values: 3600x60 }
      - { series: 'flink_taskmanager_job_task_operator_pendingRecords{job_id="1", job_name="pay"}', values: 50000x60 }
    promql_expr_test:
      - expr: &firing sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: []

  - name: no coordinator was ever scraped
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="FlottHasNoCoordinator"}', value: 1 }

  - name: all coordinators of one of two clusters are lost
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x4 stale }
      - { series: 'flott_coordinator_leader{job="a", instance="c2"}', values: 0x4 stale }
      - { series: 'flott_coordinator_leader{job="b", instance="c9"}', values: 1x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="FlottHasNoCoordinator", job="a"}', value: 1 }
      - expr: *firing
        eval_time: 50m
        exp_samples:
          - { labels: '{alertname="FlottHasNoCoordinator", job="a"}', value: 1 }

  - name: one of two clusters loses its quorum
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x4 stale }
      - { series: 'flott_coordinator_leader{job="a", instance="c2"}', values: 0x60 }
      - { series: 'flott_coordinator_leader{job="b", instance="c9"}', values: 1x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="FlottHasNoLeader", job="a"}', value: 1 }

  - name: all workers are lost, and a follower that is cut off does not know
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flott_coordinator_leader{job="a", instance="c2"}', values: 0x60 }
      - { series: 'flink_jobmanager_numRunningJobs{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_jobmanager_numRegisteredTaskManagers{job="a", instance="c1"}', values: 2x4 0x9 2x9 }
      - { series: 'flink_jobmanager_job_runningState{job="a", instance="c1", job_id="1", job_name="pay"}', values: 1x60 }
      - { series: 'flink_jobmanager_job_numRunningTasks{job="a", instance="c1", job_id="1", job_name="pay"}', values: 8x4 0x9 8x9 }
      - { series: 'flink_jobmanager_job_runningState{job="a", instance="c2", job_id="1", job_name="pay"}', values: 1x60 }
      - { series: 'flink_jobmanager_job_numRunningTasks{job="a", instance="c2", job_id="1", job_name="pay"}', values: 8x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="FlottHasNoWorkers", job="a"}', value: 1 }
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="FlottHasNoWorkers", job="a"}', value: 1 }
          - { labels: '{alertname="FlottJobDoesNotRun", job_id="1", job_name="pay"}', value: 1 }
      - expr: *firing
        eval_time: 16m
        exp_samples: []

  - name: a cluster without jobs needs no workers
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_jobmanager_numRunningJobs{job="a", instance="c1"}', values: 0x60 }
      - { series: 'flink_jobmanager_numRegisteredTaskManagers{job="a", instance="c1"}', values: 0x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []

  - name: a job never ends its restart
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_jobmanager_job_runningState{job="a", instance="c1", job_id="1", job_name="pay"}', values: 0x60 }
      - { series: 'flink_jobmanager_job_numRunningTasks{job="a", instance="c1", job_id="1", job_name="pay"}', values: 1x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="FlottJobDoesNotRun", job_id="1", job_name="pay"}', value: 1 }

  - name: a worker freezes
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flott_job_silent_tasks{job="a", instance="c1", job_id="1", job_name="pay", tm_id="w1"}', values: _x5 4 4 stale }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="FlottWorkerIsSilent", job="a", tm_id="w1"}', value: 1 }
      - expr: *firing
        eval_time: 8m
        exp_samples: []

  - name: a job fails and is submitted again; a query fails too
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flott_job_failed{job="a", instance="c1", job_id="1", job_name="pay"}', values: _x5 1x4 0x9 }
      - { series: 'flott_job_failed{job="a", instance="c1", job_id="2", job_name="collect"}', values: 1x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="FlottJobFailed", job_id="1", job_name="pay"}', value: 1 }
      - expr: *firing
        eval_time: 11m
        exp_samples: []

  - name: a job restarts every few minutes
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_jobmanager_job_numRestarts{job="a", instance="c1", job_id="1", job_name="pay"}', values: 0x19 1 1 2 2 3x30 }
    promql_expr_test:
      - expr: *firing
        eval_time: 21m
        exp_samples: []
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="FlottJobRestartsOften", job_id="1", job_name="pay"}', value: 1 }
      - expr: *firing
        eval_time: 45m
        exp_samples: []

  - name: checkpoints fail
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_jobmanager_job_numberOfFailedCheckpoints{job="a", instance="c1", job_id="1", job_name="pay"}', values: 0x30 1+1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 31m
        exp_samples: []
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="FlottCheckpointsFail", job_id="1", job_name="pay"}', value: 1 }

  - name: a checkpoint neither fails nor completes
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flott_job_checkpoint_age_seconds{job="a", instance="c1", job_id="1", job_name="pay"}', values: 0+60x9 5x9 }
      - { series: 'flott_job_checkpoint_interval_seconds{job="a", instance="c1", job_id="1", job_name="pay"}', values: 10x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="FlottCheckpointIsOverdue", job_id="1", job_name="pay"}', value: 1 }
      - expr: *firing
        eval_time: 11m
        exp_samples: []

  - name: scheduled savepoints fail, and then work again
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flott_job_scheduled_savepoints_failed{job="a", instance="c1", job_id="1", job_name="pay"}', values: 0 1 2 3 0x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="FlottScheduledSavepointsFail", job_id="1", job_name="pay"}', value: 1 }
      - expr: *firing
        eval_time: 5m
        exp_samples: []

  - name: the source lag grows
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_taskmanager_job_task_operator_pendingRecords{job_id="1", job_name="pay"}', values: 20000+5000x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 29m
        exp_samples: []
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - { labels: '{alertname="FlottJobFallsBehind", job_id="1", job_name="pay"}', value: 1 }

  - name: backpressure lasts
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_taskmanager_job_task_backPressuredTimeMsPerSecond{job_id="1", job_name="pay", task_name="Map"}', values: 900x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
        exp_samples: []
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="FlottVertexIsTooSlow", job_id="1", job_name="pay", task_name="Map"}', value: 1 }

  - name: a host runs out of memory
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flink_taskmanager_System_Memory_Available{host="h"}', values: 4000000000x4 100000000x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="FlottHostIsShortOfMemory", host="h"}', value: 1 }

  - name: deletions fail
    interval: 1m
    input_series:
      - { series: 'flott_coordinator_leader{job="a", instance="c1"}', values: 1x60 }
      - { series: 'flott_coordinator_snapshot_deletions_failed{job="a", instance="c1"}', values: 0x4 2x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="FlottSnapshotsAreNotDeleted", instance="c1"}', value: 1 }
