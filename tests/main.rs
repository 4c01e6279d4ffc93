//! The system tests: whole jobs, real processes and real servers. See `README.md` beside this file.
//!
//! They share one process and run side by side. A test that measures or changes the process uses
//! `flott_testing::alone`.

mod chaos_support;
mod cluster_support;
mod log_support;
mod process;
mod servers;
mod support;

mod alerts;
mod availability;
mod bounded_programs;
mod chaos;
mod checkpoint_faults;
mod checkpoint_storage;
mod cluster;
mod commits;
mod control_plane;
mod coordinators;
mod databases;
mod diagnosis;
mod documents;
mod draining;
mod elastic;
mod exactly_once_files;
mod examples;
mod failures;
mod finished_tasks;
mod first_hour;
mod flink_cli;
mod from_checkpoints;
mod hdfs;
mod history;
mod kafka;
mod kerberos;
mod kit_checks;
mod multi_stream;
mod numbers;
mod object_store;
mod programs;
mod registry;
mod released;
mod remote_files;
mod restarts;
mod run_command;
mod savepoints;
mod security;
mod snapshots_of_jobs;
mod splits;
mod sql_shell;
mod storage;
mod tables;
mod tidy;
mod workers_on_demand;
mod yarn;
