{{- if .Values.rbac.sources }}
{{- /* The operator writes a ConfigMap for each Single whose source is this cluster. A selector is LABEL=VALUE,LABEL=VALUE. */}}
{{- /* Both objects outlive the release, or an uninstall would start each held application on old data. */}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "hanse.clusterName" . | replace ":" "-" }}-hold
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: v1, kind: ConfigMap}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
      - {apiGroups: [batch], apiVersions: [v1], operations: [CREATE], resources: [jobs]}
  variables:
    - name: labels
      expression: "has(object.metadata.labels) ? object.metadata.labels : {}"
    - name: isSelected
      expression: >-
        params.data.selectors.split(';').exists(selector, selector != '' && selector.split(',').all(pair,
        pair.split('=')[0] in variables.labels && variables.labels[pair.split('=')[0]] == pair.split('=')[1]))
    - name: isPod
      expression: "request.resource.resource == 'pods'"
    - name: mountsAClaim
      expression: >-
        has(dyn(object.spec).volumes) && dyn(object.spec).volumes.exists(volume,
        has(volume.persistentVolumeClaim) && volume.persistentVolumeClaim.claimName in params.data.claims.split(','))
    # A CronJob names its Job after itself and the scheduled minute.
    - name: job
      expression: "variables.isPod ? variables.labels[?'batch.kubernetes.io/job-name'].orValue('') : request.name"
    - name: isOfACronJob
      expression: >-
        variables.job.matches('.-[0-9]+$') &&
        variables.job.substring(0, variables.job.lastIndexOf('-')) in params.data[?'cronJobs'].orValue('').split(',')
    # A pod with the label hanse.dev/data copies the volumes.
    - name: isCovered
      expression: >-
        !('hanse.dev/data' in variables.labels) &&
        (variables.isOfACronJob || variables.isPod && (variables.isSelected || variables.mountsAClaim))
    - name: admitsFenced
      expression: "params.data[?'admits'].orValue('') == 'Fenced'"
  validations:
    # A pod with the label hanse.dev/hold is the operator's test.
    - expression: "!('hanse.dev/hold' in variables.labels) && (!variables.isCovered || variables.admitsFenced)"
      reason: Forbidden
      message: Hanse holds this pod
      messageExpression: >-
        'Hanse holds this pod, because another cluster may run the workload: kubectl get fwl ' + params.data.workload
    - expression: >-
        !variables.isPod || !variables.isCovered || !variables.admitsFenced ||
        has(dyn(object.spec).initContainers) && dyn(object.spec).initContainers.exists(container, container.name == 'hanse-fence')
      reason: Forbidden
      message: This pod needs a fence from Hanse's webhook. Check Hanse's operators, and the label hanse.dev/source of the namespace
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "hanse.clusterName" . | replace ":" "-" }}-hold
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  policyName: {{ include "hanse.clusterName" . | replace ":" "-" }}-hold
  validationActions: [Deny]
  matchResources:
    # The ConfigMap alone decides. A label of the namespace could be pruned, and the held application would start.
    namespaceSelector:
      matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}]
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchExpressions: [{key: hanse.dev/hold, operator: Exists}]
{{- end }}
