# Generated from the types of crate hanse-crds by `hanse-operator crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: members.hanse.dev
spec:
  group: hanse.dev
  names:
    categories:
    - hanse
    kind: Member
    plural: members
    shortNames:
    - mbr
    singular: member
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: State of the member's lease.
      jsonPath: .status.lease
      name: Ready
      type: string
    - description: The organisation that owns the cluster.
      jsonPath: .status.owner
      name: Owner
      type: string
    - description: Infrastructure provider.
      jsonPath: .spec.provider
      name: Provider
      type: string
    - description: Region of the cluster.
      jsonPath: .spec.region
      name: Region
      type: string
    - description: Legal jurisdiction.
      jsonPath: .spec.jurisdiction
      name: Jurisdiction
      type: string
    - description: Role in the quorum.
      jsonPath: .status.role
      name: Role
      type: string
    - description: Number of hosted placements.
      jsonPath: .status.workloads
      name: Workloads
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Whether the member accepts new placements.
      jsonPath: .spec.scheduling
      name: Scheduling
      priority: 1
      type: string
    - description: Whether a second operator is ready.
      jsonPath: .status.standby
      name: Standby
      priority: 1
      type: boolean
    - description: Peer address of the operator.
      jsonPath: .status.address
      name: Address
      priority: 1
      type: string
    - description: Version of the operator.
      jsonPath: .status.version
      name: Version
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A cluster of the federation. The owner of a cluster edits that cluster's own Member; all other Members (label `hanse.dev/mirrored`) are read-only copies.
        properties:
          spec:
            description: Location, labels and scheduling settings of a cluster.
            properties:
              jurisdiction:
                description: Legal jurisdiction of the cluster, such as `EU` or `CH`, matched against a workload's `domicile`. If unset, no workload with a domicile is scheduled here.
                maxLength: 32
                minLength: 1
                pattern: ^[A-Z][A-Z0-9-]{0,31}$
                type: string
              labels:
                additionalProperties:
                  maxLength: 63
                  pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                  type: string
                description: Labels matched against a workload's `require`. At most 64. Labels with the prefix `hanse.dev/` are set by the federation.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: a key must have 1 to 317 characters
                  rule: self.all(key, size(key) > 0 && size(key) <= 317)
                - message: 'a key must not start with ''hanse.dev/'': the prefix is reserved for built-in labels'
                  rule: self.all(key, !key.startsWith('hanse.dev/'))
              prices:
                additionalProperties:
                  format: int64
                  maximum: 1000000000000
                  minimum: 0
                  type: integer
                description: 'Hourly price of each resource, in millionths of the federation''s common currency: per core (`cpu`), per GiB (`memory`, `ephemeral-storage`, `hugepages-2Mi`), per GiB of outbound traffic (`egress`), and per unit of any other resource, such as `nvidia.com/gpu`. A resource without a price is free. At most 16. If unset, prices are unknown and no workload with a `maxPrice` is scheduled here.'
                maxProperties: 16
                type: object
                x-kubernetes-validations:
                - message: a key must have 1 to 317 characters
                  rule: self.all(key, size(key) > 0 && size(key) <= 317)
              provider:
                description: Infrastructure provider, such as `hetzner` or `on-prem`. Members with the same provider form a failure domain. If unset, the member is its own provider domain.
                maxLength: 63
                minLength: 1
                pattern: ^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                type: string
              region:
                description: Region of the cluster, such as `fsn1`. Members with the same provider and region form a failure domain. If unset, the member is its own region domain.
                maxLength: 63
                minLength: 1
                pattern: ^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                type: string
              scheduling:
                default: Enabled
                description: 'Scheduling state. `Enabled` (default): accepts new placements. `Cordoned`: keeps its placements and accepts no new ones. `Drained`: accepts no new placements and moves its workloads to other members, except workloads that no other member may host.'
                enum:
                - Enabled
                - Cordoned
                - Drained
                type: string
              taints:
                description: Taints that repel workloads without a matching toleration. At most 16.
                items:
                  description: A taint repels workloads that have no matching toleration.
                  properties:
                    effect:
                      description: 'Effect on workloads that do not tolerate the taint. `NoSchedule`: no new workloads are scheduled; running workloads stay. `NoExecute`: running workloads are also evicted, if another member may host them.'
                      enum:
                      - NoSchedule
                      - NoExecute
                      type: string
                    key:
                      description: The taint key, such as `gpu`.
                      maxLength: 317
                      minLength: 1
                      type: string
                    value:
                      description: The taint value. Defaults to empty.
                      maxLength: 63
                      type: string
                  required:
                  - effect
                  - key
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - key
                - effect
                x-kubernetes-list-type: map
            type: object
          status:
            description: State of the member, as recorded in the ledger.
            properties:
              address:
                description: Peer address of the member's operator, as `host:port`. If unset, the member only connects outbound and never votes.
                maxLength: 260
                type: string
              conditions:
                description: 'Conditions of the member. `Ready`: its lease is held. `Synced`: this object matches the member''s description in the ledger.'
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
              gateway:
                description: Address of the member's gateway, as `host:port`, or `OutboundOnly` if the gateway has no address. Unset if no gateway is ready.
                maxLength: 260
                type: string
              key:
                description: The member's Ed25519 public key in hexadecimal, which identifies it to its peers. The private key never leaves the cluster.
                maxLength: 64
                pattern: ^[0-9a-f]{64}$
                type: string
              lease:
                description: 'State of the lease. `Held`: the member sends heartbeats and runs its placements. `Lost`: the lease expired and the member''s replicas run elsewhere. `Revoked`: the member was removed from the federation.'
                enum:
                - Held
                - Lost
                - Revoked
                type: string
              leaseEpoch:
                description: Increases by one each time a new lease is granted.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              leaseTransitionTime:
                description: The last time that `lease` changed.
                format: date-time
                type: string
              level:
                description: Highest compatibility level that the member's operator supports. The federation's level does not rise while a voter lags behind.
                format: int32
                maximum: 1000000
                minimum: 1
                type: integer
              observedGeneration:
                description: The `metadata.generation` that this status was based on. If it is older than the object's, the status is out of date.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              owner:
                description: The organisation the cluster belongs to.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              role:
                description: 'Role in the quorum. `Leader` or `Voter`: votes. `Candidate`: replicates the ledger and votes once it has caught up. `None`: does not vote.'
                enum:
                - Leader
                - Voter
                - Candidate
                - None
                type: string
              standby:
                default: false
                description: Whether a standby operator is ready to take over from the active operator. Without a standby, the member is lost when its operator is down for longer than the lease duration.
                type: boolean
              version:
                description: Version of the member's operator.
                maxLength: 64
                type: string
              witness:
                description: Whether the member is a witness, which has no cluster and only votes.
                type: boolean
              workloads:
                default: 0
                description: Number of placements that the member hosts.
                format: int32
                maximum: 1000000
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        title: Member
        type: object
        x-kubernetes-validations:
        - message: 'the name must be a DNS label: at most 63 characters and no dot'
          rule: size(self.metadata.name) <= 63 && !self.metadata.name.contains('.')
    served: true
    storage: true
    subresources:
      status: {}
