#!/usr/bin/env bash
# Renders the plain manifests from the chart, with helm.
#
# usage: deploy/kubernetes/render.sh [FOLDER]     default: beside this script
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")

# render TITLE FLAG...
render() {
  printf '# %s\n# Rendered from chart/ by render.sh; see docs/book/kubernetes.md.\n' "$1"
  helm template flott "$here/chart" "${@:2}" | grep -v -e '^# Source: ' -e '^$'
}

render 'A Flott cluster for any number of jobs.' >"${1:-$here}/session.yaml"
render 'Together with session.yaml: a cluster that runs one program.' --show-only templates/application.yaml \
  --set application.program=/opt/my_job,application.image=my_job:0.1.0 >"${1:-$here}/application.yaml"
