# Generated from the types of crate hanse-crds by `hanse-operator crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federations.hanse.dev
spec:
  group: hanse.dev
  names:
    categories:
    - hanse
    kind: Federation
    plural: federations
    shortNames:
    - fed
    singular: federation
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: The current leader.
      jsonPath: .status.leader
      name: Leader
      type: string
    - description: State of the quorum.
      jsonPath: .status.quorum
      name: Quorum
      type: string
    - description: Number of voting members.
      jsonPath: .status.voterCount
      name: Voters
      type: integer
    - description: Index of the latest ledger entry seen by this member.
      jsonPath: .status.height
      name: Height
      type: integer
    - description: This member's role in the quorum.
      jsonPath: .status.role
      name: Role
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Name of this member.
      jsonPath: .status.member
      name: Member
      priority: 1
      type: string
    - description: The Raft term.
      jsonPath: .status.term
      name: Term
      priority: 1
      type: integer
    - description: Lease duration in milliseconds.
      jsonPath: .status.leaseMilliseconds
      name: Lease
      priority: 1
      type: integer
    - description: Election timeout in milliseconds.
      jsonPath: .status.electionTimeoutMilliseconds
      name: Election
      priority: 1
      type: integer
    - description: Hash of the newest entry.
      jsonPath: .status.head
      name: Head
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: The federation as seen from this cluster. A singleton named `hanse`, which the operator creates and updates. It has no configurable fields.
        properties:
          status:
            description: The quorum as seen from this cluster.
            properties:
              checkpoint:
                description: The latest ledger checkpoint signed by a majority of voters. Voters sign once a minute if there are new decisions.
                properties:
                  entry:
                    description: Index of the last entry that the signatures cover.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  evidence:
                    description: The signed statement and its signatures, as JSON. `kubectl hanse audit verify` checks it. Keep it as proof of the ledger's state.
                    maxLength: 16384
                    type: string
                  signers:
                    description: Names of the voters that signed.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: set
                  time:
                    description: Ledger time at that entry.
                    format: date-time
                    type: string
                required:
                - entry
                - evidence
                - signers
                - time
                type: object
              conditions:
                description: 'Conditions of the federation. `Ready`: attached and quorate. `Quorate`: a majority of voters is reachable. `Attached`: this member''s stream to the leader is open. `Configured`: this operator''s flags match the federation''s timings, and the ledger accepted this cluster''s requests. `Braked`: so many members are silent at once that their replicas are not rescheduled before their leases expire. `Verified`: this member''s view of the ledger matches the signed checkpoint. `KeptCopies`: the copies that outlive deleted workloads.'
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
              electionTimeoutMilliseconds:
                description: Time without contact with the leader before this member starts an election, in milliseconds. Adapts to how regularly the leader was heard in the last minutes. Unset if this member is the leader or does not vote.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              fencing:
                description: 'Fencing mechanism for `Single` workloads. `Cooperative`: a host stops its own copy when its lease expires. `None`: no at-most-one guarantee.'
                enum:
                - None
                - Cooperative
                - Sidecar
                type: string
              head:
                description: The hash of the ledger up to and including `height`, in hexadecimal. The same in every cluster at the same height.
                maxLength: 64
                pattern: ^[0-9a-f]{64}$
                type: string
              heartbeatMilliseconds:
                description: Interval between lease renewals, in milliseconds. The same for all members.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              height:
                description: Index of the latest ledger entry that this member has seen applied. Updated at most every five seconds unless another status field changes.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              id:
                description: Unique ID of the federation, generated when it was founded. Immutable.
                maxLength: 64
                minLength: 1
                pattern: ^[0-9a-z-]+$
                type: string
              leader:
                description: The current leader, as known to this member. Unset if no leader is known.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              leaseMilliseconds:
                description: 'Lease duration in milliseconds: a member that is silent for longer is lost. The same for all members.'
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              level:
                description: Compatibility level shared by the operator versions in use. Increases some time after all voters are upgraded.
                format: int32
                maximum: 1000000
                minimum: 1
                type: integer
              member:
                description: The name of this member.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              observedGeneration:
                description: The `metadata.generation` that this status was based on.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              questionKey:
                description: The age public key to which `kubectl hanse` encrypts the files of `diff` and `simulate`.
                maxLength: 4096
                type: string
              quorum:
                description: 'State of the quorum. `Healthy`: all voters are available. `Degraded`: a majority is available; the rest are listed in `silentVoters`. `Lost`: no majority is reachable, so no decisions are made. Workloads keep running as last scheduled, except `Single` workloads, which stop when their host''s lease expires.'
                enum:
                - Healthy
                - Degraded
                - Lost
                type: string
              reportedTime:
                description: The last time that this cluster's operator updated this status, which it does at least every ten seconds. If it is older, every Hanse status in this cluster may be stale.
                format: date-time
                type: string
              requests:
                description: Pending requests to endorse, expel or readmit an owner that have no majority yet. At most 64.
                items:
                  description: A request on which the owners vote.
                  properties:
                    action:
                      description: '`endorse`, `expel` or `readmit`.'
                      maxLength: 16
                      minLength: 1
                      type: string
                    needed:
                      description: 'Number of supporters required: a majority of the owners that have a voter.'
                      format: int32
                      maximum: 16
                      minimum: 0
                      type: integer
                    owner:
                      description: The owner that the request is about.
                      maxLength: 63
                      minLength: 1
                      type: string
                    sponsor:
                      description: 'For `readmit`: the member that may then invite the owner''s next cluster.'
                      maxLength: 63
                      minLength: 1
                      type: string
                    supporters:
                      default: []
                      description: The voting owners that support the request.
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                  required:
                  - action
                  - needed
                  - owner
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              role:
                description: 'This operator''s role in the quorum. `Leader`: schedules workloads. `Follower`: votes. `Candidate`: has no contact with a leader and requests votes. `Attached`: does not vote and keeps a stream open to a voter.'
                enum:
                - Leader
                - Follower
                - Candidate
                - Attached
                type: string
              silentVoters:
                description: 'Voters that the leader sees as unavailable: the member is lost, or its ledger replica does not respond.'
                items:
                  maxLength: 63
                  minLength: 1
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-list-type: set
              succession:
                description: Index of the entry at which this member's ledger was recovered without a majority of its voters. Unset if it never was.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              term:
                description: The Raft term. Increases with every election.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              voterCount:
                default: 0
                description: Number of voting members.
                format: int32
                maximum: 16
                minimum: 0
                type: integer
              voters:
                description: Names of the voting members.
                items:
                  maxLength: 63
                  minLength: 1
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-list-type: set
            type: object
        title: Federation
        type: object
        x-kubernetes-validations:
        - message: 'the name must be ''hanse'': a cluster has one federation'
          rule: self.metadata.name == 'hanse'
    served: true
    storage: true
    subresources:
      status: {}
