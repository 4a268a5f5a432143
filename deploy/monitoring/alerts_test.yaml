# promtool test rules alerts_test.yaml
# Every series is healthy for 20 minutes and then fails. Instance b is a replica.
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="quorate",instance="a"}', values: 1x20 0x20 }
      - { series: 'rmq_writable{instance="a"}', values: 1x20 0x20 }
      - { series: 'rmq_writable{instance="b"}', values: 0x41 }
      - { series: 'rmq_replica_in_sync', values: 1x20 0x20 }
      - { series: 'rmq_group_sync_state_set_size', values: 3x20 2x20 }
      - { series: 'rmq_proxy_failures_total', values: 0x20 1+1x20 }
      - { series: 'rmq_ack_failed_total', values: 0x20 1+1x20 }
      - { series: 'rmq_possible_loss_messages_total', values: 0x20 4x20 }
      - { series: 'rmq_group_unclean_elections', values: 0x20 1x20 }
      - { series: 'rmq_controller_leader_known', values: 1x20 0x20 }
      - { series: 'rmq_namesrv_topics', values: 9x41 }
      - { series: 'rmq_namesrv_brokers', values: 3x20 stale }
      - { series: 'rmq_commitlog_disk_ratio', values: 0.5x20 0.82x20 }
      - { series: 'rocketmq_consumer_lag_latency_milliseconds{instance="c"}', values: 0x20 700000x20 }
      - { series: 'rocketmq_consumer_lag_latency_milliseconds{instance="b"}', values: 700000x41 }
      - { series: 'process_open_fds{job="quorate"}', values: 10x20 90x20 }
      - { series: 'process_max_fds{job="quorate"}', values: 100x41 }
      - { series: 'rmq_writable{instance="c",node_id="other"}', values: 1x41 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="QuorateServerDown"}', value: 1 }
          - { labels: '{alertname="QuorateGroupNotWritable"}', value: 1 }
          - { labels: '{alertname="QuorateReplicaOutOfSync"}', value: 1 }
          - { labels: '{alertname="QuorateSyncStateSetShrunk"}', value: 1 }
          - { labels: '{alertname="QuorateSendsNotAcknowledged"}', value: 1 }
          - { labels: '{alertname="QuoratePossibleMessageLoss"}', value: 1 }
          - { labels: '{alertname="QuorateUncleanElection"}', value: 1 }
          - { labels: '{alertname="QuorateControllerWithoutLeader"}', value: 1 }
          - { labels: '{alertname="QuorateNameServerWithoutBrokers"}', value: 1 }
          - { labels: '{alertname="QuorateDiskFilling"}', value: 1 }
          - { labels: '{alertname="QuorateConsumerLag"}', value: 1 }
          - { labels: '{alertname="QuorateFileDescriptorsLow"}', value: 1 }
          - { labels: '{alertname="QuorateProxyFailingRequests"}', value: 1 }

  - name: only sends that stay slow raise an alert
    interval: 1m
    input_series:
      - { series: 'rmq_ack_wait_seconds_bucket{instance="slow",le="0.25"}', values: 0x30 }
      - { series: 'rmq_ack_wait_seconds_bucket{instance="slow",le="1"}', values: 0+60x30 }
      - { series: 'rmq_ack_wait_seconds_bucket{instance="slow",le="+Inf"}', values: 0+60x30 }
      - { series: 'rmq_ack_wait_seconds_bucket{instance="burst",le="0.25"}', values: 0+60x10 600x3 660+60x15 }
      - { series: 'rmq_ack_wait_seconds_bucket{instance="burst",le="1"}', values: 0+60x30 }
      - { series: 'rmq_ack_wait_seconds_bucket{instance="burst",le="+Inf"}', values: 0+60x30 }
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="QuorateSendsSlow",instance="slow"}', value: 1 }

  - name: each unhealthy host is named
    interval: 1m
    input_series:
      - { series: 'rmq_broker_condition{instance="slow",condition="slow-fsync"}', values: 0x10 1x10 }
      - { series: 'rmq_broker_condition{instance="damaged",condition="no-good-copy"}', values: 0x10 1x10 }
      - { series: 'rmq_broker_condition{instance="rejoined",condition="store-set-aside"}', values: 1x21 }
      - { series: 'rmq_undeliverable_messages_total{instance="parking"}', values: 0x10 1x10 }
      - { series: 'rmq_repairs_total{instance="repaired"}', values: 0x10 1x10 }
      - { series: 'rmq_scrub_finished_timestamp_seconds{instance="unscrubbed"}', values: -1208880x21 } # 14 days old after 12 minutes
      - { series: 'rmq_proxy_master_unreachable{instance="cut"}', values: 0x10 1x10 }
      - { series: 'rmq_shed_total{instance="flooded"}', values: 0x10 100+100x10 }
      - { series: 'rmq_broker_condition{instance="flooded",condition="overloaded"}', values: 0x10 1x10 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 10m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="QuorateBrokerUnhealthy",instance="slow"}', value: 1 }
          - { labels: '{alertname="QuorateMessagesDamaged",instance="damaged"}', value: 1 }
          - { labels: '{alertname="QuorateMessagesUndeliverable",instance="parking"}', value: 1 }
          - { labels: '{alertname="QuorateDamageRepaired",instance="repaired"}', value: 1 }
          - { labels: '{alertname="QuorateScrubOverdue",instance="unscrubbed"}', value: 1 }
          - { labels: '{alertname="QuorateProxyCutOff",instance="cut"}', value: 1 }
          - { labels: '{alertname="QuorateSheddingLoad",instance="flooded"}', value: 1 }

  - name: a quota is reported once for each replica group
    interval: 1m
    input_series:
      - { series: 'rmq_quota_limit{node_id="a",instance="master",quota="q",kind="stored_bytes"}', values: 100x21 }
      - { series: 'rmq_quota_used{node_id="a",instance="master",quota="q",kind="stored_bytes"}', values: 89x10 90x10 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 10m, exp_samples: [] }
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="QuorateQuotaNearlyFull",node_id="a"}', value: 1 }

  - name: unread messages are reported once for each replica group
    interval: 1m
    input_series:
      - { series: 'rmq_broker_condition{node_id="a",instance="master",condition="unread-backlog"}', values: 0x10 1x10 }
      - { series: 'rmq_broker_condition{node_id="a",instance="replica",condition="unread-backlog"}', values: 0x10 1x10 }
      - { series: 'rmq_broker_condition{node_id="b",condition="dead-letters-expiring"}', values: 0x10 1x10 }
      - { series: 'rmq_retention_unread_deleted_total{node_id="c"}', values: 0x10 7x10 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 10m, exp_samples: [] }
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="QuorateUnreadBacklog",node_id="a"}', value: 1 }
          - { labels: '{alertname="QuorateDeadLettersExpiring",node_id="b"}', value: 1 }
          - { labels: '{alertname="QuorateUnreadMessagesDeleted",node_id="c"}', value: 1 }

  - name: one certificate reaches its last 30 days after 20.5 minutes, and an expired one is renewed
    interval: 1m
    input_series:
      - { series: 'rmq_tls_certificate_expiry_timestamp_seconds{instance="soon"}', values: 2593230x60 }
      - { series: 'rmq_tls_certificate_expiry_timestamp_seconds{instance="renewed"}', values: 60x30 157680000x30 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="QuorateCertificateExpiring",instance="renewed"}', value: 1 }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="QuorateCertificateExpiring",instance="soon"}', value: 1 }

  - name: events before the first scrape
    interval: 1m
    input_series:
      - { series: 'rmq_possible_loss_messages_total', values: 4x200 }
      - { series: 'rmq_ack_failed_total', values: 4x200 }
      - { series: 'rmq_group_unclean_elections', values: 1x200 }
      - { series: 'rmq_proxy_failures_total', values: 4x200 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{alertname="QuoratePossibleMessageLoss"}', value: 1 }
          - { labels: '{alertname="QuorateSendsNotAcknowledged"}', value: 1 }
          - { labels: '{alertname="QuorateUncleanElection"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="QuoratePossibleMessageLoss"}', value: 1 }
          - { labels: '{alertname="QuorateProxyFailingRequests"}', value: 1 }
          - { labels: '{alertname="QuorateUncleanElection"}', value: 1 }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 70m, exp_samples: [] }

  - name: loss at a restart
    interval: 1m
    input_series:
      - { series: 'rmq_possible_loss_messages_total{instance="long-down"}', values: 0x9 stale _x109 4x99 }
      - { series: 'rmq_possible_loss_messages_total{instance="same-count"}', values: 4x219 }
      - { series: 'process_start_time_seconds{instance="same-count"}', values: 0x119 7200x99 }
      - { series: 'rmq_possible_loss_messages_total{instance="no-loss"}', values: 4x119 0x99 }
      - { series: 'process_start_time_seconds{instance="no-loss"}', values: 0x119 7200x99 }
      - { series: 'rmq_possible_loss_messages_total{instance="missed-scrape"}', values: 4x64 stale 4x153 }
      - { series: 'rmq_possible_loss_messages_total{instance="replaced"}', values: _x120 4 stale }
    promql_expr_test:
      - { expr: 'count by (instance) (ALERTS{alertstate="firing"})', eval_time: 110m, exp_samples: [] }
      - expr: count by (instance) (ALERTS{alertstate="firing"})
        eval_time: 125m
        exp_samples:
          - { labels: '{instance="long-down"}', value: 1 }
          - { labels: '{instance="same-count"}', value: 1 }
          - { labels: '{instance="replaced"}', value: 1 }
      - { expr: 'count by (instance) (ALERTS{alertstate="firing"})', eval_time: 190m, exp_samples: [] }

  - name: unclean elections
    interval: 1m
    input_series:
      - { series: 'rmq_group_unclean_elections{broker_set="old",instance="a"}', values: 1x99 stale }
      - { series: 'rmq_group_unclean_elections{broker_set="old",instance="b"}', values: _x100 1x30 }
      - { series: 'rmq_group_unclean_elections{broker_set="new",instance="a"}', values: 1x99 stale }
      - { series: 'rmq_group_unclean_elections{broker_set="new",instance="b"}', values: _x100 2x30 }
      - { series: 'rmq_group_unclean_elections{broker_set="full",instance="a"}', values: 16x130 }
      - { series: 'rmq_group_unclean_last_epoch{broker_set="full",instance="a"}', values: 40x99 41x30 }
    promql_expr_test:
      - { expr: 'count by (broker_set) (ALERTS{alertstate="firing"})', eval_time: 90m, exp_samples: [] }
      - expr: count by (broker_set) (ALERTS{alertstate="firing"})
        eval_time: 105m
        exp_samples:
          - { labels: '{broker_set="new"}', value: 1 }
          - { labels: '{broker_set="full"}', value: 1 }

  - name: servers that are gone
    interval: 1m
    input_series:
      - { series: 'rmq_writable{cluster="c",node_id="no-brokers"}', values: 1x9 stale }
      - { series: 'rmq_group_master_id{cluster="c",broker_set="never-scraped"}', values: 0x30 }
      - { series: 'rmq_writable{cluster="c",node_id="no-namesrv"}', values: 1x30 }
      - { series: 'rmq_namesrv_brokers{cluster="c",broker_set="no-namesrv"}', values: 3x9 stale }
      - { series: 'rmq_writable{cluster="c",node_id="no-controllers"}', values: 1x9 0x20 }
      - { series: 'rmq_group_master_id{cluster="c",broker_set="no-controllers"}', values: 1x9 stale }
      - { series: 'rmq_writable{cluster="c",node_id="no-replicas"}', values: 1x30 }
      - { series: 'rmq_alive_replicas{cluster="c",node_id="no-replicas"}', values: 3x9 1x20 }
      - { series: 'rmq_required_acks{cluster="c",node_id="no-replicas"}', values: 2x30 }
      - { series: 'rmq_writable{cluster="c",node_id="healthy"}', values: 1x30 }
      - { series: 'rmq_group_master_id{cluster="c",broker_set="healthy"}', values: 1x30 }
      - { series: 'rmq_namesrv_brokers{cluster="c",broker_set="healthy"}', values: 3x30 }
    promql_expr_test:
      - expr: count by (alertname, severity, node_id) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="QuorateGroupNotWritable",severity="critical",node_id="no-brokers"}', value: 1 }
          - { labels: '{alertname="QuorateGroupNotWritable",severity="critical",node_id="never-scraped"}', value: 1 }
          - { labels: '{alertname="QuorateGroupNotWritable",severity="critical",node_id="no-controllers"}', value: 1 }
          - { labels: '{alertname="QuorateGroupNotWritable",severity="critical",node_id="no-replicas"}', value: 1 }
          - { labels: '{alertname="QuorateGroupNotRegistered",severity="critical",node_id="no-namesrv"}', value: 1 }
          - { labels: '{alertname="QuorateControllersDown",severity="critical",node_id="no-controllers"}', value: 1 }

  - name: a retired group stays silent without its rule, until it returns
    interval: 1m
    input_series:
      - { series: 'rmq_writable{cluster="c",node_id="g"}', values: 1x9 stale _x49 0x9 }
      - { series: 'rmq_group_master_id{cluster="c",broker_set="g"}', values: 1x9 stale }
      - { series: 'quorate:group_retired{cluster="c",node_id="g"}', values: _x20 1x4 stale }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="QuorateGroupNotWritable"}', value: 1 }
          - { labels: '{alertname="QuorateControllersDown"}', value: 1 }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 22m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 55m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - { labels: '{alertname="QuorateGroupNotWritable"}', value: 1 }

  - name: backups and archives
    interval: 1m
    input_series:
      - { series: 'rmq_tier_backup_age_seconds{cluster="c",node_id="late"}', values: 0+60x40 }
      - { series: 'rmq_tier_backup_interval_seconds{cluster="c",node_id="late"}', values: 10x40 }
      - { series: 'rmq_tier_backup_age_seconds{cluster="c",node_id="hourly"}', values: 0+60x40 }
      - { series: 'rmq_tier_backup_interval_seconds{cluster="c",node_id="hourly"}', values: 3600x40 }
      - { series: 'rmq_tier_failing{cluster="c",node_id="late"}', values: 1x40 }
      - { series: 'rmq_tier_failing{cluster="c",node_id="hourly"}', values: 0x32 1x2 0x5 }
      - { series: 'rmq_tier_unarchived_bytes{cluster="c",node_id="late"}', values: 5000000000x40 }
      - { series: 'rmq_tier_unarchived_bytes{cluster="c",node_id="hourly"}', values: 1073741824x40 }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [] }
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="QuorateBackupOverdue",node_id="late"}', value: 1 }
          - { labels: '{alertname="QuorateTierFailing",node_id="late"}', value: 1 }
          - { labels: '{alertname="QuorateArchiveBehind",node_id="late"}', value: 1 }

  - name: mirrors
    interval: 1m
    input_series:
      - { series: 'rmq_mirror_lag_seconds{cluster="c",node_id="stopped",instance="1"}', values: 0+60x10 }
      - { series: 'rmq_mirror_problems{cluster="c",node_id="lacks a group",instance="4"}', values: 1x10 }
      - { series: 'rmq_mirror_diverged{cluster="c",node_id="stopped",instance="1"}', values: 0x2 1x8 }
      - { series: 'rmq_mirror_lag_seconds{cluster="c",node_id="slow replica",instance="2"}', values: 1x10 }
      - { series: 'rmq_mirror_lag_seconds{cluster="c",node_id="slow replica",instance="3"}', values: 0+60x10 }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="QuorateMirrorBehind",node_id="stopped"}', value: 1 }
          - { labels: '{alertname="QuorateMirrorIncomplete",node_id="lacks a group"}', value: 1 }
          - { labels: '{alertname="QuorateMirrorDiverged",node_id="stopped"}', value: 1 }

  - name: a rolling deployment raises no alert, and a lasting problem outlasts a failover
    interval: 1m
    input_series:
      - { series: 'rmq_consumer_group_problem{cluster="c",consumer_group="deployed",kind="different-filters",instance="1"}', values: 1x40 stale }
      - { series: 'rmq_consumer_group_problem{cluster="c",consumer_group="mistaken",kind="different-filters",instance="1"}', values: 1x30 stale }
      - { series: 'rmq_consumer_group_problem{cluster="c",consumer_group="mistaken",kind="different-filters",instance="2"}', values: _x32 1x40 }
    promql_expr_test:
      - expr: count by (alertname, consumer_group) (max_over_time(ALERTS{alertstate="firing"}[70m]))
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="QuorateConsumerGroupProblem",consumer_group="mistaken"}', value: 1 }
