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
    - description: Replicas that are ready, over all members.
      jsonPath: .status.ready
      name: Ready
      type: integer
    - description: Replicas asked for, over all members.
      jsonPath: .status.desired
      name: Desired
      type: integer
    - description: The members it runs in.
      jsonPath: .status.hosts
      name: Members
      type: string
    - description: The largest failure domain whose loss it survives.
      jsonPath: .status.survives
      name: Survives
      type: string
    - description: Grows with every move.
      jsonPath: .status.epoch
      name: Epoch
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: The member its last change came from.
      jsonPath: .status.home
      name: Home
      priority: 1
      type: string
    - description: Why it is ready, or is not.
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    - description: The same as a sentence.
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
            description: What to run and where. Kubernetes objects as they are, plus a placement.
            properties:
              adopt:
                description: 'What becomes of an object that exists already in a host and was not made for this workload: `Never` (default) leaves it alone and says so, `IfUnchanged` takes it over if applying the manifest changes nothing that anybody set, `Always` takes it over. An object that was taken over is never deleted with the workload.'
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
                      description: One companion of a main workload.
                      properties:
                        awaited:
                          description: Whether a host applies waves above 40 of the main workload only when the companion is ready there.
                          type: boolean
                        workload:
                          description: The companion.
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
                    description: 'In a companion: the main workload.'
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
                description: 'What becomes of a field that another field manager has set to another value in a host: `Refuse` (default) leaves it alone and names the field and its manager, `Force` takes it over. What somebody set there with kubectl is corrected in any case.'
                enum:
                - Refuse
                - Force
                type: string
              data:
                description: Makes the standbys of a `Single` workload keep copies of its data, so that the data follows a move or a failover. It needs `failover.standby` and gateways.
                properties:
                  acceptLoss:
                    description: The `status.data.epoch` of a lost primary that a copy of any age may replace. `kubectl hanse accept-loss` sets it.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  driver:
                    description: '`Volumes` copies the files of all claims at an interval. `CloudNativePG` streams the log of the one `Cluster` in `manifests`.'
                    enum:
                    - Volumes
                    - CloudNativePG
                    type: string
                  interval:
                    description: 'The time between two copies of driver `Volumes`: `1s` to `168h`; default `1m`.'
                    maxLength: 6
                    pattern: ^[0-9]{1,5}[smh]$
                    type: string
                  maxLoss:
                    description: 'The largest lag at which a copy takes over from a lost primary by itself: at least `interval` plus `10s`. Default: `30s` plus three intervals. An older copy waits for `kubectl hanse accept-loss`.'
                    maxLength: 6
                    pattern: ^[0-9]{1,5}[smh]$
                    type: string
                  resync:
                    additionalProperties:
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    description: Members whose copy is to be deleted and made again, each with the `epoch` of that copy in `status.data.copies`. At most 32. `kubectl hanse resync` sets it.
                    maxProperties: 32
                    type: object
                required:
                - driver
                type: object
              failover:
                description: When a part of it leaves a member.
                properties:
                  after:
                    description: 'How long the part of a member that is lost waits there before it runs elsewhere: `1s` to `24h`, or `Never`. By default it does not wait. For what has its data in one place. While it waits, nothing runs in addition for that member either.'
                    maxLength: 6
                    pattern: ^([0-9]{1,5}[smh]|Never)$
                    type: string
                  failback:
                    description: When what others took over from a member that was lost or drained moves back.
                    properties:
                      after:
                        description: 'How long that member must be back without a break: `1s` to `24h`, or `Never`; default `10m`. Its part is made ready there first. Only where replicas may run in addition, as for `surge`; nothing else moves back by itself.'
                        maxLength: 6
                        pattern: ^([0-9]{1,5}[smh]|Never)$
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .after
                      message: '`after` must be `Never`, or from 1s to 24h'
                      rule: '!has(self.after) || self.after == ''Never'' || (duration(self.after) >= duration(''1s'') && duration(self.after) <= duration(''24h''))'
                  fencing:
                    description: 'Who stops the copy of mode `Single` when its member''s lease is over. `Operator` (default): the member''s operator, through the API server. `Sidecar`: also a container beside it, which ends the pod''s processes when no operator of the member says that it may run, and lets them start only when one does. The pods then share their process namespace.'
                    enum:
                    - Operator
                    - Sidecar
                    type: string
                  hardStop:
                    description: 'With `fencing: Sidecar`: kill the pods at once when their member''s lease ends, without SIGTERM or a grace period. The workload then starts elsewhere after 10 to 12 s instead of 49 s. Planned moves keep the grace period. Added to a running workload, it shortens the wait from its next planned move on.'
                    type: boolean
                  onDisconnect:
                    description: 'What a member does with its part when no quorum has answered it for as long as its lease lasts: `KeepRunning` (default) or `Stop`. Others take the part over at about that time, so with `KeepRunning` it may run twice until the member is back. Mode `Single` always stops.'
                    enum:
                    - KeepRunning
                    - Stop
                    type: string
                  standby:
                    description: 'How many more members have its objects ready and run nothing of it: 0 (default) to 10. What scales has 0 replicas there, a `CronJob` or `Job` is suspended, and a `DaemonSet` or `Pod` is made when it is needed. These members take over first. They keep no room free and pull no images before. Not for mode `Duplicated`, which runs everywhere.'
                    format: int32
                    maximum: 10
                    minimum: 0
                    type: integer
                  surge:
                    description: 'Whether replicas run elsewhere in addition while a member that has some is silent and not yet lost: `MemberSilent` (default) or `Never`. They go again when it is heard. Only mode `Divided`, and only if the workload consists of built-in kinds other than `StatefulSet`, `DaemonSet` and `PersistentVolumeClaim`, and its jobs and pods have succeeded.'
                    enum:
                    - MemberSilent
                    - Never
                    type: string
                  unhealthyAfter:
                    description: 'How long replicas that were ready and no longer are, or whose pods find no node, stay with their member before they run elsewhere: `1s` to `24h`, or `Never`. Default: `60s`, and `Never` for mode `Single` and where a pod has a claim. They stay if no other member is ready with this version, so that what fails everywhere is not moved around. Mode `Duplicated` moves nothing.'
                    maxLength: 6
                    pattern: ^([0-9]{1,5}[smh]|Never)$
                    type: string
                  unplaceableAfter:
                    description: 'How long a member may refuse its part (a port is taken, a quota is used up, its admission says no) before that part moves to a member that takes it: `1s` to `24h`, default `60s`. It stays if something of it runs there and no other member is ready with this version, and if no other member can host it. Mode `Duplicated` moves nothing.'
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
                description: 'When its objects are healthy, where their kinds do not say it: the first rule about an object is the one that counts. At most 16.'
                items:
                  description: |-
                    When the objects of a kind are healthy, as expressions of CEL about `object`, which is such an object as its host has it.

                    A custom object is judged by these instead of by its conditions; a kind of Kubernetes itself must be ready by its own rule as well. In a loop such as `object.status.nodes.all(it, it.ready)` only the variable of the loop may be used.
                  properties:
                    failed:
                      description: True once it will not become ready without a change.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    kind:
                      description: Their kind, for example `Database`.
                      maxLength: 63
                      minLength: 1
                      type: string
                    message:
                      description: 'A text that says how it is doing while it is not ready: `object.status.reason`.'
                      maxLength: 1024
                      minLength: 1
                      type: string
                    name:
                      description: 'Their `metadata.name`. Absent: all of that kind.'
                      maxLength: 253
                      minLength: 1
                      type: string
                    ready:
                      description: 'True while such an object is ready: `object.status.phase == ''Running''`. What cannot be told yet, such as a field that is not there, is not true.'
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
                description: The Kubernetes objects to create in every host, 1 to 256. They are applied in waves by their kind, and within a wave in this order; the annotation `hanse.dev/wave` puts one into another wave. Only the replicas that a host runs, and what `overrides` says, are changed on the way.
                items:
                  description: A Kubernetes object with `apiVersion`, `kind` and `metadata.name`. Its namespace is that of the workload and must be absent or the same.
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
                description: What of the manifests is different in some members, applied in this order, each to the result of those before it. At most 32.
                items:
                  description: |-
                    A change of some manifests in some members. `imageRegistry` comes first, then `merge`, then `patch`; at least one is needed.

                    None of them changes which object it is, its namespace, how many replicas it has, or annotations of `hanse.dev/`. In values of `merge` and `patch`, `$(member:KEY)` stands for the value of a label of the member, those like `hanse.dev/region` included; a member without that label refuses its part.
                  properties:
                    imageRegistry:
                      description: 'Where the images of containers and init containers come from instead of their own registry: `HOST`, `HOST:PORT` or either with a path. `ghcr.io/acme/web:1` becomes `HOST/acme/web:1`, and `nginx` becomes `HOST/nginx`.'
                      maxLength: 253
                      minLength: 1
                      pattern: ^[A-Za-z0-9]([A-Za-z0-9.:/_-]*[A-Za-z0-9])?$
                      type: string
                    manifests:
                      description: 'Which manifests are changed. Absent: all.'
                      properties:
                        kind:
                          description: 'Their kind, for example `Deployment`. Absent: any.'
                          maxLength: 63
                          minLength: 1
                          type: string
                        name:
                          description: 'Their `metadata.name`. Absent: any.'
                          maxLength: 253
                          minLength: 1
                          type: string
                      type: object
                    members:
                      description: 'What a member must be for it to be changed there. Absent: it is in every member.'
                      properties:
                        matchExpressions:
                          description: What else must hold of its labels. At most 16.
                          items:
                            description: A condition on one label of a member.
                            properties:
                              key:
                                description: The label.
                                maxLength: 317
                                minLength: 1
                                type: string
                              operator:
                                description: '`In`: it is there with one of `values`. `NotIn`: it is absent or has another value. `Exists`: it is there. `DoesNotExist`: it is absent.'
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                type: string
                              values:
                                description: At most 64.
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
                          description: Labels the member must have, every one with exactly this value. At most 64.
                          maxProperties: 64
                          type: object
                          x-kubernetes-validations:
                          - message: a key must have 1 to 317 characters
                            rule: self.all(key, size(key) > 0 && size(key) <= 317)
                      type: object
                    merge:
                      description: 'Fields with their values, laid over the manifest as a JSON merge patch does: objects are merged, anything else is replaced, lists too. Remove fields with `patch`: a `null` in here is dropped when the object is stored.'
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    patch:
                      description: Operations of a JSON patch, at most 64.
                      items:
                        description: One operation of a JSON patch (RFC 6902).
                        properties:
                          from:
                            description: 'For `move`: where it was.'
                            maxLength: 1024
                            type: string
                          op:
                            description: What is done. A `test` that fails makes the whole override fail.
                            enum:
                            - add
                            - remove
                            - replace
                            - move
                            - test
                            type: string
                          path:
                            description: Which field, as a JSON pointer, for example `/spec/template/spec/containers/0/image`; `~1` stands for `/` in a name.
                            maxLength: 1024
                            type: string
                          value:
                            description: 'For `add`, `replace` and `test`: the value. Not `null`, which is dropped when the object is stored.'
                            x-kubernetes-preserve-unknown-fields: true
                        required:
                        - op
                        - path
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .from
                          message: '`from` must be there for ''move'', and only there'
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
                description: How many replicas to run and in which members. Without it the workload's own replicas are divided over all members that may host it.
                properties:
                  apart:
                    description: '`FederatedWorkload`s of this namespace from which it keeps away: it begins in no member that runs one of them, and moves elsewhere if one comes. At most 8.'
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  divide:
                    description: '`Evenly` (default): members without a `weight` get equally many replicas. `ByCapacity`: replicas that are added are shared out in proportion to how many each member has room for. `ByPreference`: in proportion to how well each meets `prefer`, which has weights, so that the best get most of them and not all. Only with mode `Divided`, without `spread` and without any `weight`.'
                    enum:
                    - Evenly
                    - ByCapacity
                    - ByPreference
                    type: string
                  domicile:
                    description: 'The jurisdictions this workload may be in, such as `EU` or `CH`, with all that is part of them: `DE` is in `EU`, `US-CA` in `US`. A member in another one, or in none, never hosts it, not even when all others are lost. Absent: anywhere.'
                    items:
                      maxLength: 32
                      minLength: 1
                      pattern: ^[A-Z][A-Z0-9-]{0,31}$
                      type: string
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: set
                  maxPrice:
                    description: 'The most that an hour of one replica may cost, in millionths of the federation''s currency, by the `spec.prices` of a member and by what one pod of each manifest requests. A pod that requests no `cpu` or `memory` counts with 100m and 200Mi. A member that costs more, or has no prices, never hosts it. Absent: any price.'
                    format: int64
                    maximum: 1000000000000
                    minimum: 0
                    type: integer
                  mode:
                    default: Divided
                    description: '`Divided` (default): the replicas are shared out over the hosts. `Duplicated`: every host runs all of them. `Single`: one copy in one host, and never two at the same time.'
                    enum:
                    - Divided
                    - Duplicated
                    - Single
                    type: string
                  movesPerHour:
                    description: 'How many replicas may move within an hour because of `rebalance` and `rebalanceUntil`, 1 to 100000. Absent: any number.'
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                  owners:
                    description: 'The other owners that may host this workload, and so read its Secrets. `[]`: own clusters only. `*`: any owner that grants it, and with Secrets any such owner that is endorsed. Absent: the chart value `placement.defaultOwners`, or else `*`.'
                    items:
                      maxLength: 40
                      minLength: 1
                      pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  prefer:
                    description: 'Which members it goes to first, at most 4 rules; the first that tells two members apart decides, unless they have weights. The next best get what these have no room for. Nothing that runs moves because of it, and `spread` comes before it. Absent: it is shared out evenly.'
                    items:
                      description: Which members come before others.
                      properties:
                        images:
                          description: 'Instead of `members`: `Present`, those whose nodes have its images come before those that would pull them first. A member that is never full does not say which it has.'
                          enum:
                          - Present
                          type: string
                        members:
                          description: Those that meet this come before those that do not.
                          properties:
                            matchExpressions:
                              description: What else must hold of its labels. At most 16.
                              items:
                                description: A condition on one label of a member.
                                properties:
                                  key:
                                    description: The label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: '`In`: it is there with one of `values`. `NotIn`: it is absent or has another value. `Exists`: it is there. `DoesNotExist`: it is absent.'
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: At most 64.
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
                              description: Labels the member must have, every one with exactly this value. At most 64.
                              maxProperties: 64
                              type: object
                              x-kubernetes-validations:
                              - message: a key must have 1 to 317 characters
                                rule: self.all(key, size(key) > 0 && size(key) <= 317)
                          type: object
                        price:
                          description: 'Instead of `members`: `Lowest`, those where a replica costs less come before those where it costs more, and these before those without prices.'
                          enum:
                          - Lowest
                          type: string
                        weight:
                          description: 'How much it counts, 1 to 100. With weights all preferences decide together: each counts in full for a member that meets it, and a price or missing images in part. Either all preferences have one or none.'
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
                    description: '`Never` (default): nothing that runs moves because another member could run it. `WhenUneven`: members that have none of it, or at least a tenth and two replicas less than their part, get it once they have been there for ten minutes, where that makes it more even, or where `prefer` puts them first. It is ready there before others give it up.'
                    enum:
                    - Never
                    - WhenUneven
                    type: string
                  rebalanceUntil:
                    description: 'Until then it moves as with `rebalance: WhenUneven`, and without the ten minutes. `kubectl hanse rebalance` sets it.'
                    format: date-time
                    type: string
                  replicas:
                    description: 'How many replicas to run, 0 to 100000: in total for `Divided`, in each host for `Duplicated`; at most 1 for `Single`. Absent: every manifest has its own number in `spec.replicas`. With 0 all objects exist and nothing runs. Where several manifests have replicas, any other number needs `scales`.'
                    format: int32
                    maximum: 100000
                    minimum: 0
                    type: integer
                  replicasAt:
                    description: 'How many replicas there are instead from some times on, by the clock of the leader: the entry whose time came last decides. At most 16. Where an autoscaler among the manifests decides how many there are, it is the least. `kubectl scale` changes `replicas`, which does not count then.'
                    items:
                      description: So many replicas from a time on.
                      properties:
                        replicas:
                          description: How many replicas, 0 to 100000; at most 1 for mode `Single`.
                          format: int32
                          maximum: 100000
                          minimum: 0
                          type: integer
                        schedule:
                          description: 'When: minute, hour, day of the month, month and day of the week, as in a `CronJob`. For example `0 8 * * 1-5`.'
                          maxLength: 100
                          minLength: 9
                          type: string
                        timeZone:
                          description: 'In which time zone, by its name in the IANA database, such as `Europe/Berlin`. Absent: UTC.'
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
                    description: 'What a member must be to host this workload. Absent: any member will do.'
                    properties:
                      cel:
                        description: An expression of CEL that must be true of `member`, which has the fields `name`, `owner`, `provider`, `region`, `jurisdiction`, `labels` and `prices`. For example `member.owner == 'acme' || member.prices.cpu <= 20000`.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      matchExpressions:
                        description: What else must hold of its labels. At most 16.
                        items:
                          description: A condition on one label of a member.
                          properties:
                            key:
                              description: The label.
                              maxLength: 317
                              minLength: 1
                              type: string
                            operator:
                              description: '`In`: it is there with one of `values`. `NotIn`: it is absent or has another value. `Exists`: it is there. `DoesNotExist`: it is absent.'
                              enum:
                              - In
                              - NotIn
                              - Exists
                              - DoesNotExist
                              type: string
                            values:
                              description: At most 64.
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
                        description: Labels the member must have, every one with exactly this value. At most 64.
                        maxProperties: 64
                        type: object
                        x-kubernetes-validations:
                        - message: a key must have 1 to 317 characters
                          rule: self.all(key, size(key) > 0 && size(key) <= 317)
                    type: object
                  scales:
                    description: The manifest that `replicas` is about. Needed where several have replicas; the others keep their own number.
                    properties:
                      kind:
                        description: Its kind, for example `Deployment`.
                        maxLength: 63
                        minLength: 1
                        type: string
                      name:
                        description: Its `metadata.name`.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - kind
                    - name
                    type: object
                  spread:
                    description: 'In how many failure domains it runs, and how evenly. At most 4 rules. They hold for what runs: replicas move if they have to. What would break a rule is not placed, and `Placed` says so.'
                    items:
                      description: A rule about the failure domains of one kind in which a workload runs.
                      properties:
                        by:
                          description: 'The kind of domains: `Cluster`, `Region` (of one provider), `Provider` or `Owner`. A member whose provider or region is not given is a domain of its own.'
                          enum:
                          - Cluster
                          - Region
                          - Provider
                          - Owner
                          type: string
                        label:
                          description: 'Instead of `by`: a label of members; those with the same value are one domain. A member without it is a domain of its own.'
                          maxLength: 317
                          minLength: 1
                          type: string
                        max:
                          description: The most domains it runs in, 1 to 100.
                          format: int32
                          maximum: 100
                          minimum: 1
                          type: integer
                        maxSkew:
                          description: 'By how many replicas the domains it runs in differ at most, 1 to 100000. Only with mode `Divided`. A domain in which none runs does not count: one that is new, or returns, moves nothing.'
                          format: int32
                          maximum: 100000
                          minimum: 1
                          type: integer
                        min:
                          description: The fewest domains it runs in, 1 to 100. Replicas move into a domain without any if it runs in fewer.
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
                    description: 'What it must survive the loss of any one of, and of everything smaller: `Cluster` (default), `Region`, `Provider` or `Owner`. Whether it does is the condition `Survivable`: somebody else may host it then, and enough voters are left to decide so. It moves nothing.'
                    enum:
                    - Cluster
                    - Region
                    - Provider
                    - Owner
                    type: string
                  together:
                    description: '`FederatedWorkload`s of this namespace beside which it runs: only in members that run all of them. It follows them when they move. At most 8.'
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  tolerations:
                    description: Taints of members that do not keep it away. At most 16.
                    items:
                      description: Taints of members that do not keep a workload away. All parts given must be those of the taint.
                      properties:
                        effect:
                          description: 'Its effect. Absent: any.'
                          enum:
                          - NoSchedule
                          - NoExecute
                          type: string
                        key:
                          description: 'The taint''s key. Absent: any.'
                          maxLength: 317
                          minLength: 1
                          type: string
                        value:
                          description: 'Its value. Absent: any.'
                          maxLength: 63
                          type: string
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  weights:
                    description: How many replicas members get in relation to others, at least, and at most. At most 16 rules; the first that matches a member applies, and without one its weight is 1. Only with mode `Divided` and without `spread`. A new weight moves nothing that runs.
                    items:
                      description: How many replicas some members get.
                      properties:
                        max:
                          description: None of these members has more of an object. What is more moves, if another member has room for it.
                          format: int32
                          maximum: 100000
                          minimum: 1
                          type: integer
                        members:
                          description: Which members. A single one has the label `hanse.dev/member`.
                          properties:
                            matchExpressions:
                              description: What else must hold of its labels. At most 16.
                              items:
                                description: A condition on one label of a member.
                                properties:
                                  key:
                                    description: The label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: '`In`: it is there with one of `values`. `NotIn`: it is absent or has another value. `Exists`: it is there. `DoesNotExist`: it is absent.'
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: At most 64.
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
                              description: Labels the member must have, every one with exactly this value. At most 64.
                              maxProperties: 64
                              type: object
                              x-kubernetes-validations:
                              - message: a key must have 1 to 317 characters
                                rule: self.all(key, size(key) > 0 && size(key) <= 317)
                          type: object
                        min:
                          description: Each of these members gets so many of each object that is divided before others get more, and gives them up last. What runs elsewhere does not move for it.
                          format: int32
                          maximum: 100000
                          minimum: 1
                          type: integer
                        weight:
                          description: 'How many for each that a member of weight 1 gets, 1 to 100. Absent: 1.'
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
                description: Whether replicas may be taken away for a workload of the same owner that has a higher `priority` and room nowhere. They are placed again as soon as there is room. What cannot be divided leaves a member as a whole. Not with mode `Duplicated` or an autoscaler.
                type: boolean
              priority:
                description: How important it is among the workloads of its owner, -1000 to 1000, default 0. Where room is short, and when many have to be placed at once, the most important come first. From those that run it takes something away only where they are `preemptible`.
                format: int32
                maximum: 1000
                minimum: -1000
                type: integer
              references:
                description: Secrets and `ConfigMaps` of this namespace that every host gets a copy of, at most 32. Their values travel encrypted, and the copies follow each change.
                items:
                  description: 'An object in the namespace of the workload, with the label `hanse.dev/shareable: "true"`.'
                  properties:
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
              suspend:
                description: 'Stops everything that runs, in every host: nothing has replicas and no job starts. All objects stay where they are, and `false` starts everything again in the same hosts.'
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
                      description: 'The healthy hosts in an answer: `All` (default), the `First` by `placement.prefer`, or `Weighted`: one host for each query, drawn by ready replicas.'
                      enum:
                      - All
                      - First
                      - Weighted
                      type: string
                    probe:
                      description: A check of each address by the name servers. A failing address leaves their answers.
                      properties:
                        path:
                          description: The path of an HTTP GET, which passes with a status below 400. Without it, a TCP connection passes.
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
                          description: '`Service`, `Ingress` or `Gateway`.'
                          maxLength: 63
                          minLength: 1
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
                      description: 'How long resolvers may cache an answer: `1s` to `5m`; default `5s`. A host that the workload leaves keeps its pods for that long.'
                      maxLength: 6
                      type: string
                  required:
                  - host
                  - to
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              update:
                description: How edits are carried out.
                properties:
                  onImmutable:
                    default: Fail
                    description: 'What becomes of an object of which an edit changes a field that cannot be changed: `Fail` (default) leaves it as it is and says so, `Recreate` deletes it, with what it runs, and makes it again.'
                    enum:
                    - Fail
                    - Recreate
                    type: string
                type: object
              volumes:
                description: Whether `PersistentVolumeClaim`s are deleted. `Retain` also overrules the `persistentVolumeClaimRetentionPolicy` of a `StatefulSet`. A host that returns after an outage never deletes a claim.
                properties:
                  onDelete:
                    default: Delete
                    description: 'When the workload is deleted: `Delete` (default, as Kubernetes does) or `Retain`.'
                    enum:
                    - Retain
                    - Delete
                    type: string
                  onMove:
                    default: Retain
                    description: 'When the workload no longer runs in a member: `Retain` (default) or `Delete`.'
                    enum:
                    - Retain
                    - Delete
                    type: string
                type: object
            required:
            - manifests
            type: object
            x-kubernetes-validations:
            - fieldPath: .placement.scales
              message: '`scales` must name the manifest that `replicas` is about: several have replicas'
              rule: '!has(self.placement) || !has(self.placement.replicas) || self.placement.replicas == 0 || has(self.placement.scales) || self.manifests.filter(it, (it.kind in [''Deployment'', ''ReplicaSet'', ''StatefulSet''] && it.apiVersion == ''apps/v1'') || (it.kind == ''ReplicationController'' && it.apiVersion == ''v1'')).size() <= 1'
          status:
            description: Where the workload runs, as the federation last decided and the hosts last reported.
            properties:
              conditions:
                description: '`Ready`: every replica is. `Placed`: every replica has a host. `Compliant`: every host is within the domicile and granted. `Survivable`: it survives the loss of any one member, or of what `placement.survive` says. `Protected`, only with claims or `spec.data`: a failover would keep the data. `Progressing`: hosts are being changed. `Stalled`: nothing will change unless someone acts.'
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
              data:
                description: The primary and the copies, with `spec.data`.
                properties:
                  consistency:
                    description: '`Transactional`: a copy is the database at one moment. `Live`: files are read one by one while the application writes, except in the last copy of a planned move.'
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
                          description: The member.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        message:
                          description: Why copying fails, or the next step for the user. At most 1024 characters.
                          maxLength: 1024
                          type: string
                        state:
                          description: '`Pending`: the first copy is not complete. `Current`: its lag is within `maxLoss`. `Behind`: it is not. `Diverged`: the data of a former primary, kept until `kubectl hanse resync`. `Lost`: the member''s lease has ended.'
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
                description: Replicas asked for, over all members.
                format: int32
                maximum: 100000000
                minimum: 0
                type: integer
              epoch:
                description: The highest epoch of its placements. Grows with every move; what a host applied under a lower one is out of date.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              excluded:
                description: 'Why it does not run there: the first three members, by name, that were ruled out for each reason.'
                items:
                  description: A member that does not host the workload, and why.
                  properties:
                    member:
                      description: The member that was ruled out.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    message:
                      description: What ruled it out, as a sentence for people. At most 512 characters.
                      maxLength: 512
                      type: string
                    reason:
                      description: What ruled it out, as one CamelCase word for programs.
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
                description: How many of them for each reason, one CamelCase word.
                maxProperties: 32
                type: object
              excludedMembers:
                default: 0
                description: How many members were ruled out when hosts were last chosen.
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
              fencing:
                description: 'What the promise "never two" of mode `Single` rests on. `Cooperative`: the old host stops its copy itself when its lease ends, before another starts. `None`: no such promise, as in the other modes.'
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
                description: 'The members it runs in, for reading: up to three names, then how many more, such as `eu-1, us-1, ap-1 +2`. Programs read `placements`.'
                maxLength: 256
                type: string
              ledgerGeneration:
                description: 'The generation of the workload in the ledger: the same in every cluster of its owner, and one more with every accepted change.'
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              observedGeneration:
                description: The `metadata.generation` this status is about. If it is older than the object's, the status is out of date.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              placements:
                description: 'Where it runs: one entry for each member that was given a part of it and has not finished removing it.'
                items:
                  description: The part of a workload that one member runs.
                  properties:
                    epoch:
                      description: 'The epoch of this placement: its fencing token. Only grows.'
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
                      description: Why it is in this state, as the host reports it. At most 1024 characters.
                      maxLength: 1024
                      type: string
                    owner:
                      description: The owner of that member.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    ready:
                      description: Replicas that are ready there.
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    replicas:
                      description: Replicas this member was given.
                      format: int32
                      maximum: 100000
                      minimum: 0
                      type: integer
                    state:
                      description: '`Pending`: decided, not applied yet. `Applied`: the objects exist. `Ready`: and are healthy. `Refused`: the host could not apply one of them. `Failed`: one of them cannot become healthy. `Stopped`: the host has stopped its copy because its lease ended. `Silent`: the member is silent, so that nothing is known of its replicas, and others run as many in addition. `Lost`: the member''s lease has ended. `Removing`: the objects are being deleted.'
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
                      description: How many of these are in addition to what was asked for, because another member is silent. They go when it is heard again, and stay when it is lost.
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
                description: Replicas that are ready, over all members whose lease holds.
                format: int32
                maximum: 100000000
                minimum: 0
                type: integer
              secretReaders:
                description: 'The owners whose clusters can decrypt the Secrets of this workload, at most 1,000. Absent: it has no sealed values.'
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 1000
                type: array
                x-kubernetes-list-type: atomic
              standbys:
                description: The members that have its objects ready without running it, as `spec.failover.standby` asks.
                items:
                  description: A member that can take the workload over at once.
                  properties:
                    member:
                      description: The member that has its objects.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    message:
                      description: Why it is in this state, as the member reports it. At most 1024 characters.
                      maxLength: 1024
                      type: string
                    state:
                      description: 'How far it is, in the words of `placements`: `Ready` when every object exists.'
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
                description: 'The largest failure domain of which any one can be lost with everything that was asked for still having a place to run: `Nothing`, `Cluster`, `Region`, `Provider` or `Owner`.'
                enum:
                - Nothing
                - Cluster
                - Region
                - Provider
                - Owner
                type: string
              traffic:
                description: The answers for the names in `spec.traffic`.
                items:
                  description: The answer for one host name.
                  properties:
                    addresses:
                      description: The addresses that it resolves to unless a probe fails, at most 64.
                      items:
                        maxLength: 45
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    host:
                      description: The name.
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
