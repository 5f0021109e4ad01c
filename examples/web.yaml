# A web shop: six replicas, divided over all clusters that may host them.
#
#   kubectl apply -f examples/web.yaml
#   kubectl get fwl -n shop -w
#
# Apply it in any cluster of yours. When a cluster is lost, its share starts in the others; nothing here has to change.
# To delete it in another cluster than the one where you applied it: kubectl delete fwl web -n shop
# A cluster of another owner hosts it only if its owner says so: see hosting-policy.yaml.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: web
  namespace: shop
spec:
  placement:
    mode: Divided # six in total, not six in each cluster
    replicas: 6
    # domicile: [EU, CH]                 # never anywhere else, not even when these are all lost
    # require: {matchLabels: {tier: a}}  # only members that carry this label
    # survive: Owner                     # `Survivable` says whether the loss of any one owner would leave it running
  rollout: {} # an edit reaches one cluster first, and is rolled back if it fails there
  # Plain Kubernetes objects, as you would apply them to a single cluster. They get the namespace of the workload.
  manifests:
    - apiVersion: v1
      kind: ConfigMap
      metadata:
        name: web
      data:
        index.html: |
          <h1>Open, whichever cluster is down.</h1>
    - apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: web
      spec:
        # No `replicas` here: the placement says how many, and each host gets its share.
        selector:
          matchLabels:
            app: web
        template:
          metadata:
            labels:
              app: web
          spec:
            # What follows satisfies the restricted pod security level, which is what a guest namespace enforces.
            automountServiceAccountToken: false
            securityContext:
              runAsNonRoot: true
              runAsUser: 101
              seccompProfile:
                type: RuntimeDefault
            containers:
              - name: web
                image: docker.io/nginxinc/nginx-unprivileged:1.29
                ports:
                  - name: http
                    containerPort: 8080
                readinessProbe:
                  httpGet:
                    path: /
                    port: http
                resources:
                  requests:
                    cpu: 50m
                    memory: 32Mi
                  limits:
                    memory: 64Mi
                securityContext:
                  allowPrivilegeEscalation: false
                  capabilities:
                    drop: [ALL]
                  readOnlyRootFilesystem: true
                volumeMounts:
                  - name: pages
                    mountPath: /usr/share/nginx/html
                  - name: scratch
                    mountPath: /tmp
            volumes:
              - name: pages
                configMap:
                  name: web
              - name: scratch
                emptyDir: {}
    - apiVersion: v1
      kind: Service
      metadata:
        name: web
      spec:
        selector:
          app: web
        ports:
          - name: http
            port: 80
            targetPort: http
