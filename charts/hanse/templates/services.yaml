# The pod's name in DNS, and what Prometheus scrapes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hanse.fullname" . }}-headless
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  # An operator without a quorum is not ready. Other members must reach it nevertheless, or no quorum forms.
  publishNotReadyAddresses: true
  selector:
    {{- include "hanse.selectorLabels" . | nindent 4 }}
  ports:
    - name: peer
      port: 7443
      targetPort: peer
    - name: admin
      port: 7444
      targetPort: admin
---
# Where other members reach this one.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hanse.fullname" . }}-peer
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    app.kubernetes.io/component: peer
  {{- with .Values.peer.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.peer.service.type }}
  {{- if and (eq .Values.peer.service.type "LoadBalancer") .Values.peer.service.loadBalancerClass }}
  loadBalancerClass: {{ .Values.peer.service.loadBalancerClass }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    {{- include "hanse.selectorLabels" . | nindent 4 }}
  ports:
    - name: peer
      port: {{ .Values.peer.service.port }}
      targetPort: peer
      {{- if and (eq .Values.peer.service.type "NodePort") .Values.peer.service.nodePort }}
      nodePort: {{ .Values.peer.service.nodePort }}
      {{- end }}
---
# Where fences reach any operator. Unlike the addresses of pods, which DNS caches, this address outlives a restart.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hanse.fullname" . }}-fence
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    app.kubernetes.io/component: fence
spec:
  # An operator answers fences before its readiness probe has passed.
  publishNotReadyAddresses: true
  selector:
    hanse.dev/operator: {{ include "hanse.fullname" . }}
  ports:
    - name: admin
      port: 7444
      targetPort: admin
    {{- if .Values.rbac.sources }}
    - {name: webhook, port: 443, targetPort: webhook}
    {{- end }}
{{- if (.Values.standby).replicas }}
---
# What Prometheus scrapes of the standby. No other member connects to it.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hanse.fullname" . }}-standby
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "hanse.standbyLabels" . | nindent 4 }}
  ports:
    - name: admin
      port: 7444
      targetPort: admin
{{- end }}
