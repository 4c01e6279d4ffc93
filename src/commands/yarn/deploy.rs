//! Deploys a cluster to YARN: validates it, uploads its program to HDFS, submits it, and waits for the
//! coordinator. A failed deployment is torn down.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use flott_schema::encoding::hex;
use flott_security::ProgramHasher;
use flott_yarn::hdfs::Hdfs;
use flott_yarn::http::Http;
use flott_yarn::kerberos::Login;
use flott_yarn::launch::{LOG_FOLDER, Launch, Shipped};
use flott_yarn::manager::{Report, ResourceManager, Room, Submission};
use flott_yarn::site::Site;

use super::container::{FLOTT, HANDED, Handed, JOB, Job, environment};
use super::interrupt::Interrupt;
use super::kerberos::Delegation;
use super::meeting::{CoordinatorEndpoint, Meeting};
use crate::commands::known;
use crate::schema::config::{Configuration, options};
use crate::schema::security::Token;
use crate::{Error, ErrorKind, Result};

/// Poll interval for the coordinator, and the number of polls per ResourceManager query.
const INTERVAL: Duration = Duration::from_millis(30);
const ASKS_A_REPORT: u32 = 10;
/// How long YARN may take to start the coordinator before the reason for the delay is printed.
const COMPLAINT_AFTER: Duration = Duration::from_secs(5);
/// Program size from which stripping debug information pays off.
const LARGE_BYTES: u64 = 32 << 20;
/// Prefix of settings that go to Hadoop, as in Flink: `flink.hadoop.KEY` sets KEY, `flink.yarn.KEY` sets yarn.KEY.
const HADOOP_PREFIX: &str = "flink.hadoop.";
const YARN_PREFIX: &str = "flink.yarn.";

/// A Hadoop cluster, as this user sees it.
pub(super) struct Hadoop {
    pub(super) manager: ResourceManager,
    hdfs: Hdfs,
    site: Site,
    user: String,
    login: Login,
    staging: String,
}

impl Hadoop {
    /// The cluster named by the configuration or the environment.
    pub(super) fn of(configuration: &Configuration) -> Result<Self> {
        let folder = match configuration.get(&options::HADOOP_CONF_DIR)? {
            Some(folder) => PathBuf::from(folder),
            None => Site::folder_of_environment(|name| std::env::var(name).ok())?,
        };
        let user = flott_yarn::user();
        let hadoop =
            configuration.below(HADOOP_PREFIX).map(|(key, value)| (key.to_string(), value.to_string()));
        let yarn =
            configuration.below(YARN_PREFIX).map(|(key, value)| (format!("yarn.{key}"), value.to_string()));
        let site = Site::read(&folder, &user, hadoop.chain(yarn))?;
        site.check()?;
        let login = Login::of(&configuration.flattened());
        let http = Http::of_site(&site, &user, &login)?;
        let hdfs = Hdfs::patient(site.file_system()?, http.clone(), Duration::ZERO);
        let staging = match configuration.get(&options::YARN_STAGING_DIRECTORY)? {
            // Use the cluster's scheme and NameNode.
            Some(folder) => match folder.split_once("://") {
                Some((_, rest)) => rest.find('/').map_or(String::new(), |at| rest[at..].to_string()),
                None => folder,
            },
            None => format!("{}/.flott", hdfs.find_home()?),
        };
        let staging = staging.trim_end_matches('/').to_string();
        if !staging.starts_with('/') {
            return Err(Error::configuration("expected an absolute folder path")
                .at(options::YARN_STAGING_DIRECTORY.key()));
        }
        Ok(Hadoop {
            manager: ResourceManager::over(site.managers()?, http),
            hdfs,
            site,
            user,
            login,
            staging,
        })
    }

    /// An application's discovery directory.
    pub(super) fn meeting(&self, application: &str) -> Result<Meeting> {
        Ok(Meeting::new(self.hdfs.clone(), &self.folder(application)))
    }

