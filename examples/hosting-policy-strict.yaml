# A grant with every limit set, for an owner that you do not trust. docs/guides/hosting.md explains the fields.
#
#   kubectl apply -f examples/hosting-policy-strict.yaml     (in the cluster that hosts)
#
# It has the name of the policy in hosting-policy.yaml and replaces it: an open grant beside it would let the guest in without limits.
apiVersion: hanse.dev/v1alpha1
kind: HostingPolicy
metadata:
  name: guests
spec:
  grants:
    - name: north
      owner: north
      namespaces: ["*"]
      kinds:
        - {group: apps, kind: Deployment}
        - {kind: Service}
        - {kind: ConfigMap}
        - {kind: Secret}
        - {kind: ServiceAccount}
        - {group: networking.k8s.io, kind: Ingress}
      maxNamespaces: 2
      quota: # for each namespace
        requests.cpu: "8"
        requests.memory: 16Gi
        pods: "50"
        services.loadbalancers: "0"
        services.nodeports: "0"
      maxLoadBalancers: 0
      maxNodePorts: 0
      priorityClasses: [] # only the default class of the cluster
      hostnames: ["*.north.example.com"]
      annotations: [prometheus.io/*]
      noticePeriod: 60s
