# Sourced by the scripts of database and search servers: installs them, and starts and stops their process.
# shellcheck shell=bash
#
# The script of a server sets PORT, and defines:
#   fetch             installs what is missing; exits through `left_out` if it cannot
#   launch_in DIR     prepares DIR and calls `launch`
#   answers           succeeds once the server is ready
#   address           prints one line, KEY=VALUE
# It may set KILL_SIGNAL and STOP_SIGNAL, and ends with `main "$@"`.

set -euo pipefail
# shellcheck source=jvm.sh
. "$(dirname "${BASH_SOURCE[0]}")/jvm.sh"

SERVERS=${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}/servers
NAME=$(basename "$0" .sh)
KILL_SIGNAL=KILL STOP_SIGNAL=TERM
# Allows for a loaded machine.
START_SECONDS=180
# A server that has not stopped by then is killed.
STOP_SECONDS=${STOP_SECONDS:-20}
# The words before a server's command. Servers refuse to run as root.
AS_SERVER=()
[ "$(id -u)" != 0 ] || AS_SERVER=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)

left_out() { printf 'left out: %s\n' "$*" >&2; exit 77; }
fail() { printf '%s.sh: %s\n' "$NAME" "$*" >&2; exit 1; }
usage() { sed -n '2,/^$/s/^# \{0,1\}//p' "$0" >&2; exit 2; }

# locked NAME COMMAND...: parallel tests need the same server at the same time.
locked() {
  mkdir -p "$SERVERS"
  exec 9>"$SERVERS/$1.lock"
  flock 9
  "${@:2}" 9>&-
  exec 9>&-
}

# once NAME COMMAND...: unless the cache has the folder NAME, COMMAND fills a new one, which is its last argument.
once() { [ -d "$SERVERS/$1" ] || locked "$1" build_folder "$@"; }
build_folder() {
  local folder=$SERVERS/$1
  [ ! -d "$folder" ] || return 0
  rm -rf "$folder.new"
  mkdir "$folder.new"
  "${@:2}" "$folder.new"
  mv "$folder.new" "$folder"
}

# root_apt ARGUMENT...
root_apt() {
  local sudo=()
  [ "$(id -u)" = 0 ] || sudo=(sudo -n)
  "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -y -qq --no-install-recommends --no-upgrade -o DPkg::Lock::Timeout=300 "$@" >"$SERVERS/apt.log" 2>&1
}

# debian PACKAGE...: installs them. Only for packages without a system service.
debian() { locked apt install_packages "$@"; }
install_packages() {
  printf 'installing %s\n' "$*" >&2
  root_apt install "$@" || { root_apt update && root_apt install "$@"; } \
    || left_out "$* cannot be installed (Debian, Ubuntu: sudo apt-get install $*): $(tail -n 3 "$SERVERS/apt.log")"
}

# unpacked NAME PACKAGE...: unpacks Debian's packages in the cache's folder NAME, since installing them would enable their services.
# The libraries that they need are installed, also where the cache comes from another machine.
unpacked() {
  local libraries
  once "$1" unpack "${@:2}"
  mapfile -t libraries <"$SERVERS/$1/libraries"
  dpkg --status "${libraries[@]}" >/dev/null 2>&1 || debian "${libraries[@]}"
}
unpack() (
  packages=("${@:1:$#-1}")
  cd "${!#}"
  command -v apt-get >/dev/null || left_out "${packages[*]} is missing; install it"
  apt-get download -qq "${packages[@]}" >log 2>&1 || { root_apt update && apt-get download -qq "${packages[@]}" >log 2>&1; } \
    || left_out "${packages[*]} cannot be downloaded: $(tail -n 3 log)"
  for package in *.deb; do
    dpkg-deb --extract "$package" .
    dpkg-deb --field "$package" Depends | tr , '\n' | awk '$1 ~ /^lib/ { print $1 }' >>libraries
  done
  rm ./*.deb log
)

# conda NAME PACKAGE...: installs conda-forge's packages in the cache's folder NAME, which cannot be moved afterwards.
conda() { [ -e "$SERVERS/$1/complete" ] || locked "$1" install_environment "$@"; }
install_environment() {
  local folder=$SERVERS/$1
  [ ! -e "$folder/complete" ] || return 0
  command -v micromamba >/dev/null || left_out "micromamba fetches $1 from conda-forge, and is missing; install it"
  rm -rf "$folder"
  micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "${@:2}" >"$folder.log" 2>&1 \
    || left_out "$1 cannot be fetched: $(tail -n 3 "$folder.log")"
  : >"$folder/complete"
}

# dependency GROUP ARTIFACT VERSION [XML]
dependency() { echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version>${4:-}</dependency>"; }

# jars FOLDER DEPENDENCY...: fetches them from Maven Central, with all that they need.
jars() {
  command -v mvn >/dev/null || left_out "Maven is missing; install it (Debian, Ubuntu: maven)"
  mkdir -p "$1"
  cat >"$1/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>flott</groupId><artifactId>$NAME</artifactId><version>1</version>
  <dependencies>${*:2}</dependencies>
</project>
POM
  mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -f "$1/pom.xml" \
    -DincludeScope=runtime "-DoutputDirectory=$1" >"$1/log" 2>&1 || left_out "Maven cannot fetch the jars: $(tail -n 3 "$1/log")"
  rm -rf "$1"/{pom.xml,log,target}
}

# hand_over DIR [PATH]...: lets the server's user enter DIR, and gives it the paths.
hand_over() {
  [ "$(id -u)" = 0 ] || return 0
  chmod a+x "$1"
  "${AS_SERVER[@]}" test -x "$1" || fail "the server runs as the user nobody, who cannot reach $1; choose a folder outside of root's home"
  [ $# = 1 ] || chown -R nobody: "${@:2}"
}

# reachable FOLDER DIR: prints where the server's user finds FOLDER. That user cannot enter root's cache, so it gets a copy in DIR.
reachable() {
  local copy=$2/${1##*/}
  if "${AS_SERVER[@]}" test -x "$1"; then echo "$1"; return; fi
  [ -d "$copy" ] || cp -al "$1" "$copy" 2>/dev/null || { rm -rf "$copy"; cp -a "$1" "$copy"; }
  echo "$copy"
}

