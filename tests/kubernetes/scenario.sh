#!/usr/bin/env bash
# The chart and the manifests on a real Kubernetes; `scripts/test.sh kubernetes` runs it inside scripts/lib/kubernetes.sh.
#
# usage: scenario.sh FOLDER     with the built `flott` and test_job
set -euo pipefail

built=$1 deploy=$(dirname "${BASH_SOURCE[0]}")/../../deploy/kubernetes shared=$NODE/shared
trap '[ $? = 0 ] || { kubectl get pods,events; kubectl logs --prefix --tail 30 -l app.kubernetes.io/name=flott; }' EXIT

step() { printf '%4s s  %s\n' "$SECONDS" "$*"; }
pods() { kubectl get pods -l "app.kubernetes.io/component=$1" -o jsonpath="{range .items[*]}$2{end}"; }
workers() { pods worker '{.metadata.name}{"\n"}'; }
has_workers() { [ "$(workers | wc -l)" = "$1" ]; }
addresses() { pods coordinator '{.status.podIP}:8081,' | sed 's/,$//'; }
flott() { FLOTT_COORDINATOR=$(addresses) FLOTT_CONF_SECURITY_TOKEN=$token "$built/flott" "$@"; }
rest() { curl -fsS --max-time 10 -H "authorization: Bearer $token" "http://$(addresses | cut -d , -f 1)/$1"; }
says() { [[ $("${@:2}" 2>&1) == *"$1"* ]]; }
lines() { cat "$shared"/out/part-* 2>/dev/null | wc -l; }
has_more_than() { [ "$(lines)" -gt "$1" ]; }
goes_on() { soon has_more_than "$(($(lines || true) + 3000))"; }

step "the manifests are those of the chart, and pass the restricted pod security standard"
"$deploy/render.sh" "$NODE"
for name in session application; do diff "$deploy/$name.yaml" "$NODE/$name.yaml"; done
kubectl create namespace strict
kubectl label namespace strict pod-security.kubernetes.io/warn=restricted
kubectl apply --namespace strict --dry-run=server --warnings-as-errors -f "$deploy/session.yaml" -f "$deploy/application.yaml" >/dev/null

step "an application cluster with three coordinators starts"
load_image flott:0.1.3 "$built/flott" "$built/test_job"
token=$(openssl rand -hex 24)
kubectl create secret generic pay --from-literal=token="$token"
mkdir -m 777 "$shared" "$NODE"/volume-{0,1,2}
for volume in volume-{0,1,2}; do
  kubectl apply -f - <<<"# A disk for a coordinator.
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $volume},
 spec: {capacity: {storage: 10Gi}, accessModes: [ReadWriteOnce], hostPath: {path: $NODE/$volume}}}"
done
helm install pay "$deploy/chart" -f - >/dev/null <<VALUES
coordinators: {resources: {requests: {cpu: 50m}}}
drainSeconds: 60
config:
  kubernetes.taskmanager.cpu.amount: 0.1
  kubernetes.taskmanager.cpu.limit-factor: 10
  execution.checkpointing.dir: /shared/checkpoints
  execution.checkpointing.interval: 1 s
  resourcemanager.taskmanager-timeout: 10 s
volumes: [{name: shared, hostPath: {path: $shared}}]
volumeMounts: [{name: shared, mountPath: /shared}]
application: {program: /opt/test_job, flags: [-p, 2], args: [counted, /shared/out]}
VALUES
goes_on
job=$(kubectl get job pay-application -o jsonpath='{.metadata.uid}' | tr -d -)

step "a rescale names the quota that holds it up, and then gets its worker"
kubectl create quota few --hard pods=4
soon says 'pods: 4/4' kubectl get quota few
says quota flott rescale "$job" -p 4 --timeout 8s
kubectl delete quota few
flott rescale "$job" -p 4
has_workers 2
goes_on

step "a worker that is evicted hands its tasks over"
kubectl delete pod "$(workers | tail -n 1)"
goes_on

step "each coordinator is replaced"
for pod in pay-{0,1,2}; do
  kubectl delete pod "$pod"
  soon kubectl wait --for condition=Ready "pod/$pod"
  goes_on
done
says '"restarts":0' rest "jobs/$job/figures"

step "a worker that is killed is replaced"
pkill -KILL --oldest --full '^/opt/flott worker'
goes_on

step "every record was written once, and idle workers go"
flott stop "$job" --savepoint-path /shared/savepoints
# Each source task stops at a number of its own.
cut -d ' ' -f 1 "$shared"/out/part-* | sort -n | awk '$1 != 4 * seen[$1 % 4]++ + $1 % 4 { print "lost or repeated:", $1; exit 1 } END { print NR, "records" }'
soon has_workers 0

step "pods come and go with the autoscaler"
set_rate() { echo "$(date +%s%3N) $1" >>"$shared/rates"; }
job=$(flott run -d --json -p 2 -Djob.autoscaler.{enabled=true,stabilization.interval=2s,metrics.window=5s} \
  -Djob.autoscaler.{scale-down.interval=1s,vertex.max-parallelism=4} "$built/test_job" load /shared 20000 even | grep -oP '"job":"\K\w+')
soon has_workers 1
set_rate 140
has_grown() { [[ $(rest "jobs/$job") =~ \"parallelism\":[34] ]]; }
soon has_grown
soon has_workers 2
set_rate 5
soon has_workers 1
says '"restarts":0' rest "jobs/$job/figures"
flott cancel "$job"

step "the cluster takes other jobs too, and leaves nothing behind"
flott run "$built/test_job" finish 1000
helm uninstall pay
soon says 'No resources' kubectl get pods,persistentvolumeclaims
step "done"
