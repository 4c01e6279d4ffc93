#!/usr/bin/env bash
# rustdoc with JSON output, which is unstable. If cargo saw the variable that allows it, it would build every library again.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow
