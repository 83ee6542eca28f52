# Alerts for weft. `weft status` on the host says more, and what to do.
groups:
  - name: weft
    rules:
      - alert: WeftAway
        expr: up{job="weft"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "weft on {{ $labels.instance }} does not answer"
          description: "If the host runs, so do its containers, but none with a weft network starts. See `docker plugin ls`."

      # One alert for each lost host, however many others miss it, and none for a host that WeftAway covers.
      - alert: WeftHostUnreachable
        expr: |
          count by (peer, id) (weft_peer_unreachable)
          unless on (id) (last_over_time(weft_info[1d]) and on (instance) up{job="weft"} == 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "host {{ $labels.peer }} is unreachable for {{ $value }} of the others"
          description: "Its containers may be out of reach. `weft doctor` on another host says why."

      - alert: WeftContainersCut
        expr: weft_findings{cuts="true", code!="host-unreachable"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "containers on {{ $labels.instance }} lack traffic: {{ $labels.code }}"
          description: "`weft status` names the network, the endpoint or the host, and the reason."

      - alert: WeftError
        expr: weft_findings{severity="error", cuts="false"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "weft on {{ $labels.instance }} does not work: {{ $labels.code }}"
          description: "`weft status` shows the reason."

      - alert: WeftWarning
        expr: weft_findings{severity="warning", cuts="false"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "weft on {{ $labels.instance }} needs attention: {{ $labels.code }}"
          description: "`weft status` shows what to do before something fails."

      # increase() misses the failures with which a series begins. So the whole count is recent too if the process is
      # younger than 15 minutes, or if a scrape in that time lacked the series.
      - alert: WeftCallsFail
        expr: |
          sum by (instance, call) (
            increase(weft_call_duration_seconds_count{result="failed"}[15m]) > 3
            or
            weft_call_duration_seconds_count{result="failed"} > 3
              and ignoring (call, result) time() - process_start_time_seconds < 15 * 60
            or
            weft_call_duration_seconds_count{result="failed"} > 3
              and count_over_time(weft_call_duration_seconds_count{result="failed"}[15m])
                < ignoring (call, result) group_left count_over_time(process_start_time_seconds[15m])
          )
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.call }} keeps failing on {{ $labels.instance }}"
          description: "Containers or networks cannot be created or removed. `weft logs` has the reasons."

      - alert: WeftCallsSlow
        expr: |
          histogram_quantile(0.9, sum by (instance, call, le) (rate(weft_call_duration_seconds_bucket[15m]))) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.call }} takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "After 10 seconds, weft gives up a call, and the container does not start."

      - alert: WeftRepairsAgain
        expr: increase(weft_repairs_total[1h]) > 20
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "weft on {{ $labels.instance }} repairs the same things again and again"
          description: "Another program on the host removes bridges, routes or firewall rules. `weft logs` lists the repairs."
