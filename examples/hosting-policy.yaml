# What other owners may run in this cluster. Without such a policy they may run nothing. Your own workloads need none.
#
#   kubectl apply -f examples/hosting-policy.yaml     (in the cluster that hosts)
#
# This one allows much, for a first try: every owner in the federation, from any of its namespaces, but only
# these kinds. Each tenant gets a namespace of its own here, `<owner>--<namespace>`, with restricted pod security, and its pods
# reach only one another, DNS and public addresses.
# If you delete the policy, the workloads that it allowed move elsewhere, or end after 60 s.
# For owners that you do not trust, start from hosting-policy-strict.yaml.
apiVersion: hanse.dev/v1alpha1
kind: HostingPolicy
metadata:
  name: guests
spec:
  grants:
    - name: everyone
      owner: "*"
      namespaces: ["*"]
      kinds:
        - {group: apps, kind: Deployment}
        - {kind: Service} # no group: the core group
        - {kind: ConfigMap}
        - {kind: Secret}
        - {kind: ServiceAccount}
        - {group: policy, kind: PodDisruptionBudget}
      # gateway: true # their pods here reach their Services in other clusters: docs/guides/services.md
    # Narrower, for a partner you know by name; several grants add up:
    #
    # - name: north-shop
    #   owner: north                # one owner,
    #   namespaces: [shop]          # one of its namespaces,
    #   keepNamespaces: [shop]      # which is not renamed to `north--shop`,
    #   kinds:
    #     - {group: apps, kind: StatefulSet}
    #   podSecurity: Baseline       # a lower level than `Restricted` in that namespace,
    #   quota: {requests.cpu: "8", requests.memory: 16Gi}   # which may use this much,
    #   egress: Any                 # and reach your private networks
    # - name: north-search
    #   owner: north
    #   namespaces: [search]
    #   kinds:
    #     - {group: apps, kind: Deployment}
    #   namespace: partner-search   # or a namespace of yours instead of `north--search`.
