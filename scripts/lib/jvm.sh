# Sourced by the scripts that start Java for tests.
# shellcheck shell=bash

# Tuned for startup time, not throughput. A small metaspace would cause full collections while classes load.
QUICK_JVM=(-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:MetaspaceSize=256m -XX:-UsePerfData
  -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote)
export MAVEN_OPTS=${MAVEN_OPTS:-${QUICK_JVM[*]}}
