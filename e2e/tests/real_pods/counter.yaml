# A web tier and its Redis in one workload. `GET /HOST` increments a counter in the Redis at HOST.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: counter, namespace: shop}
spec:
  manifests:
    - {apiVersion: v1, kind: Service, metadata: {name: redis}, spec: {selector: {app: redis}, ports: [{name: redis, port: 6379, targetPort: redis}]}}
    - {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 8080, nodePort: 30080}]}}
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: redis}
      spec:
        replicas: 1
        selector: {matchLabels: {app: redis}}
        template:
          metadata: {labels: {app: redis}}
          spec:
            securityContext: &pod {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            terminationGracePeriodSeconds: 5
            containers:
              - name: redis
                image: registry.example/redis:1
                args: [--save, "", --protected-mode, "no"]
                ports: [{name: redis, containerPort: 6379}]
                readinessProbe: {tcpSocket: {port: redis}, periodSeconds: 1, timeoutSeconds: 5}
                # kube-proxy needs a moment to stop sending connections to a pod that ends.
                lifecycle: {preStop: {sleep: {seconds: 3}}}
                securityContext: &container {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 3
        selector: {matchLabels: {app: web}}
        template:
          metadata: {labels: {app: web}}
          spec:
            securityContext: *pod
            terminationGracePeriodSeconds: 5
            containers:
              - name: web
                image: registry.example/pod:1
                args: [count]
                readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
                securityContext: *container
