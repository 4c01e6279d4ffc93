#!/usr/bin/env bash
# Builds the manual from docs/book with mdBook, checks its links and anchors, and prints the path of its first page.
# The exit code is 77 if mdBook cannot be installed.
#
# usage: scripts/book.sh [FOLDER]     replaces FOLDER/manual; default: dist/ of this project
case "${1:-}" in
  -h | --help) sed -n '2,/^case/{/^#/s/^# \{0,1\}//p}' "$0"; exit 0 ;;
esac
set -euo pipefail
if [ $# -gt 1 ] || [[ ${1:-} = -* ]]; then echo "usage: scripts/book.sh [FOLDER]" >&2; exit 2; fi

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
mdbook=$("$root/scripts/lib/tool.sh" mdbook)
mkdir -p "${1:-$root/dist}"
manual=$(cd "${1:-$root/dist}" && pwd)/manual
# mdBook succeeds despite a missing include, or text that it takes for HTML and hides.
if ! warnings=$(MDBOOK_LOG=warn "$mdbook" build --dest-dir "$manual" "$root/docs" 2>&1) || [ -n "$warnings" ]; then
  printf 'flott: mdBook cannot build the manual:\n%s\n' "$warnings" >&2
  exit 1
fi
python3 "$root/scripts/lib/release/links.py" "$manual"
echo "$manual/index.html"
