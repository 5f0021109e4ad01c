# Input of `promtool test rules`, with one sample a minute. A title in angle brackets stands for the query of that panel.
# The series have no label `cluster`, as in the Prometheus of a single cluster.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: the quorum is lost briefly, and then for a minute
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1 0 1 0 0 1}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 4m, exp_samples: [{labels: '{alertname="HanseQuorumLost", severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 5m, exp_samples: []}

  - name: only the operator of another release is scraped
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1 stale _x5 1}
      - {series: 'hanse_attached{namespace="other", pod="hanse-0"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="HanseOperatorDown", severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 7m, exp_samples: []}

  - name: a member is lost, and another was revoked long ago
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1x20}
      - {series: 'hanse_members{namespace="hanse-system", pod="hanse-0", lease="lost"}', values: 0 1x5 0}
      - {series: 'hanse_members{namespace="hanse-system", pod="hanse-0", lease="held"}', values: 2x20}
      - {series: 'hanse_members{namespace="hanse-system", pod="hanse-0", lease="revoked"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="HanseMemberLost", severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 7m, exp_samples: []}

  - name: the ledger does not open
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1x20}
      - {series: 'hanse_ledger_not_open{namespace="hanse-system", pod="hanse-0"}', values: 0 1x2 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="HanseLedgerNotOpen", severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 4m, exp_samples: []}

  - name: the leader contradicts the checkpoint
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1x20}
      - {series: 'hanse_ledger_contradicted{namespace="hanse-system", pod="hanse-0"}', values: 0 1 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="HanseLedgerContradicted", severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 2m, exp_samples: []}

  - name: workloads have no host
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1x20}
      - {series: 'hanse_workloads_unplaced{namespace="hanse-system", pod="hanse-0"}', values: 0 2x5 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="HanseWorkloadNotPlaced", severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 7m, exp_samples: []}

  - name: one of two workloads has no current copy
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1x20}
      - {series: 'hanse_data_protected{namespace="hanse-system", pod="hanse-0", workload="shop/db"}', values: 1 0x10 1}
      - {series: 'hanse_data_protected{namespace="hanse-system", pod="hanse-0", workload="shop/files"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="HanseDataNotProtected", severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 12m, exp_samples: []}

  - name: one rollout fails and is retried, and another waits for its approval
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1x20}
      - {series: 'hanse_rollout_failed{namespace="hanse-system", pod="hanse-0", workload="shop/web"}', values: 0 1 1 0x17}
      - {series: 'hanse_rollout_failed{namespace="hanse-system", pod="hanse-0", workload="shop/api"}', values: 0x20}
      - {series: 'hanse_rollout_phase{namespace="hanse-system", pod="hanse-0", workload="shop/api", phase="AwaitingApproval"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="HanseRolloutFailed", severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: a standby exports the same series, and its view is out of date
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 1x20}
      - {series: 'hanse_attached{namespace="hanse-system", pod="standby"}', values: 0x3}
      - {series: 'hanse_members{namespace="hanse-system", pod="hanse-0", lease="lost"}', values: 0x3}
      - {series: 'hanse_members{namespace="hanse-system", pod="standby", lease="lost"}', values: 1x3}
      - {series: 'hanse_data_protected{namespace="hanse-system", pod="hanse-0", workload="shop/db"}', values: 0x3}
      - {series: 'hanse_data_protected{namespace="hanse-system", pod="standby", workload="shop/db"}', values: 0x3}
      - {series: 'hanse_data_lag_seconds{namespace="hanse-system", pod="hanse-0", workload="shop/db", member="riga"}', values: 40x3}
      - {series: 'hanse_data_lag_seconds{namespace="hanse-system", pod="standby", workload="shop/db", member="riga"}', values: 41x3}
      - {series: 'hanse_ledger_not_open{namespace="hanse-system", pod="hanse-0"}', values: 0x3}
      - {series: 'hanse_ledger_contradicted{namespace="hanse-system", pod="hanse-0"}', values: 1x3}
      - {series: 'hanse_ledger_contradicted{namespace="hanse-system", pod="standby"}', values: 1x3}
      - {series: 'hanse_placements{namespace="hanse-system", pod="hanse-0", phase="failed"}', values: 2x3}
      - {series: 'hanse_placements{namespace="hanse-system", pod="hanse-0", phase="ready"}', values: 5x3}
      - {series: 'hanse_placements{namespace="hanse-system", pod="standby", phase="failed"}', values: 0x3}
    promql_expr_test:
      - {expr: <Quorum>, eval_time: 3m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: <Members lost>, eval_time: 3m, exp_samples: [{labels: '{}', value: 0}]}
      - {expr: <Shares not ready>, eval_time: 3m, exp_samples: [{labels: '{}', value: 2}]}
      - {expr: <Data unprotected>, eval_time: 3m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: <Ledger faults>, eval_time: 3m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: <Data lag>, eval_time: 3m, exp_samples: [{labels: '{workload="shop/db", member="riga"}', value: 41}]}

  - name: without a quorum, the number of lost members is unknown
    interval: 1m
    input_series:
      - {series: 'hanse_attached{namespace="hanse-system", pod="hanse-0"}', values: 0x3}
      - {series: 'hanse_members{namespace="hanse-system", pod="hanse-0", lease="lost"}', values: 0x3}
      - {series: 'hanse_ledger_not_open{namespace="hanse-system", pod="hanse-0"}', values: 1x3}
      - {series: 'hanse_ledger_contradicted{namespace="hanse-system", pod="hanse-0"}', values: 0x3}
    promql_expr_test:
      - {expr: <Quorum>, eval_time: 3m, exp_samples: [{labels: '{}', value: 0}]}
      - {expr: <Members lost>, eval_time: 3m, exp_samples: []}
      - {expr: <Ledger faults>, eval_time: 3m, exp_samples: [{labels: '{}', value: 1}]}

  - name: the pods of a gateway add up
    interval: 1m
    input_series:
      - {series: 'hanse_gateway_open_connections{namespace="hanse-system", pod="a"}', values: 3x3}
      - {series: 'hanse_gateway_open_connections{namespace="hanse-system", pod="b"}', values: 4x3}
      - {series: 'hanse_gateway_connections_total{namespace="hanse-system", pod="a", direction="inbound", result="forwarded"}', values: 0+60x3}
      - {series: 'hanse_gateway_connections_total{namespace="hanse-system", pod="b", direction="inbound", result="forwarded"}', values: 0+120x3}
    promql_expr_test:
      - {expr: <Open gateway connections>, eval_time: 3m, exp_samples: [{labels: '{namespace="hanse-system"}', value: 7}]}
      - {expr: <New gateway connections>, eval_time: 3m, exp_samples: [{labels: '{direction="inbound", result="forwarded"}', value: 3}]}
      - {expr: <Data unprotected>, eval_time: 3m, exp_samples: []}