    fn folder(&self, application: &str) -> String {
        format!("{}/{application}", self.staging)
    }

    /// Uploads a program to HDFS, once per version.
    fn ship(&self, program: &Path) -> Result<Shipped> {
        let path = format!("{}/programs/{}", self.staging, digest(program)?);
        if let Some(status) = self.hdfs.status(&path)? {
            return Ok(Shipped::new(self.hdfs.uri(&path), status));
        }
        let slim = without_debug_information(program)?;
        let file = File::open(slim.as_ref().map_or(program, |slim| slim.path()))
            .and_then(|file| Ok((file.metadata()?.len(), file)));
        let (length, file) = file.map_err(|error| Error::io(program.display(), error))?;
        eprintln!(
            "uploading {} to HDFS ({} MB), once for this version",
            program.display(),
            length.div_ceil(1 << 20)
        );
        // Other clients may upload concurrently.
        let part = format!("{path}.{}", std::process::id());
        self.hdfs.write(&part, length, file)?;
        if !self.hdfs.rename(&part, &path)? {
            self.hdfs.delete(&part)?;
        }
        let status = self.hdfs.status(&path)?;
        let status =
            status.ok_or_else(|| Error::new(ErrorKind::Io, format!("{path} has disappeared from HDFS")))?;
        Ok(Shipped::new(self.hdfs.uri(&path), status))
    }
}

fn digest(program: &Path) -> Result<String> {
    let (digest, _) = ProgramHasher::of_file(program).map_err(|error| Error::io(program.display(), error))?;
    Ok(digest.to_string())
}

/// A stripped copy of a large program, if this host has `strip`.
fn without_debug_information(program: &Path) -> Result<Option<tempfile::NamedTempFile>> {
    if std::fs::metadata(program).map_or(0, |metadata| metadata.len()) < LARGE_BYTES {
        return Ok(None);
    }
    let copy =
        tempfile::NamedTempFile::new().map_err(|error| Error::io(std::env::temp_dir().display(), error))?;
    let status = Command::new("strip")
        .args(["--strip-debug", "-o"])
        .args([copy.path(), program])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    Ok(status.is_ok_and(|status| status.success()).then_some(copy))
}

/// A cluster to deploy.
pub(super) struct Plan {
    pub(super) name: String,
    pub(super) configuration: Configuration,
    /// The program that the cluster is dedicated to, and its file.
    pub(super) job: Option<(PathBuf, Job)>,
}

/// A running cluster.
pub(super) struct Deployed {
    pub(super) application: String,
    pub(super) endpoint: CoordinatorEndpoint,
}

impl Plan {
    /// Starts the cluster. Returns once its coordinator responds.
    pub(super) fn deploy(self, hadoop: &Hadoop, interrupt: &Interrupt) -> Result<Deployed> {
        if !flott_host::RUNS_WORKERS {
            return Err(Error::configuration(
                "this executable is uploaded to YARN, so start the cluster from a Linux host",
            ));
        }
        let queue = self.configuration.get(&options::YARN_QUEUE)?;
        hadoop.manager.check_queue(&queue)?;
        let new = hadoop.manager.new_application()?;
        self.check_room(hadoop, new.maximum)?;
        let meeting = hadoop.meeting(&new.id)?;
        // Detects an unwritable HDFS before anything runs.
        meeting.open()?;
        let begun =
            self.submit(hadoop, &new.id, queue).and_then(|()| wait(hadoop, &new.id, &meeting, interrupt));
        match begun {
            Ok(endpoint) => {
                known::remember(&endpoint.rest, &endpoint.secret)?;
                Ok(Deployed { application: new.id, endpoint })
            }
            Err(error) => {
                // The application may not have been submitted; report only the first error.
                let _ = hadoop.manager.kill(&new.id);
                let _ = meeting.close();
                Err(error)
            }
        }
    }

