# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="weft", instance="a"}'
        values: "1 0x10"
      - series: 'weft_findings{instance="a", code="network-cut", severity="error", cuts="true"}'
        values: "_ 1x2 _x10"
      - series: 'weft_findings{instance="a", code="plugin-failed", severity="error", cuts="false"}'
        values: "1x60"
      - series: 'weft_findings{instance="a", code="pool-full", severity="warning", cuts="false"}'
        values: "1x60"
      - series: 'weft_call_duration_seconds_count{instance="a", call="NetworkDriver.Join", result="failed"}'
        values: "0+1x60"
      - series: 'weft_call_duration_seconds_count{instance="a", call="NetworkDriver.Leave", result="ok"}'
        values: "0+1x60"
      - series: 'weft_call_duration_seconds_bucket{instance="a", call="NetworkDriver.Join", result="failed", le="2.5"}'
        values: "0x60"
      - series: 'weft_call_duration_seconds_bucket{instance="a", call="NetworkDriver.Join", result="failed", le="10"}'
        values: "0+1x60"
      - series: 'weft_call_duration_seconds_bucket{instance="a", call="NetworkDriver.Join", result="failed", le="+Inf"}'
        values: "0+1x60"
      - series: 'weft_repairs_total{instance="a"}'
        values: "0+1x90"
      - series: 'weft_repairs_total{instance="b"}'
        values: "0x30 5x60"
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="WeftContainersCut", code="network-cut"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="WeftAway", instance="a"}', value: 1}
          - {labels: '{alertname="WeftError", instance="a"}', value: 1}
          - {labels: '{alertname="WeftCallsFail", instance="a"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 59m
        exp_samples:
          - {labels: '{alertname="WeftError", instance="a"}', value: 1}
          - {labels: '{alertname="WeftWarning", instance="a"}', value: 1}
          - {labels: '{alertname="WeftCallsFail", instance="a"}', value: 1}
          - {labels: '{alertname="WeftCallsSlow", instance="a"}', value: 1}
          - {labels: '{alertname="WeftRepairsAgain", instance="a"}', value: 1}

  - name: one of three hosts loses power
    interval: 1m
    input_series:
      - {series: 'up{job="weft", instance="a"}', values: "1x60"}
      - {series: 'up{job="weft", instance="b"}', values: "1x60"}
      - {series: 'up{job="weft", instance="c"}', values: "1 0x60"}
      - {series: 'weft_info{instance="a", id="1"}', values: "1x60"}
      - {series: 'weft_info{instance="b", id="2"}', values: "1x60"}
      - {series: 'weft_info{instance="c", id="3"}', values: "1 stale"}
      - {series: 'weft_findings{instance="a", code="host-unreachable", severity="warning", cuts="true"}', values: "_ 1x60"}
      - {series: 'weft_findings{instance="b", code="host-unreachable", severity="warning", cuts="true"}', values: "_ 1x60"}
      - {series: 'weft_peer_unreachable{instance="a", peer="host3", id="3"}', values: "_ 1x60"}
      - {series: 'weft_peer_unreachable{instance="b", peer="host3", id="3"}', values: "_ 1x60"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 59m
        exp_samples:
          - {labels: '{alertname="WeftAway", instance="c"}', value: 1}

  - name: a host that Prometheus still reaches, or does not scrape, is lost to the others
    interval: 1m
    input_series:
      - {series: 'up{job="weft", instance="c"}', values: "1x10"}
      - {series: 'weft_info{instance="c", id="3"}', values: "1x10"}
      - {series: 'weft_peer_unreachable{instance="a", peer="host3", id="3"}', values: "1x10"}
      - {series: 'weft_peer_unreachable{instance="b", peer="host3", id="3"}', values: "1x10"}
      - {series: 'weft_peer_unreachable{instance="a", peer="host4", id="4"}', values: "1x10"}
      - {series: 'weft_peer_unreachable{instance="b", peer="host4", id="4"}', values: "1x10"}
    promql_expr_test:
      - expr: count by (alertname, peer) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="WeftHostUnreachable", peer="host3"}', value: 1}
          - {labels: '{alertname="WeftHostUnreachable", peer="host4"}', value: 1}

  - name: six calls fail at once
    interval: 1m
    input_series:
      # The first failures of a process fall between two scrapes.
      - {series: 'process_start_time_seconds{instance="between"}', values: "-9000x60"}
      - {series: 'weft_call_duration_seconds_count{instance="between", call="Join", result="failed"}', values: "_x20 6x40"}
      # They precede the first scrape of a host.
      - {series: 'process_start_time_seconds{instance="boot"}', values: "_x20 1170x40"}
      - {series: 'weft_call_duration_seconds_count{instance="boot", call="Join", result="failed"}', values: "_x20 6x40"}
      # As many fail as before the reboot, so the counter shows no reset.
      - {series: 'process_start_time_seconds{instance="reboot"}', values: "-9000x19 1170x40"}
      - {series: 'weft_call_duration_seconds_count{instance="reboot", call="Join", result="failed"}', values: "6x60"}
      # They failed long before Prometheus began to scrape.
      - {series: 'process_start_time_seconds{instance="old"}', values: "_x20 -9000x40"}
      - {series: 'weft_call_duration_seconds_count{instance="old", call="Join", result="failed"}', values: "_x20 6x40"}
      # Only three fail.
      - {series: 'process_start_time_seconds{instance="few"}', values: "_x20 1170x40"}
      - {series: 'weft_call_duration_seconds_count{instance="few", call="Join", result="failed"}', values: "_x20 3x40"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="WeftCallsFail", instance="between"}', value: 1}
          - {labels: '{alertname="WeftCallsFail", instance="boot"}', value: 1}
          - {labels: '{alertname="WeftCallsFail", instance="reboot"}', value: 1}
      - expr: ALERTS
        eval_time: 40m
        exp_samples: []
