# One release is one member of a federation. README.md explains each value. values.schema.json checks them.

nameOverride: ""
fullnameOverride: ""

image:
  repository: hanse-operator
  # Defaults to the chart's appVersion.
  tag: ""
  # sha256:... pins the image whatever its tag says.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

member:
  # Both are required and are DNS labels. The name is unique in the federation: no member may have it or have had it.
  name: ""
  owner: ""
  # The operator creates this cluster's Member object with these. Later it reads the object and ignores these values.
  provider: ""
  region: ""
  jurisdiction: ""
  labels: {}
  # Only when this cluster takes the place of one that is gone for good, from a backup of its Secret or volume: the uid of the namespace
  # kube-system there. The operator's error says it.
  replacesCluster: ""

# Groups that users of this cluster may write as a workload's domicile, beside EU, EEA and EFTA: {DACH: [AT, CH, DE]}. The same in all
# clusters of an owner.
jurisdictions: {}

# Measured: this cluster can run what its nodes have room for, and nothing is placed here that does not fit. The operator reads
# nodes and pods for it. Elastic: nodes are added when pods wait for them, so this cluster is never full.
capacity: Measured

# Set exactly one of the three. The operator ignores them once its volume holds the data of a member.
federation:
  # Found a new federation.
  found: false
  # Join with this invitation. Helm stores it in the values of the release, so prefer invitationSecret.
  invitation: ""
  # Join with the invitation in this Secret. The Secret may be deleted once the member has joined.
  invitationSecret:
    name: ""
    key: invitation

standby:
  # Operators beside the one with the ledger. They keep this member's lease and act while the first one is gone, so that neither an
  # upgrade nor the loss of a node moves anything. With 0, this cluster counts as lost when its operator is away for longer than a lease.
  replicas: 1

peer:
  # HOST:PORT at which other members reach this one. Without it this member connects to them and never votes.
  address: ""
  service:
    # ClusterIP, NodePort or LoadBalancer.
    type: ClusterIP
    port: 7443
    # Port on each node for type NodePort. With 0, Kubernetes chooses one.
    nodePort: 0
    loadBalancerClass: ""
    annotations: {}

# docs/guarantees.md derives the duration of a failover from these.
timings:
  # Used only by the member that founds the federation (federation.found), when it founds it. Afterwards all members use
  # the timings that are stored in the federation; the operator logs a value here that differs and does not use it.
  # Without a value, the founder chooses a lease of 5s and a heartbeat of 500ms.
  lease: null
  heartbeat: null
  # Ignored with a warning: the timings of Raft are derived by the operator.
  raftHeartbeat: null
  electionMin: null
  electionMax: null

notify:
  # The operator posts a JSON event to the URL in this Secret at each failover. It is a Secret because whoever knows the
  # URL of a chat system can post there.
  urlSecret:
    name: ""
    key: url

log:
  # text or json
  format: json
  filter: info,openraft=warn

# These count only at installation: Kubernetes refuses an upgrade that changes them. docs/runbooks/ledger-not-open.md has how to
# enlarge the volume.
persistence:
  # Enough for the ledger of a federation with a thousand workloads, and its snapshots.
  size: 1Gi
  # Defaults to the cluster's default class. The operator calls fsync for each entry of the ledger: use local disks or
  # replicated block storage.
  storageClassName: ""
  annotations: {}

crds:
  install: true
  # Keep the definitions when the release is uninstalled. Without them, Kubernetes deletes every FederatedWorkload and HostingPolicy too.
  # The operator writes the workloads again, but not the HostingPolicy objects: save those before you uninstall with false.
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
    - apiGroups: [monitoring.coreos.com]
      resources: [podmonitors, probes, prometheusrules, servicemonitors]
  # More kinds, without repeating the list above: [{apiGroups: [cert-manager.io], resources: [certificates]}]
  extraKinds: []
  # Let workloads contain the charts of operators: roles and bindings (with `escalate` and `bind`), CRDs, admission webhooks and
  # policies, APIServices, and `list` on every kind. The price: an author of workloads in a namespace that may have cluster-scoped
  # objects, in any cluster of this owner, can become cluster-admin here.
  operators: false
  # Namespaces whose workloads may contain cluster-scoped objects here, beside the namespaces labelled hanse.dev/cluster-scoped=allowed.
  # ["*"] allows all. Never applies to guests.
  clusterScopedFrom: []
  # An existing ClusterRole for the account that applies manifests, instead of the role made from the kinds above. With create: false and
  # no name here, the operator applies with its own rights.
  workloadRole: ""

guests:
  # The CIDRs of this cluster's pods, Services and nodes, if they are not private. Guests with `egress: Public` cannot reach them.
  # Without an IPv6 range here, they reach no public IPv6 address.
  clusterNetworks: []

placement:
  # The other owners that may host a workload without `placement.owners`. null: any owner that grants it. []: own clusters only.
  defaultOwners: null

# Host names that follow workloads: docs/traffic.md.
dns:
  # The zones to answer for; the first zone starts the name server. For another owner's workloads: apps.example.com=OWNER.
  zones: []
  # Zones whose records go into DNSEndpoint objects for external-dns instead, in the same form.
  externalZones: []
  # The NS records of the zones. Defaults to MEMBER.hanse-ns.PARENT for each member that serves a zone.
  nameServers: []
  # UDP answers a second for one /24 or /56 network; 0 for no limit.
  rateLimit: 1000
  # Private CIDRs that the probes of workloads may call from here.
  probeNetworks: []
  service:
    type: LoadBalancer
    loadBalancerClass: ""
    annotations: {}

# Services that reach across members: docs/gateways.md.
gateway:
  enabled: false
  # HOST:PORT at which other members reach it. Defaults to the load balancer of its Service. Without either it only calls out.
  address: ""
  replicas: 2
  service:
    type: LoadBalancer
    # Port on each node for type NodePort. With 0, Kubernetes chooses it.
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
  # Queue the operator's requests apart from those of other ServiceAccounts, so that a busy API server does not delay a failover.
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
  # Who may connect to the peer port, as `from` of a NetworkPolicy. Empty means everyone. The operator still refuses
  # every client whose key is not that of a member or a newcomer with an invitation.
  peerFrom: []
  # Who may connect to the admin port. Empty means everyone.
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

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
terminationGracePeriodSeconds: 30
