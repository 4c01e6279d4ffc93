"""Serves a page on the loopback, whose content is fetched twice a second."""

from collections.abc import Callable, Iterable
from html import escape
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Markup(str):
    """Any other value is escaped."""


def tag(name: str, *content: object, **attributes: object) -> Markup:
    pairs = "".join(f' {key.rstrip("_")}="{escape(str(value))}"' for key, value in attributes.items())
    return Markup(f"<{name}{pairs}>{''.join(one if isinstance(one, Markup) else escape(str(one)) for one in content)}</{name}>")


def table(head: Iterable[str], rows: Iterable[Iterable[object]]) -> Markup:
    lines = (tag("tr", *(tag("td", cell) for cell in row)) for row in rows)
    return tag("table", tag("tr", *(tag("th", name) for name in head)), *lines)


def tiles(figures: dict[str, object]) -> Markup:
    return tag("dl", *(tag("div", tag("dt", name), tag("dd", value)) for name, value in figures.items()))


def serve(port: int, title: str, content: Callable[[], Markup]) -> None:
    page = Path(__file__).with_name("page.html").read_text().replace("{title}", escape(title))

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.path not in ("/", "/content"):
                return self.send_error(404)
            try:
                body = (page if self.path == "/" else content()).encode()
            except OSError:
                return self.send_error(502, "The store does not answer")
            self.send_response(200)
            self.send_header("Content-Type", "text/html; charset=utf-8")
            self.send_header("Cache-Control", "no-store")
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: object) -> None:
            """Requests would bury the job's messages."""

    ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever()
