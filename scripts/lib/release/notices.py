"""Prints the licences and notices of all that the `flott` executable bundles, for the archive and the wheel."""

import html
import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
NOTICE = re.compile(r"(?i)((un)?licen[cs]e|copying|copyright|notice)(?!.*\.rs$)")
# Parts of crates that are not compiled in, and the GPL of libraries that also offer a permissive licence.
UNUSED = re.compile(r"(^|/)(assets|contrib|examples|programs|snappy|tests)/|GPL|^(rocksdb|zstd)/COPYING$")
# Bundled C code whose licence is only a comment.
COMMENTS = {"librocksdb-sys": ["rocksdb/util/xxhash.h", "rocksdb/util/xxph3.h"]}
# The first words of each licence's terms, for crates that are published without their licence file.
TERMS = {"Apache-2.0": "TERMS AND CONDITIONS", "MIT": "Permission is hereby granted", "BSD-3-Clause": "Redistribution and use"}
HEAD = """Third-party software in Flott

The executable contains the software below. Each text follows the names of the parts that it covers.
Flott uses RocksDB under the Apache License 2.0, and Zstandard under its BSD licence.
It contains OpenSSL, by the OpenSSL Project Authors, under the Apache License 2.0.
GCC's C++ runtime is linked in under the GCC Runtime Library Exception. Kerberos and the C runtime are the system's own."""


def output(command: str) -> str:
    return subprocess.run(command.split(), cwd=ROOT, check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout.strip()


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


def linked_crates() -> list[Any]:
    # `cargo metadata` alone would add the features that only tests enable.
    tree = output("cargo tree --quiet --locked --color never -p flott-sql -e normal,no-proc-macro --prefix none")
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    host = output("rustc --print host-tuple")
    metadata = json.loads(output(f"cargo metadata --quiet --locked --format-version 1 --filter-platform {host}"))
    return [crate for crate in metadata["packages"] if crate["source"] and (crate["name"], f"v{crate['version']}") in linked]


def texts_of(crate: Any) -> dict[str, str]:
    """The licence texts by path, with those of the C and C++ libraries inside the crate."""
    folder = Path(crate["manifest_path"]).parent
    paths = [str(path.relative_to(folder)) for path in sorted(folder.rglob("*")) if NOTICE.match(path.name) and path.is_file()]
    texts = {path: read(folder / path) for path in paths if not UNUSED.search(path)}
    for path in COMMENTS.get(crate["name"], []):
        texts[path] = re.findall(r"(?s)Copyright \(C\).*?SUCH DAMAGE\.", read(folder / path))[0]
    return texts


def standard_terms(crate: Any, crates: list[Any]) -> str:
    """The terms of the licence that a crate declares, as another crate has them, without that one's copyright."""
    if crate["license"] == "0BSD":
        return "This licence requires no notice."
    for licence, start in TERMS.items():
        if licence in re.split(" OR |/", crate["license"] or ""):
            for text in (text for other in crates if other["license"] == licence for text in texts_of(other).values()):
                if start in text:
                    return f"{licence}\n\n{text[text.index(start) :]}"
    sys.exit(f"flott: the crate {crate['name']} has no text of its licence {crate['license']}; add it to TERMS in {__file__}")


def standard_library() -> str:
    page = Path(output("rustc --print sysroot")) / "share/doc/rust/COPYRIGHT-library.html"
    if not page.exists():  # Distributions package it elsewhere.
        return f"Copyright The Rust Project Contributors\n\n{read(ROOT / 'LICENSE')}"
    return re.sub(r"\n\s*\n", "\n\n", html.unescape(re.sub(r"<[^>]*>", "", read(page))))


def main() -> None:
    crates = linked_crates()
    covered: defaultdict[str, list[str]] = defaultdict(list)
    for crate in crates:
        texts = texts_of(crate)
        if all("/" in path for path in texts):
            texts[f"copyright {', '.join(crate['authors']) or 'its authors'}"] = standard_terms(crate, crates)
        for path, text in texts.items():
            covered[text.strip()].append(f"{crate['name']} {crate['version']} ({crate['license']}): {path}")
    covered[read(ROOT / "coordinator/dashboard/notices.txt")].append("the dashboard")
    covered[standard_library()].append("Rust's standard library")
    sections = ["\n".join(["=" * 100, *names, "-" * 100, text]) for text, names in covered.items()]
    sys.stdout.buffer.write("\n\n".join([HEAD, *sections]).encode())


if __name__ == "__main__":
    main()
