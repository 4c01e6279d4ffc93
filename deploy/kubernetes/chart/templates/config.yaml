{{- if not (has (int .Values.coordinators.replicas) (list 1 3 5)) }}{{ fail "coordinators.replicas must be 1, 3 or 5" }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  flott.yaml: |
    kubernetes.cluster-id: {{ .Release.Name }}
    coordinator.launcher: KUBERNETES
    coordinator.members: [{{ include "flott.coordinators" (list . "" 6123) | replace "," ", " }}]
    security.token-file: /etc/flott/secret/token
    worker.drain-timeout: {{ .Values.drainSeconds }} s
    # Jobs need execution.checkpointing.dir in a place that all pods reach, such as s3://BUCKET/checkpoints.
    {{- with .Values.config }}{{ toYaml . | nindent 4 }}{{ end }}
