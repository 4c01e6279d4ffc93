"""Puts the `flott` executable, its notices and the manual into the wheel. Builds the executable, unless FLOTT_BIN names one."""

import os
import platform
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class Executable(BuildHookInterface):  # type: ignore[misc]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root, self.folder = Path(self.root).parent, tempfile.TemporaryDirectory()
        executable = os.environ.get("FLOTT_BIN")
        if not executable:
            subprocess.run([root / "scripts/dist.sh", "--executable", self.folder.name], check=True)
            executable = f"{self.folder.name}/flott"
        needed = ["bash", "-c", '. "$0" && glibc_needed "$1"', str(root / "scripts/lib/release/manylinux.sh"), executable]
        glibc = subprocess.check_output(needed, text=True).strip()
        system = f"manylinux_{glibc.replace('.', '_')}" if glibc else "linux"
        build_data.update(pure_python=False, tag=f"py3-none-{system}_{platform.machine()}")
        build_data["shared_scripts"][executable] = "flott"
        build_data["extra_metadata"][str(root / "LICENSE")] = "LICENSE"
        # Warnings and errors name its pages.
        build_data["force_include"][str(root / "docs/book")] = "flott/docs/book"
        notices = Path(self.folder.name) / "THIRD-PARTY-NOTICES.txt"
        notices.write_bytes(subprocess.check_output([sys.executable, root / "scripts/lib/release/notices.py"]))
        build_data["extra_metadata"][str(notices)] = notices.name
