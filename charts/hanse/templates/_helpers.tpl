{{- define "hanse.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 55 | trimSuffix "-" }}
{{- end }}

{{/* At most 52 characters: a StatefulSet appends "-" and a hash of 10 characters to its name, and a label holds 63. */}}
{{- define "hanse.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 52 | trimSuffix "-" }}
{{- else if contains $name .Release.Name }}
{{- .Release.Name | trunc 52 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name $name | trunc 52 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{/* Cluster-wide objects carry the namespace: two releases of one name may exist in two namespaces. */}}
{{- define "hanse.clusterName" -}}
{{- printf "%s:%s" .Release.Namespace (include "hanse.fullname" .) }}
{{- end }}

{{- define "hanse.priorityClass" -}}
{{- .Values.priorityClassName | default (printf "%s.%s" (include "hanse.fullname" .) .Release.Namespace) }}
{{- end }}

{{/* The ClusterRole of the account that applies manifests. Empty if neither the chart nor its user provides it. */}}
{{- define "hanse.workloadRole" -}}
{{- if .Values.rbac.workloadRole }}
{{- .Values.rbac.workloadRole }}
{{- else if .Values.rbac.create }}
{{- include "hanse.clusterName" . }}:workloads
{{- end }}
{{- end }}

{{- define "hanse.selectorLabels" -}}
app.kubernetes.io/name: {{ include "hanse.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Those of the standby differ in the name, so that no Service leads other members to it. */}}
{{- define "hanse.standbyLabels" -}}
app.kubernetes.io/name: {{ include "hanse.name" . }}-standby
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Selects the pods of all operators of this release. */}}
{{- define "hanse.allPods" -}}
matchLabels:
  app.kubernetes.io/instance: {{ .Release.Name }}
matchExpressions:
  - key: app.kubernetes.io/name
    operator: In
    values:
      - {{ include "hanse.name" . }}
      - {{ include "hanse.name" . }}-standby
{{- end }}

{{- define "hanse.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{ include "hanse.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "hanse.serviceAccountName" -}}
{{- if .Values.serviceAccount.create }}
{{- default (include "hanse.fullname" .) .Values.serviceAccount.name }}
{{- else }}
{{- default "default" .Values.serviceAccount.name }}
{{- end }}
{{- end }}

{{- define "hanse.image" -}}
{{- $tag := default .Chart.AppVersion .Values.image.tag }}
{{- with .Values.image.digest }}
{{- printf "%s:%s@%s" $.Values.image.repository $tag . }}
{{- else }}
{{- printf "%s:%s" .Values.image.repository $tag }}
{{- end }}
{{- end }}

{{/* Name of the Secret that holds the invitation. Empty for a founder. */}}
{{- define "hanse.invitationSecret" -}}
{{- if .Values.federation.invitation }}
{{- printf "%s-invitation" (include "hanse.fullname" .) }}
{{- else }}
{{- .Values.federation.invitationSecret.name }}
{{- end }}
{{- end }}

{{- define "hanse.validate" -}}
{{- if not .Values.member.name }}
{{- fail "member.name is missing: the name of this cluster in the federation, such as acme-eu-1 (--set member.name=...)" }}
{{- end }}
{{- if not .Values.member.owner }}
{{- fail "member.owner is missing: the organisation this cluster belongs to, such as acme (--set member.owner=...)" }}
{{- end }}
{{- $ways := 0 }}
{{- if .Values.federation.found }}{{ $ways = add1 $ways }}{{ end }}
{{- if .Values.federation.invitation }}{{ $ways = add1 $ways }}{{ end }}
{{- if .Values.federation.invitationSecret.name }}{{ $ways = add1 $ways }}{{ end }}
{{- /* The place of a lost cluster is taken with a copy of its key, which is a member already. */}}
{{- if and (not $ways) .Values.member.replacesCluster }}{{ $ways = 1 }}{{ end }}
{{- if ne (int $ways) 1 }}
{{- fail (printf "set exactly one of federation.found=true (a new federation), federation.invitationSecret.name and federation.invitation (join one: `kubectl hanse invite --owner %s` in any of its clusters makes an invitation); %d are set" .Values.member.owner (int $ways)) }}
{{- end }}
{{- end }}

{{/* The runbook of an alert: a link if it is known where they are published, else the path in the repository. */}}
{{- define "hanse.runbook" -}}
{{- $base := index . 0 }}
{{- if $base -}}
runbook_url: {{ printf "%s/%s.md" (trimSuffix "/" $base) (index . 1) }}
{{- else -}}
runbook: {{ printf "docs/runbooks/%s.md" (index . 1) }}
{{- end }}
{{- end }}

{{/* Not empty on OpenShift, whose admission gives each pod a user from the range of its namespace. */}}
{{- define "hanse.assignsUsers" -}}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}true{{ end }}
{{- end }}

{{/* A mesh's proxy would hide the address of a caller, and refuse the peers of other clusters. `podLabels` and `podAnnotations` win. */}}
{{- define "hanse.podLabels" -}}
{{- toYaml (merge (dict) (.Values.podLabels | default dict) (dict "sidecar.istio.io/inject" "false" "istio.io/dataplane-mode" "none")) }}
{{- end }}

{{- define "hanse.podAnnotations" -}}
{{- toYaml (merge (dict) (.Values.podAnnotations | default dict) (dict "linkerd.io/inject" "disabled")) }}
{{- end }}

{{/* The settings of the fences, guards and movers in the namespaces of workloads. Empty if all have their defaults. */}}
{{- define "hanse.addedContainers" -}}
{{- $settings := dict }}
{{- if .Values.shareSelinuxLevel }}
{{- $_ := set $settings "shareSelinuxLevel" "true" }}
{{- end }}
{{- with .Values.imagePullSecrets }}
{{- $names := list }}
{{- range . }}{{ $names = append $names .name }}{{ end }}
{{- $_ := set $settings "imagePullSecrets" (join " " $names) }}
{{- $_ := set $settings "sharePullSecrets" (ternary "true" "false" (not (empty $.Values.sharePullSecrets))) }}
{{- end }}
{{- with $settings }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* The MutatingWebhookConfiguration that adds fences to the pods of sources. */}}
{{- define "hanse.webhookName" -}}
{{ include "hanse.clusterName" . | replace ":" "-" }}-fence
{{- end }}
