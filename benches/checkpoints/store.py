"""An S3 server that seems remote: a proxy before it delays requests, limits the rate, counts, and can refuse connections."""

import io
import os
import socket
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from cluster import ROOT, free_ports, wait

SERVER = ROOT / "scripts/lib/s3-server.sh"
KEY = "a-key-for-measuring"
BUFFER_BYTES = 1 << 20
# A link may catch up on this much lost time, or late wake-ups would lower its rate.
BURST_SECONDS = 0.01


class Link:
    """One direction, shared by all connections."""

    def __init__(self, bytes_per_second: float) -> None:
        self.bytes_per_second, self.free_at, self.total = bytes_per_second, 0.0, 0
        self.lock = threading.Lock()
        self.passed: list[tuple[float, int]] = []

    def send(self, target: socket.socket, data: bytes | memoryview) -> None:
        with self.lock:
            now = time.monotonic()
            self.free_at = max(self.free_at, now - BURST_SECONDS) + len(data) / self.bytes_per_second
            ahead = self.free_at - now
        if ahead > 0:
            time.sleep(ahead)
        with self.lock:
            self.total += len(data)
            self.passed.append((time.time(), len(data)))
        target.sendall(data)

    def megabytes(self, since: float, until: float) -> float:
        with self.lock:
            return sum(count for at, count in self.passed if since <= at < until) / 1e6


class Proxy:
    def __init__(self, server_port: int, delay_seconds: float, bytes_per_second: float) -> None:
        self.server_port, self.delay_seconds = server_port, delay_seconds
        self.up, self.down = Link(bytes_per_second), Link(bytes_per_second)
        self.lock = threading.Lock()
        self.methods: Counter[str] = Counter()
        self.clients: set[socket.socket] = set()
        # Bound by number, since Linux takes back a port of its own choice when the socket stops listening.
        [self.port] = free_ports(1)
        self.listener = socket.create_server(("127.0.0.1", self.port))
        self.switch_on()

    def requests(self) -> Counter[str]:
        with self.lock:
            return self.methods.copy()

    def switch_on(self) -> None:
        self.listener.listen(1024)
        self.acceptor = threading.Thread(target=self.accept, daemon=True)
        self.acceptor.start()

    def switch_off(self) -> None:
        """Refuses new connections, and ends the open ones."""
        hang_up(self.listener)
        self.acceptor.join()
        with self.lock:
            hang_up(*self.clients)

    def close(self) -> None:
        self.switch_off()
        self.listener.close()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                with self.lock:
                    self.clients.add(client)
                threading.Thread(target=self.serve, args=[client], daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.server_port)) as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            answers = threading.Thread(target=self.pass_answers, args=[server, client], daemon=True)
            answers.start()
            try:
                with client.makefile("rb") as source:
                    self.pass_requests(source, server)
            finally:
                hang_up(client, server)
                answers.join()
        with self.lock:
            self.clients.discard(client)
        client.close()

    def pass_requests(self, source: io.BufferedReader, server: socket.socket) -> None:
        buffer = memoryview(bytearray(BUFFER_BYTES))
        while first := source.readline():
            head, left = [first], 0
            while head[-1].strip():
                head.append(source.readline())
                name, _, value = head[-1].lower().partition(b":")
                if name == b"content-length":
                    left = int(value)
                elif name == b"transfer-encoding":
                    raise NotImplementedError("the proxy counts only requests with a Content-Length")
            with self.lock:
                self.methods[first.partition(b" ")[0].decode()] += 1
            time.sleep(self.delay_seconds)
            self.up.send(server, b"".join(head))
            while left and (count := source.readinto(buffer[: min(left, BUFFER_BYTES)])):
                self.up.send(server, buffer[:count])
                left -= count

    def pass_answers(self, server: socket.socket, client: socket.socket) -> None:
        buffer = memoryview(bytearray(BUFFER_BYTES))
        with suppress(OSError):
            while count := server.recv_into(buffer):
                self.down.send(client, buffer[:count])
        hang_up(client, server)

    def settings(self) -> dict[str, str]:
        return {"s3.endpoint": f"http://127.0.0.1:{self.port}", "s3.access-key": KEY, "s3.secret-key": KEY}

    def settle(self, seconds: float, patience: float) -> None:
        """Waits until less than a megabyte a second has passed for so long."""
        time.sleep(seconds)

        def is_calm() -> bool:
            now = time.time()
            return sum(link.megabytes(now - seconds, now) for link in (self.up, self.down)) < seconds

        wait(is_calm, 0.5, patience)


def hang_up(*ends: socket.socket) -> None:
    for end in ends:
        with suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def serving(folder: Path, delay_seconds: float, bytes_per_second: float) -> Iterator[Proxy]:
    """Serves a bucket named `bucket`."""
    subprocess.run([SERVER, "fetch"], check=True, stdout=subprocess.DEVNULL)
    (folder / "bucket").mkdir(parents=True)
    [port] = free_ports(1)
    environment = os.environ | {"ROOT_ACCESS_KEY": KEY, "ROOT_SECRET_KEY": KEY}
    # It complains of every connection that is cut.
    quiet = subprocess.DEVNULL
    with subprocess.Popen([SERVER, "run", str(port), folder], env=environment, stdout=quiet, stderr=quiet) as server:
        try:
            wait(lambda: listens(port))
            with closing(Proxy(port, delay_seconds, bytes_per_second)) as proxy:
                yield proxy
        finally:
            server.kill()
