"""What Linux knows of a process."""

import os
import re
import time
from contextlib import suppress
from pathlib import Path


def stat(process: int) -> list[str]:
    """The fields of /proc/PID/stat from the state on."""
    return Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()


def children(parents: list[int], zombies: bool = False) -> list[int]:
    found = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            state, parent, *_ = stat(int(name))
            if int(parent) in parents and (zombies or state != "Z"):
                found.append(int(name))
    return found


def cpu_seconds(process: int) -> float:
    """To the nanosecond, with the threads that have exited. This is the clock of clock_getcpuclockid(3)."""
    return time.clock_gettime(~process << 3 | 2)


def reaped_cpu_seconds(process: int) -> float:
    return sum(map(int, stat(process)[13:15])) / os.sysconf("SC_CLK_TCK")


def field(process: int, file: str, name: str) -> int:
    found = re.search(rf"(?m)^{name}:\s*(\d+)", Path(f"/proc/{process}/{file}").read_text())
    return int(found[1]) if found else 0


def pss_mib(process: int) -> float:
    return field(process, "smaps_rollup", "Pss") / 1024


def private_mib(process: int) -> float:
    """Without mapped files, whose share depends on the other processes."""
    return field(process, "status", "RssAnon") / 1024


def threads(process: int) -> int:
    return field(process, "status", "Threads")


def descriptors(process: int) -> int:
    return len(os.listdir(f"/proc/{process}/fd"))


def open_files(process: int) -> list[str]:
    found = []
    with suppress(OSError):
        for link in Path(f"/proc/{process}/fd").iterdir():
            with suppress(OSError):
                found.append(os.readlink(link))
    return found
