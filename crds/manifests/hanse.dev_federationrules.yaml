# Generated from the types of crate hanse-crds by `hanse-operator crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federationrules.hanse.dev
spec:
  group: hanse.dev
  names:
    categories:
    - hanse
    kind: FederationRules
    plural: federationrules
    singular: federationrules
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.revision
      name: Revision
      type: integer
    - jsonPath: .status.revision
      name: In force
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: State
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: This owner's vote for a revision of the federation's rules. A revision is in force once most voting owners have applied the same content, and until a higher revision passes. Deleting the object withdraws an open vote.
        properties:
          spec:
            description: One revision of the rules.
            properties:
              guestHosts:
                description: The labels that a member must have to host the workloads of other owners. Defaults to all members.
                properties:
                  matchExpressions:
                    description: Label selector requirements, all of which must match. At most 16.
                    items:
                      description: A label selector requirement.
                      properties:
                        key:
                          description: The label key that the requirement applies to.
                          maxLength: 317
                          minLength: 1
                          type: string
                        operator:
                          description: '`In`: the label''s value is in `values`. `NotIn`: the label is absent or its value is not in `values`. `Exists`: the label is present. `DoesNotExist`: the label is absent.'
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: Label values for `In` and `NotIn`. At most 64.
                          items:
                            maxLength: 63
                            type: string
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: set
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .values
                        message: '`values` must have a value for ''In'' and ''NotIn'', and none for ''Exists'' and ''DoesNotExist'''
                        rule: (self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  matchLabels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                      type: string
                    description: Labels that the member must have, with exactly these values. At most 64.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: a key must have 1 to 317 characters
                      rule: self.all(key, size(key) > 0 && size(key) <= 317)
                type: object
              issuers:
                description: The third parties whose attestations become labels `hanse.dev/attested.CLAIM`. At most 16.
                items:
                  description: A third party that attests facts about members.
                  properties:
                    claims:
                      description: The claims that it may make, 1 to 16. `jurisdiction`, `provider` and `region` count only while they equal the member's own field.
                      items:
                        maxLength: 54
                        pattern: ^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                        type: string
                      maxItems: 16
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: set
                    name:
                      description: Name of the issuer in reports.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    publicKey:
                      description: Its Ed25519 public key in PEM.
                      maxLength: 1024
                      minLength: 1
                      type: string
                  required:
                  - claims
                  - name
                  - publicKey
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              revision:
                description: Number of this revision. It must be above the revision in force.
                format: int32
                maximum: 1000000
                minimum: 1
                type: integer
            required:
            - revision
            type: object
          status:
            default:
              observedGeneration: 0
            description: The state of the vote.
            properties:
              conditions:
                description: '`Ready`: this revision is in force; the message names the open revisions and their supporters. `Attested`: no attestation of this member expires within 30 days.'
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
              observedGeneration:
                description: The `metadata.generation` that this status is about.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              revision:
                description: The revision in force.
                format: int32
                maximum: 2147483647
                minimum: 1
                type: integer
            type: object
        required:
        - spec
        title: FederationRules
        type: object
        x-kubernetes-validations:
        - message: the name must be 'hanse'
          rule: self.metadata.name == 'hanse'
    served: true
    storage: true
    subresources:
      status: {}
