# Generated from the types of crate hanse-crds by `hanse-operator crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sessions.hanse.dev
spec:
  group: hanse.dev
  names:
    kind: Session
    plural: sessions
    singular: session
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.workload
      name: Workload
      type: string
    - jsonPath: .spec.member
      name: Member
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A request of `kubectl hanse exec`, `port-forward` or `drill --rehearse` to one host. The right to create it in a namespace is the right to run programs with the data and the Secrets of that namespace's workloads. The plugin deletes it, or else the operator after a minute.
        properties:
          spec:
            description: A request to run a program beside a workload's data in one host.
            properties:
              member:
                description: The host to ask.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              query:
                description: The request, as JSON in the plugin's own format.
                maxLength: 57344
                minLength: 1
                type: string
              recipient:
                description: The post-quantum public key of age for which the host encrypts its response.
                maxLength: 4096
                minLength: 1
                type: string
              workload:
                description: Name of the `FederatedWorkload` in this namespace.
                maxLength: 253
                minLength: 1
                type: string
            required:
            - member
            - query
            - recipient
            - workload
            type: object
          status:
            description: The host's response.
            properties:
              conditions:
                description: '`Answered`: there is a response. Otherwise the reason is `Refused`, `HostDown`, or `Unavailable` if a retry may succeed soon.'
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
                description: The `metadata.generation` that was answered. Each object is answered once.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              path:
                description: The path of this API server through which the plugin reaches the host. The host answers only with the key in `response`.
                maxLength: 1024
                type: string
              response:
                description: The response as JSON, compressed with gzip, encrypted for `spec.recipient`, in Base64.
                maxLength: 921600
                type: string
            type: object
        required:
        - spec
        title: Session
        type: object
    served: true
    storage: true
    subresources:
      status: {}
