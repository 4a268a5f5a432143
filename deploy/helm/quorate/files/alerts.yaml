# Prometheus alert rules. The scrape job must be named "quorate", as in prometheus.yaml.
groups:
  - name: quorate
    rules:
      # The series of a server that is gone are absent, not 0. These rules remember each replica group and who reported it.
      - record: quorate:group_reported
        expr: max by (cluster, node_id) (rmq_writable) * 0 + 1
        labels: { source: broker }
      - record: quorate:group_reported
        expr: max by (cluster, node_id) (label_replace(rmq_group_master_id, "node_id", "$1", "broker_set", "(.*)")) * 0 + 1
        labels: { source: controller }
      - record: quorate:group_reported
        expr: max by (cluster, node_id) (label_replace(rmq_namesrv_brokers, "node_id", "$1", "broker_set", "(.*)")) * 0 + 1
        labels: { source: namesrv }
      # 1 from the first report on, 0 once retired (docs/operations/retire.md). The rule reads its own result, so the range
      # limits only how long Prometheus itself may be down.
      - record: quorate:group_known
        expr: |
          0 * (quorate:group_reported or last_over_time(quorate:group_known[7d])) and on (cluster, node_id) quorate:group_retired
          or quorate:group_reported
          or last_over_time(quorate:group_known[7d])

      - alert: QuorateServerDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          description: Check the process and its log.
      - alert: QuorateGroupNotWritable
        # A master with fewer live replicas than a send needs stores messages but acknowledges none.
        expr: |
          max by (cluster, node_id) (quorate:group_known) == 1
          unless on (cluster, node_id) (rmq_writable == 1 unless rmq_alive_replicas < rmq_required_acks)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No broker of {{ $labels.node_id }} accepts messages."
          description: Check that its brokers run, then run quorate cluster ha why-not-writable for each. If it was removed, retire it.
      - alert: QuorateGroupNotRegistered
        expr: quorate:group_known{source="namesrv"} == 1 unless quorate:group_reported and on (cluster, node_id) rmq_writable == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No NameServer lists {{ $labels.node_id }}, so clients cannot find it."
          description: Check that the NameServers run, and namesrvAddr on the brokers.
      - alert: QuorateControllersDown
        expr: quorate:group_known{source="controller"} == 1 unless quorate:group_reported
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No Controller reports {{ $labels.node_id }}."
          description: Writes stop without a majority of Controllers. Check that they run and can be scraped.
      - alert: QuorateReplicaOutOfSync
        expr: rmq_replica_in_sync == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.replica }} of {{ $labels.node_id }} is out of sync."
          description: Run quorate cluster ha watch for the master.
      - alert: QuorateSyncStateSetShrunk
        expr: max by (cluster, broker_set) (rmq_group_sync_state_set_size) < max by (cluster, broker_set) (max_over_time(rmq_group_sync_state_set_size[1d]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.broker_set }} has lost an in-sync broker."
          description: Restore it before another fails; see quorate cluster controllers status.
      # increase() misses what a counter counted before its first scrape. The second term finds a series that begins above 0, and
      # the third a server that restarted and counted up to its old value again.
      - alert: QuorateSendsNotAcknowledged
        expr: |
          increase(rmq_ack_failed_total[5m]) > 0
          or max_over_time(rmq_ack_failed_total[5m]) > 0
            unless max_over_time(rmq_ack_failed_total[5m]) == last_over_time(rmq_ack_failed_total[1d] offset 5m)
          or rmq_ack_failed_total > 0
            and on (instance) process_start_time_seconds - last_over_time(process_start_time_seconds[1d] offset 5m) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} stored messages that it could not acknowledge."
          description: Check its disk and replicas with quorate cluster ha watch.
      - alert: QuorateSheddingLoad
        expr: rate(rmq_shed_total[2m]) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is shedding load."
          description: It or a master behind it is overloaded. Slow the heaviest producers down, or add CPU, proxies or replica groups.
      - alert: QuorateQuotaNearlyFull
        expr: max by (cluster, node_id, quota) (rmq_quota_used{kind="stored_bytes"} / rmq_quota_limit{kind="stored_bytes"}) >= 0.9
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "Quota {{ $labels.quota }} has used 90% of its stored bytes in {{ $labels.node_id }}."
          description: At the limit, its sends are refused until older messages expire. Raise it with `quorate quota set --stored-bytes`.
      - alert: QuorateSendsSlow
        # A broker reports slow-fsync below one second only if the other members are much faster.
        expr: histogram_quantile(0.5, sum by (cluster, node_id, instance, le) (rate(rmq_ack_wait_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Half of the sends to {{ $labels.instance }} take over 250 ms."
          description: Check the disks of its replica group, and the network between the members.
      - alert: QuoratePossibleMessageLoss
        expr: |
          increase(rmq_possible_loss_messages_total[1h]) > 0
          or max_over_time(rmq_possible_loss_messages_total[1h]) > 0
            unless max_over_time(rmq_possible_loss_messages_total[1h]) == last_over_time(rmq_possible_loss_messages_total[1d] offset 1h)
          or rmq_possible_loss_messages_total > 0
            and on (instance) process_start_time_seconds - last_over_time(process_start_time_seconds[1d] offset 1h) > 5
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} truncated messages that may have been acknowledged."
          description: Run quorate cluster events for this broker.
      - alert: QuorateUncleanElection
        # All Controllers report the same history, so a new one is no event. The count stops at 16; the epoch keeps growing.
        expr: |
          max by (cluster, broker_set) (max_over_time(rmq_group_unclean_elections[1h])) > 0
            unless max by (cluster, broker_set) (max_over_time(rmq_group_unclean_elections[1h]))
              <= max by (cluster, broker_set) (last_over_time(rmq_group_unclean_elections[7d] offset 1h))
          or max by (cluster, broker_set) (max_over_time(rmq_group_unclean_last_epoch[1h]))
            > max by (cluster, broker_set) (last_over_time(rmq_group_unclean_last_epoch[7d] offset 1h))
        labels: { severity: critical }
        annotations:
          summary: "An unclean election in {{ $labels.broker_set }} may have lost messages."
          description: Run quorate cluster controllers status.
      - alert: QuorateControllerWithoutLeader
        expr: rmq_controller_leader_known == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Controller {{ $labels.instance }} knows no Raft leader."
          description: Writes stop without a majority of Controllers. Check them and their Raft ports.
      - alert: QuorateNameServerWithoutBrokers
        expr: rmq_namesrv_topics unless on (instance) rmq_namesrv_brokers > 0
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
          description: Add space. By default, consumed messages are deleted before they expire from 85%, and sends fail from 90%.
      - alert: QuorateUnreadBacklog
        expr: max by (cluster, node_id) (rmq_broker_condition{condition="unread-backlog"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Unread messages take over half of the room on a disk of {{ $labels.node_id }}."
          description: Sends fail once it is full. quorate cluster health names the consumer group or topic.
      - alert: QuorateDeadLettersExpiring
        expr: max by (cluster, node_id) (rmq_broker_condition{condition="dead-letters-expiring"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Dead letters of {{ $labels.node_id }} are in the last third of their retention."
          description: quorate cluster health names their consumer group. Export or resend them with quorate msg dlq.
      - alert: QuorateUnreadMessagesDeleted
        expr: max by (cluster, node_id) (increase(rmq_retention_unread_deleted_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Retention has deleted unread messages of {{ $labels.node_id }}."
          description: Run quorate cluster events --kind unread-removed for its brokers.
      - alert: QuorateBrokerUnhealthy
        expr: rmq_broker_condition{condition!~"no-good-copy|store-set-aside|unread-backlog|dead-letters-expiring|overloaded"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} is unhealthy: {{ $labels.condition }}."
          description: Run quorate cluster health for the details and the remedy.
      - alert: QuorateMessagesDamaged
        expr: rmq_broker_condition{condition="no-good-copy"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has damaged messages, and no reachable broker has a good copy."
          description: Their consumers wait. Start every member of the replica group, then run quorate cluster health.
      - alert: QuorateDamageRepaired
        expr: increase(rmq_repairs_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} repaired damage in its store."
          description: Nothing was lost. Check the disk, and replace it if this repeats.
      - alert: QuorateScrubOverdue
        expr: time() - rmq_scrub_finished_timestamp_seconds > 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has finished no scrub for 14 days."
          description: Damage may go unnoticed. Raise scrubBytesPerSecond.
      - alert: QuorateMessagesUndeliverable
        expr: increase(rmq_undeliverable_messages_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} parked or dropped messages that it could not deliver."
          description: Run quorate cluster events --kind undeliverable for this broker.
      - alert: QuorateBackupOverdue
        # The bound of quorate cluster health. Only a master whose backup is on has these series.
        expr: max by (cluster, node_id) (rmq_tier_backup_age_seconds - 2 * rmq_tier_backup_interval_seconds) > 300
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The backup of {{ $labels.node_id }} is over 5 minutes late."
          description: A restore would lose everything since the backup time. Run quorate backup status.
      - alert: QuorateMirrorBehind
        # The master has the newest round. The series is absent during the first copy and after the promotion.
        expr: min by (cluster, node_id) (rmq_mirror_lag_seconds) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The mirror of {{ $labels.node_id }} is over a minute behind its source."
          description: A promotion would lose the messages since its last round. Run quorate mirror status.
      - alert: QuorateMirrorDiverged
        expr: max by (cluster, node_id) (rmq_mirror_diverged) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The source of the mirror {{ $labels.node_id }} has reused offsets."
          description: Some queues are no longer copied. quorate mirror status names them.
      - alert: QuorateMirrorIncomplete
        expr: max by (cluster, node_id) (rmq_mirror_problems) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The mirror {{ $labels.node_id }} does not copy everything."
          description: A promotion would lack a topic, a replica group or users. quorate mirror status names them.
      - alert: QuorateTierFailing
        expr: rmq_tier_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The backup or archive of {{ $labels.instance }} fails."
          description: Run quorate cluster health for the error. Check the bucket and its credentials.
      - alert: QuorateArchiveBehind
        expr: max by (cluster, node_id) (rmq_tier_unarchived_bytes) > 4 * 1024 ^ 3
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Over 4 GiB of the CommitLog of {{ $labels.node_id }} wait for the archive."
          description: Unarchived files are never deleted, so sends fail once the disk is full. Run quorate backup status.
      - alert: QuorateConsumerLag
        expr: rocketmq_consumer_lag_latency_milliseconds > 600000 and on (instance) rmq_writable == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.consumer_group }} is over 10 minutes behind on {{ $labels.topic }}."
          description: Run quorate group lag and quorate group members.
      - alert: QuorateConsumerGroupProblem
        # Members differ during a rolling deployment, so the problem must last. The aggregation lets it outlast a failover.
        expr: max by (cluster, consumer_group, kind) (max_over_time(rmq_consumer_group_problem[2m])) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The consumers of {{ $labels.consumer_group }} have had the problem {{ $labels.kind }} for an hour."
          description: The application may miss or repeat messages. Run quorate group members for the cause and the remedy.
      - alert: QuorateFileDescriptorsLow
        expr: process_open_fds{job="quorate"} / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses over 80% of its file descriptors."
          description: Raise LimitNOFILE or find the client that leaks connections.
      - alert: QuorateCertificateExpiring
        expr: rmq_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires within 30 days, or has expired."
          description: Replace the file tls.server.certPath. For a generated cluster, run quorate config generate --join DIR --renew.
      - alert: QuorateProxyFailingRequests
        expr: |
          rate(rmq_proxy_failures_total[2m]) > 0
          or min_over_time(rmq_proxy_failures_total[10m]) > 0 unless last_over_time(rmq_proxy_failures_total[1d] offset 10m)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Proxy {{ $labels.instance }} keeps failing requests ({{ $labels.reason }})."
          description: For ambiguous, set proxyGroupPorts. Otherwise run quorate cluster health.
      - alert: QuorateProxyCutOff
        expr: rmq_proxy_master_unreachable == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Proxy {{ $labels.instance }} cannot reach the master of {{ $labels.broker_set }}."
          description: Check the network between the two hosts. Clients of this proxy fail until they move to another.
