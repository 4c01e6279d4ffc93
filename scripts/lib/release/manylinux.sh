# Sourced by dist.sh: compilers that link against glibc 2.28, so that the executable runs on RHEL 8, Ubuntu 20.04 and later.
# shellcheck shell=bash

MANYLINUX_GLIBC=2.28
MANYLINUX_GCC=16

# use_manylinux: installs conda-forge's compilers once, and points cargo at them. Returns 1 without micromamba, mamba and conda.
use_manylinux() {
  local home=$FLOTT_CACHE/manylinux-$MANYLINUX_GLIBC-gcc$MANYLINUX_GCC platform=linux-64 installer tool host
  [ "$(uname -m)" = x86_64 ] || platform=linux-$(uname -m)
  tool=$home/bin/$(uname -m)-conda-linux-gnu
  if [ ! -x "$home/bin/patchelf" ]; then
    installer=$(command -v micromamba || command -v mamba || command -v conda) || return 1
    say "installing compilers for glibc $MANYLINUX_GLIBC"
    rm -rf "$home"
    "$installer" create --quiet --yes --prefix "$home" --override-channels --channel conda-forge \
      "gxx_impl_$platform=$MANYLINUX_GCC" "sysroot_$platform=$MANYLINUX_GLIBC" patchelf >&2 || fail "$installer cannot install the compilers (see above)"
  fi
  command -v perl >/dev/null || apt_install perl || fail "perl is missing, which OpenSSL's build needs; install it"
  host=$(rustc --print host-tuple | tr a-z- A-Z_)
  export CC=$tool-gcc CXX=$tool-g++ AR=$tool-ar "CARGO_TARGET_${host}_LINKER=$tool-gcc" LIBZ_SYS_STATIC=1
  # Objects for the system's glibc must not mix with these.
  export CARGO_TARGET_DIR=$home/target
  ROCKSDB_LIB_DIR=$(FLOTT_CACHE=$home "$FLOTT_ROOT/scripts/lib/rocksdb.sh" "$FLOTT_ROOT") || exit 1
  export ROCKSDB_LIB_DIR
  # The linker searches this folder first, and finds only the static C++ runtime there.
  ln -sf "$("$CXX" -print-file-name=libstdc++.a)" "$ROCKSDB_LIB_DIR/"
  # shellcheck disable=SC2034  # for dist.sh
  PATCHELF=$home/bin/patchelf
}

# glibc_needed EXECUTABLE: prints a version such as 2.28.
glibc_needed() {
  objdump -p "$1" | sed 's/GLIBC_ABI_DT_RELR/GLIBC_2.36/' | grep -o 'GLIBC_[0-9][0-9.]*' | sort -V | tail -n 1 | cut -d _ -f 2
}

# audit WHEEL: fails unless the wheel keeps the promise of its name.
audit() {
  local tools=$FLOTT_CACHE/auditwheel report
  [ -d "$tools/auditwheel" ] || python3 -m pip install --quiet --disable-pip-version-check --target "$tools" 'auditwheel>=6,<7' >&2
  report=$(PYTHONPATH=$tools python3 -m auditwheel show "$1" | xargs)
  say "$report"
  [[ $report =~ consistent\ with\ the\ following\ platform\ tag:\ manylinux_([0-9]+)_([0-9]+)_ ]] \
    && version_at_least "${BASH_REMATCH[1]}.${BASH_REMATCH[2]}" "$MANYLINUX_GLIBC" && return
  fail "the wheel needs more than manylinux_${MANYLINUX_GLIBC/./_} offers (see above)"
}
