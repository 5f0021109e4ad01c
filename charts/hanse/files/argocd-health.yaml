# Health checks for Argo CD: a merge patch for its ConfigMap argocd-cm. docs/guides/gitops.md lists the results.
#
#   kubectl patch configmap argocd-cm -n argocd --type=merge --patch-file charts/hanse/files/argocd-health.yaml
#
# The scripts run in Argo CD's default sandbox, which has no string library.
data:
  resource.customizations.health.hanse.dev_FederatedWorkload: |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local function is(name, value)
      return conditions[name] ~= nil and conditions[name].status == value
    end
    local function says(name)
      local condition = conditions[name]
      if condition.message == nil or condition.message == "" then
        return condition.reason
      end
      return condition.message
    end

    -- The other conditions describe the version that the federation runs, which is not this object. A sync that waited for ever
    -- would never get the next commit.
    local is_other_version = is("Synced", "False")
    if is_other_version and conditions.Synced.reason ~= "Superseded" then
      local clock = require("os")
      local is_overdue = (conditions.Synced.lastTransitionTime or "9") < clock.date("!%Y-%m-%dT%H:%M:%SZ", clock.time() - 5 * 60)
      return {status = is_overdue and "Degraded" or "Progressing", message = says("Synced")}
    end
    local is_observed = is_other_version or (status.observedGeneration or 0) >= (obj.metadata.generation or 0)
    if conditions.Ready == nil or not is_observed then
      return {status = "Progressing", message = "waiting for the Hanse operator to observe this generation"}
    end
    -- A failed gate that pauses a rollout sets Stalled too.
    if is("Stalled", "True") and conditions.Stalled.reason ~= "Paused" then
      -- Without an eligible member, Ready has the reason of each member.
      local cause = conditions.Stalled.reason == "NoEligibleMember" and "Ready" or "Stalled"
      return {status = "Degraded", message = says(cause)}
    end
    if conditions.Ready.reason == "Revoked" then
      return {status = "Degraded", message = says("Ready")}
    end
    local waits = conditions.Ready.reason == "Paused" or conditions.Ready.reason == "AwaitingApproval"
    if waits or (obj.spec ~= nil and obj.spec.suspend) then
      return {status = "Suspended", message = says("Ready")}
    end
    if is("Ready", "True") then
      local parts = {says("Ready")}
      for _, name in ipairs({"Compliant", "Protected", "Routed", "Survivable"}) do
        if is(name, "False") then
          table.insert(parts, "not " .. name .. ": " .. says(name))
        end
      end
      return {status = "Healthy", message = table.concat(parts, "; ")}
    end
    -- Some replicas fit on no member, so waiting does not make the workload ready.
    if is("Placed", "False") and conditions.Placed.reason == "NotAllPlaced" then
      return {status = "Degraded", message = says("Placed")}
    end
    return {status = "Progressing", message = says("Ready")}

  resource.customizations.health.hanse.dev_HostingPolicy: |
    local status = obj.status or {}
    if (status.observedGeneration or 0) >= (obj.metadata.generation or 0) then
      for _, condition in ipairs(status.conditions or {}) do
        if condition.type == "Published" then
          local health = {True = "Healthy", False = "Degraded", Unknown = "Progressing"}
          return {status = health[condition.status], message = condition.message}
        end
      end
    end
    return {status = "Progressing", message = "waiting for the Hanse operator to observe this generation"}

  resource.customizations.health.hanse.dev_Member: |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready, synced = conditions.Ready, conditions.Synced

    if ready == nil or (status.observedGeneration or 0) < (obj.metadata.generation or 0) then
      return {status = "Progressing", message = "waiting for the Hanse operator to observe this generation"}
    end
    if ready.status ~= "True" then
      -- A silent member still has its lease.
      return {status = ready.reason == "Silent" and "Progressing" or "Degraded", message = ready.message}
    end
    if synced ~= nil and synced.status == "False" then
      return {status = synced.reason == "Replicating" and "Progressing" or "Degraded", message = synced.message}
    end
    return {status = "Healthy", message = ready.message}

  resource.customizations.health.hanse.dev_Federation: |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready, verified = conditions.Ready, conditions.Verified

    if ready == nil or (status.observedGeneration or 0) < (obj.metadata.generation or 0) then
      return {status = "Progressing", message = "waiting for the Hanse operator to observe this generation"}
    end
    if verified ~= nil and verified.status == "False" then
      return {status = "Degraded", message = verified.message}
    end
    local health = {True = "Healthy", False = "Degraded", Unknown = "Progressing"}
    return {status = health[ready.status], message = ready.message}
