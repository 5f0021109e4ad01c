# Each pod of `chatty` prints a thousand numbered lines a second. The pod of `crashing` fails at once.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: chatty, namespace: default}
spec:
  placement: {mode: Divided, replicas: 3}
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: chatty}
      spec:
        selector: {matchLabels: {app: chatty}}
        template:
          metadata: {labels: {app: chatty}}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: app
                image: registry.example/pod:1
                args: [lines]
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: crashing, namespace: default}
spec:
  placement: {mode: Duplicated, replicas: 1}
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: crashing}
      spec:
        selector: {matchLabels: {app: crashing}}
        template:
          metadata: {labels: {app: crashing}}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: app
                image: registry.example/pod:1
                args: [serve, /missing]
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
