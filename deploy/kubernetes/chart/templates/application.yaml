{{- if .Values.application.program }}
# Submits the program. The job's id is this object's uid, so an attempt that is repeated starts no second job.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-application
spec:
  backoffLimit: 10
  template:
    spec:
      automountServiceAccountToken: false
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      enableServiceLinks: false
      {{- with .Values.pod }}{{ toYaml . | nindent 6 }}{{ end }}
      containers:
        - name: client
          image: {{ .Values.application.image | default .Values.image }}
          args:
            - run
            - -d
            - -Dpipeline.job-id=$(JOB_ID)
            {{- range concat .Values.application.flags (list .Values.application.program) .Values.application.args }}
            - {{ kindIs "string" . | ternary . (toJson .) | quote }}
            {{- end }}
          env:
            - name: FLOTT_COORDINATOR
              value: {{ include "flott.coordinators" (list . (print (include "flott.scheme" .) "://") 8081) }}
            - name: FLOTT_PROPERTIES
              valueFrom:
                configMapKeyRef:
                  name: {{ .Release.Name }}
                  key: flott.yaml
            - name: JOB_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['batch.kubernetes.io/controller-uid']
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            {{- with .Values.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
            - name: secret
              mountPath: /etc/flott/secret
            - name: tmp
              mountPath: /tmp
      volumes:
        {{- with .Values.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
        - name: secret
          secret:
            secretName: {{ include "flott.secret" . }}
            defaultMode: 0440
        - name: tmp
          emptyDir: {}
{{- end }}
