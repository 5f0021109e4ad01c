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
    - description: Whether the federation plans with it.
      jsonPath: .status.conditions[?(@.type=="Published")].status
      name: Published
      type: string
    - description: Workloads of other owners that run here under it.
      jsonPath: .status.hosting
      name: Hosting
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: The owners it lets in.
      jsonPath: .spec.grants[*].owner
      name: Owners
      priority: 1
      type: string
    - description: Why it is published, or is not.
      jsonPath: .status.conditions[?(@.type=="Published")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: What other owners may run in this cluster. Without a grant nothing of theirs runs here; the owner's own workloads need none. Several policies add up. Deleting a policy ends the workloads that only it had granted.
        properties:
          spec:
            description: What other owners may run in this cluster.
            properties:
              grants:
                description: The grants, 1 to 256, and no more than 256 in all policies of a cluster together. A workload may run here if a single grant covers its owner, its namespace and the kind of every one of its objects; the first that does counts.
                items:
                  description: What one owner, or every owner, may run here.
                  properties:
                    annotations:
                      description: 'The annotation keys that Services, Ingresses, Gateways, routes and service accounts may have, at most 64. A trailing `*` makes a prefix, as in `prometheus.io/*`. `hanse.dev/*` and `helm.sh/*` are always allowed. Absent: all.'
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
                      description: 'Whom the pods in that namespace may reach, by a `NetworkPolicy`. `Public` (default): one another, DNS, and public addresses, but nothing else in this cluster and its private networks. `Any`: everything. Who may create a `NetworkPolicy` there can allow itself more, so do not grant that kind.'
                      enum:
                      - Public
                      - Any
                      type: string
                    gateway:
                      description: 'Whether this cluster''s gateway carries the guest''s connections: its pods here reach its Services in other clusters, and the other way round. Hanse then adds Services and endpoint slices to the guest''s namespace. Needs the chart value `gateway.enabled`.'
                      type: boolean
                    hostnames:
                      description: 'The host names that Ingresses, Gateways, routes and external-dns annotations may claim, at most 64. `*.example.com` allows all names below `example.com`. A rule without a host name needs `*`. Empty: none. Absent: all.'
                      items:
                        maxLength: 253
                        minLength: 1
                        pattern: ^(\*|(\*\.)?[a-z0-9]([-a-z0-9.]*[a-z0-9])?)$
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    kinds:
                      description: The kinds of objects that may be created here, 1 to 64.
                      items:
                        description: One kind of Kubernetes object, in all its versions.
                        properties:
                          group:
                            default: ''
                            description: 'The API group, such as `apps`. Defaults to the core group, which has no name: that of `Service` and `ConfigMap`.'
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
                      description: 'The most Services of type `LoadBalancer` of each guest owner in this cluster. Absent: no limit.'
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    maxNamespaces:
                      description: 'The most namespaces of each guest owner that may have workloads in this cluster. A namespace that already has workloads here stays when the limit is lowered. Absent: no limit.'
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    maxNodePorts:
                      description: 'The most node ports of each guest owner in this cluster, including the node ports of load balancers. Absent: no limit.'
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    name:
                      description: The name of this grant, unique in its policy; its line in the status has the same. Grants without a name appear there as `grant-1`, `grant-2` and so on.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    namespace:
                      description: The namespace of this cluster the objects go to. Defaults to `<owner>--<namespace>`, cut and ended with a hash where that is longer than 63 characters. Only for a grant that names exactly one owner and one namespace, so that two tenants never share one.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    namespaces:
                      description: The namespaces, as named in that owner's clusters, whose workloads are let in, 1 to 64; or `*` for all of them.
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
                      description: How long a workload may run on after this grant is withdrawn or this member is revoked, such as `0s`, `10m` or `24h`. Then its objects are deleted, and its claims stay. Defaults to `60s`.
                      maxLength: 6
                      pattern: ^[0-9]{1,5}[smh]$
                      type: string
                    owner:
                      description: The owner that is let in, or `*` for every owner of the federation.
                      maxLength: 63
                      minLength: 1
                      pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$
                      type: string
                    podSecurity:
                      default: Restricted
                      description: 'The pod security level enforced in the namespace that is made for the guest: `Restricted` (default), `Baseline` or `Privileged`. Where `namespace` is set, that namespace keeps the level you gave it.'
                      enum:
                      - Restricted
                      - Baseline
                      - Privileged
                      type: string
                    priorityClasses:
                      description: 'The priority classes that pods may name, at most 64. Empty: none. Absent: all. Classes that start with `system-` are never allowed.'
                      items:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    quota:
                      additionalProperties:
                        maxLength: 32
                        pattern: ^[0-9.]+([numkMGTPE]|[KMGTPE]i|[eE][-+]?[0-9]+)?$
                        type: string
                      description: 'What all pods in the namespace that is made for the guest may use together, as in `spec.hard` of a `ResourceQuota`, for example `{requests.cpu: "8", requests.memory: 16Gi, pods: "50"}`. At most 32. Absent: no limit. A container that requests nothing then requests 100m of `cpu` and 200Mi of `memory`.'
                      maxProperties: 32
                      type: object
                  required:
                  - kinds
                  - namespaces
                  - owner
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .namespace
                    message: '`namespace` must not be set unless the grant names exactly one owner and one namespace, neither of them ''*'''
                    rule: '!has(self.__namespace__) || (self.owner != ''*'' && size(self.namespaces) == 1 && !(''*'' in self.namespaces))'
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
            description: What became of the policy.
            properties:
              conditions:
                description: '`Published`: the ledger has what is granted, and the federation plans with it. What is granted is enforced here whether or not it is published. `Limited`: no grant leaves a limit open; otherwise the message lists the open limits.'
                items:
                  description: One aspect of the state of an object, as last observed.
                  properties:
                    lastTransitionTime:
                      description: When `status` last changed.
                      format: date-time
                      type: string
                    message:
                      description: Why, as a sentence for people. May be empty.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: The `metadata.generation` this was observed at. If it is older than the object's, the condition is out of date.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    reason:
                      description: Why, as one CamelCase word for programs.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: 'Whether it holds: `True`, `False` or `Unknown`.'
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      description: What the condition is about, in CamelCase. An object has at most one condition of a type.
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
                description: 'Who uses which grant: one entry for each grant of the policy.'
                items:
                  description: Who uses one grant.
                  properties:
                    hosting:
                      default: 0
                      description: Workloads that run here under it.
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
                      description: 'Those workloads, as `OWNER/NAMESPACE/NAME`, in alphabetical order: the first 32.'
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
                description: Workloads of other owners that run here under this policy.
                format: int32
                maximum: 1000000
                minimum: 0
                type: integer
              observedGeneration:
                description: The `metadata.generation` this status is about. If it is older than the object's, the status is out of date.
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