    /// Rejects resource requests that can never be met.
    fn check_room(&self, hadoop: &Hadoop, maximum: Room) -> Result<()> {
        let cluster = hadoop.manager.metrics()?;
        if cluster.nodes == 0 {
            return Err(Error::new(
                ErrorKind::Resources,
                "YARN has no node that runs containers now; is a NodeManager started?",
            ));
        }
        let coordinator = mebibytes(self.configuration.get(&options::COORDINATOR_MEMORY)?.bytes());
        let worker = mebibytes(self.configuration.get(&options::WORKER_MEMORY)?.bytes());
        for (who, flag, wanted) in [("the coordinator", "-jm", coordinator), ("a worker", "-tm", worker)] {
            if wanted > maximum.memory_mb {
                return Err(Error::new(
                    ErrorKind::Resources,
                    format!(
                        "{who} needs {wanted} MB ({flag}), and no container of this cluster may have more than {} MB (its \
                         largest node, or yarn.scheduler.maximum-allocation-mb)",
                        maximum.memory_mb
                    ),
                ));
            }
        }
        let slots = u64::from(self.configuration.get(&options::WORKER_SLOTS)?);
        let workers = u64::from(self.configuration.get(&options::SLOTS_MIN)?).div_ceil(slots);
        let wanted = coordinator + worker * workers;
        // A node that has just joined is not counted yet.
        if cluster.total_mb > 0 && wanted > cluster.total_mb {
            return Err(Error::new(
                ErrorKind::Resources,
                format!(
                    "the cluster has {} MB in total, but {wanted} MB are needed: {coordinator} MB for the coordinator (-jm) and {workers} times \
                     {worker} MB for workers (-n, -tm)",
                    cluster.total_mb
                ),
            ));
        }
        Ok(())
    }

    fn submit(&self, hadoop: &Hadoop, application: &str, queue: String) -> Result<()> {
        let get = &self.configuration;
        let own = std::env::current_exe().map_err(|error| Error::io("the flott program", error))?;
        let flott = hadoop.ship(&own)?;
        let mut files: BTreeMap<String, Shipped> = [(FLOTT.into(), flott.clone())].into();
        if let Some((program, _)) = &self.job {
            files.insert(JOB.into(), hadoop.ship(program)?);
        }
        let delegation = Delegation::of(&hadoop.site, &hadoop.login)?;
        let tokens = delegation.as_ref().map(|it| it.tokens(&hadoop.hdfs)).transpose()?.unwrap_or_default();
        if delegation.as_ref().is_some_and(|it| it.keytab.is_none()) {
            eprintln!(
                "without {} the cluster loses HDFS when its delegation token expires, by default after 7 days",
                options::KERBEROS_KEYTAB.key()
            );
        }
        let mut configuration = with_files(with_secret(get)?, &hadoop.site)?;
        if !get.is_set(&options::HIGH_AVAILABILITY_STORAGE_DIR) {
            // YARN may restart the coordinator on another node. This is not the application's folder, which
            // is deleted at the end: checkpoints may have to stay.
            let folder = format!("{}/recovery", hadoop.staging);
            hadoop.hdfs.make_folder(&folder)?;
            configuration
                .push((options::HIGH_AVAILABILITY_STORAGE_DIR.key().into(), hadoop.hdfs.uri(&folder)));
        }
        let handed = Handed {
            delegation,
            application: application.into(),
            user: hadoop.user.clone(),
            configuration,
            managers: hadoop.site.managers()?.into_iter().map(|manager| manager.scheduler).collect(),
            files: hadoop.site.file_system()?,
            folder: hadoop.folder(application),
            flott,
            job: self.job.as_ref().map(|(_, job)| job.clone()),
        };
        let tags = get.get(&options::YARN_TAGS)?;
        let submission = Submission {
            name: self.name.clone(),
            kind: get.get(&options::YARN_TYPE)?,
            queue,
            memory_mb: mebibytes(get.get(&options::COORDINATOR_MEMORY)?.bytes()),
            cores: get.get(&options::YARN_COORDINATOR_CORES)?,
            priority: u32::try_from(get.get(&options::YARN_PRIORITY)?).ok(),
            attempts: get.get(&options::YARN_ATTEMPTS)?,
            failures_validity_ms: u64::try_from(
                get.get(&options::YARN_ATTEMPT_FAILURES_INTERVAL)?.as_millis(),
            )
            .ok(),
            node_label: get.get(&options::YARN_NODE_LABEL)?,
            tags: tags.split(',').map(str::trim).filter(|tag| !tag.is_empty()).map(str::to_string).collect(),
            launch: Launch {
                tokens,
                files,
                environment: environment(&hadoop.user),
                command: format!(
                    "exec ./{FLOTT} coordinator --yarn >{LOG_FOLDER}/flott-coordinator.out 2>&1"
                ),
                secrets: [(HANDED.into(), serde_json::to_vec(&handed)?)].into(),
            },
        };
        hadoop.manager.submit(application, &submission)
    }
}

