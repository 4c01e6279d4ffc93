//! An in-memory S3 mock on loopback that can drop responses. It does not verify signatures.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// A fault for the next request whose first line contains the given text.
pub(super) enum Fault {
    /// The request is neither executed nor answered.
    Hangs(&'static str),
    /// The request is executed, but not answered.
    AnswerIsLost(&'static str),
}

#[derive(Default)]
pub(super) struct State {
    /// By key; folder markers end with a slash.
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    /// Parts of incomplete uploads.
    uploads: BTreeMap<String, BTreeMap<u32, Vec<u8>>>,
    pub(super) faults: Vec<Fault>,
    /// A foreign object that replaces the next completed upload.
    pub(super) overwritten_by: Option<Vec<u8>>,
    /// Reports deletes as successful, but keeps the objects.
    pub(super) keeps_all: bool,
    /// Until then it gives this status to every request, or else closes the connection.
    pub(super) away: Option<(Instant, Option<&'static str>)>,
    /// The first line of each request, and its headers.
    pub(super) seen: Vec<(String, String)>,
}

pub(super) struct Server {
    pub(super) endpoint: String,
    pub(super) state: Arc<Mutex<State>>,
}

struct Request {
    method: String,
    key: String,
    query: String,
    range: Option<(usize, usize)>,
    body: Vec<u8>,
}

impl Server {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let state = Arc::<Mutex<State>>::default();
        let of_connections = state.clone();
        spawn(move || {
            for connection in listener.incoming().flatten() {
                let state = of_connections.clone();
                spawn(move || serve(connection, &state));
            }
        });
        Server { endpoint, state }
    }
}

/// Serves requests until the client disconnects.
fn serve(connection: TcpStream, state: &Mutex<State>) {
    let mut reader = BufReader::new(connection.try_clone().unwrap());
    while let Some((first, request)) = read(&mut reader, state) {
        let mut state = state.lock().unwrap();
        let is_meant = |fault: &Fault| {
            let (Fault::Hangs(text) | Fault::AnswerIsLost(text)) = fault;
            first.contains(text)
        };
        let fault = state.faults.iter().position(is_meant).map(|at| state.faults.remove(at));
        let away = state.away.filter(|(until, _)| Instant::now() < *until).map(|(_, status)| status);
        let answer = match fault {
            _ if away == Some(None) => return,
            _ if away.is_some() => away.flatten().map(|status| (status, String::new(), Vec::new())),
            Some(Fault::Hangs(_)) => None,
            Some(Fault::AnswerIsLost(_)) => {
                answer(&mut state, request);
                None
            }
            None => Some(answer(&mut state, request)),
        };
        drop(state);
        let Some((status, head, body)) = answer else {
            // Longer than any timeout in these tests.
            sleep(Duration::from_secs(60));
            return;
        };
        let head =
            format!("HTTP/1.1 {status}\r\nETag: \"e\"\r\n{head}Content-Length: {}\r\n\r\n", body.len());
        let body = if first.starts_with("HEAD ") { Vec::new() } else { body };
        if (&connection).write_all(&[head.into_bytes(), body].concat()).is_err() {
            return;
        }
    }
}

fn read(reader: &mut impl BufRead, state: &Mutex<State>) -> Option<(String, Request)> {
    let mut first = String::new();
    reader.read_line(&mut first).ok().filter(|count| *count > 0)?;
    let mut words = first.split(' ');
    let (method, target) = (words.next()?.to_string(), words.next()?);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let key = path.strip_prefix("/bucket").unwrap_or_default().trim_start_matches('/').to_string();
    let query = query.replace("%2F", "/");
    let (mut length, mut range, mut headers) = (0, None, String::new());
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok().filter(|count| *count > 2)?;
        let line = line.trim_end().to_ascii_lowercase();
        if let Some(value) = line.strip_prefix("content-length: ") {
            length = value.parse().unwrap();
        }
        if let Some((from, to)) = line.strip_prefix("range: bytes=").and_then(|range| range.split_once('-')) {
            range = Some((from.parse().unwrap(), to.parse::<usize>().unwrap() + 1));
        }
        headers += &format!("{line}\n");
        if reader.fill_buf().ok()?.starts_with(b"\r\n") {
            reader.consume(2);
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    state.lock().unwrap().seen.push((first.clone(), headers));
    Some((first, Request { method, key, query, range, body }))
}

type Answer = (&'static str, String, Vec<u8>);

fn answer(state: &mut State, request: Request) -> Answer {
    let Request { method, key, query, range, body } = request;
    let xml = |text: String| ("200 OK", String::new(), text.into_bytes());
    let value = |name: &str| {
        let of_name = |pair: &str| pair.strip_prefix(name)?.strip_prefix('=').map(str::to_string);
        query.split('&').find_map(of_name)
    };
    match (method.as_str(), value("uploadId")) {
        ("POST", None) if query.starts_with("uploads") => {
            let upload = format!("upload-{}", state.seen.len());
            state.uploads.insert(upload.clone(), BTreeMap::new());
            xml(format!("<R><UploadId>{upload}</UploadId></R>"))
        }
        ("POST", None) => {
            let text = String::from_utf8(body).unwrap();
            let mut deleted = String::new();
            for part in text.split("<Key>").skip(1) {
                let (key, _) = part.split_once("</Key>").unwrap();
                if !state.keeps_all {
                    state.objects.remove(key);
                }
                deleted += &format!("<Deleted><Key>{key}</Key></Deleted>");
            }
            xml(format!("<DeleteResult>{deleted}</DeleteResult>"))
        }
        (_, Some(upload)) if !state.uploads.contains_key(&upload) => {
            let text = "<Error><Code>NoSuchUpload</Code><Message>it is gone</Message></Error>";
            ("404 Not Found", String::new(), text.into())
        }
        ("PUT", Some(upload)) => {
            let number = value("partNumber").unwrap().parse().unwrap();
            state.uploads.get_mut(&upload).unwrap().insert(number, body);
            xml(String::new())
        }
        ("POST", Some(upload)) => {
            let parts = state.uploads.remove(&upload).unwrap();
            let whole = parts.into_values().flatten().collect();
            let object = state.overwritten_by.take().unwrap_or(whole);
            state.objects.insert(key, object);
            xml("<R><ETag>e</ETag></R>".into())
        }
        (_, Some(upload)) => {
            state.uploads.remove(&upload);
            xml(String::new())
        }
        ("PUT", None) => {
            state.objects.insert(key, body);
            xml(String::new())
        }
        ("GET", None) if query.contains("list-type=2") => {
            let prefix = value("prefix").unwrap_or_default();
            let time = "2026-01-01T00:00:00.000Z";
            let entry = |(key, bytes): (&String, &Vec<u8>)| {
                let size = bytes.len();
                format!(
                    "<Contents><Key>{key}</Key><Size>{size}</Size><LastModified>{time}</LastModified></Contents>"
                )
            };
            let is_in_folder = |key: &str| !key[prefix.len()..].contains('/');
            let found = state.objects.iter().filter(|(key, _)| key.starts_with(&prefix));
            let shown = found.filter(|(key, _)| value("delimiter").is_none() || is_in_folder(key));
            xml(format!("<R>{}</R>", shown.map(entry).collect::<String>()))
        }
        (_, None) => {
            let Some(object) = state.objects.get(&key) else {
                return ("404 Not Found", String::new(), Vec::new());
            };
            if range.is_some_and(|(from, _)| from >= object.len()) {
                return ("416 Range Not Satisfiable", String::new(), Vec::new());
            }
            let (from, to) = range.map_or((0, object.len()), |(from, to)| (from, to.min(object.len())));
            let (status, head) = match range {
                None => ("200 OK", String::new()),
                Some(_) => {
                    let last = to.saturating_sub(1);
                    let head = format!("Content-Range: bytes {from}-{last}/{}\r\n", object.len());
                    ("206 Partial Content", head)
                }
            };
            (status, head, object[from..to].to_vec())
        }
    }
}
