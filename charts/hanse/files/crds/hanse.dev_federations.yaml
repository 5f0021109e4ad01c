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
    - description: The member that plans.
      jsonPath: .status.leader
      name: Leader
      type: string
    - description: Whether decisions can be made.
      jsonPath: .status.quorum
      name: Quorum
      type: string
    - description: Members that vote.
      jsonPath: .status.voterCount
      name: Voters
      type: integer
    - description: Entries of the ledger seen here.
      jsonPath: .status.height
      name: Height
      type: integer
    - description: This member's part.
      jsonPath: .status.role
      name: Role
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: This member.
      jsonPath: .status.member
      name: Member
      priority: 1
      type: string
    - description: Grows with every election.
      jsonPath: .status.term
      name: Term
      priority: 1
      type: integer
    - description: Milliseconds a member may be silent.
      jsonPath: .status.leaseMilliseconds
      name: Lease
      priority: 1
      type: integer
    - description: Milliseconds the leader may be silent.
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
        description: The federation as seen from this cluster. There is one, named `hanse`; the operator creates and updates it. It has nothing to set.
        properties:
          status:
            description: The quorum as seen from this cluster.
            properties:
              checkpoint:
                description: The newest entry up to which most voters signed the ledger. They sign once a minute if something was decided.
                properties:
                  entry:
                    description: The index of the entry up to which they did.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  evidence:
                    description: What they signed and their signatures, as JSON. `kubectl hanse audit verify` checks it. Whoever keeps it can prove later what the ledger was.
                    maxLength: 16384
                    type: string
                  signers:
                    description: Who signed.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: set
                  time:
                    description: The ledger's time then.
                    format: date-time
                    type: string
                required:
                - entry
                - evidence
                - signers
                - time
                type: object
              conditions:
                description: '`Ready`: attached and quorate. `Quorate`: a majority of voters is in contact. `Attached`: this member''s stream to the leader is open. `Configured`: this operator''s flags equal the federation''s timings, and the ledger accepted what was requested here. `Braked`: so many members are silent at once that their replicas are not placed elsewhere before their leases end. `Verified`: what this member is told of the ledger is what most voters signed.'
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
              electionTimeoutMilliseconds:
                description: 'How long the leader may be silent before this member stands for election, in milliseconds. It follows how regularly the leader was heard in the last minutes. Absent: this member leads, or does not vote.'
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              fencing:
                description: 'What the promise of `Single` workloads rests on. `Cooperative`: a host stops its copy itself when its lease ends. `None`: there is no such promise.'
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
                description: 'How often a member renews its lease, in milliseconds: the same for all members.'
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              height:
                description: The index of the newest ledger entry this member has seen applied. While nothing else here changes, it is written every five seconds at most.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              id:
                description: The federation's identity, made when it was founded. Never changes.
                maxLength: 64
                minLength: 1
                pattern: ^[0-9a-z-]+$
                type: string
              leader:
                description: 'The member that leads, as far as this one knows. Absent: none is known.'
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              leaseMilliseconds:
                description: 'How long a member may be silent before it is lost, in milliseconds: the same for all members.'
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              level:
                description: What builds of the operator of different age have in common. Grows some time after all voters run a newer one.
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
                description: The `metadata.generation` this status is about.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              questionKey:
                description: The public key of age to which `kubectl hanse` encrypts the files of `diff` and `simulate`.
                maxLength: 4096
                type: string
              quorum:
                description: '`Healthy`: all voters vote. `Degraded`: a majority does, the others are in `silentVoters`. `Lost`: no majority is in contact, so that nothing can be decided; everything keeps running as last decided, except `Single` workloads, which stop when their host''s lease ends.'
                enum:
                - Healthy
                - Degraded
                - Lost
                type: string
              reportedTime:
                description: When the operator of this cluster last wrote this, which it does every ten seconds at least. If it is older, all that Hanse shows in this cluster may be.
                format: date-time
                type: string
              requests:
                description: The requests to endorse, expel or readmit an owner that lack a majority, at most 64.
                items:
                  description: A request on which the owners vote.
                  properties:
                    action:
                      description: '`endorse`, `expel` or `readmit`.'
                      maxLength: 16
                      minLength: 1
                      type: string
                    needed:
                      description: 'How many supporters it needs: a majority of the owners that have a voter.'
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
                description: 'This operator''s part in the quorum. `Leader`: it plans. `Follower`: it votes. `Candidate`: it hears no leader and asks for votes. `Attached`: it does not vote and keeps a stream to a member that does.'
                enum:
                - Leader
                - Follower
                - Candidate
                - Attached
                type: string
              silentVoters:
                description: 'Those of them that do not vote now, as the leader sees it: their members are lost, or their ledgers do not answer.'
                items:
                  maxLength: 63
                  minLength: 1
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-list-type: set
              succession:
                description: 'The entry at which the ledger that this member follows went on without a majority of its voters. Absent: it never did.'
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              term:
                description: 'The Raft term: grows with every election.'
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              voterCount:
                default: 0
                description: How many they are.
                format: int32
                maximum: 16
                minimum: 0
                type: integer
              voters:
                description: The members that vote.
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
