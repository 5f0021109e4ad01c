# Generated from the types of crate hanse-crds by `hanse-operator crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: hostingpolicies.hanse.dev
spec:
  group: hanse.dev
  names:
    categories:
    - hanse
    kind: HostingPolicy
    plural: hostingpolicies
    shortNames:
    - hpol
    singular: hostingpolicy
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Whether the grants are recorded in the ledger.
      jsonPath: .status.conditions[?(@.type=="Published")].status
      name: Published
      type: string
    - description: Number of guest workloads that run under the policy.
      jsonPath: .status.hosting
      name: Hosting
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: The owners that have a grant.
      jsonPath: .spec.grants[*].owner
      name: Owners
      priority: 1
      type: string
    - description: Reason of the Published condition.
      jsonPath: .status.conditions[?(@.type=="Published")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Allows other owners to run workloads in this cluster. Their workloads need a grant; the cluster owner's own workloads do not. Policies are additive. Deleting a policy evicts the workloads that no other policy allows.
        properties:
          spec:
            description: Grants that allow other owners to run workloads in this cluster.
            properties:
              grants:
                description: List of grants, 1 to 256, and at most 256 across all policies of a cluster. A workload may run here if a single grant covers its owner, its namespace and the kinds of all its objects. The first matching grant applies.
                items:
                  description: Permission for an owner, or for all owners, to run workloads in this cluster.
                  properties:
                    annotations:
                      description: Annotation keys allowed on Services, Ingresses, Gateways, routes and service accounts, at most 64. A trailing `*` matches a prefix, as in `prometheus.io/*`. `hanse.dev/*` and `helm.sh/*` are always allowed. Unset allows all.
                      items:
                        maxLength: 317
                        minLength: 1
                        pattern: ^[-A-Za-z0-9_./]*\*?$
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    egress:
                      default: Public
                      description: 'Egress allowed from the guest''s namespace, enforced by a `NetworkPolicy`. `Public` (default): pods in the same namespace, DNS and public addresses, but nothing else in this cluster or its private networks. `Any`: unrestricted. A guest that may create a `NetworkPolicy` can widen its own egress, so do not grant that kind.'
                      enum:
                      - Public
                      - Any
                      type: string
                    gateway:
                      description: 'Whether this cluster''s gateway carries the guest''s connections: its pods here reach its Services in other clusters, and the other way round. Hanse then adds Services and endpoint slices to the guest''s namespace. Needs the chart value `gateway.enabled`.'
                      type: boolean
                    hostnames:
                      description: Host names that Ingresses, Gateways, routes and external-dns annotations may claim, at most 64. `*.example.com` allows all names below `example.com`. A rule without a host name needs `*`. An empty list allows none; unset allows all.
                      items:
                        maxLength: 253
                        minLength: 1
                        pattern: ^(\*|(\*\.)?[a-z0-9]([-a-z0-9.]*[a-z0-9])?)$
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    keepNamespaces:
                      description: Namespaces of the guest that keep their names in this cluster, at most 64. Many applications have that name in their addresses and in their data. Hanse creates each namespace with the limits of the grant, and refuses the guest if the name is in use here. A guest that runs in `<owner>--<namespace>` stays there until it runs in another cluster.
                      items:
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    kinds:
                      description: The kinds of objects that may be created here, 1 to 64. Required without `preset`.
                      items:
                        description: A kind of Kubernetes object, in all its versions.
                        properties:
                          group:
                            default: ''
                            description: The API group, such as `apps`. Defaults to the core group (empty string), which contains `Service` and `ConfigMap`.
                            maxLength: 253
                            pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                            type: string
                          kind:
                            description: The kind, such as `Deployment`.
                            maxLength: 63
                            minLength: 1
                            pattern: ^[A-Z][A-Za-z0-9]*$
                            type: string
                        required:
                        - kind
                        type: object
                      maxItems: 64
                      minItems: 1
                      type: array
                      x-kubernetes-list-map-keys:
                      - group
                      - kind
                      x-kubernetes-list-type: map
                    maxLoadBalancers:
                      description: Maximum number of Services of type `LoadBalancer` per guest owner in this cluster. Defaults to no limit.
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    maxNamespaces:
                      description: Maximum number of namespaces per guest owner that may have workloads in this cluster. Lowering the limit does not evict a namespace that already has workloads here. Defaults to no limit.
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    maxNodePorts:
                      description: Maximum number of node ports per guest owner in this cluster, including the node ports of load balancers. Defaults to no limit.
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    metrics:
                      description: Whether the gates of the guest's rollouts may query this cluster's Prometheus. A query can read any series. Needs the chart value `rollout.prometheus.url`. Of several grants for one namespace, all must allow it.
                      type: boolean
                    name:
                      description: Name of the grant, unique within the policy and used in the status. Unnamed grants appear in the status as `grant-1`, `grant-2` and so on.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    namespace:
                      description: Target namespace for the objects in this cluster. Defaults to `<owner>--<namespace>`, truncated and suffixed with a hash if longer than 63 characters. Allowed only if the grant names exactly one owner and one namespace, so that two tenants never share a namespace. The grant's limits do not apply there. To keep a guest's name with these limits, use `keepNamespaces`.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    namespaces:
                      description: Namespaces whose workloads are allowed, as named in that owner's clusters, 1 to 64; or `*` for all namespaces.
                      items:
                        maxLength: 63
                        minLength: 1
                        pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$
                        type: string
                      maxItems: 64
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: set
                    noticePeriod:
                      description: Grace period for running workloads after this grant is withdrawn or this member is revoked, such as `0s`, `10m` or `24h`. Their objects are then deleted; their volume claims are retained. Defaults to `60s`.
                      maxLength: 6
                      pattern: ^[0-9]{1,5}[smh]$
                      type: string
                    owner:
                      description: The owner that the grant applies to, or `*` for every owner of the federation.
                      maxLength: 63
                      minLength: 1
                      pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$
                      type: string
                    podSecurity:
                      default: Restricted
                      description: 'Pod Security Standards level enforced in the namespace created for the guest: `Restricted` (default), `Baseline` or `Privileged`. If `namespace` is set, that namespace keeps its existing level.'
                      enum:
                      - Restricted
                      - Baseline
                      - Privileged
                      type: string
                    preset:
                      description: A set of kinds.
                      enum:
                      - Application
                      type: string
                    priorityClasses:
                      description: Priority classes that pods may use, at most 64. An empty list allows none; unset allows all. `system-*` classes are never allowed.
                      items:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    queue:
                      description: '`ClusterQueue` of this cluster''s Kueue that admits the guest''s jobs. Hanse creates the `LocalQueue` `hanse-guest` in the guest''s namespace. Kueue can then lend idle resources to the guest, and take them back. Jobs without room may wait in that queue.'
                      maxLength: 253
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    quota:
                      additionalProperties:
                        maxLength: 32
                        pattern: ^[0-9.]+([numkMGTPE]|[KMGTPE]i|[eE][-+]?[0-9]+)?$
                        type: string
                      description: 'Resource quota of the namespace created for the guest, as in `spec.hard` of a `ResourceQuota`, for example `{requests.cpu: "8", requests.memory: 16Gi, pods: "50"}`. At most 32 entries. Defaults to no limit. With a quota, a container without requests defaults to 100m of `cpu` and 200Mi of `memory`.'
                      maxProperties: 32
                      type: object
                    visibility:
                      description: Information that a guest may read about its workloads in a host.
                      enum:
                      - None
                      - Pods
                      - Logs
                      - Exec
                      type: string
                  required:
                  - namespaces
                  - owner
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .namespace
                    message: '`namespace` must not be set unless the grant names exactly one owner and one namespace, neither of them ''*'''
                    rule: '!has(self.__namespace__) || (self.owner != ''*'' && size(self.namespaces) == 1 && !(''*'' in self.namespaces))'
                  - message: '`queue` must not be set with `namespace`: give that namespace a LocalQueue named ''default'''
                    rule: '!has(self.queue) || !has(self.__namespace__)'
                  - message: a grant must have `kinds` or `preset`
                    rule: has(self.kinds) || has(self.preset)
                  - fieldPath: .keepNamespaces
                    message: '`keepNamespaces` must not be set with `namespace`, or with the owner ''*'''
                    rule: '!has(self.keepNamespaces) || self.owner != ''*'' && !has(self.__namespace__)'
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
                x-kubernetes-validations:
                - message: the `name` of a grant must be unique in its policy
                  rule: self.all(a, !has(a.name) || self.exists_one(b, has(b.name) && b.name == a.name))
            required:
            - grants
            type: object
          status:
            default:
              observedGeneration: 0
            description: Observed state of the policy.
            properties:
              conditions:
                description: '`Published`: the grants are recorded in the ledger and used for scheduling. This cluster enforces the grants whether or not they are published. `Limited`: every grant sets every limit; otherwise the message lists the unset limits.'
                items:
                  description: The latest observation of one aspect of an object's state.
                  properties:
                    lastTransitionTime:
                      description: The last time that `status` changed.
                      format: date-time
                      type: string
                    message:
                      description: Human-readable details about the status. May be empty.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: The `metadata.generation` that the condition was based on. If it is older than the object's, the condition is out of date.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    reason:
                      description: Machine-readable reason for the status, in CamelCase.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: 'Status of the condition: `True`, `False` or `Unknown`.'
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      description: Type of the condition, in CamelCase. An object has at most one condition of each type.
                      maxLength: 316
                      minLength: 1
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              grants:
                description: Usage of each grant of the policy.
                items:
                  description: Usage of a grant.
                  properties:
                    hosting:
                      default: 0
                      description: Number of workloads that run here under the grant.
                      format: int32
                      maximum: 1000000
                      minimum: 0
                      type: integer
                    name:
                      description: The name of the grant.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    workloads:
                      description: The first 32 workloads that use the grant, in alphabetical order, as `OWNER/NAMESPACE/NAME`.
                      items:
                        maxLength: 382
                        minLength: 1
                        type: string
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: set
                  required:
                  - name
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              hosting:
                default: 0
                description: Number of workloads of other owners that run here under this policy.
                format: int32
                maximum: 1000000
                minimum: 0
                type: integer
              observedGeneration:
                description: The `metadata.generation` that this status was based on. If it is older than the object's, the status is out of date.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        title: HostingPolicy
        type: object
    served: true
    storage: true
    subresources:
      status: {}
