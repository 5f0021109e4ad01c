apiVersion: v1
kind: ResourceQuota
metadata: {name: team}
spec:
  hard: {limits.cpu: "4", limits.memory: 4Gi}
---
apiVersion: v1
kind: LimitRange
metadata: {name: team}
spec:
  limits:
    - type: Container
      min: {cpu: 20m, memory: 32Mi}
      max: {cpu: "1", memory: 768Mi}
      default: {cpu: 300m, memory: 256Mi}
      defaultRequest: {cpu: 20m, memory: 64Mi}
