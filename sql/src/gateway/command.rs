//! The command line and the life of the gateway's process.

use std::ffi::OsString;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{CommandFactory, Parser};
use flott::client::{Addresses, COORDINATOR_VARIABLE};
use flott::commands::{Settings, write_at_once};
use flott::internal::coordinator::rest::{RestOptions, Server};
use flott::internal::known;
use flott::internal::security::People;
use flott_schema::config::{Configuration, options};
use flott_schema::security::{Token, check_binding, check_bound_address};
use flott_schema::{Context, Error, Result, variables};

use super::runner::{Runner, Template};
use super::sessions::{Limits, Sessions};
use crate::shell::{failure, read};

const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long the jobs of queries get to end when the gateway does.
const SHUTDOWN_MAX: Duration = Duration::from_secs(10);
/// Keys of this process, which are no settings of jobs.
const OWN_PREFIXES: [&str; 3] = ["sql-gateway.", "env.log.", "coordinator."];

/// Serves SQL to Flink's sql-client, its JDBC driver and the dashboard, until Ctrl-C or SIGTERM.
///
/// Jobs run on the cluster that -m names, or else in this process.
#[derive(Parser)]
#[command(name = "flott sql-gateway", bin_name = "flott sql-gateway", after_help = EXAMPLES)]
struct Arguments {
    #[command(flatten)]
    settings: Settings,

    /// Submits jobs to this cluster: REST addresses of its coordinators
    #[arg(short = 'm', long, value_name = "HOST:PORT,..", env = COORDINATOR_VARIABLE)]
    coordinator: Option<String>,

    /// Runs a script of definitions at the start of each session; may be given several times
    #[arg(short, long, value_name = "FILE")]
    init: Vec<PathBuf>,

    /// Writes the address to a file once the server is up
    #[arg(long, value_name = "FILE")]
    address_file: Option<PathBuf>,

    /// Serves only the program that started it: reads a token from standard input, and ends when that closes
    #[arg(long, hide = true)]
    private: bool,
}

const EXAMPLES: &str = "Examples:
  flott sql-gateway
  flott sql-gateway -m localhost:8081 -i tables.sql -D sql-gateway.endpoint.rest.port=8084";

/// The flags, for the help and the completions of `flott`.
pub fn command() -> clap::Command {
    Arguments::command().name("sql-gateway")
}

/// Runs the command line, which begins with the command's name.
///
/// # Safety
/// No other thread may be running: this changes the arguments and the environment of the process.
pub unsafe fn main(words: &[OsString]) -> ExitCode {
    flott::internal::start_small();
    let mut arguments = Arguments::parse_from(words);
    arguments.coordinator.take_if(|addresses| addresses.trim().is_empty());
    // SAFETY: this is the only thread.
    unsafe {
        flott::internal::hide_secrets();
        std::env::set_var(variables::SUBMIT, arguments.coordinator.as_deref().unwrap_or(""));
    }
    arguments.run().map_or_else(|error| failure(&error, true), |()| ExitCode::SUCCESS)
}

fn listen(host: &str, port: u16) -> Result<TcpListener> {
    let advice =
        format!("cannot listen on {host}:{port} ({} names another port)", options::SQL_GATEWAY_PORT.key());
    TcpListener::bind((host, port)).map_err(|error| Error::io(advice, error))
}

fn public_port(configuration: &Configuration) -> Result<(TcpListener, RestOptions)> {
    let token = Token::from_configuration(configuration, |path| std::fs::read_to_string(path))?;
    let name = configuration.get(&options::SQL_GATEWAY_ADDRESS)?;
    let host = configuration.get(&options::SQL_GATEWAY_BIND_ADDRESS)?.or(name.clone());
    // Java's clients try only the IPv4 address of localhost.
    let host = host.filter(|host| host != "localhost").unwrap_or_else(|| "127.0.0.1".into());
    check_binding(options::SQL_GATEWAY_BIND_ADDRESS.key(), &host, &token)?;
    let people = People::from_configuration(configuration)?;
    let rest = RestOptions {
        token,
        people,
        advertised_address: name,
        ..RestOptions::from_configuration(configuration)?
    };
    let listener = listen(&host, configuration.get(&options::SQL_GATEWAY_PORT)?)?;
    check_bound_address(options::SQL_GATEWAY_BIND_ADDRESS.key(), listener.local_addr()?, &rest.token)?;
    Ok((listener, rest))
}

