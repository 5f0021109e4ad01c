apiVersion: v2
name: hanse
description: One member of a Hanse federation. Clusters of independent owners that take over each other's workloads, without a hub.
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.33.0-0"
keywords: [federation, multi-cluster, failover, operator]
annotations:
  artifacthub.io/category: integration-delivery
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Basic Install
  artifacthub.io/prerelease: "true"
  artifacthub.io/crds: |
    - kind: FederatedWorkload
      version: v1alpha1
      name: federatedworkloads.hanse.dev
      displayName: Federated workload
      description: What to run, how many and where; its status says where it runs, why, and what it would survive.
    - kind: Member
      version: v1alpha1
      name: members.hanse.dev
      displayName: Member
      description: One cluster of the federation.
    - kind: HostingPolicy
      version: v1alpha1
      name: hostingpolicies.hanse.dev
      displayName: Hosting policy
      description: What the owner of this cluster lets other owners run there.
    - kind: Federation
      version: v1alpha1
      name: federations.hanse.dev
      displayName: Federation
      description: The quorum as seen from this cluster.
    - kind: FederationRules
      version: v1alpha1
      name: federationrules.hanse.dev
      displayName: Federation rules
      description: An owner's vote for the trusted issuers of attestations, and for the demands on the hosts of guests.
    - kind: FederatedQuota
      version: v1alpha1
      name: federatedquotas.hanse.dev
      displayName: Federated quota
      description: The limits of a namespace over all members.
    - kind: Inspection
      version: v1alpha1
      name: inspections.hanse.dev
      displayName: Inspection
      description: A request of the plugin for the pods, logs or Events of a workload in one host.
    - kind: Session
      version: v1alpha1
      name: sessions.hanse.dev
      displayName: Session
      description: A request of the plugin for a shell, a tunnel or a rehearsal in one host.
  artifacthub.io/crdsExamples: |
    - apiVersion: hanse.dev/v1alpha1
      kind: FederatedWorkload
      metadata:
        name: web
        namespace: shop
      spec:
        placement:
          mode: Divided
          replicas: 6
        manifests:
          - apiVersion: apps/v1
            kind: Deployment
            metadata:
              name: web
            spec:
              selector: {matchLabels: {app: web}}
              template:
                metadata: {labels: {app: web}}
                spec:
                  containers:
                    - {name: web, image: registry.k8s.io/e2e-test-images/agnhost:2.53}
    - apiVersion: hanse.dev/v1alpha1
      kind: HostingPolicy
      metadata:
        name: guests
      spec:
        grants:
          - name: acme-shop
            owner: acme
            namespaces: [shop]
            kinds:
              - {group: apps, kind: Deployment}
