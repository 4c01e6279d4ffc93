"""Checks that each link in a folder of HTML pages leads to a file and an anchor in that folder: links.py FOLDER"""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: set[str] = set()
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.anchors.update(value for name, value in attrs if value and name == "id")
        self.links.update(value for name, value in attrs if value and name in ("href", "src"))


def main(folder: Path) -> None:
    files = set(folder.rglob("*"))
    pages = {path: Page(path) for path in sorted(files) if path.suffix == ".html"}
    broken = [] if pages else ["there are no pages"]
    for path, page in pages.items():
        for link in map(urlsplit, sorted(page.links)):
            target = (path.parent / unquote(link.path)).resolve() if link.path else path
            is_there = unquote(link.fragment) in pages[target].anchors if target in pages else target in files
            if not link.scheme and not is_there:
                broken.append(f"{path.relative_to(folder)}: {link.geturl()}")
    if broken:
        sys.exit("\n  ".join(["flott: broken links in the manual:", *broken]))


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
