{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "hanse.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "hanse.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "hanse.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: admin
      path: /metrics
      interval: {{ .interval }}
{{- end }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "hanse.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "hanse.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    - name: hanse
      rules:
        - alert: HanseQuorumLost
          expr: hanse_attached == 0
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: This member cannot reach the quorum of the federation.
            description: >-
              {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} has not reached a quorum for a minute. Workloads here keep
              running, except Single workloads, which the operator stops. Changes to workloads take effect later.
            {{- include "hanse.runbook" (list .runbookUrl "quorum-lost") | nindent 12 }}
        - alert: HanseOperatorDown
          expr: absent(hanse_attached{namespace="{{ $.Release.Namespace }}"})
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: No operator of this cluster has responded for five minutes.
            description: >-
              No operator in namespace {{ "{{ $labels.namespace }}" }} has metrics. Workloads here keep running, and nothing new is
              applied. Other members also run this member's replicas. Single workloads may run twice, because no operator stops them here.
            {{- include "hanse.runbook" (list .runbookUrl "operator-down") | nindent 12 }}
        - alert: HanseMemberLost
          expr: hanse_members{lease="lost"} > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: A member of the federation has been lost for five minutes.
            description: >-
              {{ "{{ $value }}" }} member(s) have no lease. Other members run their workloads where they can.
            {{- include "hanse.runbook" (list .runbookUrl "member-lost") | nindent 12 }}
        - alert: HanseLedgerNotOpen
          expr: hanse_ledger_not_open > 0
          for: 2m
          labels:
            severity: warning
          annotations:
            summary: A member does not vote because its ledger cannot be opened.
            description: >-
              {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} cannot open its replica of the ledger. Workloads here keep
              running. The quorum is missing a voter.
            {{- include "hanse.runbook" (list .runbookUrl "ledger-not-open") | nindent 12 }}
        - alert: HanseLedgerContradicted
          expr: hanse_ledger_contradicted > 0
          labels:
            severity: critical
          annotations:
            summary: The leader's ledger contradicts the checkpoint signed by a majority of voters.
            description: >-
              {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} is told something else than the federation decided, or of another history.
              Workloads keep running. The condition Verified of the Federation says what differs.
            {{- include "hanse.runbook" (list .runbookUrl "ledger-contradicted") | nindent 12 }}
        - alert: HanseWorkloadNotPlaced
          expr: hanse_workloads_unplaced > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: A workload has had unscheduled replicas for five minutes.
            description: >-
              {{ "{{ $value }}" }} workload(s) of this member's owner have fewer replicas placed than desired.
              `kubectl hanse status` shows why each member is excluded.
            {{- include "hanse.runbook" (list .runbookUrl "workload-not-placed") | nindent 12 }}
        - alert: HanseDataNotProtected
          expr: hanse_data_protected == 0
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: A workload's data has had no current copy for ten minutes.
            description: >-
              A failover of {{ "{{ $labels.workload }}" }} would wait for you, or lose more than its maxLoss. Its condition Protected
              names the cause, and hanse_data_lag_seconds has the lag of each copy.
            {{- include "hanse.runbook" (list .runbookUrl "data-not-protected") | nindent 12 }}
        - alert: HanseRolloutFailed
          expr: hanse_rollout_failed > 0
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: A failure has paused a rollout or rolled it back.
            description: >-
              The newest revision of {{ "{{ $labels.workload }}" }} reaches no further host. `kubectl hanse rollout status` names the
              failing gate and its value, or the lost host.
            {{- include "hanse.runbook" (list .runbookUrl "rollout-failed") | nindent 12 }}
{{- end }}
{{- end }}
{{- with .Values.metrics.grafanaDashboard }}
{{- if .enabled }}
---
# Grafana's sidecar finds it by the label grafana_dashboard.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "hanse.fullname" $ }}-grafana
  namespace: {{ .namespace | default $.Release.Namespace | quote }}
  labels:
    {{- include "hanse.labels" $ | nindent 4 }}
    {{- mergeOverwrite (dict "grafana_dashboard" "1") (.labels | default dict) | toYaml | nindent 4 }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  hanse.json: |
    {{- $.Files.Get "files/grafana-dashboard.json" | trim | nindent 4 }}
{{- end }}
{{- end }}
