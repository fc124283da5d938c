# Alerts for a libstorpool cluster whose daemons Prometheus scrapes as the job "storpool"
# (docs/operations/monitoring.md). All findings share one metric, so a new kind needs no new rule.
groups:
  - name: storpool
    rules:
      - alert: StorpoolDaemonDown
        expr: up{job="storpool"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
          description: Start the daemon, or check that Prometheus has a valid token.
      - alert: StorpoolNoLeader
        expr: absent(storpool_metadata_leads == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Metadata has no leader
          description: I/O continues, but failover is not possible. Run "storpoolctl metadata status".
      - alert: StorpoolDataAtRisk
        expr: storpool_finding{level="critical"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.kind }}"
          description: I/O is blocked or data is lost, or would be after one more disk failure. Run "storpoolctl explain".
      - alert: StorpoolDegraded
        expr: >-
          storpool_finding{level="degraded"}
          unless (storpool_finding{kind=~"disk-opening|chains-.*"} and on () storpool_maintenance_left_seconds > 0)
          unless (storpool_finding{kind="node-down"} and on (subject)
          label_replace(storpool_maintenance_left_seconds > 0, "subject", "node $1", "node", "(.+)"))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.kind }}"
          description: The cluster is not healthy. Run "storpoolctl explain".
      - alert: StorpoolNeedsAttention
        expr: storpool_finding{level="warning"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.kind }}"
          description: The cluster is healthy but needs attention soon. Run "storpoolctl explain".
      - alert: StorpoolAlarms
        expr: storpool_alarms > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} alarms are not acknowledged"
          description: Read "storpoolctl alarm list", then run "storpoolctl alarm all acknowledge".
      - alert: StorpoolRequestsFail
        expr: increase(storpool_volume_errors_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Requests to volume {{ $labels.volume }} fail at client {{ $labels.client }}"
          description: A disk is full, or blocks are lost. Run "storpoolctl explain".
      - alert: StorpoolRequestsStalled
        expr: storpool_client_oldest_request_seconds >= 10
        labels: {severity: critical}
        annotations:
          summary: "A request has waited for {{ $value | humanizeDuration }} at client {{ $labels.client }}"
          description: Run "storpoolctl explain" to see what it waits for.
      - alert: StorpoolRequestsSlow
        expr: >-
          histogram_quantile(0.99, sum by (client, op, le) (rate(storpool_client_request_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 {{ $labels.op }} latency is {{ $value | humanizeDuration }} at client {{ $labels.client }}"
          description: Compare the disks with "storpoolctl disk list performance".
      - alert: StorpoolDriveDamagesData
        expr: increase(storpool_disk_damage_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Damage was found on disk {{ $labels.disk }}"
          description: If errors recur, replace the drive.
