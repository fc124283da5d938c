# Alerts for a libstorpool cluster whose daemons Prometheus reads as the job "storpool"
# (docs/operations/monitoring.md). What metadata finds wrong is one metric, so new kinds need no new
# rule.
groups:
  - name: storpool
    rules:
      - alert: StorpoolDaemonDown
        expr: up{job="storpool"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
          description: Start the daemon, or see that Prometheus has a token that holds.
      - alert: StorpoolNoLeader
        expr: absent(storpool_metadata_leads == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No daemon of metadata leads
          description: Volumes go on, but not past the next failure. Run "storpoolctl metadata status".
      - alert: StorpoolDataAtRisk
        expr: storpool_finding{level="critical"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.kind }}"
          description: Something stands still or is lost, or would be with one disk more. Run "storpoolctl explain".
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
          description: It is healthy, but not for long unless somebody does something. Run "storpoolctl explain".
      - alert: StorpoolAlarms
        expr: storpool_alarms > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} alarms are not acknowledged"
          description: Read "storpoolctl alarm list", then say "storpoolctl alarm all acknowledge".
      - alert: StorpoolRequestsFail
        expr: increase(storpool_volume_errors_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Requests to volume {{ $labels.volume }} fail at client {{ $labels.client }}"
          description: A disk is full, or blocks are lost. Run "storpoolctl explain".
      - alert: StorpoolRequestsSlow
        expr: >-
          histogram_quantile(0.99, sum by (client, op, le) (rate(storpool_client_request_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One {{ $labels.op }} in a hundred takes {{ $value | humanizeDuration }} at client {{ $labels.client }}"
          description: Compare the disks by "storpoolctl disk list performance".
      - alert: StorpoolDriveDamagesData
        expr: increase(storpool_disk_damage_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A scrub has found damage on disk {{ $labels.disk }}"
          description: If it goes on, replace the drive.
