"""Gives fake-gcs-server the writes of Google's XML API, which it has only in the JSON API.

usage: front.py PORT INNER_PORT COMMAND...

COMMAND starts the emulator on INNER_PORT. Reads, listings and deletions pass unchanged. Puts and copies become their JSON
equivalents. The parts of an upload are kept here, and become one put.
"""

import re
import subprocess
import sys
import uuid
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

Answer = tuple[int, dict[str, str], bytes]

# The client needs one for each write, and uses none.
TAG = {"ETag": '"written"'}
UPLOADS: dict[str, dict[int, bytes]] = {}


def ask(method: str, target: str, headers: dict[str, str], body: bytes = b"") -> Answer:
    connection = HTTPConnection("127.0.0.1", int(sys.argv[2]), timeout=60)
    try:
        connection.request(method, target, body, headers)
        response = connection.getresponse()
        return response.status, dict(response.getheaders()), response.read()
    except ConnectionRefusedError:
        return 503, {}, b""
    finally:
        connection.close()


def write(target: str, body: bytes) -> Answer:
    status, _, text = ask("POST", target, {"Content-Type": "application/octet-stream"} if body else {}, body)
    return (200, TAG, b"") if status == 200 else (status, {}, text)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self, body: bytes) -> Answer:
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        # Both stay percent-encoded.
        bucket, _, name = url.path[1:].partition("/")
        put = f"/upload/storage/v1/b/{bucket}/o?uploadType=media&name={name}"
        if "uploads" in query:
            upload = uuid.uuid4().hex
            UPLOADS[upload] = {}
            return 200, {}, f"<Result><UploadId>{upload}</UploadId></Result>".encode()
        if "uploadId" in query:
            return self.answer_upload(query, put, body)
        if self.command != "PUT":
            return ask(self.command, self.path, {key: value for key, value in self.headers.items() if key.lower() == "range"})
        if source := self.headers["x-goog-copy-source"]:
            return write(f"/storage/v1/b/{source.replace('/', '/o/', 1)}/copyTo/b/{bucket}/o/{name}", b"")
        generation = self.headers["x-goog-if-generation-match"]
        return write(f"{put}&ifGenerationMatch={generation}" if generation else put, body)

    def answer_upload(self, query: dict[str, str], put: str, body: bytes) -> Answer:
        if query["uploadId"] not in UPLOADS:
            return 404, {}, b"<Error><Code>NoSuchUpload</Code></Error>"
        if self.command == "PUT":
            UPLOADS[query["uploadId"]][int(query["partNumber"])] = body
            return 200, TAG, b""
        parts = UPLOADS.pop(query["uploadId"])
        if self.command == "DELETE":
            return 204, {}, b""
        status, headers, text = write(put, b"".join(parts[int(number)] for number in re.findall(rb"<PartNumber>(\d+)<", body)))
        return status, headers, text or b"<Result><ETag>written</ETag></Result>"

    def serve(self) -> None:
        status, headers, body = self.answer(self.rfile.read(int(self.headers["Content-Length"] or 0)))
        self.send_response_only(status)
        for key, value in ({"Content-Length": str(len(body))} | headers).items():
            if key.lower() not in ("transfer-encoding", "connection"):
                self.send_header(key, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


class Server(ThreadingHTTPServer):
    request_queue_size = 128


if __name__ == "__main__":
    subprocess.Popen(sys.argv[3:])
    Server(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
