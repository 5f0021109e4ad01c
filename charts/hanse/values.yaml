# One release is one member of a federation. README.md explains each value. values.schema.json checks them.

nameOverride: ""
fullnameOverride: ""

image:
  repository: hanse-operator
  # Defaults to the chart's appVersion.
  tag: ""
  # sha256:... pins the image and overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
# Copy the logins of these Secrets into the namespace of each workload with fences or data, so that its fences and movers can pull the
# image. The users of those namespaces, also guests, can read the logins.
sharePullSecrets: false

member:
  # Both are required and are DNS labels. The name is unique in the federation: no member may have it or have had it.
  name: ""
  owner: ""
  # The operator creates this cluster's Member object from these values. Afterwards the object is authoritative.
  provider: ""
  region: ""
  jurisdiction: ""
  labels: {}
  # Set only when this cluster replaces a permanently lost cluster, from a backup of its Secret or volume: the UID of the namespace
  # kube-system in the lost cluster. The operator's error message shows the UID.
  replacesCluster: ""

# Jurisdiction groups for a workload's domicile, in addition to EU, EEA and EFTA: {DACH: [AT, CH, DE]}. Use the same groups in all
# clusters of an owner.
jurisdictions: {}

# Measured: capacity is limited by the current nodes, and only replicas that fit are scheduled here. The operator reads
# nodes and pods to measure it. Elastic: nodes are added for pending pods, so capacity is unlimited.
capacity: Measured
# With Elastic: the resources that new nodes can have, such as [cpu, memory] in a cluster without GPUs. A pod that requests an unlisted
# extended resource is not placed here. An empty list stands for all resources.
elasticResources: []
# Give a mover and the pods of its volumes one SELinux level. Set it if the nodes give each pod categories of its own, as RKE2 on RHEL
# does. Bottlerocket is recognised without it, and OpenShift refuses it.
shareSelinuxLevel: false

# Set exactly one of the three. The operator ignores them once its volume holds the data of a member.
federation:
  # Found a new federation.
  found: false
  # Join with this invitation. Give it with --set-file. If your values are in Git, use invitationSecret.
  invitation: ""
  # Join with the invitation in this Secret. The Secret may be deleted once the member has joined.
  invitationSecret:
    name: ""
    key: invitation

standby:
  # Number of standby operators. They renew this member's lease and take over while the operator with the ledger is down, so that an
  # upgrade or a node failure moves no workloads. With 0, this cluster is lost when its operator is down for longer than the lease.
  replicas: 1

peer:
  # HOST:PORT advertised to other members. If unset, this member only connects outbound and never votes.
  address: ""
  service:
    # ClusterIP, NodePort or LoadBalancer.
    type: ClusterIP
    port: 7443
    # Port on each node for type NodePort. With 0, Kubernetes allocates a port.
    nodePort: 0
    loadBalancerClass: ""
    annotations: {}

# docs/concepts/guarantees.md derives the duration of a failover from these.
timings:
  # Used only by the member that founds the federation (federation.found), when it founds it. Afterwards all members use
  # the timings that are stored in the federation; the operator logs and ignores a differing value here.
  # Defaults to a lease of 5s and a heartbeat of 500ms.
  lease: null
  heartbeat: null
  # Ignored with a warning: the operator derives the Raft timings.
  raftHeartbeat: null
  electionMin: null
  electionMax: null

rollout:
  prometheus:
    # The Prometheus that the gates of rollouts query in this cluster, such as http://prometheus.monitoring:9090. A guest also needs
    # `metrics: true` in its grant, and a namespace of this owner the label `hanse.dev/metrics=allowed`: a query can read any series.
    url: ""

notify:
  # The operator posts a JSON event to the URL in this Secret at each failover, paused rollout and rollback. It is a Secret
  # because anyone with the webhook URL of a chat system can post to it.
  urlSecret:
    name: ""
    key: url

log:
  # text or json
  format: json
  # In the syntax of RUST_LOG. Empty: `info`, without the noise of libraries.
  filter: ""

# Immutable after installation: Kubernetes rejects an upgrade that changes these values. docs/runbooks/ledger-not-open.md shows how to
# expand the volume.
persistence:
  # Enough for the ledger of a federation with a thousand workloads, and its snapshots.
  size: 1Gi
  # Defaults to the cluster's default class. The operator calls fsync for each entry of the ledger: use local disks or
  # replicated block storage.
  storageClassName: ""
  annotations: {}

crds:
  install: true
  # Keep the CRDs when the release is uninstalled. Deleting the CRDs also deletes every FederatedWorkload and HostingPolicy.
  # The operator recreates the workloads, but not the HostingPolicy objects: back them up before you uninstall with false.
  keep: true

serviceAccount:
  create: true
  name: ""
  annotations: {}

