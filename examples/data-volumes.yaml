# A file server whose volume follows it from cluster to cluster. docs/guides/volumes.md lists the gateways and grants that it needs.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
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
                image: docker.io/rclone/rclone:1.71
                args: [serve, webdav, /data, --addr=:8080]
                readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
                volumeMounts: [{name: data, mountPath: /data}]
        volumeClaimTemplates:
          - metadata: {name: data}
            spec:
              accessModes: [ReadWriteOnce]
              resources: {requests: {storage: 1Gi}}
