# A workload of which two copies must never run: a job that collects payments. One copy runs in one cluster. When that cluster
# is lost, the old copy is stopped at the end of the lease. Only then does another copy start elsewhere.
#
#   kubectl apply -f examples/single.yaml
#   kubectl get fwl -n billing collector -o jsonpath='{.status.fencing}'    # what this promise rests on
apiVersion: v1
kind: Namespace
metadata:
  name: billing
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: collector
  namespace: billing
spec:
  placement:
    mode: Single
  failover:
    # A container in the pod ends the copy too, even when no operator runs. With `runAsUser` set it needs no privileges.
    # It has the operator's image, which the nodes must be able to pull without a pull secret.
    fencing: Sidecar
    # hardStop: true # kill it when the lease ends: it then starts elsewhere after 10 to 12 s
  rollout: {} # an edit that does not become ready is rolled back
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: collector
      spec:
        # Within a cluster it is Kubernetes that replaces pods, and by default it starts the new one first.
        strategy:
          type: Recreate
        selector:
          matchLabels:
            app: collector
        template:
          metadata:
            labels:
              app: collector
          spec:
            automountServiceAccountToken: false
            securityContext:
              runAsNonRoot: true
              runAsUser: 65532
              seccompProfile:
                type: RuntimeDefault
            containers:
              - name: collector
                image: docker.io/library/busybox:1.37
                command: [sh, -c, "while :; do date; sleep 10; done"]
                resources:
                  requests:
                    cpu: 10m
                    memory: 16Mi
                securityContext:
                  allowPrivilegeEscalation: false
                  capabilities:
                    drop: [ALL]
                  readOnlyRootFilesystem: true
