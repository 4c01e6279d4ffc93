apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: coordinator
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels:
    app.kubernetes.io/name: flott
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  replicas: {{ .Values.coordinators.replicas }}
  serviceName: {{ .Release.Name }}-coordinators
  # A group has a leader when most of it runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: coordinator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flott
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: coordinator
    spec:
      serviceAccountName: {{ .Release.Name }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ .Release.Name }}
              app.kubernetes.io/component: coordinator
      enableServiceLinks: false
      {{- with .Values.pod }}{{ toYaml . | nindent 6 }}{{ end }}
      containers:
        - name: coordinator
          image: {{ .Values.image }}
          args:
            - coordinator
            - --config=/etc/flott/conf/flott.yaml
            - -Dcoordinator.host=$(POD_NAME).{{ .Release.Name }}-coordinators
            - -Dcoordinator.bind-host=0.0.0.0
            - -Dcoordinator.data-dir=/var/lib/flott
            - -Drest.address=$(POD_NAME).{{ .Release.Name }}-coordinators
            - -Drest.bind-address=0.0.0.0
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: FLOTT_PROPERTIES
              valueFrom:
                secretKeyRef:
                  name: {{ include "flott.secret" . }}
                  key: properties
                  optional: true
          ports:
            - name: control
              containerPort: 6123
            - name: rest
              containerPort: 8081
          readinessProbe:
            httpGet:
              path: /readyz
              port: rest
              scheme: {{ include "flott.scheme" . | upper }}
            periodSeconds: 3
          livenessProbe:
            httpGet:
              path: /livez
              port: rest
              scheme: {{ include "flott.scheme" . | upper }}
            initialDelaySeconds: 10
            timeoutSeconds: 10
          resources:
            {{- toYaml .Values.coordinators.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            {{- with .Values.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
            - name: data
              mountPath: /var/lib/flott
            - name: conf
              mountPath: /etc/flott/conf
            - name: secret
              mountPath: /etc/flott/secret
            - name: tmp
              mountPath: /tmp
      volumes:
        {{- with .Values.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
        - name: conf
          configMap:
            name: {{ .Release.Name }}
        - name: secret
          secret:
            secretName: {{ include "flott.secret" . }}
            defaultMode: 0440
        - name: tmp
          emptyDir: {}
  # Jobs, and the programs that run them.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: {{ .Values.coordinators.storage }}
        {{- with .Values.coordinators.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Delete
    whenScaled: Retain