/// The folder of a private gateway's address file.
struct Scratch(PathBuf);

impl Scratch {
    /// It must be new, so that nothing else is ever removed.
    fn beside(file: &std::path::Path) -> Result<Self> {
        let folder = std::path::absolute(file)?.with_file_name("");
        match std::fs::read_dir(&folder)?.next() {
            None => Ok(Scratch(folder)),
            Some(_) => Err(Error::configuration("with --private, --address-file must be in an empty folder")),
        }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn private_port() -> Result<(TcpListener, RestOptions)> {
    let mut line = String::new();
    std::io::stdin().read_line(&mut line)?;
    Ok((
        listen("127.0.0.1", 0)?,
        RestOptions { token: Token::new(line.trim())?, threads: 2, ..RestOptions::default() },
    ))
}

impl Arguments {
    fn configuration(&self) -> Result<Configuration> {
        let own = if self.private {
            flott::process_configuration()?
        } else {
            self.settings.start("sql-gateway")?
        };
        // The gateway then asks for this secret too, or it would open the cluster to every user of the host.
        let cluster = self.coordinator.as_deref().map(str::parse::<Addresses>).transpose()?;
        let secret = cluster.and_then(|addresses| known::property(&addresses, &own));
        Ok(own.overlaid_with(Configuration::from_pairs(secret)?))
    }

    fn template(&self, configuration: &Configuration) -> Result<Template> {
        let mut settings = configuration.flattened();
        settings.retain(|(key, _)| !OWN_PREFIXES.iter().any(|prefix| key.starts_with(prefix)));
        let scripts = self
            .init
            .iter()
            .map(|path| read(path))
            .map(|one| Ok((one.name.clone(), one.text.at(|| one.name)?)));
        let template = Template {
            settings,
            scripts: scripts.collect::<Result<_>>()?,
            is_private: self.private,
            folders: configuration.get(&flott_schema::config::options::SQL_GATEWAY_FOLDERS)?,
        };
        // A mistake shows now, and not to each client.
        crate::session::on_large_stack(|| Runner::new(&template, &Default::default(), Vec::new()).map(drop))?;
        Ok(template)
    }

    fn run(&self) -> Result<()> {
        let configuration = self.configuration()?;
        let sessions = Arc::new(Sessions::new(
            self.template(&configuration)?,
            Limits::of(&configuration, self.private)?,
        ));
        let (listener, rest) = if self.private { private_port()? } else { public_port(&configuration)? };
        let url =
            format!("{}://{}", if rest.tls.is_some() { "https" } else { "http" }, listener.local_addr()?);
        let rest = RestOptions { content_length_max_bytes: flott_syntax::MAX_SCRIPT_BYTES as u64, ..rest };
        // For the client's data frames and functions. It is removed also if the client is killed.
        let _scratch = self
            .address_file
            .as_ref()
            .filter(|_| self.private)
            .map(|file| Scratch::beside(file))
            .transpose()?;
        let orphaned = Arc::new(tokio::sync::Notify::new());
        if self.private {
            let orphaned = orphaned.clone();
            std::thread::Builder::new().name("flott-parent".into()).spawn(move || {
                let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
                orphaned.notify_one();
            })?;
        }
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let mut signals = flott_host::EndSignals::listen()?;
            let _server = Server::start_endpoint(listener, rest, sessions.clone())?;
            match &self.address_file {
                Some(file) => write_at_once(file, &url)?,
                None => eprintln!("SQL gateway: {url}"),
            }
            loop {
                tokio::select! {
                    () = tokio::time::sleep(EXPIRY_INTERVAL) => sessions.expire(Instant::now()),
                    _ = signals.next() => break,
                    () = orphaned.notified() => break,
                }
            }
            if tokio::time::timeout(SHUTDOWN_MAX, sessions.shut_down()).await.is_err() {
                tracing::warn!("some statements did not end in time");
            }
            Ok(())
        })
    }
}
