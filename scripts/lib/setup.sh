# Sourced by the scripts: finds the project, installs missing dependencies, and sets cargo's target directory.
# shellcheck shell=bash
#
# FLOTT_CACHE       where build output is kept from run to run; default ~/.cache/flott
# CARGO_TARGET_DIR  if set, overrides FLOTT_CACHE

set -euo pipefail

FLOTT_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
FLOTT_CACHE=${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}
if [ -z "${CARGO_TARGET_DIR:-}" ]; then
  export CARGO_TARGET_DIR=$FLOTT_CACHE/target
  # Plain cargo builds there too, so it reuses the scripts' output.
  [ -e "$FLOTT_ROOT/target" ] || ln -sfn "$CARGO_TARGET_DIR" "$FLOTT_ROOT/target"
fi
export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-auto}

# say TEXT...: prints progress to stderr.
say() { printf '\n== %s\n' "$*" >&2; }
fail() { printf '\nflott: %s\n' "$*" >&2; exit 1; }

# Runs a command as root, if that is possible without asking for a password.
as_root() {
  if [ "$(id -u)" = 0 ]; then "$@"
  elif command -v sudo >/dev/null && sudo -n true 2>/dev/null; then sudo -n "$@"
  else return 1
  fi
}

# apt_install PACKAGE...
apt_install() {
  command -v apt-get >/dev/null || return 1
  say "installing $*"
  as_root apt-get update -qq >&2 || true
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >&2
}

# Some of the crates compile C and C++ (RocksDB): that needs compilers, their headers, a linker, and libclang for the bindings.
# The Kafka connector links the system's OpenSSL. The crates come over HTTPS.
install_packages() {
  local missing=()
  command -v cc >/dev/null || missing+=(gcc)
  command -v c++ >/dev/null || missing+=(g++)
  command -v make >/dev/null || missing+=(make)
  has_libclang || missing+=(libclang-dev)
  if [ "$(uname -s)" = Linux ]; then
    [ -e /usr/include/stdio.h ] || missing+=(libc6-dev)
    [ -e /usr/include/openssl/ssl.h ] || [ -n "${OPENSSL_DIR:-}" ] || missing+=(libssl-dev)
    command -v pkg-config >/dev/null || missing+=(pkg-config)
  fi
  [ -e /etc/ssl/certs/ca-certificates.crt ] || [ ! -e /etc/debian_version ] || missing+=(ca-certificates)
  [ "${#missing[@]}" -gt 0 ] || return 0
  command -v apt-get >/dev/null || fail "missing: ${missing[*]}; install them with the package manager of this system"
  apt_install "${missing[@]}" || fail "could not install ${missing[*]}; run: sudo apt-get install ${missing[*]}"
}

# Not libclang-cpp, which is another library.
has_libclang() {
  [ -z "${LIBCLANG_PATH:-}" ] || return 0
  ldconfig -p 2>/dev/null | grep -qE 'libclang(-[0-9.]+)?\.so' && return
  compgen -G '/usr/lib/llvm-*/lib/libclang[.-][s0-9]*' >/dev/null || compgen -G '/usr/lib/*/libclang[.-][s0-9]*' >/dev/null
}

# install_for_tests PACKAGE...: tries to; the tests that need them report their absence.
install_for_tests() { dpkg --status "$@" >/dev/null 2>&1 || apt_install "$@" || true; }

# RocksDB, a C++ library, is compiled once per version, not per target directory. Plain cargo finds it too, unless
# configured otherwise.
use_rocksdb() {
  local options=(--configure)
  [ -z "${ROCKSDB_LIB_DIR:-}" ] && [ "$(uname -s)" = Linux ] || return 0
  [ ! -e "$FLOTT_ROOT/.cargo/config.toml" ] || options=()
  ROCKSDB_LIB_DIR=$("$FLOTT_ROOT/scripts/lib/rocksdb.sh" "${options[@]}" "$FLOTT_ROOT") || exit 1
  export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1
}

# build_for_trying [TARGET...]: builds `flott` and two examples, or the targets named, into $CARGO_TARGET_DIR/debug.
# Only the hot paths are optimised: a release build takes twice as long.
# shellcheck disable=SC2120  # most scripts want all
build_for_trying() {
  local crate options=(--config profile.dev.incremental=false)
  for crate in flott flott-{schema,connectors,dataflow,state,table,tables,expr}; do options+=(--config "profile.dev.package.$crate.opt-level=1"); done
  [ $# -gt 0 ] || set -- --bin flott --example word_count --example nexmark_windows
  (cd "$FLOTT_ROOT" && cargo build --locked "${options[@]}" "$@")
  share_builds seal
}

# share_builds adopt|seal: before and after cargo, so that another checkout compiles only what differs.
share_builds() { ! command -v python3 >/dev/null || (cd "$FLOTT_ROOT" && python3 tests/runner/checkouts.py "$1" "$CARGO_TARGET_DIR"); }

# version_at_least WANTED FOUND
version_at_least() { [ "$(printf '%s\n%s\n' "$1" "$2" | sort -V | head -n 1)" = "$1" ]; }

# The user chooses the toolchain, so require one but do not install it.
check_rust() {
  if ! command -v cargo >/dev/null && [ -x "${HOME:-}/.cargo/bin/cargo" ]; then
    export PATH="$HOME/.cargo/bin:$PATH"
  fi
  local wanted found
  wanted=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' "$FLOTT_ROOT/Cargo.toml" | head -n 1)
  command -v cargo >/dev/null \
    || fail "Rust is missing; install version $wanted or later from https://rustup.rs, then run this again"
  found=$(cd "$FLOTT_ROOT" && rustc --version | cut -d ' ' -f 2)
  version_at_least "$wanted" "$found" \
    || fail "Rust $wanted or later is needed, this is $found; run: rustup update stable"
}

install_packages
check_rust
mkdir -p "$CARGO_TARGET_DIR"
share_builds adopt
use_rocksdb
