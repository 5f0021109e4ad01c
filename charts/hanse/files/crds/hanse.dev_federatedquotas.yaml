# Generated from the types of crate hanse-crds by `hanse-operator crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federatedquotas.hanse.dev
spec:
  group: hanse.dev
  names:
    categories:
    - hanse
    kind: FederatedQuota
    plural: federatedquotas
    shortNames:
    - fquota
    singular: federatedquota
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: State
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Limits the requests of this namespace's workloads over all members. Of all quotas of the namespace in the owner's clusters, the lowest value of each limit holds. A quota never blocks a failover, and stops nothing that runs.
        properties:
          spec:
            description: The limits of a namespace.
            properties:
              hard:
                additionalProperties:
                  maxLength: 32
                  pattern: ^[0-9.]+([numkMGTPE]|[KMGTPE]i|[eE][-+]?[0-9]+)?$
                  type: string
                description: The limits, at most 32. A key is `pods`, or `requests.` and a resource of pods, such as `requests.nvidia.com/gpu`.
                maxProperties: 32
                type: object
            required:
            - hard
            type: object
          status:
            default:
              observedGeneration: 0
            description: The use of the namespace's quota.
            properties:
              conditions:
                description: '`Ready`: the ledger has these limits. The message names the members with a quota, and the workloads that are not wholly counted.'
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
              hard:
                additionalProperties:
                  maxLength: 32
                  pattern: ^[0-9.]+([numkMGTPE]|[KMGTPE]i|[eE][-+]?[0-9]+)?$
                  type: string
                description: The limits in force.
                maxProperties: 32
                type: object
              observedGeneration:
                description: The `metadata.generation` that this status is about.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              used:
                additionalProperties:
                  maxLength: 32
                  pattern: ^[0-9.]+([numkMGTPE]|[KMGTPE]i|[eE][-+]?[0-9]+)?$
                  type: string
                description: The requests that the specifications of the namespace's workloads ask for.
                maxProperties: 32
                type: object
            type: object
        required:
        - spec
        title: FederatedQuota
        type: object
    served: true
    storage: true
    subresources:
      status: {}
