# The database. Pods of the namespace reach its primary as `orders-primary`, wherever it runs.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: orders
  namespace: shop
spec:
  placement: {mode: Single}
  failover: {standby: 2, fencing: Sidecar, hardStop: true}
  data: {driver: CloudNativePG, maxLoss: 30s}
  volumes: {onDelete: Retain}
  # An edit reaches one follower after the other, and the primary last.
  rollout: {}
  # Two workloads share a Secret only if both name it in `references`.
  references: [{kind: Secret, name: orders-login}]
  manifests:
    - apiVersion: postgresql.cnpg.io/v1
      kind: Cluster
      metadata: {name: orders}
      spec:
        instances: 1
        imageName: ghcr.io/cloudnative-pg/postgresql:15
        storage: {size: 1Gi}
        bootstrap:
          initdb: {database: app, owner: app, secret: {name: orders-login}}
---
# A file server whose volume follows it from cluster to cluster.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: files
  namespace: shop
spec:
  placement: {mode: Single}
  failover: {standby: 2, fencing: Sidecar, hardStop: true}
  data: {driver: Volumes, interval: 5s, maxLoss: 30s, consistency: Paused}
  volumes: {onDelete: Retain}
  rollout: {}
  manifests:
    - apiVersion: v1
      kind: Service
      metadata: {name: files}
      spec:
        selector: {app: files}
        ports: [{port: 8080}]
    - apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: files}
      spec:
        serviceName: files
        selector:
          matchLabels: {app: files}
        template:
          metadata:
            labels: {app: files}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: files
                image: registry.example/shop:1
                args: [files, /data]
                readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
                volumeMounts: [{name: data, mountPath: /data}]
        volumeClaimTemplates:
          - metadata: {name: data}
            spec:
              accessModes: [ReadWriteOnce]
              resources: {requests: {storage: 1Gi}}
---
# The web tier, which runs in all clusters and has the host name.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: storefront
  namespace: shop
spec:
  placement: {replicas: 3}
  # An edit reaches one cluster first, and is rolled back if the front page fails there.
  rollout:
    gates:
      http: [{service: storefront, port: 80, path: /}]
  traffic:
    - host: shop.apps.example.com
      to: {kind: Service, name: storefront}
  references: [{kind: Secret, name: orders-login}]
  manifests:
    - apiVersion: v1
      kind: Service
      metadata: {name: storefront}
      spec:
        type: LoadBalancer
        selector: {app: storefront}
        ports: [{port: 80, targetPort: 8080}]
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: storefront}
      spec:
        selector:
          matchLabels: {app: storefront}
        template:
          metadata:
            labels: {app: storefront}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: web
                image: registry.example/shop:1
                # The short names work in every host; a guest's namespace has another name.
                args: [shop, "orders-primary:5432", "files:8080"]
                env:
                  - {name: TAX_RATE, value: "0.19"}
                  - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: orders-login, key: password}}}
                # The probe does not ask the database, so that the web tier stays in DNS while the database moves.
                readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
                # kube-proxy needs a moment to stop sending connections to a pod that ends.
                lifecycle: {preStop: {sleep: {seconds: 3}}}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