# copy_once FROM TO: an interrupted copy does not count.
copy_once() {
  [ ! -d "$2" ] || return 0
  rm -rf "$2.new"
  cp -a --sparse=always "$1" "$2.new"
  mv "$2.new" "$2"
}

# When a live process began, which tells it from a later one with the same id. A zombie holds its port until its last thread ends.
began() { sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | awk '$1 != "Z" || $18 > 1 { print $20 }'; }

is_up() {
  local pid start
  [ -s "$1/pid" ] && read -r pid start <"$1/pid" && [ -n "$start" ] && [ "$(began "$pid")" = "$start" ]
}

# launch DIR COMMAND...
launch() {
  (cd "$1" && exec setsid "${@:2}") >>"$1/log" 2>&1 </dev/null &
  echo "$! $(began $!)" >"$1/pid"
  # Suppress the shell's kill message.
  disown
}

start() {
  local dir=$1 deadline
  ! is_up "$dir" || fail "a server is already running in $dir"
  ! (: <>"/dev/tcp/127.0.0.1/$PORT") 2>/dev/null || fail "port $PORT is in use; choose another with ${NAME^^}_PORT"
  fetch >/dev/null
  launch_in "$dir"
  deadline=$((SECONDS + START_SECONDS))
  until answers >/dev/null 2>&1 </dev/null; do
    if [ "$SECONDS" -ge "$deadline" ] || ! is_up "$dir"; then
      tail -n 20 "$dir/log" >&2
      end "$KILL_SIGNAL" "$dir"
      fail "the server did not start; see $dir/log"
    fi
    sleep 0.1
  done
  address
}

# end SIGNAL DIR
end() {
  local pid deadline=$((SECONDS + STOP_SECONDS))
  if is_up "$2"; then
    read -r pid _ <"$2/pid"
    kill "-$1" "$pid" 2>/dev/null || true
    while is_up "$2"; do
      [ "$SECONDS" -lt "$deadline" ] || kill "-$KILL_SIGNAL" "$pid" 2>/dev/null || true
      sleep 0.05
    done
  fi
  rm -f "$2/pid"
}

# Prints its folder once the server is up, and again after each line of input.
serve() {
  local dir verb options
  dir=$(mktemp -d "${TMPDIR:-/tmp}/flott-$NAME.XXXXXX")
  # shellcheck disable=SC2064  # expand them now
  trap "end $KILL_SIGNAL '$dir'; rm -rf '$dir'" EXIT
  start "$dir" >/dev/null
  echo "$dir"
  # Also exits if the parent is killed.
  while read -r verb options; do
    case $verb in
      kill) end "$KILL_SIGNAL" "$dir" ;;
      stop) end "$STOP_SIGNAL" "$dir" ;;
      start) OPTIONS="${OPTIONS:-} $options" start "$dir" >/dev/null ;;
      *) fail "'$verb' is not one of kill, stop and start" ;;
    esac
    echo "$dir"
  done
}

main() {
  case ${1:-}:$# in
    start:2) mkdir -p "$2"; start "$(cd "$2" && pwd)" ;;
    stop:2) end "$STOP_SIGNAL" "$2" ;;
    serve:1) serve ;;
    fetch:1) fetch ;;
    *) usage ;;
  esac
}
