# A further template for the chart of the blog: a Redis whose first pod leads two replicas, with a Role and a disruption budget.
apiVersion: v1
kind: ConfigMap
metadata: {name: redis}
data:
  redis-0.conf: |
    dir /data
    save ""
    protected-mode no
    appendonly yes
    # With `everysec`, a leader on a slow disk sends a command to its replicas up to 2 s before it writes the command to its file.
    appendfsync no
    repl-diskless-sync-delay 0
    # A replica that has called the address of an evicted leader tries again after this timeout.
    repl-timeout 15
  redis-1.conf: |
    include /etc/redis/redis-0.conf
    replicaof redis-leader 6379
  redis-2.conf: |
    include /etc/redis/redis-0.conf
    replicaof redis-leader 6379
---
apiVersion: v1
kind: Service
metadata: {name: redis-leader}
spec:
  selector: {statefulset.kubernetes.io/pod-name: redis-0}
  ports: [{port: 6379}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: redis}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: redis}
rules: [{apiGroups: [""], resources: [pods], verbs: [list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: redis}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: redis}
subjects: [{kind: ServiceAccount, name: redis, namespace: shop}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: redis}
spec:
  minAvailable: 2
  selector: {matchLabels: {app: redis}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      serviceAccountName: redis
      terminationGracePeriodSeconds: 5
      securityContext: {runAsNonRoot: true, runAsUser: 1001, fsGroup: 1001, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: redis}}}
      containers:
        - name: redis
          image: registry.example/redis:7
          args: ["/etc/redis/$(POD).conf"]
          env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1, failureThreshold: 10}
          volumeMounts: [{name: data, mountPath: /data}, {name: settings, mountPath: /etc/redis}]
      volumes: [{name: settings, configMap: {name: redis}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Mi}}
