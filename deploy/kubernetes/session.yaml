# A Flott cluster for any number of jobs.
# Rendered from chart/ by render.sh; see docs/book/kubernetes.md.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flott
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/instance: flott
      app.kubernetes.io/component: coordinator
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: flott
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: flott
data:
  flott.yaml: |
    kubernetes.cluster-id: flott
    coordinator.launcher: KUBERNETES
    coordinator.members: [flott-0.flott-coordinators:6123, flott-1.flott-coordinators:6123, flott-2.flott-coordinators:6123]
    security.token-file: /etc/flott/secret/token
    worker.drain-timeout: 100 s
    # Jobs need execution.checkpointing.dir in a place that all pods reach, such as s3://BUCKET/checkpoints.
    worker.memory: 2 gb
    worker.slot.memory: 900 mb
    worker.slots: 2
---
# What coordinators may do: look after pods beside their own, and read how these are made.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: flott
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [""]
    resources: [podtemplates]
    resourceNames: [flott-worker]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: flott
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: flott
subjects:
  - kind: ServiceAccount
    name: flott
---
# For clients: the REST API and the dashboard, of any coordinator.
apiVersion: v1
kind: Service
metadata:
  name: flott
spec:
  selector:
    app.kubernetes.io/instance: flott
    app.kubernetes.io/component: coordinator
  ports:
    - name: rest
      port: 8081
---
# Gives each coordinator a name of its own, by which workers and the others find it.
apiVersion: v1
kind: Service
metadata:
  name: flott-coordinators
spec:
  clusterIP: None
  # They find each other before one of them leads.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: flott
    app.kubernetes.io/component: coordinator
  ports:
    - name: control
      port: 6123
    - name: rest
      port: 8081
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flott
  labels:
    app.kubernetes.io/name: flott
    app.kubernetes.io/instance: flott
spec:
  replicas: 3
  serviceName: flott-coordinators
  # A group has a leader when most of it runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/instance: flott
      app.kubernetes.io/component: coordinator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flott
        app.kubernetes.io/instance: flott
        app.kubernetes.io/component: coordinator
    spec:
      serviceAccountName: flott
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
              app.kubernetes.io/instance: flott
              app.kubernetes.io/component: coordinator
      enableServiceLinks: false
      containers:
        - name: coordinator
          image: flott:0.1.3
          args:
            - coordinator
            - --config=/etc/flott/conf/flott.yaml
            - -Dcoordinator.host=$(POD_NAME).flott-coordinators
            - -Dcoordinator.bind-host=0.0.0.0
            - -Dcoordinator.data-dir=/var/lib/flott
            - -Drest.address=$(POD_NAME).flott-coordinators
            - -Drest.bind-address=0.0.0.0
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: FLOTT_PROPERTIES
              valueFrom:
                secretKeyRef:
                  name: flott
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
              scheme: HTTP
            periodSeconds: 3
          livenessProbe:
            httpGet:
              path: /livez
              port: rest
              scheme: HTTP
            initialDelaySeconds: 10
            timeoutSeconds: 10
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/flott
            - name: conf
              mountPath: /etc/flott/conf
            - name: secret
              mountPath: /etc/flott/secret
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: conf
          configMap:
            name: flott
        - name: secret
          secret:
            secretName: flott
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
            storage: 10Gi
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Delete
    whenScaled: Retain
---
# How workers' pods are made. The coordinator adds name, labels and owner, cores and memory. Changes count for workers that start afterwards.
apiVersion: v1
kind: PodTemplate
metadata:
  name: flott-worker
template:
  metadata:
    labels:
      app.kubernetes.io/name: flott
  spec:
    # Programs of jobs run here.
    automountServiceAccountToken: false
    restartPolicy: Never
    terminationGracePeriodSeconds: 120
    securityContext:
      runAsNonRoot: true
      runAsUser: 10001
      runAsGroup: 10001
      fsGroup: 10001
      seccompProfile:
        type: RuntimeDefault
    enableServiceLinks: false
    containers:
      - name: worker
        image: flott:0.1.3
        args:
          - worker
          - --config=/etc/flott/conf/flott.yaml
          - -Dworker.host=$(POD_IP)
          - -Dworker.bind-host=$(POD_IP)
          - -Dmetrics.reporter.prom.port=9249
        env:
          - name: POD_IP
            valueFrom:
              fieldRef:
                fieldPath: status.podIP
          - name: FLOTT_PROPERTIES
            valueFrom:
              secretKeyRef:
                name: flott
                key: properties
                optional: true
        ports:
          - name: metrics
            containerPort: 9249
        livenessProbe:
          httpGet:
            path: /livez
            port: metrics
            scheme: HTTP
          initialDelaySeconds: 10
          timeoutSeconds: 10
          failureThreshold: 6
        resources:
          requests:
            ephemeral-storage: 1Gi
        # What it has said last is told where it is missed.
        terminationMessagePolicy: FallbackToLogsOnError
        # What jobs print is in files below.
        workingDir: /tmp
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
          - name: conf
            mountPath: /etc/flott/conf
          - name: secret
            mountPath: /etc/flott/secret
          - name: tmp
            mountPath: /tmp
    volumes:
      - name: conf
        configMap:
          name: flott
      - name: secret
        secret:
          secretName: flott
          defaultMode: 0440
      - name: tmp
        emptyDir: {}
