# One web server in each of three members, with only the kinds and the fields of the first release.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: web, namespace: default}
spec:
  placement: {mode: Divided, replicas: 3}
  manifests:
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        selector: {matchLabels: {app: web}}
        template:
          metadata: {labels: {app: web}}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: web
                image: registry.example/pod:1
                args: [serve]
                readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    - apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}
