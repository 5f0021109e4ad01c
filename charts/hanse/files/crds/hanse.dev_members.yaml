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
    - description: Whether its lease holds.
      jsonPath: .status.lease
      name: Ready
      type: string
    - description: The organisation it belongs to.
      jsonPath: .status.owner
      name: Owner
      type: string
    - description: Who runs the machines.
      jsonPath: .spec.provider
      name: Provider
      type: string
    - description: Where the machines are.
      jsonPath: .spec.region
      name: Region
      type: string
    - description: Whose law applies there.
      jsonPath: .spec.jurisdiction
      name: Jurisdiction
      type: string
    - description: Its part in the quorum.
      jsonPath: .status.role
      name: Role
      type: string
    - description: Placements it hosts.
      jsonPath: .status.workloads
      name: Workloads
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Whether it takes new placements.
      jsonPath: .spec.scheduling
      name: Scheduling
      priority: 1
      type: string
    - description: Whether a second operator is ready.
      jsonPath: .status.standby
      name: Standby
      priority: 1
      type: boolean
    - description: Where its operator is reached by peers.
      jsonPath: .status.address
      name: Address
      priority: 1
      type: string
    - description: Version of its operator.
      jsonPath: .status.version
      name: Version
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One cluster of the federation. The owner of a cluster writes the row of that cluster; all other rows (label `hanse.dev/mirrored`) are copies and read-only.
        properties:
          spec:
            description: Where this cluster is and what it is called by those who choose hosts.
            properties:
              jurisdiction:
                description: 'Whose law applies there, such as `EU` or `CH`: what a workload''s `domicile` is compared with. Absent: none, so that no workload with a domicile comes here.'
                maxLength: 32
                minLength: 1
                pattern: ^[A-Z][A-Z0-9-]{0,31}$
                type: string
              labels:
                additionalProperties:
                  maxLength: 63
                  pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                  type: string
                description: Labels that a workload's `require` is compared with. At most 64. Those of `hanse.dev/` are set by the federation.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: a key must have 1 to 317 characters
                  rule: self.all(key, size(key) > 0 && size(key) <= 317)
                - message: 'a key must not start with ''hanse.dev/'': every member has those labels by what it is'
                  rule: self.all(key, !key.startsWith('hanse.dev/'))
              prices:
                additionalProperties:
                  format: int64
                  maximum: 1000000000000
                  minimum: 0
                  type: integer
                description: 'What an hour of each resource costs here, in millionths of the currency that all members of the federation use: of one core (`cpu`), of one GiB (`memory`, `ephemeral-storage`, `hugepages-2Mi`), of one GiB that leaves the cluster (`egress`), of one piece of anything else, such as `nvidia.com/gpu`. A resource without a price costs nothing. At most 16. Absent: not known, so that no workload with a `maxPrice` comes here.'
                maxProperties: 16
                type: object
                x-kubernetes-validations:
                - message: a key must have 1 to 317 characters
                  rule: self.all(key, size(key) > 0 && size(key) <= 317)
              provider:
                description: 'Who runs the machines, such as `hetzner` or `on-prem`. Members with the same one are taken to fail together. Absent: a provider of its own.'
                maxLength: 63
                minLength: 1
                pattern: ^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                type: string
              region:
                description: 'Where the machines are, such as `fsn1`. Members of one provider with the same one are taken to fail together. Absent: a region of its own.'
                maxLength: 63
                minLength: 1
                pattern: ^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                type: string
              scheduling:
                default: Enabled
                description: '`Enabled` (default): takes placements. `Cordoned`: keeps what it runs and takes nothing new. `Drained`: takes nothing new, and what it runs goes to other members; what no other may host stays.'
                enum:
                - Enabled
                - Cordoned
                - Drained
                type: string
              taints:
                description: Marks that keep away workloads without a toleration for them. At most 16.
                items:
                  description: A mark that keeps away workloads without a toleration for it.
                  properties:
                    effect:
                      description: '`NoSchedule`: workloads do not come, what runs stays. `NoExecute`: what runs leaves as well, if another member may host it.'
                      enum:
                      - NoSchedule
                      - NoExecute
                      type: string
                    key:
                      description: Its name, such as `gpu`.
                      maxLength: 317
                      minLength: 1
                      type: string
                    value:
                      description: 'More about it. Absent: nothing.'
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
            description: What the ledger has of this member.
            properties:
              address:
                description: 'Where its operator is reached by peers, as `host:port`. Absent: it only dials out, and so never votes.'
                maxLength: 260
                type: string
              conditions:
                description: '`Ready`: its lease holds. `Synced`: this row equals the ledger''s description.'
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
              gateway:
                description: 'Where other members reach its gateway, as `host:port`, or `OutboundOnly` if the gateway has no address. Absent: no gateway is ready.'
                maxLength: 260
                type: string
              key:
                description: 'The member''s Ed25519 public key in hexadecimal: who it is to its peers. The private half never leaves the cluster.'
                maxLength: 64
                pattern: ^[0-9a-f]{64}$
                type: string
              lease:
                description: '`Held`: it is heard and runs what it was given. `Lost`: it was not heard for too long and its share runs elsewhere. `Revoked`: it was removed from the federation.'
                enum:
                - Held
                - Lost
                - Revoked
                type: string
              leaseEpoch:
                description: Grows by one each time the lease is granted anew.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              leaseTransitionTime:
                description: When `lease` last changed.
                format: date-time
                type: string
              level:
                description: The newest level that its operator knows. While a voter's is lower than another's, the federation's stays.
                format: int32
                maximum: 1000000
                minimum: 1
                type: integer
              observedGeneration:
                description: The `metadata.generation` this status is about. If it is older than the object's, the status is out of date.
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
                description: 'Its part in the quorum. `Leader` or `Voter`: it votes. `Candidate`: it copies the ledger and will vote once it has caught up. `None`: it does not vote.'
                enum:
                - Leader
                - Voter
                - Candidate
                - None
                type: string
              standby:
                default: false
                description: Whether another operator of it is ready to act when the active one goes. Without one, an operator that is gone for longer than a lease is a lost cluster.
                type: boolean
              version:
                description: Version of its operator.
                maxLength: 64
                type: string
              workloads:
                default: 0
                description: Placements it hosts.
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
