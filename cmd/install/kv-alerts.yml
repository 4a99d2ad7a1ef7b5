# Prometheus alert rules for kv-serve: list this file under rule_files.
# Scrape every node, as kv-admin(7) describes. Name the job "kv", or KvNodeDown
# covers only the servers that answered during the last day.
groups:
  - name: kv
    rules:
      - alert: KvNodeDown
        expr: up == 0 and on (job, instance) (up{job="kv"} or max_over_time(kv_uptime_seconds[1d]))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The server cannot be scraped. Read its log, and start it.
      - alert: KvNoQuorum
        expr: kv_quorum == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node cannot reach a majority. Run kv-cluster status.
      - alert: KvNoFailureTolerated
        expr: kv_failures_tolerated == 0 and kv_quorum == 1 and kv_cluster_size > 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The cluster cannot survive another failure. Run kv-cluster status.
      - alert: KvNodeUnhealthy
        expr: count without (state) (kv_state_info{state!="ok"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node does not take part fully. Run kv-cluster status.
      - alert: KvNodeBehind
        expr: kv_lag > 10000 or kv_keys_to_repair > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A node stays behind the others. Check its disk and network.
      - alert: KvClockSkew
        expr: abs(kv_clock_ahead_ms) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock is over a second off the leader's. Check NTP.
      - alert: KvDiskFull
        expr: kv_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: New data is refused. Free disk space, or delete keys.
      - alert: KvReadOnly
        expr: kv_read_only == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A write has failed. Fix the disk, and restart the server.
      - alert: KvDiskStalled
        expr: kv_disk_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A sync or write is hanging. Check the disk.
      - alert: KvDataDamaged
        expr: kv_damaged_items > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Some keys are unreadable. See "Data is damaged" in kv-troubleshooting(7).
      - alert: KvDiskCorrupts
        expr: increase(kv_healed_items_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Corrupt items were repaired from another copy. Replace the disk.
      - alert: KvMemoryFull
        expr: kv_memory_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: New keys are refused. Raise --max-memory, or delete keys.
      - alert: KvSearchSuspended
        expr: kv_search_suspended == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Searches are refused. The index needs memory or disk space.
      - alert: KvLongPauses
        expr: kv_loop_longest_recent_ms > 500
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The event loop keeps pausing. kv-stat lists the slowest requests.
      - alert: KvCertificateExpires
        expr: kv_certificate_ends - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The TLS certificate expires within two weeks. Renew it.
      - alert: KvCaExpires
        expr: kv_ca_certificate_ends - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: The CA certificate expires within a month. Renew it.
      - alert: KvFailedLogins
        expr: increase(kv_wrong_tokens_total[10m]) > 10
        labels: {severity: warning}
        annotations:
          summary: Clients send invalid tokens. Read the server's log.
      - alert: KvTooManyClients
        expr: increase(kv_connections_refused_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Connections are refused. Look for a leak, or raise --max-clients.
      - alert: KvStalledClients
        expr: increase(kv_connections_timed_out_total[10m]) > 10
        labels: {severity: warning}
        annotations:
          summary: Stalled connections were closed. Check the clients and the network.
