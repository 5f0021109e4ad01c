{{/* The pod of an operator. Takes a dictionary: `root`, and whether it is a `standby`, which has no ledger. */}}
{{- define "hanse.pod" -}}
{{- $standby := .standby }}
{{- with .root -}}
metadata:
  labels:
    {{- if $standby }}
    {{- include "hanse.labels" . | replace (include "hanse.selectorLabels" .) (include "hanse.standbyLabels" .) | nindent 4 }}
    {{- else }}
    {{- include "hanse.labels" . | nindent 4 }}
    {{- end }}
    hanse.dev/operator: {{ include "hanse.fullname" . }}
    {{- include "hanse.podLabels" . | nindent 4 }}
  annotations:
    kubectl.kubernetes.io/default-container: operator
    {{- /* A restarted operator applies each workload again, with these settings. */}}
    {{- with include "hanse.addedContainers" . }}
    checksum/added-containers: {{ sha256sum . | quote }}
    {{- end }}
    {{- include "hanse.podAnnotations" . | nindent 4 }}
spec:
  serviceAccountName: {{ include "hanse.serviceAccountName" . }}
  # For the Service `hanse-peer`, Kubernetes would set variables such as HANSE_PEER_PORT. They look like settings of
  # the operator.
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
  priorityClassName: {{ include "hanse.priorityClass" . }}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    {{- if not (include "hanse.assignsUsers" .) }}
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    {{- end }}
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: operator
      image: {{ include "hanse.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [run]
      env:
        {{- include "hanse.env" . | nindent 8 }}
        {{- if not $standby }}
        {{- include "hanse.voterEnv" . | nindent 8 }}
        {{- end }}
      ports:
        {{- if not $standby }}
        - name: peer
          containerPort: 7443
        {{- end }}
        - name: admin
          containerPort: 7444
        {{- if .Values.rbac.sources }}
        - {name: webhook, containerPort: {{ (.Values.webhook).port | default 10250 }}}
        {{- end }}
        {{- if (.Values.dns).zones }}
        - {name: dns, containerPort: 7453, protocol: UDP}
        - {name: dns-tcp, containerPort: 7453, protocol: TCP}
        {{- end }}
      # /healthz answers as soon as the process runs, also while a newcomer waits for a voter to admit it. So the
      # kubelet never restarts an operator because other members are unreachable. /readyz answers yes once the
      # federation has told the operator what it needs to know.
      startupProbe:
        httpGet: {path: /healthz, port: admin}
        periodSeconds: 2
        failureThreshold: 60
      # A frozen operator stops no `Single`. It is replaced after about 12 s. It cannot
      # react to SIGTERM either, so it gets no grace period.
      livenessProbe:
        httpGet: {path: /healthz, port: admin}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 4
        terminationGracePeriodSeconds: 1
      readinessProbe:
        httpGet: {path: /readyz, port: admin}
        periodSeconds: 5
        timeoutSeconds: 5
      resources:
        {{- toYaml .Values.resources | nindent 8 }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: data
          mountPath: /var/lib/hanse
        {{- if and (not $standby) (include "hanse.invitationSecret" .) }}
        - name: invitation
          mountPath: /etc/hanse/invitation
          readOnly: true
        {{- end }}
  {{- if $standby }}
  volumes:
    # What the other operator cannot tell it: the end of this one's lease. Everything else is in the Secret that they share.
    - name: data
      emptyDir:
        sizeLimit: 16Mi
  {{- else if include "hanse.invitationSecret" . }}
  volumes:
    - name: invitation
      secret:
        secretName: {{ include "hanse.invitationSecret" . }}
        # The Secret may be deleted once the member has joined, because an invitation can be used only once.
        optional: true
        defaultMode: 0440
        items:
          - key: {{ ternary "invitation" .Values.federation.invitationSecret.key (ne .Values.federation.invitation "") }}
            path: invitation
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if .Values.affinity }}
  affinity:
    {{- toYaml .Values.affinity | nindent 4 }}
  {{- else if $standby }}
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                {{- include "hanse.selectorLabels" . | nindent 16 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
