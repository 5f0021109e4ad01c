# Generated from the types of crate hanse-crds by `hanse-operator crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federatedworkloads.hanse.dev
spec:
  group: hanse.dev
  names:
    categories:
    - hanse
    kind: FederatedWorkload
    plural: federatedworkloads
    shortNames:
    - fwl
    singular: federatedworkload
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Ready replicas across all members.
      jsonPath: .status.ready
      name: Ready
      type: integer
    - description: Desired replicas across all members.
      jsonPath: .status.desired
      name: Desired
      type: integer
    - description: The members that host the workload.
      jsonPath: .status.hosts
      name: Members
      type: string
    - description: The largest failure domain whose loss the workload survives.
      jsonPath: .status.survives
      name: Survives
      type: string
    - description: Placement epoch. Increases with every move.
      jsonPath: .status.epoch
      name: Epoch
      type: integer
    - description: Whether a failover would keep the data; empty without volumes.
      jsonPath: .status.conditions[?(@.type=="Protected")].status
      name: Protected
      type: string
    - description: The first host name.
      jsonPath: .spec.traffic[0].host
      name: Hostname
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: The member that received the last change.
      jsonPath: .status.home
      name: Home
      priority: 1
      type: string
    - description: Reason of the Ready condition.
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    - description: Message of the Ready condition.
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A workload that runs in the clusters of a federation and moves when one of them is lost. It can be read and changed in every cluster of its owner.
        properties:
          spec:
            description: 'Desired state of the workload: unmodified Kubernetes manifests and a placement.'
            properties:
              adopt:
                description: Adoption policy for an object that already exists in a host and was not created for this workload. `Never` (default) leaves the object unchanged and reports it. `IfUnchanged` adopts it if applying the manifest changes no field that is already set. `Always` adopts it. An adopted object is never deleted with the workload.
                enum:
                - Never
                - IfUnchanged
                - Always
                type: string
              bundle:
                description: Ties together the workloads of a chart that is too large for one, or spans namespaces. `kubectl hanse wrap` writes it.
                properties:
                  companions:
                    description: 'In the main workload: its companions, at most 32. An entry counts only if that workload names this one in `main`.'
                    items:
                      description: A companion of a main workload.
                      properties:
                        awaited:
                          description: Whether a host applies waves above 40 of the main workload only when the companion is ready there.
                          type: boolean
                        workload:
                          description: Reference to the companion.
                          properties:
                            name:
                              description: The name of the workload.
                              maxLength: 253
                              minLength: 1
                              type: string
                            namespace:
                              description: The namespace of the workload. Defaults to the namespace of this workload.
                              maxLength: 63
                              minLength: 1
                              type: string
                          required:
                          - name
                          type: object
                      required:
                      - workload
                      type: object
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                  main:
                    description: Reference to the main workload. Set only in a companion.
                    properties:
                      name:
                        description: The name of the workload.
                        maxLength: 253
                        minLength: 1
                        type: string
                      namespace:
                        description: The namespace of the workload. Defaults to the namespace of this workload.
                        maxLength: 63
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  revision:
                    description: The version of the chart's output. Hosts roll it out once all awaited companions have the same revision.
                    maxLength: 64
                    minLength: 1
                    type: string
                required:
                - revision
                type: object
              conflicts:
                description: Policy for server-side apply conflicts, where another field manager has set a field to a different value in a host. `Refuse` (default) leaves the field unchanged and reports the field and its manager. `Force` takes ownership of the field. Changes made in the host with kubectl are always reverted.
                enum:
                - Refuse
                - Force
                type: string
              data:
                description: Makes the standbys of a `Single` workload keep copies of its data, so that the data follows a move or a failover. It needs gateways. `failover.standby` then defaults to 1, and `failover.fencing` to `Sidecar` for a database or a paused copy.
                properties:
                  acceptLoss:
                    description: The `status.data.epoch` of a lost primary that a copy of any age may replace. Prefer `kubectl hanse accept-loss`.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  commit:
                    description: When a database acknowledges a commit.
                    enum:
                    - Local
                    - Quorum
                    type: string
                  consistency:
                    description: How volumes are read.
                    enum:
                    - Live
                    - Paused
                    - Snapshot
                    type: string
                  driver:
                    description: '`Volumes` copies the files of all claims at an interval. `CloudNativePG` streams the log of the one `Cluster` in `manifests`, and copies the claims beside it as `Volumes` does.'
                    enum:
                    - Volumes
                    - CloudNativePG
                    type: string
                  interval:
                    description: 'The time between two copies of the claims: `1s` to `168h`; default `1m`. `Auto` is the shortest time from `5s` to `10m` at which the copies take at most a tenth of the primary''s time.'
                    maxLength: 6
                    pattern: ^([0-9]{1,5}[smh]|Auto)$
                    type: string
                  keep:
                    description: The older copies of the claims that each follower keeps for `kubectl hanse rewind`.
                    properties:
                      daily:
                        description: The number of days, in UTC, whose last copy is kept; at most 31.
                        format: int32
                        maximum: 31
                        minimum: 0
                        type: integer
                      hourly:
                        description: The number of hours whose last copy is kept; at most 48.
                        format: int32
                        maximum: 48
                        minimum: 0
                        type: integer
                      last:
                        description: The number of copies just before the current copy; at most 16.
                        format: int32
                        maximum: 16
                        minimum: 0
                        type: integer
                    type: object
                  maxLoss:
                    description: Maximum lag at which a copy automatically replaces a lost primary; at least `interval` plus `10s`. Defaults to `30s` plus three intervals. An older copy waits for `kubectl hanse accept-loss`.
                    maxLength: 6
                    pattern: ^[0-9]{1,5}[smh]$
                    type: string
                  rejoin:
                    description: How a diverged copy follows again.
                    enum:
                    - Manual
                    - Automatic
                    type: string
                  resync:
                    additionalProperties:
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    description: Members whose copy is to be deleted and recreated, each with the `epoch` of that copy in `status.data.copies`. At most 32. Prefer `kubectl hanse resync`.
                    maxProperties: 32
                    type: object
                required:
                - driver
                type: object
              failover:
                description: Rules for moving replicas away from a failed member.
                properties:
                  after:
                    description: 'Delay before the replicas of a lost member are rescheduled: `1s` to `24h`, or `Never`. Defaults to no delay. During the delay, no surge replicas run for that member, and a `Single` workload keeps running there. With `Never`, a `Single` needs no lease, and fails over by `kubectl hanse promote`.'
                    maxLength: 6
                    pattern: ^([0-9]{1,5}[smh]|Never)$
                    type: string
                  failback:
                    description: Rules for moving replicas back to a member that was lost or drained.
                    properties:
                      after:
                        description: 'Time that the member must be continuously available before failback: `1s` to `24h`, or `Never`. Defaults to `10m`. Its replicas become ready there first. Only workloads that qualify for `surge`, and `Divided` workloads with a `source`, fail back automatically.'
                        maxLength: 6
                        pattern: ^([0-9]{1,5}[smh]|Never)$
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .after
                      message: '`after` must be `Never`, or from 1s to 24h'
                      rule: '!has(self.after) || self.after == ''Never'' || (duration(self.after) >= duration(''1s'') && duration(self.after) <= duration(''24h''))'
                  fencing:
                    description: 'Component that stops a `Single` workload when its member''s lease expires. `Operator` (default): the member''s operator, through the API server. `Sidecar`: also a sidecar container, which lets the pod''s processes start and run only while an operator of the member confirms that they may. The pods then use a shared process namespace.'
                    enum:
                    - Operator
                    - Sidecar
                    type: string
                  hardStop:
                    description: 'With `fencing: Sidecar`: rely on the sidecar alone, which freezes the pods when their member''s lease ends. The workload then starts elsewhere after 10 to 12 s instead of 49 s. Planned moves keep the grace period. Added to a running workload, it shortens the wait from its next planned move on.'
                    type: boolean
                  onDisconnect:
                    description: 'Action that a member takes when it has not reached a quorum for the lease duration: `KeepRunning` (default) or `Stop`. Other members take over its replicas at about that time, so with `KeepRunning` they may run twice until the member reconnects. Mode `Single` stops after the delay in `after`, or with `Stop` before that delay.'
                    enum:
                    - KeepRunning
                    - Stop
                    type: string
                  standby:
                    description: 'Number of standby members, which have the objects applied but run no pods: 0 (default) to 10. In a standby, scalable objects have 0 replicas, a `CronJob` or `Job` is suspended, and a `DaemonSet` or `Pod` is created only when needed. Standbys take over first. They reserve no capacity and do not pre-pull images. Not for mode `Duplicated`, which runs everywhere.'
                    format: int32
                    maximum: 10
                    minimum: 0
                    type: integer
                  surge:
                    description: 'Whether extra replicas start elsewhere while a host is silent but not yet lost: `MemberSilent` (default) or `Never`. They are removed when the host responds again. Applies only in mode `Divided`, and only if the workload consists of built-in kinds other than `StatefulSet`, `DaemonSet` and `PersistentVolumeClaim`, and its Jobs and Pods have succeeded.'
                    enum:
                    - MemberSilent
                    - Never
                    type: string
                  unhealthyAfter:
                    description: 'Time before replicas that became unready, or whose pods are unschedulable, move to another member: `1s` to `24h`, or `Never`. Defaults to `60s`, or to `Never` in mode `Single` and for pods with a volume claim. Replicas stay if no other member is ready with this version, so a version that fails everywhere is not moved around. Has no effect in mode `Duplicated`.'
                    maxLength: 6
                    pattern: ^([0-9]{1,5}[smh]|Never)$
                    type: string
                  unplaceableAfter:
                    description: 'Time that a member may refuse its placement (port conflict, exceeded quota, admission denial) before the replicas move to a member that accepts them: `1s` to `24h`. Defaults to `60s`. The placement stays if it is partly running and no other member is ready with this version, or if no other member can host it. Has no effect in mode `Duplicated`.'
                    maxLength: 6
                    pattern: ^[0-9]{1,5}[smh]$
                    type: string
                type: object
                x-kubernetes-validations:
                - fieldPath: .unplaceableAfter
                  message: '`unplaceableAfter` must be from 1s to 24h'
                  rule: '!has(self.unplaceableAfter) || (duration(self.unplaceableAfter) >= duration(''1s'') && duration(self.unplaceableAfter) <= duration(''24h''))'
                - fieldPath: .unhealthyAfter
                  message: '`unhealthyAfter` must be `Never`, or from 1s to 24h'
                  rule: '!has(self.unhealthyAfter) || self.unhealthyAfter == ''Never'' || (duration(self.unhealthyAfter) >= duration(''1s'') && duration(self.unhealthyAfter) <= duration(''24h''))'
                - fieldPath: .after
                  message: '`after` must be `Never`, or from 1s to 24h'
                  rule: '!has(self.after) || self.after == ''Never'' || (duration(self.after) >= duration(''1s'') && duration(self.after) <= duration(''24h''))'
                - fieldPath: .hardStop
                  message: '`fencing` must be `Sidecar` for `hardStop`'
                  rule: '!has(self.hardStop) || !self.hardStop || (has(self.fencing) && self.fencing == ''Sidecar'')'
              health:
                description: Custom health checks for objects whose kinds do not report health. The first rule that matches an object applies. At most 16.
                items:
                  description: |-
                    A health check for objects of a kind, as CEL expressions over `object`, the live object in its host.

                    For a custom resource, the rule replaces its conditions. A built-in kind must also pass its built-in readiness check. Inside a macro such as `object.status.nodes.all(it, it.ready)`, only the loop variable may be used.
                  properties:
                    failed:
                      description: CEL expression that is true once the object cannot become ready without a change.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    kind:
                      description: Kind of the objects to check, for example `Database`.
                      maxLength: 63
                      minLength: 1
                      type: string
                    message:
                      description: CEL expression for the status message while the object is not ready, such as `object.status.reason`.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    name:
                      description: The `metadata.name` of the object to check. Defaults to all objects of the kind.
                      maxLength: 253
                      minLength: 1
                      type: string
                    ready:
                      description: CEL expression that is true while the object is ready, such as `object.status.phase == 'Running'`. An expression that cannot be evaluated yet, for example because a field is missing, is not true.
                      maxLength: 1024
                      minLength: 1
                      type: string
                  required:
                  - kind
                  - ready
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              manifests:
                description: Kubernetes objects to create in every host, 1 to 256. They are applied in waves by kind, and in list order within a wave. The annotation `hanse.dev/wave` assigns an object to another wave. Hanse changes only the replica count for each host and the fields that `overrides` sets. With `source`, Hanse writes this field and `references`.
                items:
                  description: A Kubernetes object with `apiVersion`, `kind` and `metadata.name`. Its namespace must be unset or equal to the namespace of the workload.
                  type: object
                  x-kubernetes-embedded-resource: true
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                  - message: '`metadata.name` must be set: every host creates the object under the same name'
                    rule: has(self.metadata) && has(self.metadata.name) && size(self.metadata.name) > 0
                  - message: 'must not be an object of group ''hanse.dev'': a workload cannot change the federation'
                    rule: '!self.apiVersion.startsWith(''hanse.dev/'')'
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              overrides:
                description: Per-member changes to the manifests, applied in list order, each to the result of the previous override. At most 32.
                items:
                  description: |-
                    A change to selected manifests in selected members. `imageRegistry` is applied first, then `merge`, then `patch`; at least one is required.

                    An override cannot change an object's identity, namespace, replica count or `hanse.dev/` annotations. In the values of `merge` and `patch`, `$(member:KEY)` expands to the value of a member label, including built-in labels such as `hanse.dev/region`. A member without that label refuses the placement.
                  properties:
                    imageRegistry:
                      description: 'Replacement registry for the images of containers and init containers: `HOST` or `HOST:PORT`, with an optional path. `ghcr.io/acme/web:1` becomes `HOST/acme/web:1`, and `nginx` becomes `HOST/nginx`.'
                      maxLength: 253
                      minLength: 1
                      pattern: ^[A-Za-z0-9]([A-Za-z0-9.:/_-]*[A-Za-z0-9])?$
                      type: string
                    manifests:
                      description: Selects the manifests to change. Defaults to all manifests.
                      properties:
                        kind:
                          description: Kind to match, for example `Deployment`. Defaults to any kind.
                          maxLength: 63
                          minLength: 1
                          type: string
                        name:
                          description: The `metadata.name` to match. Defaults to any name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      type: object
                    members:
                      description: Label selector for the members that the override applies to. Defaults to all members.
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
                    merge:
                      description: 'JSON merge patch for the manifest: objects are merged; all other values, including lists, are replaced. Use `patch` to remove fields, because a `null` here is dropped when the object is stored.'
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    patch:
                      description: JSON patch operations, at most 64.
                      items:
                        description: A JSON patch operation (RFC 6902).
                        properties:
                          from:
                            description: JSON pointer to the source field of a `move`.
                            maxLength: 1024
                            type: string
                          op:
                            description: The operation to perform. A failed `test` fails the whole override.
                            enum:
                            - add
                            - remove
                            - replace
                            - move
                            - test
                            type: string
                          path:
                            description: JSON pointer to the target field, for example `/spec/template/spec/containers/0/image`. `~1` escapes `/` in a name.
                            maxLength: 1024
                            type: string
                          value:
                            description: Value for `add`, `replace` and `test`. Cannot be `null`, which is dropped when the object is stored.
                            x-kubernetes-preserve-unknown-fields: true
                        required:
                        - op
                        - path
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .from
                          message: '`from` must be set for ''move'', and only for ''move'''
                          rule: (self.op == 'move') == has(self.from)
                      maxItems: 64
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: atomic
                  type: object
                  x-kubernetes-validations:
                  - message: an override must have `imageRegistry`, `merge` or `patch`
                    rule: has(self.imageRegistry) || has(self.merge) || has(self.patch)
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              placement:
                default:
                  mode: Divided
                description: Replica count and scheduling constraints. By default, the replicas in the manifests are divided among all eligible members.
                properties:
                  apart:
                    description: 'Anti-affinity: names of `FederatedWorkload`s in this namespace, at most 8. This workload is not scheduled to a member that runs any of them, and moves away if any of them arrives.'
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  divide:
                    description: 'Strategy for dividing replicas. `Evenly` (default): members without a `weight` get equal shares. `ByCapacity`: new replicas are divided in proportion to each member''s free capacity. `ByPreference`: in proportion to each member''s score on the weighted `prefer` rules, so the best members get most replicas but not all. Only in mode `Divided`, without `spread` and without any `weight`.'
                    enum:
                    - Evenly
                    - ByCapacity
                    - ByPreference
                    type: string
                  domicile:
                    description: 'Jurisdictions that this workload may run in, such as `EU` or `CH`, including their subdivisions: `DE` is in `EU`, `US-CA` in `US`. A member in another jurisdiction, or in none, is excluded even if all other members are lost. Defaults to anywhere.'
                    items:
                      maxLength: 32
                      minLength: 1
                      pattern: ^[A-Z][A-Z0-9-]{0,31}$
                      type: string
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: set
                  maxPrice:
                    description: Maximum hourly price of one replica, in millionths of the federation's currency, computed from the member's `spec.prices` and the requests of one pod of each manifest. A pod without `cpu` or `memory` requests counts as 100m and 200Mi. Members that cost more, or have no prices, are excluded. Defaults to no limit.
                    format: int64
                    maximum: 1000000000000
                    minimum: 0
                    type: integer
                  mode:
                    default: Divided
                    description: 'Placement mode. `Divided` (default): the replicas are divided among the hosts. `Duplicated`: every host runs all replicas. `Single`: one host runs the replicas that the manifests name, and never two hosts at the same time.'
                    enum:
                    - Divided
                    - Duplicated
                    - Single
                    type: string
                  movesPerHour:
                    description: Maximum number of replicas that `rebalance` and `rebalanceUntil` may move per hour, 1 to 100000. Defaults to no limit.
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                  owners:
                    description: 'Other owners that may host this workload, and so read its Secrets. `[]`: own clusters only. `*`: any owner with a matching grant; with Secrets, that owner must also be endorsed. Defaults to the chart value `placement.defaultOwners`, or else `*`.'
                    items:
                      maxLength: 40
                      minLength: 1
                      pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  prefer:
                    description: Scheduling preferences, at most 4. Without weights, the first rule that distinguishes two members decides. Replicas that do not fit in the preferred members go to the next best. Preferences do not move running replicas, and `spread` takes precedence. By default, replicas are divided evenly.
                    items:
                      description: A scheduling preference that ranks members.
                      properties:
                        images:
                          description: Alternative to `members`. `Present` prefers members whose nodes already have the workload's images. A member with unlimited capacity does not report its images.
                          enum:
                          - Present
                          type: string
                        members:
                          description: Prefers members that match this label selector.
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
                        price:
                          description: Alternative to `members`. `Lowest` prefers members where a replica costs less. Members without prices rank last.
                          enum:
                          - Lowest
                          type: string
                        weight:
                          description: 'Weight of the preference, 1 to 100. Weighted preferences are summed: a member that meets a preference scores its full weight, and a higher price or missing images score a part. Set a weight on all preferences or on none.'
                          format: int32
                          maximum: 100
                          minimum: 1
                          type: integer
                      type: object
                      x-kubernetes-validations:
                      - message: a preference must have one of `members`, `price` and `images`
                        rule: '(has(self.members) ? 1 : 0) + (has(self.price) ? 1 : 0) + (has(self.images) ? 1 : 0) == 1'
                    maxItems: 4
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: either all preferences must have a `weight`, or none
                      rule: self.all(it, has(it.weight)) || self.all(it, !has(it.weight))
                  rebalance:
                    description: 'Rebalancing policy. `Never` (default): running replicas do not move just because another member could run them. `WhenUneven`: a member that has no replicas, or is at least 10% and two replicas below its share, receives replicas after ten minutes of availability, if that improves the balance or `prefer` ranks it first. New replicas are ready before the old replicas are removed.'
                    enum:
                    - Never
                    - WhenUneven
                    type: string
                  rebalanceUntil:
                    description: Until this time, rebalance as with `WhenUneven`, without the ten-minute delay. `kubectl hanse rebalance` sets it.
                    format: date-time
                    type: string
                  replicas:
                    description: 'Number of replicas, 0 to 100000: the total for `Divided`, per host for `Duplicated`, at most 1 for `Single`. Defaults to the `spec.replicas` of each manifest. With 0, all objects exist but no pods run. If several manifests have replicas, any other value requires `scales`.'
                    format: int32
                    maximum: 100000
                    minimum: 0
                    type: integer
                  replicasAt:
                    description: Scheduled replica counts, at most 16. The entry whose schedule fired last, by the leader's clock, overrides `replicas`, so `kubectl scale` then has no effect. If the manifests include an autoscaler, the scheduled count is the minimum.
                    items:
                      description: A replica count that takes effect on a schedule.
                      properties:
                        replicas:
                          description: Number of replicas, 0 to 100000; at most 1 in mode `Single`.
                          format: int32
                          maximum: 100000
                          minimum: 0
                          type: integer
                        schedule:
                          description: 'Schedule in cron format, as in a `CronJob`: minute, hour, day of month, month, day of week. For example `0 8 * * 1-5`.'
                          maxLength: 100
                          minLength: 9
                          type: string
                        timeZone:
                          description: IANA time zone name for the schedule, such as `Europe/Berlin`. Defaults to UTC.
                          maxLength: 100
                          minLength: 1
                          type: string
                      required:
                      - replicas
                      - schedule
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  require:
                    description: Requirements that a member must meet to host this workload. Defaults to any member.
                    properties:
                      cel:
                        description: CEL expression that must be true for `member`, which has the fields `name`, `owner`, `provider`, `region`, `jurisdiction`, `labels` and `prices`. For example `member.owner == 'acme' || member.prices.cpu <= 20000`.
                        maxLength: 1024
                        minLength: 1
                        type: string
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
                  scales:
                    description: The manifest that `replicas` applies to. Required if several manifests have replicas; the others keep their own count.
                    properties:
                      kind:
                        description: Kind of the manifest, for example `Deployment`.
                        maxLength: 63
                        minLength: 1
                        type: string
                      name:
                        description: The `metadata.name` of the manifest.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - kind
                    - name
                    type: object
                  spread:
                    description: Topology spread constraints across failure domains, at most 4. They also apply to running replicas, which move if necessary. Replicas that would violate a constraint are not scheduled, and the condition `Placed` reports it.
                    items:
                      description: A topology spread constraint for one type of failure domain.
                      properties:
                        by:
                          description: 'Type of failure domain: `Cluster`, `Region` (within a provider), `Provider` or `Owner`. A member without a provider or region is its own domain.'
                          enum:
                          - Cluster
                          - Region
                          - Provider
                          - Owner
                          type: string
                        label:
                          description: Member label key, as an alternative to `by`. Members with the same value form a domain; a member without the label is its own domain.
                          maxLength: 317
                          minLength: 1
                          type: string
                        max:
                          description: Maximum number of domains, 1 to 100.
                          format: int32
                          maximum: 100
                          minimum: 1
                          type: integer
                        maxSkew:
                          description: Maximum difference in replica count between domains, 1 to 100000. Only in mode `Divided`. Domains without replicas are ignored, so a new or returning domain moves no replicas.
                          format: int32
                          maximum: 100000
                          minimum: 1
                          type: integer
                        min:
                          description: Minimum number of domains, 1 to 100. If the workload runs in fewer, replicas move to an empty domain.
                          format: int32
                          maximum: 100
                          minimum: 1
                          type: integer
                      type: object
                      x-kubernetes-validations:
                      - message: a rule must have either `by` or `label`
                        rule: has(self.by) != has(self.label)
                      - message: a rule must have `min`, `max` or `maxSkew`
                        rule: has(self.min) || has(self.max) || has(self.maxSkew)
                      - fieldPath: .min
                        message: '`min` must not be above `max`'
                        rule: '!has(self.min) || !has(self.max) || self.min <= self.max'
                    maxItems: 4
                    type: array
                    x-kubernetes-list-type: atomic
                  survive:
                    description: 'Failure domain whose loss the workload must survive, including all smaller domains: `Cluster` (default), `Region`, `Provider` or `Owner`. The condition `Survivable` reports whether, after the loss of any one such domain, another member may host the workload and the remaining voters have a quorum. This field does not move replicas.'
                    enum:
                    - Cluster
                    - Region
                    - Provider
                    - Owner
                    type: string
                  together:
                    description: 'Affinity: names of `FederatedWorkload`s in this namespace, at most 8. This workload runs only in members that run all of them, and follows them when they move.'
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  tolerations:
                    description: Tolerations for member taints. At most 16.
                    items:
                      description: A toleration for member taints. All specified fields must match the taint.
                      properties:
                        effect:
                          description: Taint effect to match. Defaults to any effect.
                          enum:
                          - NoSchedule
                          - NoExecute
                          type: string
                        key:
                          description: Taint key to match. Defaults to any key.
                          maxLength: 317
                          minLength: 1
                          type: string
                        value:
                          description: Taint value to match. Defaults to any value.
                          maxLength: 63
                          type: string
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  weights:
                    description: Relative weights and minimum and maximum replica counts per member. At most 16 rules. The first matching rule applies; the default weight is 1. Only in mode `Divided` and without `spread`. Changing a weight does not move running replicas.
                    items:
                      description: Replica weight and limits for selected members.
                      properties:
                        max:
                          description: Maximum replicas of each object per selected member. Excess replicas move if another member has capacity.
                          format: int32
                          maximum: 100000
                          minimum: 1
                          type: integer
                        members:
                          description: Label selector for the members. Use the label `hanse.dev/member` to select a single member.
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
                        min:
                          description: Minimum replicas of each divided object per selected member. They are assigned first and removed last. Replicas running elsewhere do not move to meet the minimum.
                          format: int32
                          maximum: 100000
                          minimum: 1
                          type: integer
                        weight:
                          description: Relative weight, 1 to 100. Weight 2 gets twice the replicas of weight 1. Defaults to 1.
                          format: int32
                          maximum: 100
                          minimum: 1
                          type: integer
                      required:
                      - members
                      type: object
                      x-kubernetes-validations:
                      - message: a rule must have `weight`, `min` or `max`
                        rule: has(self.weight) || has(self.min) || has(self.max)
                      - fieldPath: .min
                        message: '`min` must not be more than `max`'
                        rule: '!has(self.min) || !has(self.max) || self.min <= self.max'
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
                x-kubernetes-validations:
                - fieldPath: .replicas
                  message: '`replicas` must be 0, 1 or absent when `mode` is ''Single'''
                  rule: self.mode != 'Single' || !has(self.replicas) || self.replicas <= 1
                - fieldPath: .spread
                  message: '`maxSkew` must be used with mode ''Divided'' only'
                  rule: self.mode == 'Divided' || !has(self.spread) || self.spread.all(it, !has(it.maxSkew))
                - fieldPath: .weights
                  message: '`weights` must be used with mode ''Divided'' and without `spread`'
                  rule: '!has(self.weights) || (self.mode == ''Divided'' && !has(self.spread))'
                - fieldPath: .divide
                  message: '`divide` must be used with mode ''Divided'' and without `spread`'
                  rule: '!has(self.divide) || self.divide == ''Evenly'' || (self.mode == ''Divided'' && !has(self.spread))'
                - fieldPath: .divide
                  message: '`weights` must have no `weight` unless `divide` is ''Evenly'''
                  rule: '!has(self.divide) || self.divide == ''Evenly'' || !has(self.weights) || self.weights.all(it, !has(it.weight))'
                - fieldPath: .divide
                  message: '`prefer` must have weights with `divide: ByPreference`'
                  rule: '!has(self.divide) || self.divide != ''ByPreference'' || (has(self.prefer) && self.prefer.exists(it, has(it.weight)))'
              preemptible:
                description: Whether replicas may be preempted for a workload of the same owner that has a higher `priority` and fits nowhere. They are rescheduled as soon as there is capacity. An indivisible workload is evicted from a member as a whole. Not for mode `Duplicated` or with an autoscaler.
                type: boolean
              priority:
                description: Priority among the workloads of the same owner, -1000 to 1000. Defaults to 0. Higher priorities are scheduled first when capacity is short or many workloads are pending. Only `preemptible` workloads can be preempted.
                format: int32
                maximum: 1000
                minimum: -1000
                type: integer
              references:
                description: Secrets and `ConfigMaps` in this namespace to copy to every host, at most 32. Values are encrypted in transit, and the copies are updated on every change.
                items:
                  description: 'An object in the namespace of the workload, with the label `hanse.dev/shareable: "true"`.'
                  properties:
                    immediate:
                      description: 'With `spec.rollout`: whether a new value reaches all hosts at once, restarts no pod and is never rolled back. Use it for rotated credentials.'
                      type: boolean
                    kind:
                      description: '`Secret` or `ConfigMap`.'
                      enum:
                      - Secret
                      - ConfigMap
                      type: string
                    name:
                      description: The name of the object, here and in every host.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - kind
                  - name
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              rollout:
                description: Rolls an edit out in stages, and rolls it back if a gate fails. `{}` takes one host, then half of the hosts, then the rest. Without this field an edit reaches all hosts at once.
                properties:
                  gates:
                    description: Checks that each updated host runs every 5 seconds. Readiness is always a gate.
                    properties:
                      http:
                        description: GET requests to the ready pods behind a Service, at most 8. Three checks in a row without a status from 200 to 399 fail the revision.
                        items:
                          description: A GET request to the pods behind a Service.
                          properties:
                            path:
                              description: Path of the request, such as `/healthz`.
                              maxLength: 256
                              minLength: 1
                              type: string
                            port:
                              description: A `port` of that Service.
                              format: int32
                              maximum: 65535
                              minimum: 1
                              type: integer
                            service:
                              description: Name of a Service in `manifests`.
                              maxLength: 63
                              minLength: 1
                              type: string
                          required:
                          - path
                          - port
                          - service
                          type: object
                        maxItems: 8
                        type: array
                        x-kubernetes-list-type: atomic
                      maxRestarts:
                        description: Maximum number of restarts of one container since the host applied the revision. Defaults to 2.
                        format: int32
                        maximum: 1000
                        minimum: 0
                        type: integer
                      prometheus:
                        description: Queries to each host's own Prometheus, at most 8. Three checks in a row with a value out of bounds fail the revision. A query without a result pauses the rollout at the deadline.
                        items:
                          description: An instant query, with the bounds of its values.
                          properties:
                            max:
                              description: Highest value that passes, as a quoted number such as `"0.5"`.
                              maxLength: 32
                              type: string
                            min:
                              description: Lowest value that passes, as a quoted number such as `"0.99"`.
                              maxLength: 32
                              type: string
                            optional:
                              description: Whether a host that offers no Prometheus to this workload skips the gate.
                              type: boolean
                            query:
                              description: The query. `$namespace` stands for the namespace of the workload in the host.
                              maxLength: 2048
                              minLength: 1
                              type: string
                          required:
                          - query
                          type: object
                        maxItems: 8
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                  onFailure:
                    description: 'Reaction to a failed gate. `Rollback`: all hosts return to the stable revision. `Pause`: all hosts keep their revision, and traffic leaves the failed host. Defaults to `Rollback`, and to `Pause` once the primary of `spec.data` has the new revision.'
                    enum:
                    - Rollback
                    - Pause
                    type: string
                  progressDeadline:
                    description: 'How long a host may be unready with the new revision before the revision fails: `1s` to `168h`. Defaults to `10m`.'
                    maxLength: 6
                    pattern: ^[0-9]{1,5}[smh]$
                    type: string
                  soak:
                    description: 'How long each host has to be healthy before the next stage opens: `1s` to `168h`. Defaults to `1m`.'
                    maxLength: 6
                    pattern: ^[0-9]{1,5}[smh]$
                    type: string
                  stages:
                    description: Stages in order, at most 8. The remaining hosts are a last stage. Defaults to one host, then half of the hosts.
                    items:
                      description: One stage of a rollout.
                      properties:
                        approval:
                          description: Whether the stage starts only after `kubectl hanse rollout promote`.
                          type: boolean
                        hosts:
                          description: Number of hosts that the stage adds, or a percentage of all hosts such as `50%`. Defaults to all hosts that `members` selects, and to 1 without `members`.
                          maxLength: 4
                          x-kubernetes-int-or-string: true
                        members:
                          description: Selects the hosts that the stage may take. If no host matches, the stage takes one host.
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
                        soak:
                          description: Replaces `rollout.soak` for this stage.
                          maxLength: 6
                          pattern: ^[0-9]{1,5}[smh]$
                          type: string
                      type: object
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              source:
                description: Takes over an application that already runs, in place and without a restart. Helm or a `GitOps` tool goes on deploying it in that member, and the other members follow. `kubectl hanse federate` writes this field.
                properties:
                  exclude:
                    description: Selected objects that stay in `member` alone, as `KIND/NAME`, at most 64. An object that a pod names is taken all the same.
                    items:
                      maxLength: 317
                      pattern: ^[A-Za-z0-9]+/[^/]+$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  helmRelease:
                    description: Selects the objects of this Helm release.
                    maxLength: 53
                    minLength: 1
                    pattern: ^[a-z0-9][-a-z0-9.]*$
                    type: string
                  member:
                    description: 'The cluster of this owner in which the application runs. The namespace there needs the label `hanse.dev/source: allowed`.'
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  selector:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                      type: string
                    description: Selects the objects with these labels.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: a key must have 1 to 317 characters
                      rule: self.all(key, size(key) > 0 && size(key) <= 317)
                  takeovers:
                    description: How often `member` has changed. `kubectl hanse federate --take-over` raises it, so that no older file moves the source back.
                    format: int32
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                required:
                - member
                type: object
              suspend:
                description: 'Suspends the workload in every host: replicas are scaled to 0 and no job starts. All objects stay in place. Setting it to `false` resumes the workload in the same hosts.'
                type: boolean
              traffic:
                description: DNS names that follow the workload from host to host, at most 16.
                items:
                  description: A DNS name that resolves to the healthy hosts of the workload.
                  properties:
                    acmeChallenge:
                      description: The target of a CNAME record at `_acme-challenge.HOST`, which delegates DNS-01 challenges to another zone.
                      maxLength: 253
                      type: string
                    host:
                      description: The name, such as `shop.apps.example.com` or `*.apps.example.com`. A member must list its zone in the chart value `dns.zones` or `dns.externalZones`.
                      maxLength: 253
                      minLength: 1
                      type: string
                    policy:
                      default: All
                      description: 'Selects the healthy hosts in a DNS answer: `All` (default), the `First` by `placement.prefer`, or `Weighted`: one random host per query, weighted by ready replicas.'
                      enum:
                      - All
                      - First
                      - Weighted
                      type: string
                    probe:
                      description: Health probe that the name servers run against each address. A failing address is removed from their answers.
                      properties:
                        path:
                          description: The path of a GET by HTTP or HTTPS, whichever the port speaks, which passes with a status below 400. Without it, a TCP connection passes.
                          maxLength: 256
                          type: string
                        port:
                          description: The port of the load balancer.
                          format: int32
                          maximum: 65535
                          minimum: 1
                          type: integer
                      required:
                      - port
                      type: object
                    to:
                      description: The object in `manifests` whose external addresses the name resolves to.
                      properties:
                        kind:
                          description: '`Service`, `Ingress`, `Gateway`, or `HTTPRoute` for the addresses of the Gateways that have accepted that route.'
                          maxLength: 63
                          minLength: 1
                          pattern: ^(Service|Ingress|Gateway|HTTPRoute)$
                          type: string
                        name:
                          description: The name of the object.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    ttl:
                      description: 'TTL of DNS answers: `1s` to `5m`. Defaults to `5s`. A host that the workload leaves keeps its pods for that long.'
                      maxLength: 6
                      pattern: ^[+]?[0-9]+[sm]$
                      type: string
                  required:
                  - host
                  - to
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              update:
                description: Update strategy for changes to the manifests.
                properties:
                  onImmutable:
                    default: Fail
                    description: Action when an update changes an immutable field. `Fail` (default) leaves the object unchanged and reports the error. `Recreate` deletes the object, including its pods, and creates it again.
                    enum:
                    - Fail
                    - Recreate
                    type: string
                type: object
              volumes:
                description: Retention policy for `PersistentVolumeClaim`s. `Retain` also overrides the `persistentVolumeClaimRetentionPolicy` of a `StatefulSet`. A host that returns after an outage never deletes a claim.
                properties:
                  onDelete:
                    default: Delete
                    description: 'Policy for the claims when the workload is deleted: `Delete` (default, as in Kubernetes) or `Retain`.'
                    enum:
                    - Retain
                    - Delete
                    type: string
                  onMove:
                    default: Retain
                    description: 'Policy for the claims in a member that the workload leaves: `Retain` (default) or `Delete`.'
                    enum:
                    - Retain
                    - Delete
                    type: string
                type: object
            type: object
            x-kubernetes-validations:
            - fieldPath: .placement.scales
              message: '`scales` must name the manifest that `replicas` is about: several have replicas'
              rule: '!has(self.placement) || !has(self.placement.replicas) || self.placement.replicas == 0 || has(self.placement.scales) || !has(self.manifests) || self.manifests.filter(it, (it.kind in [''Deployment'', ''ReplicaSet'', ''StatefulSet''] && it.apiVersion == ''apps/v1'') || (it.kind == ''ReplicationController'' && it.apiVersion == ''v1'')).size() <= 1'
            - message: a workload must have `manifests` or `source`
              rule: has(self.manifests) || has(self.source)
            - message: 'with `data`, `placement.mode` must be `Single`: data has one writer'
              rule: '!has(self.data) || has(self.placement) && has(self.placement.mode) && self.placement.mode == ''Single'''
            - message: 'with `data`, `failover.standby` must be at least 1: the standbys keep the copies'
              rule: '!has(self.data) || !has(self.failover) || !has(self.failover.standby) || self.failover.standby > 0'
            - message: 'with driver `CloudNativePG` or `consistency: Paused`, `failover.fencing` must be `Sidecar`'
              rule: '!has(self.data) || !has(self.failover) || !has(self.failover.fencing) || self.failover.fencing == ''Sidecar'' || self.data.driver == ''Volumes'' && (!has(self.data.consistency) || self.data.consistency != ''Paused'')'
          status:
            default:
              observedGeneration: 0
            description: Observed state of the workload, from the latest scheduling decision and the hosts' latest reports.
            properties:
              conditions:
                description: 'Conditions of the workload. `Ready`: all replicas are ready. `Placed`: every replica has a host. `Compliant`: every host is within the domicile and has a matching grant. `Survivable`: the workload survives the loss of any one member, or of the domain in `placement.survive`. `Protected` (only with claims, `spec.data` or `spec.source`): a failover would start the current version of the whole application, with its data. `Progressing`: a rollout to the hosts is in progress. `Stalled`: no progress is possible without intervention. `Synced` (only as `False`, with the annotation `hanse.dev/gitops`): this object differs from the version that runs.'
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
              data:
                description: State of the primary and its data copies. Set only with `spec.data`.
                properties:
                  awaitsAcceptLoss:
                    description: 'While the workload is not placed: whether it waits for `kubectl hanse accept-loss`.'
                    type: boolean
                  consistency:
                    description: '`Transactional`: a copy is the database at one moment. `Paused` and `Snapshot`: a copy is the files at one moment. `Live`: files are read one by one while the application writes, except in the last copy of a planned move.'
                    maxLength: 32
                    type: string
                  copies:
                    description: The copies in other members, at most 32.
                    items:
                      description: The copy in one member.
                      properties:
                        asOf:
                          description: The copy has all writes before this time.
                          format: date-time
                          type: string
                        busy:
                          description: Whether the last attempt failed only because the application keeps writing. A planned move still loses nothing.
                          type: boolean
                        bytesPerDay:
                          description: The bytes that this follower exchanges with the primary in a day, at the pace of up to two days and without its first copy.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        epoch:
                          description: The epoch at which the member got this role.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        lagSeconds:
                          description: The age of the copy when this status was written, in seconds.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        member:
                          description: Name of the member that holds the copy.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        message:
                          description: The replication error, or the next step for the user. At most 1024 characters.
                          maxLength: 1024
                          type: string
                        older:
                          description: The older copies in this follower, the oldest first; at most 101.
                          items:
                            description: An older copy, to which `kubectl hanse rewind` can return.
                            properties:
                              asOf:
                                description: The time at which the copy began, or at which its files were replaced.
                                format: date-time
                                type: string
                              files:
                                description: The number of its files.
                                format: int64
                                maximum: 9007199254740991
                                minimum: 0
                                type: integer
                              reason:
                                description: '`Schedule`: `data.keep` asks for it. `BeforeRemoval`: the next copy had less than half of its files. `Replaced`: a rejoin or a rewind has replaced its files.'
                                maxLength: 32
                                type: string
                            required:
                            - asOf
                            - files
                            - reason
                            type: object
                          maxItems: 101
                          type: array
                          x-kubernetes-list-type: atomic
                        state:
                          description: '`Pending`: the first copy is not complete. `Current`: the lag is within `maxLoss`. `Behind`: the lag exceeds `maxLoss`. `Diverged`: it may have writes that the primary lacks, and is kept until `kubectl hanse resync`. `Lost`: the member''s lease has expired.'
                          enum:
                          - Pending
                          - Current
                          - Behind
                          - Diverged
                          - Lost
                          type: string
                      required:
                      - epoch
                      - member
                      - state
                      type: object
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - member
                    x-kubernetes-list-type: map
                  epoch:
                    description: The epoch at which that member became the primary, or at which its lease last ended or began, whichever is later.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  older:
                    description: The older copies that the primary has kept from its time as a follower, the oldest first; at most 101.
                    items:
                      description: An older copy, to which `kubectl hanse rewind` can return.
                      properties:
                        asOf:
                          description: The time at which the copy began, or at which its files were replaced.
                          format: date-time
                          type: string
                        files:
                          description: The number of its files.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        reason:
                          description: '`Schedule`: `data.keep` asks for it. `BeforeRemoval`: the next copy had less than half of its files. `Replaced`: a rejoin or a rewind has replaced its files.'
                          maxLength: 32
                          type: string
                      required:
                      - asOf
                      - files
                      - reason
                      type: object
                    maxItems: 101
                    type: array
                    x-kubernetes-list-type: atomic
                  primary:
                    description: The member that takes writes or, during a move, took them last.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - consistency
                - epoch
                - primary
                type: object
              desired:
                default: 0
                description: Total number of desired replicas across all members.
                format: int32
                maximum: 100000000
                minimum: 0
                type: integer
              epoch:
                description: Highest epoch of the placements. Increases with every move; objects applied under a lower epoch are out of date.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              excluded:
                description: 'Excluded members: the first three by name for each reason.'
                items:
                  description: A member excluded from hosting the workload, with the reason.
                  properties:
                    member:
                      description: Name of the excluded member.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    message:
                      description: Human-readable reason for the exclusion. At most 512 characters.
                      maxLength: 512
                      type: string
                    reason:
                      description: Machine-readable reason for the exclusion, in CamelCase.
                      maxLength: 128
                      minLength: 1
                      pattern: ^[A-Z][A-Za-z0-9]*$
                      type: string
                  required:
                  - member
                  - reason
                  type: object
                maxItems: 1000
                type: array
                x-kubernetes-list-map-keys:
                - member
                x-kubernetes-list-type: map
              excludedBy:
                additionalProperties:
                  format: int32
                  maximum: 2147483647
                  minimum: 0
                  type: integer
                description: Number of excluded members by CamelCase reason.
                maxProperties: 32
                type: object
              excludedMembers:
                default: 0
                description: Number of members excluded in the last scheduling decision.
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
              failover:
                description: The pin and the failover delay in force. Set only in mode `Single`, with data, fences, a delay or a pin.
                properties:
                  after:
                    description: The delay that is in force, in seconds such as `15s`, or `Never`. A shorter `spec.failover.after` holds once the host has confirmed it.
                    maxLength: 16
                    type: string
                  host:
                    description: The present or last host.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  lostEpoch:
                    description: The ledger entry that ended the host's lease. Unset while the host holds its lease.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  pending:
                    description: Whether the host has yet to confirm the present delay and followers.
                    type: boolean
                  pinned:
                    description: Whether `kubectl hanse pin` has suspended the automatic failover.
                    type: boolean
                required:
                - after
                - host
                type: object
              fencing:
                description: 'Fencing mechanism behind the at-most-one guarantee of mode `Single`. `Cooperative`, for `failover.fencing: Operator`: the operator of the old host stops its copy when its lease expires, before another copy starts. `Sidecar`: a sidecar in each pod also stops the copy, even without an operator. `None`: no guarantee, as in the other modes.'
                enum:
                - None
                - Cooperative
                - Sidecar
                type: string
              home:
                description: The member whose API server received the last change of the workload.
                maxLength: 63
                type: string
              hosts:
                description: 'Human-readable summary of the hosts: up to three names and a count of the rest, such as `eu-1, us-1, ap-1 +2`. Programs should read `placements`.'
                maxLength: 256
                type: string
              lastDrill:
                description: The last run of `kubectl hanse drill`, with its result.
                properties:
                  member:
                    description: The member that the workload left.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  message:
                    description: The step that failed, and the cause. At most 1024 characters.
                    maxLength: 1024
                    type: string
                  result:
                    description: '`Passed`, `Failed`, or `Unfinished` while the drill runs and after its command was killed.'
                    enum:
                    - Unfinished
                    - Passed
                    - Failed
                    type: string
                  returnTime:
                    description: The time at which the move back to that member began, or begins at the latest.
                    format: date-time
                    type: string
                required:
                - member
                - result
                type: object
              lastRehearsal:
                description: The last run of `kubectl hanse drill --rehearse`, with its result.
                properties:
                  durationSeconds:
                    description: The duration of the rehearsal.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  member:
                    description: The member that has started the copy.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  message:
                    description: The step that failed, and the cause. At most 1024 characters.
                    maxLength: 1024
                    type: string
                  result:
                    description: '`Passed` or `Failed`. After a failure, `Protected` is false until a rehearsal passes.'
                    enum:
                    - Unfinished
                    - Passed
                    - Failed
                    type: string
                  time:
                    description: The time at which the rehearsal ended.
                    format: date-time
                    type: string
                required:
                - durationSeconds
                - member
                - result
                type: object
              ledgerGeneration:
                description: Generation of the workload in the ledger. The same in every cluster of its owner; increases by one with every accepted change.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              observedGeneration:
                description: The `metadata.generation` that this status was based on. If it is older than the object's, the status is out of date.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              placements:
                description: 'Status per host: an entry for each member that has a placement or is still removing it.'
                items:
                  description: The part of a workload that one member runs.
                  properties:
                    epoch:
                      description: Epoch of this placement, used as its fencing token. Never decreases.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    member:
                      description: The member that hosts this part.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    message:
                      description: Details about the state, as reported by the host. At most 1024 characters.
                      maxLength: 1024
                      type: string
                    owner:
                      description: The owner of that member.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    ready:
                      description: Number of ready replicas in this member.
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    replicas:
                      description: Number of replicas assigned to this member.
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    state:
                      description: '`Pending`: scheduled but not yet applied. `Applied`: the objects exist. `Ready`: the objects are healthy. `Refused`: the host could not apply an object. `Failed`: an object cannot become healthy. `Stopped`: the host stopped its copy because its lease expired. `Silent`: the member does not respond, so its replicas are in an unknown state and as many surge replicas run elsewhere. `Lost`: the member''s lease has expired. `Removing`: the objects are being deleted.'
                      enum:
                      - Pending
                      - Applied
                      - Ready
                      - Refused
                      - Failed
                      - Stopped
                      - Silent
                      - Unknown
                      - Lost
                      - Removing
                      type: string
                    surge:
                      description: Number of assigned replicas that are surge replicas for a silent member. They are removed if that member responds again, and kept if it is lost.
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                  required:
                  - epoch
                  - member
                  - owner
                  - ready
                  - replicas
                  - state
                  type: object
                maxItems: 1000
                type: array
                x-kubernetes-list-map-keys:
                - member
                x-kubernetes-list-type: map
              ready:
                default: 0
                description: Total number of ready replicas across all members whose lease is held.
                format: int32
                maximum: 100000000
                minimum: 0
                type: integer
              rollout:
                description: State of the rollout, with each host's revision. Set only with `spec.rollout`.
                properties:
                  attempt:
                    description: Identifies the last rollout. Increases with every new revision, retry and undo.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  history:
                    description: The revision in the spec and the earlier revisions that are kept, the newest first.
                    items:
                      description: One revision that is kept.
                      properties:
                        changed:
                          description: The first 8 objects that differ from the revision before it, as `KIND/NAME`.
                          items:
                            maxLength: 512
                            type: string
                          maxItems: 8
                          type: array
                          x-kubernetes-list-type: atomic
                        images:
                          description: Its first 8 container images.
                          items:
                            maxLength: 512
                            type: string
                          maxItems: 8
                          type: array
                          x-kubernetes-list-type: atomic
                        revision:
                          description: Number of the revision.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                      required:
                      - revision
                      type: object
                    maxItems: 5
                    type: array
                    x-kubernetes-list-type: atomic
                  hosts:
                    description: Revision of each host and standby, at most 1,000.
                    items:
                      description: The part of one member in a rollout.
                      properties:
                        gate:
                          description: The gate that does not hold, with its value. At most 1024 characters.
                          maxLength: 1024
                          type: string
                        member:
                          description: Name of the member.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        revision:
                          description: The revision that the member last reported, or else the revision that it has to run.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        state:
                          description: '`Stable`: it is in no opened stage. `Testing`: it runs the gates. `Passed`: its soak is over, or was promoted. `Failed`: a gate has failed. `Inconclusive`: a gate has no result. `Lost`: it lost its lease or its placement during its soak.'
                          enum:
                          - Stable
                          - Testing
                          - Passed
                          - Failed
                          - Inconclusive
                          - Lost
                          type: string
                      required:
                      - member
                      - revision
                      - state
                      type: object
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-map-keys:
                    - member
                    x-kubernetes-list-type: map
                  message:
                    description: Human-readable state, with the failing gate and its value. At most 1024 characters.
                    maxLength: 1024
                    type: string
                  phase:
                    description: '`Settled`: the revision of the spec is stable. `RollingOut`: a stage is open. `AwaitingApproval`: the next stage waits for a promotion. `Paused`: no stage opens before a promotion. `RolledBack`: all hosts run an earlier revision than the spec has.'
                    enum:
                    - Settled
                    - RollingOut
                    - AwaitingApproval
                    - Paused
                    - RolledBack
                    type: string
                  revision:
                    description: Number of the revision in the spec.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  stableRevision:
                    description: Number of the revision that new hosts run, and that a rollback returns to.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  stage:
                    description: The stage that is open, waits or has failed, from 1.
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                required:
                - attempt
                - phase
                - revision
                - stableRevision
                - stage
                type: object
              secretReaders:
                description: Owners whose clusters can decrypt the Secrets of this workload, at most 1,000. Unset if the workload has no sealed values.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 1000
                type: array
                x-kubernetes-list-type: atomic
              standbys:
                description: Standby members, which have the objects applied but run no pods. See `spec.failover.standby`.
                items:
                  description: A standby member, which can take over the workload immediately.
                  properties:
                    member:
                      description: Name of the standby member.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    message:
                      description: Details about the state, as reported by the member. At most 1024 characters.
                      maxLength: 1024
                      type: string
                    state:
                      description: State of the standby, with the same values as in `placements`. `Ready` means that every object exists.
                      enum:
                      - Pending
                      - Applied
                      - Ready
                      - Refused
                      - Failed
                      - Stopped
                      - Silent
                      - Unknown
                      - Lost
                      - Removing
                      type: string
                  required:
                  - member
                  - state
                  type: object
                maxItems: 10
                type: array
                x-kubernetes-list-map-keys:
                - member
                x-kubernetes-list-type: map
              survives:
                description: 'Largest failure domain whose loss leaves an eligible host for every desired replica: `Nothing`, `Cluster`, `Region`, `Provider` or `Owner`.'
                enum:
                - Nothing
                - Cluster
                - Region
                - Provider
                - Owner
                type: string
              traffic:
                description: DNS answers for the names in `spec.traffic`.
                items:
                  description: The DNS answer for a host name.
                  properties:
                    addresses:
                      description: Addresses that the name resolves to unless a probe fails, at most 64.
                      items:
                        maxLength: 45
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    failedProbes:
                      description: Addresses that fail the probe of a name server, at most 64.
                      items:
                        description: An address that one name server leaves out of its answers while another address passes.
                        properties:
                          address:
                            description: The IP address.
                            maxLength: 45
                            type: string
                          member:
                            description: The member whose name server probed it.
                            maxLength: 63
                            type: string
                        required:
                        - address
                        - member
                        type: object
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    host:
                      description: The DNS name.
                      maxLength: 253
                      type: string
                  required:
                  - host
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: FederatedWorkload
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec.placement
          message: '`together` and `apart` must name other workloads, not this one'
          rule: '!has(self.spec.placement) || !(has(self.spec.placement.together) && self.metadata.name in self.spec.placement.together || has(self.spec.placement.apart) && self.metadata.name in self.spec.placement.apart)'
    served: true
    storage: true
    subresources:
      scale:
        specReplicasPath: .spec.placement.replicas
        statusReplicasPath: .status.ready
      status: {}
