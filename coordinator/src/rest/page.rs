//! The dashboard: files embedded in the binary.
//!
//! The files are static and contain no cluster data, so they are served without a token or a leader. The page
//! fetches its data from the API like any client. `coordinator/web/` has the sources.

use std::io::Write;
use std::sync::LazyLock;

use actix_web::http::header::{self, HeaderName, HeaderValue};
use actix_web::http::{Method, StatusCode};
use actix_web::{HttpRequest, HttpResponse};
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

use super::options::RestOptions;

/// The path, below the prefix, that leads a browser from a proxy to the dashboard at the coordinator's own
/// address. YARN's proxy drops the `Authorization` header, so the dashboard has no data there.
pub const DIRECT_PATH: &str = "direct";

/// The page may load its own files and call its own coordinator. No inline code, and no framing, which would
/// allow clickjacking.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct File {
    name: &'static str,
    kind: &'static str,
    text: &'static [u8],
}

const FILES: [File; 6] = [
    File {
        name: "index.html",
        kind: "text/html; charset=utf-8",
        text: include_bytes!("../../dashboard/index.html"),
    },
    File {
        name: "page.js",
        kind: "text/javascript; charset=utf-8",
        text: include_bytes!("../../dashboard/page.js"),
    },
    File {
        name: "editor.js",
        kind: "text/javascript; charset=utf-8",
        text: include_bytes!("../../dashboard/editor.js"),
    },
    File {
        name: "page.css",
        kind: "text/css; charset=utf-8",
        text: include_bytes!("../../dashboard/page.css"),
    },
    File { name: "icon.svg", kind: "image/svg+xml", text: include_bytes!("../../dashboard/icon.svg") },
    File {
        name: "notices.txt",
        kind: "text/plain; charset=utf-8",
        text: include_bytes!("../../dashboard/notices.txt"),
    },
];

/// Each file compressed, with its ETag.
static PACKED: LazyLock<Vec<(Vec<u8>, HeaderValue)>> = LazyLock::new(|| {
    let pack = |file: &File| {
        let mut packed = GzEncoder::new(Vec::new(), Compression::best());
        packed.write_all(file.text).expect("memory takes what is written");
        let tag: String = flott_schema::encoding::hex(&Sha256::digest(file.text)[..8]);
        let tag = HeaderValue::from_str(&format!("W/\"{tag}\"")).expect("hex digits are a header's text");
        (packed.finish().expect("memory takes what is written"), tag)
    };
    FILES.iter().map(pack).collect()
});

/// Serves the request if it is for a dashboard file. `parts` is its path.
pub(super) fn page(request: &HttpRequest, parts: &[String], options: &RestOptions) -> Option<HttpResponse> {
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        return None;
    }
    let name = match parts {
        [] => "index.html",
        [first, ..] if first == DIRECT_PATH => return Some(direct(request, options)),
        [name] => name.as_str(),
        _ => return None,
    };
    let place = FILES.iter().position(|file| file.name == name)?;
    // The page uses relative URLs.
    if parts.is_empty() && !request.path().ends_with('/') {
        let name = request.path().rsplit('/').next().unwrap_or_default();
        let below = (header::LOCATION, format!("{name}/"));
        return Some(HttpResponse::PermanentRedirect().insert_header(below).finish());
    }
    let (file, (packed, tag)) = (&FILES[place], &PACKED[place]);
    let text = |name: &HeaderName| request.headers().get(name).and_then(|value| value.to_str().ok());
    let mut response = HttpResponse::build(StatusCode::OK);
    response
        .insert_header((header::CONTENT_SECURITY_POLICY, POLICY))
        .insert_header((header::REFERRER_POLICY, "no-referrer"))
        // Revalidate every time, so that the page matches the coordinator's version.
        .insert_header((header::CACHE_CONTROL, "no-cache"))
        .insert_header((header::VARY, "accept-encoding"))
        .insert_header((header::ETAG, tag.clone()));
    if text(&header::IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == tag.as_bytes()) {
        return Some(response.status(StatusCode::NOT_MODIFIED).finish());
    }
    response.insert_header((header::CONTENT_TYPE, file.kind));
    if text(&header::ACCEPT_ENCODING).is_none_or(|known| !known.contains("gzip")) {
        return Some(response.body(file.text));
    }
    Some(response.insert_header((header::CONTENT_ENCODING, "gzip")).body(packed.as_slice()))
}

/// A page that forwards to the address that the proxy has called. The proxy would follow a redirect itself.
fn direct(request: &HttpRequest, options: &RestOptions) -> HttpResponse {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let scheme = if options.tls.is_some() { "https" } else { "http" };
    let url = format!("{scheme}://{host}{}", options.url_prefix);
    if host.is_empty() || !url.chars().all(|c| c.is_ascii_alphanumeric() || "-._~:/[]%".contains(c)) {
        return HttpResponse::BadRequest().body("the request has no valid Host header");
    }
    HttpResponse::Ok()
        .insert_header((header::CONTENT_SECURITY_POLICY, POLICY))
        .insert_header((header::CACHE_CONTROL, "no-store"))
        .insert_header((header::CONTENT_TYPE, "text/html; charset=utf-8"))
        .body(format!(
            "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={url}\"><title>Flott</title>\
             <p>The dashboard is at <a href=\"{url}\">{url}</a>.</p>\n"
        ))
}
