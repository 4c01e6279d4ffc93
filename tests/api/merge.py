"""Merges the rustdoc JSON of the workspace into one crate, whose modules are the offered crates.

usage: merge.py DOC_FOLDER

cargo-semver-checks does not follow a re-export into another crate. In the merged crate it sees `flott::Error`, which an internal
crate defines, and nothing else of that crate.
"""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

# And every crate in connectors/.
OFFERED = {"flott", "flott-sql", "flott-types", "flott-udf"}
# The keys under which a number is the id of an item.
ID_KEYS = {"id", "items", "impls", "implementations", "variants", "fields", "tuple"}


def workspace() -> dict[str, bool]:
    """Whether each published crate is offered."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"]))
    connectors = Path(metadata["workspace_root"], "connectors")
    return {
        package["name"].replace("-", "_"): package["name"] in OFFERED or Path(package["manifest_path"]).is_relative_to(connectors)
        for package in metadata["packages"]
        if package["publish"] != []
    }


class Merged:
    def __init__(self, crates: dict[str, bool]) -> None:
        self.crates = crates
        self.ids: dict[tuple[object, ...], int] = {(): 0}
        self.index: dict[int, Any] = {}
        self.paths: dict[int, Any] = {0: {"crate_id": 0, "path": ["offered"], "kind": "module"}}
        self.foreign: dict[str, tuple[int, Any]] = {}
        self.modules: list[int] = []

    def add(self, name: str, crate: Any) -> None:
        # They follow from other impls, and are most of the file.
        blanket = {item["id"] for item in crate["index"].values() if item["inner"].get("impl", {}).get("blanket_impl")}

        def new_id(old: int) -> int:
            known = crate["paths"].get(str(old))
            return self.ids.setdefault((known["kind"], *known["path"]) if known else (name, old), len(self.ids))

        def new_crate(old: int) -> int:
            other = crate["external_crates"].get(str(old))
            if not other or other["name"] in self.crates:
                return 0
            return self.foreign.setdefault(other["name"], (len(self.foreign) + 1, other))[0]

        def renumber(value: Any, key: str = "") -> Any:
            if isinstance(value, dict):
                return {inner: renumber(part, inner) for inner, part in value.items()}
            if isinstance(value, list):
                return [renumber(part, key) for part in value if not (key in ID_KEYS and isinstance(part, int) and part in blanket)]
            if key == "crate_id":
                return new_crate(value)
            return new_id(value) if key in ID_KEYS and isinstance(value, int) else value

        for item in crate["index"].values():
            if item["id"] not in blanket and (item["crate_id"] == 0 or new_id(item["id"]) not in self.index):
                # A hidden item is not offered, but cargo-semver-checks would count it if it is deprecated.
                self.index[new_id(item["id"])] = renumber(item | {"docs": None, "links": {}, "deprecation": None})
        self.paths |= {new_id(int(old)): renumber(path) for old, path in crate["paths"].items()}
        root = self.index[new_id(crate["root"])]
        root["inner"]["module"]["is_crate"] = False
        root["visibility"] = "public" if self.crates[name] else "crate"
        self.modules.append(root["id"])


def main(folder: Path) -> None:
    merged = Merged(workspace())
    for name in merged.crates:
        crate = json.loads((folder / f"{name}.json").read_text())
        merged.add(name, crate)
    module = {"module": {"is_crate": True, "is_stripped": False, "items": merged.modules}}
    merged.index[0] = merged.index[merged.modules[0]] | {"id": 0, "name": "offered", "visibility": "public", "attrs": [], "inner": module}
    print(json.dumps(crate | {"root": 0, "index": merged.index, "paths": merged.paths, "external_crates": dict(merged.foreign.values())}))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
