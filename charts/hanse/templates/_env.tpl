{{/* The operator's settings. Each is a flag of `hanse-operator run`. A value that is empty sets no variable, so that the
     operator uses its own default. */}}
{{- define "hanse.env" -}}
- name: HANSE_NAME
  value: {{ .Values.member.name | quote }}
- name: HANSE_OWNER
  value: {{ .Values.member.owner | quote }}
- name: HANSE_DATA_DIR
  value: /var/lib/hanse
- name: HANSE_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: HANSE_MEMORY_LIMIT
  valueFrom:
    resourceFieldRef:
      resource: limits.memory
{{- if (.Values.standby).replicas }}
- name: HANSE_SHARED_NAME
  value: {{ include "hanse.fullname" . }}-member
- name: HANSE_OPERATOR_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
{{- end }}
- name: HANSE_ADMIN_LISTEN
  value: "[::]:7444"
{{- with .Values.member.provider }}
- name: HANSE_PROVIDER
  value: {{ . | quote }}
{{- end }}
{{- with .Values.member.region }}
- name: HANSE_REGION
  value: {{ . | quote }}
{{- end }}
{{- with .Values.member.jurisdiction }}
- name: HANSE_JURISDICTION
  value: {{ . | quote }}
{{- end }}
{{- with .Values.member.labels }}
- name: HANSE_LABELS
  {{- $labels := list }}
  {{- range $key, $value := . }}
  {{- $labels = append $labels (printf "%s=%s" $key $value) }}
  {{- end }}
  value: {{ join "," $labels | quote }}
{{- end }}
{{- with .Values.jurisdictions }}
- name: HANSE_JURISDICTIONS
  {{- $groups := list }}
  {{- range $group, $places := . }}
  {{- $groups = append $groups (printf "%s=%s" $group (join "+" $places)) }}
  {{- end }}
  value: {{ join "," $groups | quote }}
{{- end }}
{{- with .Values.member.replacesCluster }}
- name: HANSE_REPLACES_CLUSTER
  value: {{ . | quote }}
{{- end }}
- name: HANSE_CAPACITY
  value: {{ (.Values.capacity | default "Measured") | quote }}
{{- with .Values.elasticResources }}
- name: HANSE_ELASTIC_RESOURCES
  value: {{ join "," . | quote }}
{{- end }}
{{- /* The operator reads these two only when it founds a federation. */}}
{{- with .Values.timings.lease }}
- name: HANSE_LEASE
  value: {{ . | quote }}
{{- end }}
{{- with .Values.timings.heartbeat }}
- name: HANSE_HEARTBEAT
  value: {{ . | quote }}
{{- end }}
{{- if .Values.rbac.sources }}
- name: HANSE_ADMISSION_WEBHOOK
  value: {{ include "hanse.webhookName" . }}
{{- end }}
{{- with ((.Values.rollout).prometheus).url }}
- name: HANSE_PROMETHEUS_URL
  value: {{ . | quote }}
{{- end }}
{{- with .Values.notify.urlSecret }}
{{- if .name }}
- name: HANSE_NOTIFY_URL
  valueFrom:
    secretKeyRef:
      name: {{ .name }}
      key: {{ .key }}
{{- end }}
{{- end }}
{{- if include "hanse.assignsUsers" . }}
- name: HANSE_ASSIGNS_USERS
  value: "true"
{{- end }}
{{- /* For workloads with `failover.fencing: Sidecar`: what their pods get, and whom that asks. */}}
- name: HANSE_FENCE_IMAGE
  value: {{ include "hanse.image" . | quote }}
- name: HANSE_FENCE_ASK
  {{- $operators := list "fence" "headless" }}
  {{- if (.Values.standby).replicas }}
  {{- $operators = append $operators "standby" }}
  {{- end }}
  {{- $addresses := list }}
  {{- range $operators }}
  {{- $addresses = append $addresses (printf "%s-%s.%s.svc:7444" (include "hanse.fullname" $) . $.Release.Namespace) }}
  {{- end }}
  value: {{ join "," $addresses | quote }}
{{- with include "hanse.workloadRole" . }}
- name: HANSE_WORKLOAD_ROLE
  value: {{ . | quote }}
{{- end }}
{{- with .Values.rbac.clusterScopedFrom }}
- name: HANSE_CLUSTER_SCOPED_FROM
  value: {{ join "," . | quote }}
{{- end }}
{{- with (.Values.guests).clusterNetworks }}
- name: HANSE_CLUSTER_NETWORKS
  value: {{ join "," . | quote }}
{{- end }}
{{- /* An empty list sets an empty variable: own clusters only. */}}
{{- if kindIs "slice" (.Values.placement).defaultOwners }}
- name: HANSE_DEFAULT_OWNERS
  value: {{ join "," .Values.placement.defaultOwners | quote }}
{{- end }}
{{- with (.Values.dns).zones }}
- name: HANSE_DNS_ZONES
  value: {{ join "," . | quote }}
{{- end }}
{{- with (.Values.dns).externalZones }}
- name: HANSE_DNS_EXTERNAL_ZONES
  value: {{ join "," . | quote }}
{{- end }}
{{- with (.Values.dns).nameServers }}
- name: HANSE_DNS_NAME_SERVERS
  value: {{ join "," . | quote }}
{{- end }}
{{- with (.Values.dns).publicAddresses }}
- name: HANSE_DNS_PUBLIC_ADDRESSES
  value: {{ join "," . | quote }}
{{- end }}
{{- with (.Values.dns).probeNetworks }}
- name: HANSE_DNS_PROBE_NETWORKS
  value: {{ join "," . | quote }}
{{- end }}
{{- if (.Values.dns).zones }}
- name: HANSE_DNS_RATE_LIMIT
  value: {{ dig "rateLimit" 1000 .Values.dns | int | quote }}
{{- end }}
{{- if (.Values.gateway).enabled }}
- name: HANSE_GATEWAY_NAME
  value: {{ include "hanse.fullname" . }}-gateway
{{- with .Values.gateway.address }}
- name: HANSE_GATEWAY_ADDRESS
  value: {{ . | quote }}
{{- end }}
{{- end }}
{{- /* Kubernetes would expand $(NAME) in a value. */}}
- name: HANSE_HOSTING_POLICY
  value: {{ ternary .Values.hostingPolicy dict (not (empty (.Values.hostingPolicy).grants)) | toJson | replace "$" "$$" | quote }}
- name: HANSE_LOG_FORMAT
  value: {{ .Values.log.format | quote }}
- name: RUST_LOG
  value: {{ .Values.log.filter | quote }}
{{- end }}

{{/* What only the operator with the ledger is told: how others reach it, and how it enters a federation. */}}
{{- define "hanse.voterEnv" -}}
- name: HANSE_PEER_LISTEN
  value: "[::]:7443"
{{- with .Values.peer.address }}
- name: HANSE_PEER_ADDRESS
  value: {{ . | quote }}
{{- end }}
{{- if .Values.federation.found }}
- name: HANSE_FOUND
  value: "true"
{{- else }}
- name: HANSE_INVITATION_FILE
  value: /etc/hanse/invitation/invitation
{{- end }}
{{- end }}
