{{- if (.Values.dns).zones }}
{{- range .Values.dns.zones }}
{{- if and (not $.Values.dns.nameServers) (regexMatch "^[^.]+[.]([^.=]+|(ac|co|com|edu|gov|net|org)[.][a-z]{2})[.]?(=|$)" .) }}
{{- fail (printf "dns.zones: %s has no parent zone of yours; set dns.nameServers, or serve a subdomain" .) }}
{{- end }}
{{- end }}
{{- $service := .Values.dns.service | default dict }}
{{- $type := $service.type | default "LoadBalancer" }}
# The name server. `kubectl hanse check` reads its label and its zones.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hanse.fullname" . }}-dns
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    app.kubernetes.io/component: dns
    hanse.dev/name-server: {{ .Values.member.name | quote }}
  annotations:
    hanse.dev/zones: {{ join "," .Values.dns.zones | quote }}
    {{- with $service.annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  type: {{ $type }}
  {{- if eq $type "LoadBalancer" }}
  # The rate limit needs the client's address.
  externalTrafficPolicy: Local
  {{- with $service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- end }}
  # An operator without a quorum or an API server is not ready, and still has the last answers.
  publishNotReadyAddresses: true
  selector:
    hanse.dev/operator: {{ include "hanse.fullname" . }}
  ports:
    - {name: dns, port: 53, targetPort: 7453, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: 7453, protocol: TCP}
{{- end }}
