# promtool test rules alerts_outage_test.yaml
# An outage that is longer than every range in the rules.
rule_files: [alerts.yaml]
evaluation_interval: 1h
tests:
  - interval: 1h
    input_series:
      - { series: 'rmq_writable{cluster="c",node_id="g"}', values: 1 1 stale }
    promql_expr_test:
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 20d
        exp_samples:
          - { labels: '{alertname="QuorateGroupNotWritable",node_id="g"}', value: 1 }
