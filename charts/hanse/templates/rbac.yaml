{{- if .Values.rbac.create }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "hanse.clusterName" . }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
rules:
  # The operator mirrors these in every cluster of one owner, so it also creates and deletes them.
  - apiGroups: [hanse.dev]
    resources: [federatedworkloads, members, federations]
    verbs: [get, list, watch, create, update, patch, delete]
  # Only the owner of this cluster writes these. The operator reads them.
  - apiGroups: [hanse.dev]
    resources: [hostingpolicies, federationrules, federatedquotas]
    verbs: [get, list, watch]
  # The policy of the value `hostingPolicy`. Without grants in that value, the operator can only delete it.
  - apiGroups: [hanse.dev]
    resources: [hostingpolicies]
    resourceNames: [hanse]
    verbs: [{{ if (.Values.hostingPolicy).grants }}create, patch, {{ end }}delete]
  # The plugin creates these to read pods and logs in other members, and to open shells there.
  - apiGroups: [hanse.dev]
    resources: [inspections, sessions]
    verbs: [list, watch, delete]
  - apiGroups: [hanse.dev]
    resources:
      - federatedquotas/status
      - federatedworkloads/status
      - federationrules/status
      - federations/status
      - hostingpolicies/status
      - inspections/status
      - members/status
      - sessions/status
    verbs: [get, update, patch]
  - apiGroups: [hanse.dev]
    resources: [federatedworkloads/finalizers]
    verbs: [update]
  # The operator creates a tenant's namespace before the first object in it and deletes it after the last.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: ["", events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # What an object that was refused waits for, and whether others use a kind before its definition is deleted.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get, list, watch]
  # And what limits the tenant there.
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [admissionregistration.k8s.io]
    resources:
      - mutatingwebhookconfigurations
      - validatingadmissionpolicies
      - validatingadmissionpolicybindings
      - validatingwebhookconfigurations
    verbs: [get, list, watch]
  # The operator applies manifests as an account that has rights in the workload's namespace only. The FlowSchema matches the group.
  - apiGroups: [""]
    resources: [serviceaccounts]
    resourceNames: [hanse-applier]
    verbs: [impersonate]
  - apiGroups: [""]
    resources: [groups]
    resourceNames: ["hanse.dev:appliers"]
    verbs: [impersonate]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    resourceNames: [hanse-applier]
    verbs: [create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    resourceNames: [{{ include "hanse.workloadRole" . | quote }}]
    verbs: [bind]
  # To see whether the applied workloads run.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  # To follow the owner references from a pod to its workload.
  - apiGroups: [apps]
    resources: [daemonsets, deployments, replicasets, statefulsets]
    verbs: [list]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list]
  - apiGroups: [jobset.x-k8s.io]
    resources: [jobsets]
    verbs: [get]
  - apiGroups: [ray.io]
    resources: [rayclusters]
    verbs: [get]
  # The queue of a grant.
  - apiGroups: [kueue.x-k8s.io]
    resources: [clusterqueues]
    verbs: [get]
  - apiGroups: [kueue.x-k8s.io]
    resources: [localqueues]
    resourceNames: [hanse-guest]
    verbs: [get, create, patch, delete]
  # The addresses of a shared Gateway that has accepted a workload's HTTPRoute.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways]
    verbs: [get]
  # Why a pod is not created.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  # Whether an autoscaler decides a replica count.
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [list, watch]
  # The names that this cluster has for classes, and whether it has the prerequisites of a federated release.
  - apiGroups: [storage.k8s.io, networking.k8s.io]
    resources: [storageclasses, ingressclasses]
    verbs: [list]
  - apiGroups: [scheduling.k8s.io, node.k8s.io, rbac.authorization.k8s.io]
    resources: [priorityclasses, runtimeclasses, clusterroles, clusterrolebindings]
    verbs: [get]
  # To keep claims when their owner or a guest's namespace is removed.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, patch]
  {{- if (.Values.gateway).enabled }}
  # To lead Services to the gateway, and to stand in for the Services of workloads that run elsewhere.
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch, create, patch, delete]
  {{- else }}
  # To clean up after a gateway was turned off.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, delete]
  {{- end }}
  # To learn the nodes' operating systems and zones, and to measure how much this cluster can still run.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list{{ if eq (.Values.capacity | default "Measured") "Measured" }}, watch{{ end }}]
  {{- if .Values.rbac.sources }}
  # To end the backoff of a ReplicaSet whose pods were held.
  - apiGroups: [apps]
    resources: [replicasets]
    verbs: [patch]
  # To publish the certificates of the webhook that adds fences.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [{{ include "hanse.webhookName" . }}]
    verbs: [patch]
  # To capture and to remove the Roles of a release. The account that applies them has neither `escalate` nor `bind`.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings, roles]
    verbs: [get, list, watch, patch, delete]
  {{- end }}
  {{- if .Values.rbac.exec }}
  # For `kubectl hanse exec` and `port-forward`. The account that applies manifests lacks these rights, so no Role of a workload gets them.
  - apiGroups: [""]
    resources: [pods/exec, pods/portforward]
    verbs: [get, create]
  {{- end }}
  {{- if .Values.rbac.operators }}
  # Kubernetes lets nobody grant a right that they lack, except with `escalate` and `bind`.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles, rolebindings, roles]
    verbs: [get, list, watch, create, update, patch, delete, escalate, bind]
  - apiGroups: [admissionregistration.k8s.io, apiextensions.k8s.io, apiregistration.k8s.io]
    resources: ["*"]
    verbs: [get, list, watch, create, update, patch, delete]
  # A workload's CRD or Namespace is deleted only if it holds no object of others, of any kind.
  - apiGroups: ["*"]
    resources: ["*"]
    verbs: [list]
  {{- end }}
  {{- range concat (.Values.rbac.kinds | default list) (.Values.rbac.extraKinds | default list) }}
  - apiGroups:
      {{- toYaml .apiGroups | nindent 6 }}
    resources:
      {{- toYaml .resources | nindent 6 }}
    verbs: [get, list, watch, create, update, patch, delete]
  {{- if has "postgresql.cnpg.io" .apiGroups }}
  # To have a follower's database cloned anew without deleting its Cluster.
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters/status]
    verbs: [patch]
  {{- end }}
  {{- end }}
{{- if not .Values.rbac.workloadRole }}
---
# The operator binds this role to `hanse-applier` in each namespace of a workload. A guest's Role can grant no more.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "hanse.workloadRole" . }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
rules:
  # For `kubectl hanse logs`. The operator can read logs only in the namespaces of workloads.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # To replace a pod that is stuck on an old template, and for `kubectl hanse restart`. An annotation tells a mover of its new role.
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete, patch]
  {{- if .Values.rbac.sources }}
  # For the dry runs that test a hold and a fence, and to restart the pods of a source within their disruption budgets.
  - apiGroups: [""]
    resources: [pods, pods/eviction]
    verbs: [create]
  # The rights that the Roles of applications usually grant: to find their peers, and to elect a leader.
  - apiGroups: ["", discovery.k8s.io]
    resources: [endpoints, endpointslices, events, pods]
    verbs: [get, list, watch]
  - apiGroups: ["", events.k8s.io]
    resources: [events]
    verbs: [create, update, patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, patch, delete]
  {{- end }}
  {{- if or .Values.rbac.operators .Values.rbac.sources }}
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings, roles]
    verbs: [get, list, watch, create, update, patch, delete]
  {{- end }}
  {{- range concat (.Values.rbac.kinds | default list) (.Values.rbac.extraKinds | default list) }}
  {{- $groups := without .apiGroups "hanse.dev" }}
  {{- $resources := .resources }}
  {{- /* A RoleBinding with a right on namespaces allows relabelling its own Namespace. */}}
  {{- if or (has "" $groups) (has "*" $groups) }}
  {{- $resources = without $resources "namespaces" }}
  {{- end }}
  {{- if and $groups $resources }}
  - apiGroups: {{ toJson $groups }}
    resources: {{ toJson $resources }}
    verbs: [get, list, watch, create, update, patch, delete]
  {{- end }}
  {{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "hanse.clusterName" . }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "hanse.clusterName" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "hanse.serviceAccountName" . }}
    namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "hanse.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
rules:
  {{- if (.Values.dns).externalZones }}
  - apiGroups: [externaldns.k8s.io]
    resources: [dnsendpoints]
    verbs: [get, create, patch]
  {{- end }}
  # One ClusterProfile per member, where that CRD is installed.
  - apiGroups: [multicluster.x-k8s.io]
    resources: [clusterprofiles]
    verbs: [list, watch, create, update, delete]
  - apiGroups: [multicluster.x-k8s.io]
    resources: [clusterprofiles/status]
    verbs: [update]
  # `kubectl hanse invite` creates a Secret as a request. The operator writes the invitation into it.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, patch]
  {{- if (.Values.standby).replicas }}
  # The operators of this member share its key in a Secret. A Lease names the one that acts.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
  {{- end }}
  # One ConfigMap per placement lists the objects that the operator has applied.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, update, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "hanse.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "hanse.fullname" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "hanse.serviceAccountName" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
