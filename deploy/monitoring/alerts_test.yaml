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
      - { series: 'rmq_namesrv_brokers', values: 3x20 0x20 }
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
