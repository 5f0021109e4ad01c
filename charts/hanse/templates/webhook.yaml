{{- if .Values.rbac.sources }}
{{- /* The operators add their certificates as `caBundle`. A failed call blocks no pod: the hold denies only the pods that need a fence. */}}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ include "hanse.webhookName" . }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
  annotations:
    # AKS would extend each namespaceSelector, and Helm's server-side apply would then report a conflict in each upgrade.
    admissions.enforcer/disabled: "true"
webhooks:
  {{- /* The second webhook serves a namespace whose administrator's label was pruned. The operator keeps hanse.dev/fences itself. */}}
  {{- range $name := list "fence" "held" }}
  - name: {{ $name }}.hanse.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 5
    # Another webhook may add a container whose user needs a fence of its own.
    reinvocationPolicy: IfNeeded
    clientConfig:
      service: {name: {{ include "hanse.fullname" $ }}-fence, namespace: {{ $.Release.Namespace }}, port: 443}
    namespaceSelector:
      {{- if eq $name "fence" }}
      matchLabels: {hanse.dev/source: allowed}
      {{- else }}
      matchExpressions:
        - {key: hanse.dev/fences, operator: Exists}
        - {key: hanse.dev/source, operator: NotIn, values: [allowed]}
      {{- end }}
    rules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
      - {apiGroups: [postgresql.cnpg.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [clusters]}
  {{- end }}
  # `kubectl hanse check` creates such a ConfigMap by dry run, which fails unless the API server reaches the operators.
  - name: check.hanse.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: 5
    clientConfig:
      service: {name: {{ include "hanse.fullname" . }}-fence, namespace: {{ .Release.Namespace }}, port: 443}
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}}
    objectSelector:
      matchLabels: {hanse.dev/webhook-check: "true"}
    rules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}
{{- end }}
