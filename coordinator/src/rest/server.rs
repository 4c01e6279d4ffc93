//! The server's threads, port and shutdown.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use actix_web::dev::ServerHandle as ActixHandle;
use actix_web::web::{Data, to};
use actix_web::{App, HttpServer};
use tokio::sync::oneshot;

use super::api::Api;
use super::disposals::Disposals;
use super::door::{self, Behind, Handlers};
use super::endpoint::{self, Endpoint, Hosted};
use super::gate::serve;
use super::keep;
use super::options::{RestOptions, StartError};
use super::sampler;
use super::services::Services;
use crate::trends::Trends;
use flott_schema::config::options::REST_BIND_ADDRESS;
use flott_schema::security::check_bound_address;

/// Connections that wait to be accepted.
const BACKLOG: u32 = 256;

/// Connections a thread serves at once; further ones wait.
const CONNECTIONS_MAX: usize = 1_024;

/// Deadline for the head of a request.
const HEAD_DEADLINE: Duration = Duration::from_secs(10);

/// Grace period for in-flight requests on shutdown.
const SHUTDOWN_SECS: u64 = 2;

/// File-reading threads per request thread.
const BLOCKING_THREADS_MAX: usize = 4;

/// The server of the REST API.
#[derive(Debug)]
pub struct Server;

impl Server {
    /// Opens the port and serves requests on dedicated threads.
    pub fn start(options: RestOptions, services: Services) -> Result<ServerHandle, StartError> {
        let listener = bind(&options)?;
        let address = listener.local_addr().map_err(StartError::Thread)?;
        check_bound_address(REST_BIND_ADDRESS.key(), address, &options.token).map_err(StartError::Open)?;
        let own = options.advertised_address.clone().filter(|_| options.bind_ports != [0]);
        let api = Data::new(Api {
            options,
            services,
            address: own.unwrap_or_else(|| address.to_string()),
            disposals: Disposals::default(),
            trends: Trends::default(),
            flames: Default::default(),
            rescales: Default::default(),
            upgrades: Default::default(),
        });
        let (shared, own) = (api.clone(), api.clone());
        let handlers: Handlers =
            Arc::new(move |app| _ = app.app_data(shared.clone()).default_service(to(serve)));
        Self::run(listener, &api.options, handlers, move || {
            actix_rt::spawn(sampler::run(own.clone()));
            if let Some(shelf) = own.options.shelf.clone() {
                actix_rt::spawn(keep::run(own.clone(), shelf));
            }
            async move { keep::finish(&own).await }
        })
    }

    /// Serves another API with the same TLS, tokens and checks of origin.
    pub fn start_endpoint(
        listener: TcpListener,
        options: RestOptions,
        endpoint: Arc<dyn Endpoint>,
    ) -> Result<ServerHandle, StartError> {
        let hosted = Data::new(Hosted { options: options.clone(), endpoint });
        let handlers: Handlers =
            Arc::new(move |app| _ = app.app_data(hosted.clone()).default_service(to(endpoint::serve)));
        Self::run(listener, &options, handlers, || async {})
    }

    /// `begin` runs on the server's thread, and returns what is to be done at the end.
    fn run<End: Future<Output = ()>>(
        listener: TcpListener,
        options: &RestOptions,
        handlers: Handlers,
        begin: impl FnOnce() -> End + Send + 'static,
    ) -> Result<ServerHandle, StartError> {
        let address = listener.local_addr().map_err(StartError::Thread)?;
        let threads = options.threads.max(1);
        let idleness = Duration::from_millis(options.idleness_timeout_ms);
        let body_max = usize::try_from(options.content_length_max_bytes).unwrap_or(usize::MAX);
        let (tls, scheme) = (options.tls.clone(), if options.tls.is_some() { "https" } else { "http" });
        let (started, start) = std::sync::mpsc::sync_channel(1);
        let thread = thread::Builder::new().name("flott-rest".into()).spawn(move || {
            let system = actix_rt::System::new();
            system.block_on(async move {
                let end = begin();
                let server = match tls {
                    Some(tls) => {
                        let behind = Behind {
                            handlers,
                            tls,
                            body_bytes_max: body_max,
                            head_deadline: HEAD_DEADLINE,
                            idleness,
                        };
                        let server = actix_server::Server::build()
                            .workers(threads)
                            .worker_max_blocking_threads(BLOCKING_THREADS_MAX)
                            .backlog(BACKLOG)
                            .max_concurrent_connections(CONNECTIONS_MAX)
                            .shutdown_timeout(SHUTDOWN_SECS)
                            .disable_signals();
                        door::listen(server, listener, behind).map(actix_server::ServerBuilder::run)
                    }
                    None => HttpServer::new(move || {
                        App::new()
                            .app_data(actix_web::web::PayloadConfig::new(body_max))
                            .configure(&*handlers)
                    })
                    .workers(threads)
                    .worker_max_blocking_threads(BLOCKING_THREADS_MAX)
                    .backlog(BACKLOG)
                    .max_connections(CONNECTIONS_MAX)
                    .client_request_timeout(HEAD_DEADLINE)
                    .keep_alive(idleness)
                    .tcp_nodelay(true)
                    .shutdown_timeout(SHUTDOWN_SECS)
                    .disable_signals()
                    .listen(listener)
                    .map(HttpServer::run),
                };
                match server {
                    Ok(server) => {
                        let _ = started.send(Ok(server.handle()));
                        if let Err(error) = server.await {
                            tracing::error!(%error, "the REST API has ended");
                        }
                        end.await;
                    }
                    Err(error) => {
                        let _ = started.send(Err(error));
                    }
                }
            });
        });
        let thread = thread.map_err(StartError::Thread)?;
        let gone = || std::io::Error::other("the thread ended at once");
        let server = start.recv().map_err(|_| StartError::Thread(gone()))?.map_err(StartError::Thread)?;
        tracing::info!(%address, scheme, "REST API");
        Ok(ServerHandle { address, server, thread: Some(thread) })
    }
}

/// Opens the first free port.
fn bind(options: &RestOptions) -> Result<TcpListener, StartError> {
    let mut last = std::io::Error::from(std::io::ErrorKind::InvalidInput);
    for port in &options.bind_ports {
        match TcpListener::bind((options.bind_address.as_str(), *port)) {
            Ok(listener) => return Ok(listener),
            Err(error) => last = error,
        }
    }
    let ports: Vec<String> = options.bind_ports.iter().take(10).map(u16::to_string).collect();
    Err(StartError::Bind { address: options.bind_address.clone(), ports: ports.join(", "), source: last })
}

/// A running server, which stops when this is dropped.
#[derive(Debug)]
pub struct ServerHandle {
    address: SocketAddr,
    server: ActixHandle,
    thread: Option<thread::JoinHandle<()>>,
}

impl ServerHandle {
    /// The listen address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops the server after a short grace period for in-flight requests. Returns when the port is closed.
    pub async fn stop(mut self) {
        let (ended, end) = oneshot::channel();
        drop(self.server.stop(true));
        if let Some(thread) = self.thread.take() {
            thread::spawn(move || {
                let _ = ended.send(thread.join());
            });
            if let Ok(Err(_)) = end.await {
                tracing::error!("the REST API thread panicked");
            }
        }
    }
}

impl Drop for ServerHandle {
    fn drop(&mut self) {
        // Creating the future sends the command; shutdown is not awaited.
        drop(self.server.stop(false));
    }
}
