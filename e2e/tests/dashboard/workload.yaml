apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: checkout, namespace: shop}
spec:
  placement: {replicas: 3}
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: checkout}
      spec:
        selector: {matchLabels: {app: checkout}}
        template:
          metadata: {labels: {app: checkout}}
          spec:
            securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: app
                image: registry.example/app:1
                resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {memory: 64Mi}}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
