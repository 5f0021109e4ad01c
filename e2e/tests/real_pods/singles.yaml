# Three Singles that print the time and start in riga. `fenced` has containers of two users. Containers called `stubborn` ignore SIGTERM.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: fenced, namespace: default}
spec:
  placement: {mode: Single, require: {matchLabels: {hanse.dev/member: riga}}}
  failover: {fencing: Sidecar}
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: fenced}
      spec:
        strategy: {type: Recreate}
        selector: {matchLabels: {app: fenced}}
        template:
          metadata: {labels: {app: fenced}}
          spec:
            terminationGracePeriodSeconds: 3
            securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: polite
                image: registry.example/pod:1
                args: [tick]
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              - name: stubborn
                image: registry.example/pod:1
                args: [tick, stubborn]
                securityContext: {runAsUser: 1000, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: plain, namespace: default}
spec:
  placement: {mode: Single, require: {matchLabels: {hanse.dev/member: riga}}}
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: plain}
      spec:
        strategy: {type: Recreate}
        selector: {matchLabels: {app: plain}}
        template:
          metadata: {labels: {app: plain}}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: polite
                image: registry.example/pod:1
                args: [tick]
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: quick, namespace: default}
spec:
  placement: {mode: Single, require: {matchLabels: {hanse.dev/member: riga}}}
  failover: {fencing: Sidecar, hardStop: true}
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: quick}
      spec:
        strategy: {type: Recreate}
        selector: {matchLabels: {app: quick}}
        template:
          metadata: {labels: {app: quick}}
          spec:
            # Longer than its successor waits after a loss.
            terminationGracePeriodSeconds: 12
            securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: stubborn
                image: registry.example/pod:1
                args: [tick, stubborn]
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
