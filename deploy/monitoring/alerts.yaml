# Prometheus alert rules. The scrape job must be named "quorate", as in prometheus.yaml.
groups:
  - name: quorate
    rules:
      - alert: QuorateServerDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          description: Check the process and its log.
      - alert: QuorateGroupNotWritable
        expr: max by (cluster, node_id) (rmq_writable) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No broker of {{ $labels.node_id }} accepts messages."
          description: Run quorate ha why-not-writable for each broker.
      - alert: QuorateReplicaOutOfSync
        expr: rmq_replica_in_sync == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.replica }} of {{ $labels.node_id }} is out of sync."
          description: Run quorate ha watch for the master.
      - alert: QuorateSyncStateSetShrunk
        expr: max by (cluster, broker_set) (rmq_group_sync_state_set_size) < max by (cluster, broker_set) (max_over_time(rmq_group_sync_state_set_size[1d]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.broker_set }} has lost an in-sync broker."
          description: Restore it before another fails; see quorate controllers status.
      - alert: QuorateSendsNotAcknowledged
        expr: increase(rmq_ack_failed_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} stored messages that it could not acknowledge."
          description: Check its disk and replicas with quorate ha watch.
      - alert: QuoratePossibleMessageLoss
        expr: increase(rmq_possible_loss_messages_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} truncated messages that may have been acknowledged."
          description: Run quorate event list for this broker.
      - alert: QuorateUncleanElection
        expr: max by (cluster, broker_set) (delta(rmq_group_unclean_elections[1h])) > 0
        labels: { severity: critical }
        annotations:
          summary: "An unclean election in {{ $labels.broker_set }} may have lost messages."
          description: Run quorate controllers status.
      - alert: QuorateControllerWithoutLeader
        expr: rmq_controller_leader_known == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Controller {{ $labels.instance }} knows no Raft leader."
          description: Writes stop without a majority of Controllers. Check them and their Raft ports.
      - alert: QuorateNameServerWithoutBrokers
        expr: rmq_namesrv_brokers == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No broker is registered with {{ $labels.instance }}."
          description: Check namesrvAddr on the brokers.
      - alert: QuorateDiskFilling
        expr: rmq_commitlog_disk_ratio > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The CommitLog disk of {{ $labels.instance }} is over 80% full."
          description: Add space. By default, unexpired messages are deleted from 85% and sends fail from 90%.
      - alert: QuorateConsumerLag
        expr: rocketmq_consumer_lag_latency_milliseconds > 600000 and on (instance) rmq_writable == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.consumer_group }} is over 10 minutes behind on {{ $labels.topic }}."
          description: Run quorate group lag and quorate group members.
      - alert: QuorateFileDescriptorsLow
        expr: process_open_fds{job="quorate"} / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses over 80% of its file descriptors."
          description: Raise LimitNOFILE or find the client that leaks connections.
      - alert: QuorateProxyFailingRequests
        expr: rate(rmq_proxy_failures_total[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Proxy {{ $labels.instance }} keeps failing requests ({{ $labels.reason }})."
          description: For ambiguous, set proxyGroupPorts. Otherwise run quorate cluster health.
