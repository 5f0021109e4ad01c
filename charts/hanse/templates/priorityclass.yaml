{{- if not .Values.priorityClassName }}
{{- /* Above the usual classes of applications, and far below the classes of the system. */}}
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ include "hanse.priorityClass" . }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
value: 1000000
preemptionPolicy: Never
description: A full node evicts Hanse's operators and gateways after the applications that depend on them.
{{- end }}
