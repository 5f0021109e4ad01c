{{- if (.Values.flowSchema).enabled }}
# Without these, the operator queues with all other ServiceAccounts in `workload-low` (precedence 9000).
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: {{ .Release.Namespace }}.{{ include "hanse.fullname" . }}-lease
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  priorityLevelConfiguration: {name: leader-election}
  matchingPrecedence: 250
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            name: {{ include "hanse.serviceAccountName" . }}
            namespace: {{ .Release.Namespace }}
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          verbs: [get, create, update]
          namespaces: [{{ .Release.Namespace | quote }}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: {{ .Release.Namespace }}.{{ include "hanse.fullname" . }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  priorityLevelConfiguration: {name: workload-high}
  matchingPrecedence: 1000
  # No distinguisher, so one flow for all namespaces: a failover of many workloads leaves the other queues to the controllers of Kubernetes.
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            name: {{ include "hanse.serviceAccountName" . }}
            namespace: {{ .Release.Namespace }}
        # The API server queues an impersonated request by the impersonated user.
        - kind: Group
          group: {name: "hanse.dev:appliers"}
      resourceRules:
        - {apiGroups: ["*"], resources: ["*"], verbs: ["*"], namespaces: ["*"], clusterScope: true}
      nonResourceRules:
        - {nonResourceURLs: ["*"], verbs: ["*"]}
{{- end }}
