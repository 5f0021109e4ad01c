# A founder that others reach through a load balancer. Every optional part of the chart is switched on.
member:
  name: acme-eu-1
  owner: acme
  provider: hetzner
  region: fsn1
  jurisdiction: EU
  labels: {gpu: none, tier: "1"}
jurisdictions: {DACH: [AT, CH, DE], BALTICS: [EE, LT, LV]}
federation: {found: true}
peer:
  address: hanse.acme.example:7443
  service: {type: LoadBalancer, annotations: {example.com/scheme: internal}}
notify: {urlSecret: {name: hanse-notify}}
image: {digest: "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"}
imagePullSecrets: [{name: registry}, {name: mirror}]
sharePullSecrets: true
shareSelinuxLevel: true
networkPolicy: {enabled: true, adminFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]}
metrics: {serviceMonitor: {enabled: true}, prometheusRule: {enabled: true, runbookUrl: "https://example.com/runbooks"}}
podAnnotations: {example.com/team: platform}
priorityClassName: system-cluster-critical
tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
timings: {lease: 6s, heartbeat: 2s}
dns: {zones: [apps.acme.example, apps.beta.example=beta], externalZones: [acme.example], probeNetworks: [10.0.0.0/8], publicAddresses: [10.0.0.5=203.0.113.7]}
gateway: {enabled: true, address: "gateway.acme.example:7445"}
