{{- if (.Values.standby).replicas }}
# Another operator of this member. It keeps the member's lease, and acts while the first one is gone.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "hanse.fullname" . }}-standby
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  replicas: {{ (.Values.standby).replicas }}
  # An upgrade replaces the first operator at the same time. So the old standby goes only when the new one is ready.
  # Fences that know the operators by the names of their pods find the new one only after the DNS cache has expired (30 s).
  minReadySeconds: 35
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "hanse.standbyLabels" . | nindent 6 }}
  template:
    {{- include "hanse.pod" (dict "root" . "standby" true) | nindent 4 }}
---
# Whoever drains nodes leaves one operator running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "hanse.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  minAvailable: 1
  # Without a quorum no operator is ready, and nodes are to be drained all the same.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    {{- include "hanse.allPods" . | nindent 4 }}
{{- end }}
