# Together with session.yaml: a cluster that runs one program.
# Rendered from chart/ by render.sh; see docs/book/kubernetes.md.
---
# Submits the program. The job's id is this object's uid, so an attempt that is repeated starts no second job.
apiVersion: batch/v1
kind: Job
metadata:
  name: flott-application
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
      containers:
        - name: client
          image: my_job:0.1.0
          args:
            - run
            - -d
            - -Dpipeline.job-id=$(JOB_ID)
            - "/opt/my_job"
          env:
            - name: FLOTT_COORDINATOR
              value: http://flott-0.flott-coordinators:8081,http://flott-1.flott-coordinators:8081,http://flott-2.flott-coordinators:8081
            - name: FLOTT_PROPERTIES
              valueFrom:
                configMapKeyRef:
                  name: flott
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
            - name: secret
              mountPath: /etc/flott/secret
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: secret
          secret:
            secretName: flott
            defaultMode: 0440
        - name: tmp
          emptyDir: {}
