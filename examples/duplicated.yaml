# The same in every cluster: a resolver that each workload finds in its own cluster. Each host runs both replicas, and a
# member that joins later gets its own.
#
#   kubectl apply -f examples/duplicated.yaml
apiVersion: v1
kind: Namespace
metadata:
  name: edge
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: resolver
  namespace: edge
spec:
  placement:
    mode: Duplicated
    replicas: 2 # in each host
  rollout: {} # an edit reaches one cluster first, and is rolled back if it fails there
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: resolver
      spec:
        selector:
          matchLabels:
            app: resolver
        template:
          metadata:
            labels:
              app: resolver
          spec:
            automountServiceAccountToken: false
            securityContext:
              runAsNonRoot: true
              runAsUser: 65532
              seccompProfile:
                type: RuntimeDefault
            containers:
              - name: resolver
                image: registry.k8s.io/coredns/coredns:v1.12.4
                args: [-dns.port=1053]
                ports:
                  - name: dns
                    containerPort: 1053
                    protocol: UDP
                resources:
                  requests:
                    cpu: 50m
                    memory: 32Mi
                securityContext:
                  allowPrivilegeEscalation: false
                  capabilities:
                    drop: [ALL]
                  readOnlyRootFilesystem: true
    - apiVersion: v1
      kind: Service
      metadata:
        name: resolver
      spec:
        selector:
          app: resolver
        ports:
          - name: dns
            port: 53
            protocol: UDP
            targetPort: dns
