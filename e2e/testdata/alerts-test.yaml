# `promtool test rules` runs this. Nodes are scraped every 15 s.
rule_files: [../../docs/earshot-alerts.yaml]
evaluation_interval: 15s
tests:
  - name: a cluster of three, of which n3 reboots for two minutes while its share moves
    interval: 15s
    input_series:
      - {series: 'up{job="earshot",instance="n1"}', values: 1x80}
      - {series: 'up{job="earshot",instance="n3"}', values: 1x8 0x8 1x62}
      - {series: 'earshot_quorum{job="earshot",instance="n1"}', values: 1x80}
      - {series: 'earshot_answering{job="earshot",instance="n1"}', values: 1x80}
      - {series: 'earshot_answering{job="earshot",instance="n3"}', values: 1x8 stale _x7 0 1x62}
      - {series: 'earshot_node_info{job="earshot",instance="n1",role="node"}', values: 1x80}
      - {series: 'earshot_node_info{job="earshot",instance="n3",role="node"}', values: 1x8 stale _x7 1x63}
      - {series: 'earshot_members{job="earshot",instance="n1",state="failed"}', values: 0x8 1x8 0x62}
      - {series: 'earshot_voters{job="earshot",instance="n1"}', values: 3x80}
      - {series: 'earshot_voters_failed{job="earshot",instance="n1"}', values: 0x8 1x8 0x62}
      - {series: 'earshot_service_buckets{job="earshot",instance="n1",service="web"}', values: 1024x80}
      - {series: 'earshot_buckets_unanswered{job="earshot",instance="n1",service="web"}', values: 0x8 341 0x71}
      - {series: 'earshot_buckets{job="earshot",instance="n1",service="web",state="own"}', values: 683x8 1024x71}
      # Prometheus sees n3 take its share back before it sees n1 give it.
      - {series: 'earshot_buckets{job="earshot",instance="n3",service="web",state="own"}', values: 341x8 stale _x7 0x1 341x61}
      - {series: 'earshot_serving{job="earshot",instance="n1",service="web"}', values: 1x80}
      - {series: 'earshot_serving{job="earshot",instance="n3",service="web"}', values: 1x8 stale _x7 0x4 1x59}
      - {series: 'earshot_config_ok{job="earshot",instance="n1"}', values: 1x20 0x8 1x52}
      - {series: 'earshot_repairs_total{job="earshot",instance="n1"}', values: 0x40 1x40}
      - {series: 'earshot_lease_remaining_ratio_bucket{job="earshot",instance="n1",le="0.1"}', values: 0x40 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m30s, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m45s, exp_samples: []}
  - name: the cluster stands without a quorum
    interval: 15s
    input_series:
      - {series: 'earshot_quorum{job="earshot",instance="n1"}', values: 1 0x20}
      - {series: 'earshot_answering{job="earshot",instance="n1"}', values: 1 0x20}
      - {series: 'earshot_node_info{job="earshot",instance="n1",role="node"}', values: 1x21}
      - {series: 'earshot_answering{job="earshot",instance="w"}', values: 0x21}
      - {series: 'earshot_node_info{job="earshot",instance="w",role="witness"}', values: 1x21}
    promql_expr_test:
      - expr: count by (alertname, severity, instance) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="EarshotNoQuorum",severity="page"}', value: 1}
          - {labels: '{alertname="EarshotSilent",severity="page",instance="n1"}', value: 1}
  - name: two clusters answer the same clients, and one node of the first is cut off
    interval: 15s
    input_series:
      - {series: 'earshot_answering{job="earshot",instance="n1"}', values: 1x20}
      - {series: 'earshot_answering{job="earshot",instance="n2"}', values: 1x20}
      - {series: 'earshot_service_buckets{job="earshot",instance="n1",service="web"}', values: 1024x20}
      - {series: 'earshot_buckets{job="earshot",instance="n1",service="web",state="own"}', values: 1024x20}
      - {series: 'earshot_buckets{job="earshot",instance="n2",service="web",state="inherit"}', values: 1024x20}
      - {series: 'earshot_answering{job="earshot-b",instance="m1"}', values: 1x20}
      - {series: 'earshot_answering{job="earshot-b",instance="m2"}', values: 0x20}
      - {series: 'earshot_service_buckets{job="earshot-b",instance="m1",service="web"}', values: 1024x20}
      - {series: 'earshot_buckets{job="earshot-b",instance="m1",service="web",state="own"}', values: 1024x20}
      - {series: 'earshot_buckets{job="earshot-b",instance="m2",service="web",state="own"}', values: 512x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="EarshotAnsweredTwice",job="earshot"}', value: 1}
  - name: all that can be wrong with servers and machines
    interval: 15s
    input_series:
      - {series: 'up{job="earshot",instance="n2"}', values: 0x80}
      - {series: 'up{job="node",instance="n2"}', values: 0x80}
      - {series: 'up{job="earshot",instance="n1"}', values: 1x80}
      - {series: 'earshot_quorum{job="earshot",instance="n1"}', values: 1x80}
      - {series: 'earshot_members{job="earshot",instance="n1",state="failed"}', values: 1x80}
      - {series: 'earshot_voters{job="earshot",instance="n1"}', values: 2x80}
      - {series: 'earshot_voters_failed{job="earshot",instance="n1"}', values: 0x80}
      - {series: 'earshot_voters{job="earshot-alone",instance="n1"}', values: 1x80}
      - {series: 'earshot_voters_failed{job="earshot-alone",instance="n1"}', values: 0x80}
      - {series: 'earshot_buckets_unanswered{job="earshot",instance="n1",service="web"}', values: 8x80}
      - {series: 'earshot_serving{job="earshot",instance="n1",service="web"}', values: 0x80}
      - {series: 'earshot_serving{job="earshot",instance="n1",service="dns"}', values: 0x80}
      - {series: 'earshot_serving{job="earshot",instance="n3",service="dns"}', values: 1x80}
      - {series: 'earshot_address_conflicts{job="earshot",instance="n1",service="web"}', values: 1x80}
      - {series: 'earshot_config_ok{job="earshot",instance="n1"}', values: 0x80}
      - {series: 'earshot_repairs_total{job="earshot",instance="n1"}', values: 0+1x80}
      - {series: 'earshot_lease_remaining_ratio_bucket{job="earshot",instance="n1",le="0.1"}', values: 0+1x80}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="EarshotDown"}', value: 1}
          - {labels: '{alertname="EarshotNodeFailed"}', value: 1}
          - {labels: '{alertname="EarshotNoSpareVoter"}', value: 1}
          - {labels: '{alertname="EarshotUnanswered"}', value: 1}
          - {labels: '{alertname="EarshotNobodyServes"}', value: 1}
          - {labels: '{alertname="EarshotCannotServe"}', value: 2}
          - {labels: '{alertname="EarshotAddressConflict"}', value: 1}
          - {labels: '{alertname="EarshotConfigDiffers"}', value: 1}
          - {labels: '{alertname="EarshotRepairedAgain"}', value: 1}
          - {labels: '{alertname="EarshotLeaseNarrow"}', value: 1}
  - name: all nodes die after a minute, and their series vanish
    interval: 15s
    input_series:
      - {series: 'up{job="earshot",instance="n1"}', values: 1x4 0x56}
      - {series: 'up{job="earshot",instance="n2"}', values: 1x4 0x56}
      - {series: 'earshot_quorum{job="earshot",instance="n1"}', values: 1x4 stale}
      - {series: 'earshot_quorum{job="earshot",instance="n2"}', values: 1x4 stale}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2m30s
        exp_samples:
          - {labels: '{alertname="EarshotClusterDown",severity="page"}', value: 1}
  - name: all agents restart at the same time
    interval: 15s
    input_series:
      - {series: 'up{job="earshot",instance="n1"}', values: 1x4 0 0 1x20}
      - {series: 'up{job="earshot",instance="n2"}', values: 1x4 0 0 1x20}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 1m30s
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2m30s
        exp_samples: []
  - name: a survivor serves all clients
    interval: 15s
    input_series:
      - {series: 'up{job="earshot",instance="n1"}', values: 0x60}
      - {series: 'up{job="earshot",instance="n2"}', values: 1x60}
      - {series: 'earshot_quorum{job="earshot",instance="n2"}', values: 0x60}
      - {series: 'earshot_survivor{job="earshot",instance="n2"}', values: 1x60}
      - {series: 'earshot_answering{job="earshot",instance="n2"}', values: 1x60}
      - {series: 'earshot_node_info{job="earshot",instance="n2",role="node"}', values: 1x60}
      - {series: 'earshot_members{job="earshot",instance="n2",state="failed"}', values: 1x60}
      - {series: 'earshot_voters{job="earshot",instance="n2"}', values: 1x60}
      - {series: 'earshot_voters_failed{job="earshot",instance="n2"}', values: 1x60}
      - {series: 'earshot_service_buckets{job="earshot",instance="n2",service="web"}', values: 1024x60}
      - {series: 'earshot_buckets{job="earshot",instance="n2",service="web",state="own"}', values: 1024x60}
      - {series: 'earshot_buckets_unanswered{job="earshot",instance="n2",service="web"}', values: 0x60}
      - {series: 'earshot_serving{job="earshot",instance="n2",service="web"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="EarshotSurvivor",severity="warn"}', value: 1}
          - {labels: '{alertname="EarshotNodeFailed",severity="warn"}', value: 1}
          - {labels: '{alertname="EarshotDown",severity="warn"}', value: 1}
  - name: a survivor does not serve a service with quorum_loss fence
    interval: 15s
    input_series:
      - {series: 'earshot_quorum{job="earshot",instance="n2"}', values: 0x60}
      - {series: 'earshot_survivor{job="earshot",instance="n2"}', values: 1x60}
      - {series: 'earshot_answering{job="earshot",instance="n2"}', values: 1x60}
      - {series: 'earshot_buckets_unanswered{job="earshot",instance="n2",service="db"}', values: 1024x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="EarshotUnanswered",severity="page"}', value: 1}
  - name: n3 is cut off with a stale state, and the others have taken over
    interval: 15s
    input_series:
      - {series: 'earshot_quorum{job="earshot",instance="n1"}', values: 1x60}
      - {series: 'earshot_answering{job="earshot",instance="n1"}', values: 1x60}
      - {series: 'earshot_members{job="earshot",instance="n1",state="failed"}', values: 1x60}
      - {series: 'earshot_buckets_unanswered{job="earshot",instance="n1",service="web"}', values: 0x60}
      - {series: 'earshot_quorum{job="earshot",instance="n3"}', values: 0x60}
      - {series: 'earshot_answering{job="earshot",instance="n3"}', values: 0x60}
      - {series: 'earshot_node_info{job="earshot",instance="n3",role="node"}', values: 1x60}
      - {series: 'earshot_buckets_unanswered{job="earshot",instance="n3",service="web"}', values: 341x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="EarshotNodeFailed",severity="warn"}', value: 1}
  - name: n3 is granted leases and keeps its buckets, but its kernel has no lease
    interval: 15s
    input_series:
      - {series: 'earshot_quorum{job="earshot",instance="n1"}', values: 1x60}
      - {series: 'earshot_answering{job="earshot",instance="n1"}', values: 1x60}
      - {series: 'earshot_members{job="earshot",instance="n1",state="failed"}', values: 1x60}
      - {series: 'earshot_quorum{job="earshot",instance="n3"}', values: 1x60}
      - {series: 'earshot_answering{job="earshot",instance="n3"}', values: 0x60}
      - {series: 'earshot_node_info{job="earshot",instance="n3",role="node"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="EarshotSilent",severity="page"}', value: 1}
  - name: the only healthy servers are on a node that is out and on one that is cut off
    interval: 15s
    input_series:
      - {series: 'earshot_serving{job="earshot",instance="n1",service="web"}', values: 0x60}
      - {series: 'earshot_serving{job="earshot",instance="n2",service="web"}', values: 1x60}
      - {series: 'earshot_out{job="earshot",instance="n2"}', values: 1x60}
      - {series: 'earshot_serving{job="earshot",instance="n3",service="web"}', values: 1x60}
      - {series: 'earshot_answering{job="earshot",instance="n3"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="EarshotNobodyServes",severity="page"}', value: 1}
  - name: the disk of n1 is slow, that of n2 full, that of n3 slow for a minute, and the segment has a fault
    interval: 15s
    input_series:
      - {series: 'earshot_disk_write_seconds{job="earshot",instance="n1"}', values: 2x40}
      - {series: 'earshot_disk_write_seconds{job="earshot",instance="n2"}', values: 0x40}
      - {series: 'earshot_disk_full{job="earshot",instance="n2"}', values: 1x40}
      - {series: 'earshot_disk_write_seconds{job="earshot",instance="n3"}', values: 0x20 2x4 0x14}
      - {series: 'earshot_segment_faults{job="earshot",instance="n1"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="EarshotSlowDisk",severity="warn"}', value: 2}
          - {labels: '{alertname="EarshotSegmentFault",severity="warn"}', value: 1}
  - name: a node of one cluster is out for an hour, and a node of another was forgotten
    interval: 1m
    input_series:
      - {series: 'earshot_members{job="earshot",instance="n1",state="out"}', values: 1x60 0x90}
      - {series: 'earshot_members{job="earshot-b",instance="m1",state="draining"}', values: 1x10 0x140}
      - {series: 'earshot_members{job="earshot-b",instance="m1",state="out"}', values: 0x10 1x140}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 59m, exp_samples: []}
      - expr: count by (alertname, severity, job) (ALERTS{alertstate="firing"})
        eval_time: 2h2m
        exp_samples:
          - {labels: '{alertname="EarshotNodeOut",severity="warn",job="earshot-b"}', value: 1}
  - name: a quarter of the handshakes fail on n2, and a few on n1
    interval: 15s
    input_series:
      - {series: 'earshot_handshakes_sampled_total{job="earshot",instance="n1",service="web"}', values: 0+300x80}
      - {series: 'earshot_handshakes_failed_total{job="earshot",instance="n1",service="web"}', values: 0+3x80}
      - {series: 'earshot_handshakes_sampled_total{job="earshot",instance="n2",service="web"}', values: 0+300x80}
      - {series: 'earshot_handshakes_failed_total{job="earshot",instance="n2",service="web"}', values: 0+75x80}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="EarshotHandshakesFail",instance="n2"}', value: 1}
  - name: the clients of web stop after 70 minutes, and spare has always been quiet
    interval: 1m
    input_series:
      - {series: 'earshot_connections_total{job="earshot",instance="n1",service="web"}', values: 0+600x70 42000x20}
      - {series: 'earshot_last_client_timestamp_seconds{job="earshot",instance="n1",service="web"}', values: 0+60x70 4200x20}
      - {series: 'earshot_last_client_timestamp_seconds{job="earshot",instance="n2",service="web"}', values: 0x90}
      - {series: 'earshot_connections_total{job="earshot",instance="n1",service="spare"}', values: 1x90}
      - {series: 'earshot_last_client_timestamp_seconds{job="earshot",instance="n1",service="spare"}', values: 1x90}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 78m, exp_samples: []}
      - expr: count by (alertname, service) (ALERTS{alertstate="firing"})
        eval_time: 85m
        exp_samples:
          - {labels: '{alertname="EarshotNoClients",service="web"}', value: 1}
