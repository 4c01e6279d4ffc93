#!/usr/bin/env bash
# Starts a cluster on Hadoop YARN, for any number of jobs, and prints the address of its REST API. HADOOP_CONF_DIR names the folder of
# Hadoop's configuration. Without -d it stays attached; Ctrl-C stops the cluster.
#
# usage: scripts/yarn-session.sh [-n WORKERS] [-s SLOTS] [-jm MEMORY] [-tm MEMORY] [-qu QUEUE] [-nm NAME] [-d] [-D key=value]...
#        scripts/yarn-session.sh -id APPLICATION      a running session
#        scripts/yarn-session.sh --help               all flags, as in Flink's script
#
# The cluster's configuration is conf/flott.yaml. FLOTT_CONFIG_DIR, FLOTT_BIN: see scripts/lib/cluster.sh.
# shellcheck source=lib/cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/cluster.sh"

find_flott
arguments=()
[ ! -e "$FLOTT_CONFIG_DIR/flott.yaml" ] || arguments+=(--config "$FLOTT_CONFIG_DIR/flott.yaml")
exec "$FLOTT_BIN" yarn-session "${arguments[@]}" "$@"
