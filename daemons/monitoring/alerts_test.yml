# For "promtool test rules": each alert waits, fires and ends.
rule_files: [alerts.yml]
tests:
  - name: a daemon is away
    interval: 1m
    input_series:
      - {series: 'up{job="storpool"}', values: 1 0x9 1x5}
      - {series: 'up{job="other"}', values: 0x20}
    promql_expr_test:
      - {eval_time: 3m, expr: 'count(ALERTS{alertname="StorpoolDaemonDown", alertstate="firing"})', exp_samples: []}
      - {eval_time: 8m, expr: 'count(ALERTS{alertname="StorpoolDaemonDown", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 12m, expr: 'count(ALERTS{alertname="StorpoolDaemonDown", alertstate="firing"})', exp_samples: []}
  - name: only a follower answers
    interval: 1m
    input_series:
      - {series: 'storpool_metadata_leads', values: 1 0x3 1x3}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count(ALERTS{alertname="StorpoolNoLeader", alertstate="firing"})', exp_samples: []}
      - {eval_time: 3m, expr: 'count(ALERTS{alertname="StorpoolNoLeader", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 6m, expr: 'count(ALERTS{alertname="StorpoolNoLeader", alertstate="firing"})', exp_samples: []}
  - name: chains are down
    interval: 1m
    input_series:
      - {series: 'storpool_finding{kind="chains-down", level="critical"}', values: 1x4 stale}
    promql_expr_test:
      - {eval_time: 0m, expr: 'count(ALERTS{alertname="StorpoolDataAtRisk", alertstate="firing"})', exp_samples: []}
      - {eval_time: 2m, expr: 'count(ALERTS{alertname="StorpoolDataAtRisk", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 6m, expr: 'count(ALERTS{alertname="StorpoolDataAtRisk", alertstate="firing"})', exp_samples: []}
  - name: a node is down
    interval: 1m
    input_series:
      - {series: 'storpool_finding{kind="node-down", level="degraded"}', values: 1x9 stale}
    promql_expr_test:
      - {eval_time: 3m, expr: 'count(ALERTS{alertname="StorpoolDegraded", alertstate="firing"})', exp_samples: []}
      - {eval_time: 6m, expr: 'count(ALERTS{alertname="StorpoolDegraded", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 11m, expr: 'count(ALERTS{alertname="StorpoolDegraded", alertstate="firing"})', exp_samples: []}
  - name: maintenance excuses its node until it is overrun, and no disk
    interval: 1m
    input_series:
      - {series: 'storpool_finding{kind="node-down", subject="node 1", level="degraded"}', values: 1x20}
      - {series: 'storpool_finding{kind="disk-failed", level="degraded"}', values: 1x20}
      - {series: 'storpool_maintenance_left_seconds{node="1"}', values: 600-60x10 0x10}
    promql_expr_test:
      - {eval_time: 8m, expr: 'count(ALERTS{alertname="StorpoolDegraded", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 17m, expr: 'count(ALERTS{alertname="StorpoolDegraded", alertstate="firing"})', exp_samples: [{value: 2}]}
  - name: maintenance excuses no other node
    interval: 1m
    input_series:
      - {series: 'storpool_finding{kind="node-down", subject="node 1", level="degraded"}', values: 1x10}
      - {series: 'storpool_finding{kind="node-down", subject="node 12", level="degraded"}', values: 1x10}
      - {series: 'storpool_maintenance_left_seconds{node="1"}', values: 900-60x10}
    promql_expr_test:
      - eval_time: 8m
        expr: count by (subject) (ALERTS{alertname="StorpoolDegraded", alertstate="firing"})
        exp_samples: [{labels: '{subject="node 12"}', value: 1}]
  - name: a disk fills
    interval: 1m
    input_series:
      - {series: 'storpool_finding{kind="disk-filling", level="warning"}', values: 1x19 stale}
    promql_expr_test:
      - {eval_time: 10m, expr: 'count(ALERTS{alertname="StorpoolNeedsAttention", alertstate="firing"})', exp_samples: []}
      - {eval_time: 16m, expr: 'count(ALERTS{alertname="StorpoolNeedsAttention", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 21m, expr: 'count(ALERTS{alertname="StorpoolNeedsAttention", alertstate="firing"})', exp_samples: []}
  - name: an alarm is acknowledged
    interval: 1m
    input_series:
      - {series: 'storpool_alarms', values: 0 2 2 0}
    promql_expr_test:
      - {eval_time: 0m, expr: 'count(ALERTS{alertname="StorpoolAlarms", alertstate="firing"})', exp_samples: []}
      - {eval_time: 2m, expr: 'count(ALERTS{alertname="StorpoolAlarms", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 3m, expr: 'count(ALERTS{alertname="StorpoolAlarms", alertstate="firing"})', exp_samples: []}
  - name: writes fail
    interval: 1m
    input_series:
      - {series: 'storpool_volume_errors_total', values: 0 0 3x10}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count(ALERTS{alertname="StorpoolRequestsFail", alertstate="firing"})', exp_samples: []}
      - {eval_time: 3m, expr: 'count(ALERTS{alertname="StorpoolRequestsFail", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 9m, expr: 'count(ALERTS{alertname="StorpoolRequestsFail", alertstate="firing"})', exp_samples: []}
  - name: a request outlasts a failover
    interval: 1m
    input_series:
      - {series: 'storpool_client_oldest_request_seconds', values: 0 8 68 0}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count(ALERTS{alertname="StorpoolRequestsStalled", alertstate="firing"})', exp_samples: []}
      - {eval_time: 2m, expr: 'count(ALERTS{alertname="StorpoolRequestsStalled", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 3m, expr: 'count(ALERTS{alertname="StorpoolRequestsStalled", alertstate="firing"})', exp_samples: []}
  - name: one write in ten is slow
    interval: 1m
    input_series:
      - {series: 'storpool_client_request_seconds_bucket{le="0.001"}', values: 0+90x20 1900+100x10}
      - {series: 'storpool_client_request_seconds_bucket{le="1"}', values: 0+100x31}
      - {series: 'storpool_client_request_seconds_bucket{le="+Inf"}', values: 0+100x31}
    promql_expr_test:
      - {eval_time: 5m, expr: 'count(ALERTS{alertname="StorpoolRequestsSlow", alertstate="firing"})', exp_samples: []}
      - {eval_time: 15m, expr: 'count(ALERTS{alertname="StorpoolRequestsSlow", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="StorpoolRequestsSlow", alertstate="firing"})', exp_samples: []}
  - name: a scrub finds damage
    interval: 1m
    input_series:
      - {series: 'storpool_disk_damage_total', values: 0 0 5x70}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count(ALERTS{alertname="StorpoolDriveDamagesData", alertstate="firing"})', exp_samples: []}
      - {eval_time: 3m, expr: 'count(ALERTS{alertname="StorpoolDriveDamagesData", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 65m, expr: 'count(ALERTS{alertname="StorpoolDriveDamagesData", alertstate="firing"})', exp_samples: []}
