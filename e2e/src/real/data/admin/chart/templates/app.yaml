{{- define "container" }}
image: registry.example/busybox:1
securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}
{{- define "pod" }}
terminationGracePeriodSeconds: 1
securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
{{- end }}
{{- define "claim" }}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: {{ .Values.size }}Mi}}}
{{- end }}
{{- $found := lookup "v1" "Secret" .Release.Namespace "login" }}
apiVersion: v1
kind: Secret
metadata: {name: login}
data:
  password: {{ if $found }}{{ $found.data.password }}{{ else }}{{ randAlphaNum 12 | b64enc }}{{ end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {GREETING: hello}
---
apiVersion: apps/v1
kind: {{ .Values.kind }}
metadata: {name: app}
spec:
  replicas: {{ .Values.replicas }}
  selector: {matchLabels: {app: notes}}
  {{- if eq .Values.kind "StatefulSet" }}
  persistentVolumeClaimRetentionPolicy: {whenScaled: {{ .Values.whenScaled }}, whenDeleted: {{ .Values.whenDeleted }}}
  volumeClaimTemplates:
    - metadata: {name: data}
      {{- include "claim" . | nindent 6 }}
  {{- else if .Values.size }}
  strategy: {type: Recreate}
  {{- end }}
  template:
    metadata: {labels: {app: notes}}
    spec:
      {{- include "pod" . | nindent 6 }}
      {{- if .Values.nodeResolver }}
      dnsPolicy: Default
      {{- end }}
      containers:
        - name: app
          {{- include "container" . | nindent 10 }}
          # The log shows when the process runs.
          command: [busybox, sh, -c, 'trap exit TERM; while :; do echo alive; busybox sleep 1; done']
          envFrom: [{configMapRef: {name: settings}}]
          env:
            - {name: VERSION, value: "{{ .Values.version }}"}
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}
            {{- if .Values.madeSecret }}
            - {name: TOKEN, valueFrom: {secretKeyRef: {name: token, key: value}}}
            {{- end }}
          {{- if .Values.size }}
          volumeMounts: [{name: data, mountPath: /data}]
          {{- end }}
{{- if and .Values.size (eq .Values.kind "Deployment") }}
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
{{- include "claim" . }}
{{- end }}
{{- if .Values.cronJob }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: tidy}
spec:
  schedule: "*/2 * * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 0
  jobTemplate:
    spec:
      template:
        spec:
          {{- include "pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: tidy
              {{- include "container" . | nindent 14 }}
              command: [busybox, "true"]
{{- end }}
{{- if .Values.hook }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: {helm.sh/hook: pre-upgrade, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"}
spec:
  template:
    spec:
      {{- include "pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: migrate
          {{- include "container" . | nindent 10 }}
          command: [busybox, "true"]
{{- end }}
{{- if .Values.budget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: app}
spec: {maxUnavailable: 0, selector: {matchLabels: {app: notes}}}
{{- end }}
{{- if .Values.madeSecret }}
---
apiVersion: secrets.example.com/v1
kind: EncryptedSecret
metadata: {name: token}
spec: {value: "token-{{ .Values.version }}"}
{{- end }}
