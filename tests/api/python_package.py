"""Reports changes of the Python package that break programs.

usage: python_package.py RELEASED_FOLDER CURRENT_FOLDER
"""

import sys

import griffe


def main(folders: list[str]) -> int:
    released, current = (griffe.load("flott", search_paths=[folder], try_relative_path=False, resolve_aliases=True) for folder in folders)
    # A new value, such as the version, breaks no program.
    changes = griffe.find_breaking_changes(released, current)
    breaks = [change for change in changes if change.kind is not griffe.BreakageKind.ATTRIBUTE_CHANGED_VALUE]
    for change in breaks:
        print(change.explain())
    print(f"Python package: {len(breaks)} breaking changes")
    return 1 if breaks else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
