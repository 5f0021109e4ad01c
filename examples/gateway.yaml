# A web tier in three clusters that uses one Redis, wherever that runs. docs/guides/services.md turns on the gateways.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: sessions
  namespace: shop
spec:
  placement: {mode: Single}
  manifests:
    - apiVersion: v1
      kind: Service
      metadata: {name: sessions}
      spec:
        selector: {app: sessions}
        ports: [{port: 6379}]
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: sessions}
      spec:
        selector:
          matchLabels: {app: sessions}
        template:
          metadata:
            labels: {app: sessions}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 999, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: redis
                image: docker.io/library/redis:7.4
                args: [--save, "", --protected-mode, "no"]
                readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: frontend
  namespace: shop
spec:
  placement: {replicas: 3}
  manifests:
    - apiVersion: v1
      kind: Service
      metadata: {name: frontend}
      spec:
        selector: {app: frontend}
        ports: [{port: 80, targetPort: 9898}]
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: frontend}
      spec:
        selector:
          matchLabels: {app: frontend}
        template:
          metadata:
            labels: {app: frontend}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 100, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: web
                image: ghcr.io/stefanprodan/podinfo:6.7.1
                # The short name works in every host; a guest's namespace has another name.
                command: [./podinfo, "--cache-server=tcp://sessions:6379"]
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
