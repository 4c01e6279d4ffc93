# Built with deploy/Dockerfile.
image: flott:0.1.3

# An existing Secret with the key `token`; its optional key `properties` holds configuration such as s3.secret-key. Default: the release's name.
secret: ""

coordinators:
  # 1, 3 or 5. Fixed at the first start: a volume belongs to the group that it was made for.
  replicas: 3
  storage: 10Gi
  storageClass: ""
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}

workers:
  # Local disk for state, programs and logs. A pod requests this much.
  storage: 1Gi
  # A pod that uses more is evicted. Empty: it may use what its node has left.
  storageLimit: ""
  # Workers that evictions must leave running. 0: no disruption budget.
  minAvailable: 0

# How long an evicted worker waits for its jobs to move.
drainSeconds: 100

# Any key of conf/flott.yaml. Jobs need execution.checkpointing.dir in a place that all pods reach.
config:
  # A worker's pod requests one core per slot.
  worker.slots: 2
  worker.memory: 2 gb
  worker.slot.memory: 900 mb

# For all pods: more volumes and their mounts, and fields of the pod spec (nodeSelector, tolerations, imagePullSecrets).
volumes: []
volumeMounts: []
pod: {}

# An application cluster: the program is submitted once, when the cluster is up.
application:
  # Its path in the image. Empty: a session cluster.
  program: ""
  # Default: the image above.
  image: ""
  # Flags of `flott run`, and arguments of the program.
  flags: []
  args: []
