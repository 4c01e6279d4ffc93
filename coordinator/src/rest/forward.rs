//! A follower proxies requests to the leader and streams the responses back.
//!
//! Uses one connection per request: few requests take this path, and the leader may change.

use std::error::Error;
use std::io;
use std::time::Duration;

use actix_web::body::SizedStream;
use actix_web::http::header::{self, HeaderName};
use actix_web::http::{Method, StatusCode};
use actix_web::web::{Bytes, Payload};
use actix_web::{HttpRequest, HttpResponse};
use flott_security::Stream;
use futures_util::stream::LocalBoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use http_body_util::{BodyExt, Either, Empty, Limited, StreamBody};
use hyper::body::{Body, Frame, Incoming};
use hyper::http::request::Builder;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::api::Api;
use super::error::ApiError;
use super::headers::FORWARDED;

/// Request headers to forward.
const HANDED_ON: [HeaderName; 5] =
    [header::AUTHORIZATION, header::CONTENT_TYPE, header::CONTENT_LENGTH, header::ACCEPT, header::RANGE];

/// Response headers to forward.
const HANDED_BACK: [HeaderName; 3] = [header::CONTENT_TYPE, header::CONTENT_RANGE, header::WWW_AUTHENTICATE];

/// Maximum size of a fully buffered response.
const FETCHED_BYTES_MAX: usize = 16 << 20;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

type AnyError = Box<dyn Error + Send + Sync>;

/// Forwards a request to the leader at `address`. The caller sets the deadline for the response's head.
pub(super) async fn forward(
    request: &HttpRequest,
    payload: Payload,
    address: &str,
    api: &Api,
) -> Result<HttpResponse, ApiError> {
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    proxy(request, payload, ("leader", address), path, api).await
}

/// The same for any server of the cluster, and another path.
pub(super) async fn proxy(
    request: &HttpRequest,
    payload: Payload,
    (server, address): (&str, &str),
    path: &str,
    api: &Api,
) -> Result<HttpResponse, ApiError> {
    let silence = Duration::from_millis(api.options.idleness_timeout_ms);
    let client = request.peer_addr().map_or_else(|| "1".to_string(), |client| client.to_string());
    let mut head = head(request.method(), path, address, &client);
    for name in HANDED_ON {
        if let Some(value) = request.headers().get(&name) {
            head = head.header(name.as_str(), value.as_bytes());
        }
    }
    let has = |name| request.headers().contains_key(name);
    let body = if has(header::CONTENT_LENGTH) || has(header::TRANSFER_ENCODING) {
        Either::Left(StreamBody::new(watched(payload, silence).map_ok(Frame::data)))
    } else {
        Either::Right(Empty::<Bytes>::new())
    };
    let answer = send(head, body, address, api).await.map_err(|error| {
        match error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_user) {
            true => ApiError::bad_request(format!("The body was interrupted: {error}")),
            false => ApiError::unavailable(format!("The {server} at {address} cannot be reached: {error}")),
        }
    })?;

    let status = StatusCode::from_u16(answer.status().as_u16()).unwrap_or(StatusCode::BAD_GATEWAY);
    let mut response = HttpResponse::build(status);
    for name in HANDED_BACK {
        if let Some(value) = answer.headers().get(name.as_str()) {
            response.insert_header((name, value.as_bytes()));
        }
    }
    let length = answer.body().size_hint().exact();
    let pieces = watched(answer.into_body().into_data_stream(), silence);
    Ok(match length {
        Some(0) => response.finish(),
        Some(length) => response.body(SizedStream::new(length, pieces)),
        None => response.streaming(pieces),
    })
}

/// Asks the leader on this coordinator's own behalf. The caller sets the deadline.
pub(super) async fn fetch(address: &str, path: &str, api: &Api) -> Result<Bytes, AnyError> {
    let (prefix, token) = (api.options.url_prefix.trim_end_matches('/'), api.options.token.reveal());
    let head = head(&Method::GET, &format!("{prefix}{path}"), address, "1");
    let head = head.header("authorization", format!("Bearer {token}"));
    let answer = send(head, Empty::<Bytes>::new(), address, api).await?;
    Ok(Limited::new(answer.into_body(), FETCHED_BYTES_MAX).collect().await?.to_bytes())
}

fn head(method: &Method, path: &str, address: &str, client: &str) -> Builder {
    let head = Request::builder().method(method.as_str()).uri(path);
    head.header("host", address).header("connection", "close").header(FORWARDED, client)
}

async fn send<B>(head: Builder, body: B, address: &str, api: &Api) -> Result<Response<Incoming>, AnyError>
where
    B: Body<Data = Bytes> + 'static,
    B::Error: Into<AnyError>,
{
    let stream = timeout(CONNECT_TIMEOUT, connect(address, api)).await??;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // It ends with the response, or when that is dropped. Its errors surface there.
    actix_rt::spawn(connection);
    Ok(sender.send_request(head.body(body)?).await?)
}

async fn connect(address: &str, api: &Api) -> Result<Stream, AnyError> {
    let stream = TcpStream::connect(address).await?;
    let Some(tls) = &api.options.tls else { return Ok(Stream::Plain(stream)) };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    Ok(tls.connect(stream, host).await?)
}

/// A body that fails if no piece arrives for `silence`.
fn watched<S, E>(pieces: S, silence: Duration) -> LocalBoxStream<'static, io::Result<Bytes>>
where
    S: futures_util::Stream<Item = Result<Bytes, E>> + Unpin + 'static,
    E: ToString + 'static,
{
    let next = move |mut pieces: S| async move {
        let piece = timeout(silence, pieces.next()).await?;
        let piece = piece.transpose().map_err(|error| io::Error::other(error.to_string()))?;
        Ok::<_, io::Error>(piece.map(|piece| (piece, pieces)))
    };
    stream::try_unfold(pieces, next).boxed_local()
}
