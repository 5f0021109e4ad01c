{{/* The release's name, cut so that the name of the CronJob stays within 52 characters. */}}
{{- define "blog.name" -}}
{{ .Release.Name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{/* Both kinds of labels take a list of the root context and the component. */}}
{{- define "blog.selectorLabels" -}}
app.kubernetes.io/name: {{ (first .).Chart.Name }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "blog.labels" -}}
{{- $root := first . -}}
{{ include "blog.selectorLabels" . }}
app.kubernetes.io/version: {{ $root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ $root.Release.Service }}
helm.sh/chart: {{ $root.Chart.Name }}-{{ $root.Chart.Version }}
{{- end }}

{{/* The common fields of pods, containers and claims. Each takes .Values or .Values.mariadb. */}}
{{- define "blog.pod" -}}
automountServiceAccountToken: false
terminationGracePeriodSeconds: 10
{{- with .affinity }}
affinity: {{ toJson . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: {{ int .runAsUser }}
  runAsGroup: {{ int .runAsUser }}
  fsGroup: {{ int .runAsUser }}
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "blog.container" -}}
image: "{{ .image.repository }}:{{ .image.tag }}"
imagePullPolicy: {{ .image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
resources: {{ toJson .resources }}
{{- end }}

{{- define "blog.claim" -}}
accessModes: [{{ .persistence.accessMode }}]
{{- with .persistence.storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .persistence.size }}
{{- end }}

{{/* Takes a list of the root context and a key of the Secret. */}}
{{- define "blog.password" -}}
valueFrom: {secretKeyRef: {name: {{ include "blog.name" (first .) }}-passwords, key: {{ last . }}}}
{{- end }}