rbac:
  create: true
  # The kinds of objects that workloads may contain in this cluster. The operator may create and delete them in every
  # namespace. Workloads of other owners also need a HostingPolicy.
  kinds:
    - apiGroups: [""]
      resources: [configmaps, persistentvolumeclaims, secrets, serviceaccounts, services]
    - apiGroups: [apps]
      resources: [daemonsets, deployments, statefulsets]
    - apiGroups: [batch]
      resources: [cronjobs, jobs]
    - apiGroups: [autoscaling]
      resources: [horizontalpodautoscalers]
    - apiGroups: [policy]
      resources: [poddisruptionbudgets]
    - apiGroups: [networking.k8s.io]
      resources: [ingresses, networkpolicies]
    - apiGroups: [gateway.networking.k8s.io]
      resources: [grpcroutes, httproutes, tcproutes, tlsroutes, udproutes]
    - apiGroups: [route.openshift.io]
      resources: [routes, routes/custom-host]
    - apiGroups: [snapshot.storage.k8s.io]
      resources: [volumesnapshots]
    - apiGroups: [monitoring.coreos.com]
      resources: [podmonitors, probes, prometheusrules, servicemonitors]
    - apiGroups: [cert-manager.io]
      resources: [certificates, issuers]
    - apiGroups: [postgresql.cnpg.io]
      resources: [clusters, poolers]
    - apiGroups: [jobset.x-k8s.io]
      resources: [jobsets]
    - apiGroups: [leaderworkerset.x-k8s.io]
      resources: [leaderworkersets]
    - apiGroups: [ray.io]
      resources: [rayjobs]
    - apiGroups: [trainer.kubeflow.org]
      resources: [trainjobs]
    - apiGroups: [keda.sh]
      resources: [scaledjobs, scaledobjects, triggerauthentications]
  # More kinds, without repeating the list above: [{apiGroups: [kafka.strimzi.io], resources: [kafkatopics]}]
  extraKinds: []
  # Let workloads contain the charts of operators: roles and bindings (with `escalate` and `bind`), CRDs, admission webhooks and
  # policies, APIServices, and `list` on every kind. Warning: an author of workloads in a namespace that may have cluster-scoped
  # objects, in any cluster of this owner, can become cluster-admin here.
  operators: false
  # Let workloads take over running applications with volumes or Roles in this cluster, and let it follow an application with Roles:
  # docs/guides/helm-releases.md. It adds an admission policy, a webhook for the pods in namespaces with the label hanse.dev/source=allowed, and the
  # rights to create and evict pods there, to annotate ReplicaSets, and to apply Roles that grant no more than workloads have.
  sources: false
  # Let the other clusters of this owner, and guests with `visibility: Exec`, open shells and tunnels into their workloads' pods here:
  # docs/operations/debugging.md. The operator gets the rights to pods/exec and pods/portforward.
  exec: false
  # Namespaces whose workloads may contain cluster-scoped objects here, in addition to the namespaces labelled hanse.dev/cluster-scoped=allowed.
  # ["*"] allows all. Never applies to guests.
  clusterScopedFrom: []
  # An existing ClusterRole for the account that applies manifests, instead of the role made from the kinds above. With create: false and
  # no name here, the operator applies with its own RBAC permissions.
  workloadRole: ""

webhook:
  # The operators' port that the API server calls with `rbac.sources`: 10250, which the usual firewalls of GKE and EKS admit, or 7449.
  port: 10250

# The grants of the HostingPolicy `hanse`, which lets other owners run workloads here: docs/guides/hosting.md.
# [{owner: beta, namespaces: ["*"], preset: Application}]
hostingPolicy:
  grants: []

guests:
  # The CIDRs of this cluster's pods, Services and nodes, if they are not private. Guests with `egress: Public` cannot reach them.
  # Without an IPv6 range here, they reach no public IPv6 address.
  clusterNetworks: []

placement:
  # The other owners that may host a workload without `placement.owners`. null: any owner that grants it. []: own clusters only.
  defaultOwners: null

# Host names that follow workloads: docs/guides/dns.md.
dns:
  # The DNS zones to serve; the first zone starts the name server. For another owner's workloads: apps.example.com=OWNER.
  zones: []
  # Zones whose records go into DNSEndpoint objects for external-dns instead, in the same form.
  externalZones: []
  # The NS records of the zones. Defaults to MEMBER.hanse-ns.PARENT for each member that serves a zone.
  nameServers: []
  # Maximum UDP responses per second per /24 or /56 network; 0 for no limit.
  rateLimit: 1000
  # Private CIDRs that workload probes may connect to from this cluster.
  probeNetworks: []
  # The public addresses of this cluster's load balancers behind NAT, each as PRIVATE=PUBLIC: [10.0.0.5=203.0.113.7].
  publicAddresses: []
  service:
    type: LoadBalancer
    loadBalancerClass: ""
    annotations: {}

# Services that reach across members: docs/guides/services.md.
gateway:
  enabled: false
  # HOST:PORT at which other members reach the gateway. Defaults to its Service's load balancer. With neither, it is outbound only.
  address: ""
  replicas: 2
  service:
    type: LoadBalancer
    # Port on each node for type NodePort. With 0, Kubernetes allocates a port.
    nodePort: 0
    loadBalancerClass: ""
    annotations: {}
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 512Mi

flowSchema:
  # Queue the operator's requests separately from requests of other ServiceAccounts, so that a busy API server does not delay a failover.
  enabled: true

resources:
  requests:
    cpu: 50m
    memory: 128Mi
  limits:
    memory: 512Mi

networkPolicy:
  # Allow connections only to the peer port (other members) and the admin port (probes, metrics).
  enabled: false
  # Allowed sources for the peer port, as in `from` of a NetworkPolicy. Empty allows all. The operator still refuses
  # every client that has neither a member's key nor an invitation.
  peerFrom: []
  # Allowed sources for the admin port. Empty allows all.
  adminFrom: []

metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
    # URL under which docs/runbooks is published. Each alert links to its page there.
    runbookUrl: ""
  # A ConfigMap with the label grafana_dashboard: "1", which the Grafana of kube-prometheus-stack loads.
  grafanaDashboard:
    enabled: false
    # Namespace of the ConfigMap. Empty: the namespace of the release.
    namespace: ""
    labels: {}
    annotations: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
terminationGracePeriodSeconds: 30
