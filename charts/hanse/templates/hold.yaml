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
      - {apiGroups: [postgresql.cnpg.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [clusters]}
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
    - name: isDatabase
      expression: "request.resource.resource == 'clusters'"
    - name: database
      expression: "params.data[?'database'].orValue('')"
    # A pod with the label hanse.dev/data copies the volumes, and the pods of the database follow the primary.
    - name: isCovered
      expression: >-
        !variables.isDatabase && !('hanse.dev/data' in variables.labels) &&
        (variables.database == '' || variables.labels[?'cnpg.io/cluster'].orValue('') != variables.database) &&
        (variables.isOfACronJob || variables.isPod && (variables.isSelected || variables.mountsAClaim))
    - name: admitsFenced
      expression: "params.data[?'admits'].orValue('') == 'Fenced'"
    # Such a pod starts only once this cluster runs the workload.
    - name: mayWait
      expression: >-
        params.data[?'admits'].orValue('') == 'Waiting' && variables.isPod &&
        object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind in ['ReplicaSet', 'StatefulSet']) &&
        dyn(object.spec).?initContainers.orValue([]).exists(container, container.name == 'hanse-fence' &&
        container.?env.orValue([]).exists(variable, variable.name == 'HANSE_FENCE_WAITS'))
    - name: annotations
      expression: "has(object.metadata.annotations) ? object.metadata.annotations : {}"
    # Only a closed hold has the key `release`. A hook that names another release passes.
    - name: isHook
      expression: >-
        'release' in params.data && ['helm.sh/hook', 'argocd.argoproj.io/hook'].exists(name, name in variables.annotations) &&
        (params.data.release == '' || params.data.release ==
        variables.labels[?'app.kubernetes.io/instance'].or(variables.labels[?'release']).orValue(params.data.release))
    - name: isTask
      expression: >-
        !variables.isDatabase && (variables.isHook ||
        variables.job != '' && variables.job in params.data[?'jobs'].orValue('').split(',') ||
        object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind + '/' + owner.name in params.data[?'makers'].orValue('').split(',')))
    - name: mountsALostClaim
      expression: >-
        variables.isPod && 'lost' in params.data && !('hanse.dev/data' in variables.labels) && has(dyn(object.spec).volumes) &&
        dyn(object.spec).volumes.exists(volume,
        has(volume.persistentVolumeClaim) && volume.persistentVolumeClaim.claimName in params.data.lost.split(','))
    - name: needsAdditions
      expression: >-
        request.name == variables.database && 'fenced' in params.data &&
        (oldObject == null || oldObject.metadata.?annotations[?'hanse.dev/database'].hasValue())
    # Without the webhook, an upgrade replaces each of these fields that its chart has.
    - name: hasAdditions
      expression: >-
        variables.annotations[?'cnpg.io/podPatch'].orValue('').contains('hanse-fence') &&
        dyn(object.spec).?replica.?source.orValue('') == 'hanse-source' &&
        dyn(object.spec).?managed.?roles.orValue([]).exists(role, role.name == 'hanse_replica') &&
        dyn(object.spec).?postgresql.?pg_hba.orValue([]).exists(rule, rule.contains(' hanse_replica ')) &&
        dyn(object.spec).?monitoring.?customQueriesConfigMap.orValue([]).exists(queries, queries.name.startsWith('hanse-data-'))
  validations:
    - expression: >-
        !variables.isDatabase ||
        !('hanse.dev/database-request' in variables.annotations) && (!variables.needsAdditions || variables.hasAdditions)
      reason: Forbidden
      message: This Cluster needs its role from Hanse's webhook. Check Hanse's operators
    # A pod with the label hanse.dev/hold is the operator's test.
    - expression: "!('hanse.dev/hold' in variables.labels) && !variables.isTask && (!variables.isCovered || variables.admitsFenced || variables.mayWait)"
      reason: Forbidden
      message: Hanse holds this pod
      messageExpression: >-
        'Hanse holds this pod, because another cluster may run the workload: kubectl get fwl ' + params.data.workload
    - expression: "!variables.mountsALostClaim"
      reason: Forbidden
      message: This pod would start without its data
      messageExpression: >-
        'This pod would start without its data, because its claim was deleted: kubectl get fwl ' + params.data.workload
    - expression: >-
        !variables.isPod || !variables.isCovered || !variables.admitsFenced ||
        has(dyn(object.spec).initContainers) && dyn(object.spec).initContainers.exists(container, container.name == 'hanse-fence')
      reason: Forbidden
      message: This pod needs a fence from Hanse's webhook. Check Hanse's operators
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
---
# Whoever writes a hold can start the application on old data, or deny all pods of its namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "hanse.clusterName" . | replace ":" "-" }}-hold-writers
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [configmaps]}
    objectSelector:
      matchExpressions: [{key: hanse.dev/hold, operator: Exists}]
  validations:
    # The operator, a cluster's administrator, the garbage collector and the controller of namespaces have this right.
    - expression: "authorizer.group('hanse.dev').resource('members').check('delete').allowed()"
      reason: Forbidden
      message: Only Hanse's operator and the cluster's administrators may change a hold
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "hanse.clusterName" . | replace ":" "-" }}-hold-writers
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  policyName: {{ include "hanse.clusterName" . | replace ":" "-" }}-hold-writers
  validationActions: [Deny]
---
# Helm writes its record before its first hook. The operator writes a ConfigMap for each federated release in this cluster.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "hanse.clusterName" . | replace ":" "-" }}-helm
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: v1, kind: ConfigMap}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [secrets]}
    objectSelector:
      matchLabels: {owner: helm}
  validations:
    - expression: >-
        params.data.denial == '' || object.metadata.labels[?'name'].orValue('') != params.data.release ||
        int(object.metadata.labels[?'version'].orValue('1')) < int(params.data.fromRevision)
      reason: Forbidden
      message: Hanse stops Helm in this cluster
      messageExpression: "'Hanse stops Helm here: ' + params.data.denial"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "hanse.clusterName" . | replace ":" "-" }}-helm
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  policyName: {{ include "hanse.clusterName" . | replace ":" "-" }}-helm
  validationActions: [Deny]
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchExpressions: [{key: hanse.dev/helm-guard, operator: Exists}]
{{- end }}