fn mebibytes(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}

/// The configuration for all processes, with the user's secret or a generated one.
fn with_secret(configuration: &Configuration) -> Result<Vec<(String, String)>> {
    let mut token = Token::from_configuration(configuration, |path| std::fs::read_to_string(path))?;
    if token.is_none() {
        token = new_secret()?;
    }
    // Containers cannot read this host's files.
    let secrets = [
        options::SECURITY_TOKEN.key(),
        options::SECURITY_TOKEN_FILE.key(),
        options::COORDINATOR_USERS_FILE.key(),
        options::KERBEROS_KEYTAB.key(),
    ];
    let mut pairs = configuration.flattened();
    pairs.retain(|(key, _)| !secrets.contains(&key.as_str()));
    pairs.push((options::SECURITY_TOKEN.key().into(), token.reveal().into()));
    Ok(pairs)
}

/// Inlines the HDFS settings from local files, which other hosts may lack.
fn with_files(mut pairs: Vec<(String, String)>, site: &Site) -> Result<Vec<(String, String)>> {
    pairs.retain(|(key, _)| !flott_storage::is_folder(key));
    for (key, value) in site.of_files()? {
        let key = format!("{HADOOP_PREFIX}{key}");
        if !pairs.iter().any(|(known, _)| *known == key) {
            pairs.push((key, value));
        }
    }
    Ok(pairs)
}

fn new_secret() -> Result<Token> {
    let mut random = [0; 24];
    let read = File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut random));
    read.map_err(|error| Error::io("/dev/urandom", error))?;
    Token::new(&hex(&random))
}

/// Waits until the coordinator responds, YARN reports failure, or the user interrupts: a queue may be full
/// for hours.
fn wait(
    hadoop: &Hadoop,
    application: &str,
    meeting: &Meeting,
    interrupt: &Interrupt,
) -> Result<CoordinatorEndpoint> {
    let begun = Instant::now();
    let mut has_complained = false;
    for turn in 1_u32.. {
        interrupt.check()?;
        if let Some(found) = meeting.find()? {
            return Ok(found);
        }
        if turn.is_multiple_of(ASKS_A_REPORT) {
            let report = hadoop.manager.report(application)?;
            let report = report.ok_or_else(|| {
                Error::new(ErrorKind::Resources, format!("YARN no longer knows {application}"))
            })?;
            if report.has_ended() {
                return Err(Error::new(
                    ErrorKind::Resources,
                    format!("{application} did not come up: {}", why(&report)),
                ));
            }
            if !has_complained && begun.elapsed() > COMPLAINT_AFTER {
                has_complained = true;
                eprintln!("{application} is waiting for YARN ({}): {}", report.state, report.reason());
            }
        }
        std::thread::sleep(INTERVAL);
    }
    Err(Error::internal("the wait for the coordinator ended early"))
}

/// Why an application ended, and where its log is.
pub(super) fn why(report: &Report) -> String {
    let logs = report.am_container_logs.as_ref().map_or(String::new(), |url| format!("; its log: {url}"));
    format!("{}{logs}", report.reason())
}
