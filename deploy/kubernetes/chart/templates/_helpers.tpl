{{- define "flott.secret" }}{{ .Values.secret | default .Release.Name }}{{ end }}

{{- define "flott.scheme" }}
{{- eq (get .Values.config "security.ssl.rest.enabled" | toString) "true" | ternary "https" "http" }}
{{- end }}

{{- /* The addresses of all coordinators. Takes the context, a prefix and a port. */}}
{{- define "flott.coordinators" }}
{{- $root := index . 0 }}
{{- range $at := until (int $root.Values.coordinators.replicas) }}
{{- if $at }},{{ end }}{{ index $ 1 }}{{ $root.Release.Name }}-{{ $at }}.{{ $root.Release.Name }}-coordinators:{{ index $ 2 }}
{{- end }}
{{- end }}
