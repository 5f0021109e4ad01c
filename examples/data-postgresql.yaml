# PostgreSQL with a replica in two more clusters. Pods of the namespace reach the primary as `orders-primary`, wherever it runs.
# docs/guides/postgresql.md lists the operator, gateways and grants that it needs.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: orders
  namespace: shop
spec:
  placement: {mode: Single}
  failover: {standby: 2, fencing: Sidecar, hardStop: true}
  # With `commit: Quorum`, a commit waits for a follower, and a failover loses no acknowledged write.
  data: {driver: CloudNativePG, maxLoss: 30s}
  volumes: {onDelete: Retain}
  manifests:
    # Without it, each cluster's operator would make up another password.
    - apiVersion: v1
      kind: Secret
      metadata: {name: orders-login}
      type: kubernetes.io/basic-auth
      stringData: {username: app, password: change-me}
    - apiVersion: postgresql.cnpg.io/v1
      kind: Cluster
      metadata: {name: orders}
      spec:
        instances: 1
        imageName: ghcr.io/cloudnative-pg/postgresql:15
        storage: {size: 1Gi}
        bootstrap:
          initdb: {database: app, owner: app, secret: {name: orders-login}}
