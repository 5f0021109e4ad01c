{{- with include "hanse.addedContainers" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: hanse-added-containers
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "hanse.labels" $ | nindent 4 }}
data:
  {{- . | nindent 2 }}
{{- end }}
