# A host name that follows a workload from cluster to cluster. docs/guides/dns.md sets up the zone.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: storefront
  namespace: shop
spec:
  placement: {replicas: 3}
  rollout: {} # an edit reaches one cluster first, and is rolled back if it fails there
  traffic:
    - host: shop.apps.example.com
      to: {kind: Service, name: storefront}
  manifests:
    - apiVersion: v1
      kind: Service
      metadata: {name: storefront}
      spec:
        type: LoadBalancer
        selector: {app: storefront}
        ports: [{port: 80, targetPort: 8080}]
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: storefront}
      spec:
        selector:
          matchLabels: {app: storefront}
        template:
          metadata:
            labels: {app: storefront}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 101, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: web
                image: docker.io/nginxinc/nginx-unprivileged:1.29
                readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
                # kube-proxy needs a moment to stop sending connections to a pod that ends.
                lifecycle: {preStop: {sleep: {seconds: 3}}}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
