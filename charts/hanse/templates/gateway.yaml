{{- if (.Values.gateway).enabled }}
{{- $name := printf "%s-gateway" (include "hanse.fullname" .) }}
{{- $gateway := .Values.gateway }}
{{- $service := $gateway.service | default dict }}
{{- $type := $service.type | default "LoadBalancer" }}
{{- $labels := include "hanse.labels" . }}
# Forwards connections between the pods of this cluster and Services in other members.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  replicas: {{ $gateway.replicas | default 2 }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      hanse.dev/gateway: {{ $name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ include "hanse.name" . }}-gateway
        app.kubernetes.io/instance: {{ .Release.Name }}
        hanse.dev/gateway: {{ $name }}
        {{- include "hanse.podLabels" . | nindent 8 }}
      annotations:
        {{- include "hanse.podAnnotations" . | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      # The gateway serves for up to 25 s after SIGTERM.
      terminationGracePeriodSeconds: 30
      priorityClassName: {{ include "hanse.priorityClass" . }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        {{- if not (include "hanse.assignsUsers" .) }}
        runAsUser: 65532
        runAsGroup: 65532
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: gateway
          image: {{ include "hanse.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [gateway]
          env:
            - {name: HANSE_GATEWAY_NAME, value: {{ $name }}}
            - {name: HANSE_GATEWAY_LISTEN, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: HANSE_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HANSE_LOG_FORMAT, value: {{ .Values.log.format | quote }}}
            - {name: RUST_LOG, value: {{ .Values.log.filter | quote }}}
          ports:
            - {name: gateway, containerPort: 7445}
            - {name: admin, containerPort: 7444}
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            {{- toYaml ($gateway.resources | default dict) | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              hanse.dev/gateway: {{ $name }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      hanse.dev/gateway: {{ $name }}
---
# Where other gateways reach this gateway. The operator publishes the address of its load balancer.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    app.kubernetes.io/component: gateway
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $type }}
  {{- if and (eq $type "LoadBalancer") $service.loadBalancerClass }}
  loadBalancerClass: {{ $service.loadBalancerClass }}
  {{- end }}
  selector:
    hanse.dev/gateway: {{ $name }}
  ports:
    - name: gateway
      port: 7445
      targetPort: gateway
      {{- if and (eq $type "NodePort") $service.nodePort }}
      nodePort: {{ $service.nodePort }}
      {{- end }}
---
# Where the fences of this cluster find each gateway pod while no operator answers them.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-ip
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    app.kubernetes.io/component: gateway-ip
spec:
  clusterIP: None
  selector:
    hanse.dev/gateway: {{ $name }}
  ports:
    - {name: admin, port: 7444, targetPort: admin}
---
# The operator writes the gateway's TLS key into it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $name }}]
    verbs: [list, watch]
  # One table for each namespace that uses the gateway.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch]
  # The record of the promises that the gateway makes to the fences of other members.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [hanse-promises]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
{{- end }}
{{- if .Values.metrics.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    {{- with .Values.metrics.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      hanse.dev/gateway: {{ $name }}
  podMetricsEndpoints:
    - {port: admin, path: /metrics, interval: {{ .Values.metrics.serviceMonitor.interval }}}
{{- end }}
{{- end }}
