{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "hanse.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  podSelector:
    {{- include "hanse.allPods" . | nindent 4 }}
  # Outgoing connections are not restricted: other members can have any address, and no label selects the API server.
  policyTypes: [Ingress]
  ingress:
    {{- if .Values.rbac.sources }}
    # No label selects the API server.
    - ports:
        - {protocol: TCP, port: webhook}
    {{- end }}
    {{- if (.Values.dns).zones }}
    - ports:
        - {protocol: UDP, port: 7453}
        - {protocol: TCP, port: 7453}
    {{- end }}
    - ports:
        - {protocol: TCP, port: peer}
      {{- with .Values.networkPolicy.peerFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports:
        - {protocol: TCP, port: admin}
      {{- with .Values.networkPolicy.adminFrom }}
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ include "hanse.name" $ }}-test
              app.kubernetes.io/instance: {{ $.Release.Name }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
