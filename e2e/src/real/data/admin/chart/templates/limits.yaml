{{- if .Values.limits }}
apiVersion: v1
kind: ResourceQuota
metadata: {name: team}
spec:
  hard: {limits.cpu: "16", limits.memory: 16Gi}
---
apiVersion: v1
kind: LimitRange
metadata: {name: team}
spec:
  limits:
    - type: Container
      min: {memory: 20Mi}
      max: {cpu: 500m, memory: 256Mi}
      defaultRequest: {cpu: 1m, memory: 20Mi}
{{- end }}
