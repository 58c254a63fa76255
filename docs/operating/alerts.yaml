# Rules for Prometheus: rule_files: [alerts.yaml]
groups:
  - name: bloompy
    rules:
      - alert: ServerSilent
        expr: up{job="bloompy"} == 0
        for: 1m
        annotations: {summary: "{{ $labels.instance }} does not answer"}
      - alert: ServerUnhealthy
        expr: bloompy_healthy == 0
        for: 1m
        annotations: {summary: "{{ $labels.instance }} does not serve; its /health says why"}
      - alert: MessagesSetAside
        expr: increase(bloompy_dead_letters_total[15m]) > 0
        annotations: {summary: "{{ $labels.instance }} could not process a message; see its log"}
      - alert: WrongSecret
        expr: increase(bloompy_refused_total{reason="unauthenticated"}[15m]) > 0
        annotations: {summary: "somebody with a wrong secret sends messages to {{ $labels.instance }}"}
      - alert: CertificateEnds
        expr: bloompy_certificate_expiry_time_seconds - time() < 14 * 86400
        annotations: {summary: "the certificate of {{ $labels.instance }} ends within two weeks: renew it"}
      - alert: MetricsMissing
        expr: bloompy_metric_errors > 0
        for: 10m
        annotations: {summary: "{{ $labels.instance }} leaves metrics out; see its log"}
      - alert: SlowDisk
        expr: rate(bloompy_store_sync_seconds_sum[5m]) / rate(bloompy_store_sync_seconds_count[5m]) > 0.1
        for: 10m
        annotations: {summary: "an fsync takes more than 0.1 s on {{ $labels.instance }}"}
      - alert: LeadersChange
        expr: changes(bloompy_log_ballot[15m]) > 5
        annotations: {summary: "{{ $labels.instance }} has had more than 5 elections in 15 minutes; its /health and its log name the likely cause"}
      - alert: ReplicaLags
        expr: bloompy_log_lag_slots > 1000
        for: 5m
        annotations: {summary: "{{ $labels.member }} is {{ $value }} log entries behind, or down"}
      - alert: ChunksLost
        expr: bloompy_fs_chunks_lost > 0
        for: 5m
        annotations: {summary: "{{ $value }} chunks are missing; bloompy fs health names the files"}
      - alert: ChunksShort
        expr: bloompy_fs_chunks_short > 0
        for: 1h
        annotations: {summary: "{{ $value }} chunks are under-replicated for an hour: add DataNodes, or free space on them"}
      - alert: ChunksOrphaned
        expr: bloompy_fs_chunks_orphaned > 0
        for: 1h
        annotations: {summary: "{{ $value }} chunks are newer than the NameNode's store, and may be the only copy of files; see bloompy fs orphans --help"}
      - alert: NamesReadOnly
        expr: bloompy_fs_read_only > 0
        for: 1d
        annotations: {summary: "somebody switched on safe mode a day ago: the file system is still read-only"}
      - alert: NameNodeDiskFull
        expr: bloompy_fs_full > 0
        annotations: {summary: "the disk of the NameNode is nearly full, so nobody can add files: free some space"}
      - alert: DataNodeGone
        expr: bloompy_fs_datanodes < max_over_time(bloompy_fs_datanodes[1d])
        for: 10m
        annotations: {summary: "only {{ $value }} DataNodes are left at {{ $labels.instance }}: at least one is down"}
      - alert: DiskFull
        expr: bloompy_fs_datanode_free_bytes / (bloompy_fs_datanode_free_bytes + bloompy_fs_datanode_used_bytes) < 0.1
        for: 10m
        annotations: {summary: "less than a tenth of the disk of {{ $labels.instance }} is free"}
      - alert: JobsWait
        expr: bloompy_mr_tasks_waiting > 0 and bloompy_mr_trackers == 0
        for: 1m
        annotations: {summary: "jobs wait, because there is no TaskTracker"}
