//! Accepts TLS connections for the REST API. Plaintext clients get an HTTP error.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use actix_http::error::DispatchError;
use actix_http::{HttpService, Protocol};
use actix_server::ServerBuilder;
use actix_service::{ServiceFactoryExt, fn_service, map_config};
use actix_web::App;
use actix_web::dev::AppConfig;
use actix_web::web::{PayloadConfig, ServiceConfig};
use flott_security::{Accepted, Stream, Tls};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Maximum request head read before refusing a plaintext request.
const HEAD_BYTES_MAX: u64 = 64 << 10;

/// Timeout for that read, and for the client to read the response.
const PARTING: Duration = Duration::from_secs(1);

/// Adds the handlers of an API.
pub(super) type Handlers = Arc<dyn Fn(&mut ServiceConfig) + Send + Sync>;

/// What a server needs besides the port.
#[derive(Clone)]
pub(super) struct Behind {
    pub handlers: Handlers,
    pub tls: Tls,
    pub body_bytes_max: usize,
    pub head_deadline: Duration,
    pub idleness: Duration,
}

/// Makes `server` serve requests over TLS.
pub(super) fn listen(
    server: ServerBuilder,
    listener: TcpListener,
    behind: Behind,
) -> io::Result<ServerBuilder> {
    server.listen("flott-rest", listener, move || {
        let Behind { handlers, tls, body_bytes_max, head_deadline, idleness } = behind.clone();
        let app = App::new().app_data(PayloadConfig::new(body_bytes_max)).configure(&*handlers);
        let http = HttpService::build()
            .keep_alive(idleness)
            .client_request_timeout(head_deadline)
            .secure()
            .finish(map_config(app, |()| AppConfig::default()));
        fn_service(move |stream: TcpStream| {
            let tls = tls.clone();
            async move {
                let peer = stream.peer_addr().ok();
                let _ = stream.set_nodelay(true);
                let stream = open(stream, &tls).await.map_err(DispatchError::Io)?;
                Ok::<_, DispatchError>((stream, Protocol::Http1, peer))
            }
        })
        .and_then(http)
    })
}

async fn open(stream: TcpStream, tls: &Tls) -> io::Result<Stream> {
    match tls.accept(stream).await {
        Ok(Accepted::Encrypted(stream)) => Ok(stream),
        Ok(Accepted::Plain(mut stream)) => {
            let _ = timeout(PARTING, refuse(&mut stream)).await;
            Err(io::Error::new(io::ErrorKind::InvalidData, "the caller does not speak TLS"))
        }
        Err(failure) => {
            tracing::debug!(%failure, "a caller of the REST API is refused");
            Err(io::Error::new(io::ErrorKind::InvalidData, failure))
        }
    }
}

/// Refuses any plaintext request.
async fn refuse(stream: &mut TcpStream) -> io::Result<()> {
    let (mut head, mut bytes) = (Vec::new(), (&mut *stream).take(HEAD_BYTES_MAX));
    while !head.windows(4).any(|end| end == b"\r\n\r\n") && bytes.read_buf(&mut head).await? > 0 {}
    let body =
        serde_json::json!({ "errors": ["this port speaks TLS: call it as https://HOST:PORT"] }).to_string();
    let length = body.len();
    let answer = format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
    );
    stream.write_all(answer.as_bytes()).await?;
    stream.shutdown().await?;
    // Closing with unread data would reset the connection before the client reads the response.
    let mut rest = [0; 1 << 10];
    while stream.read(&mut rest).await? > 0 {}
    Ok(())
}
