# Alert rules for Prometheus. docs/howto/alerts.md has a runbook for each alert, under its name.
# They expect the job name norikv-vizd. `promtool check rules docs/alerts.yml` checks them.
#
# A failed scrape removes all series of a daemon. That says nothing about a problem, and must not resolve its alert. The
# second group therefore uses the last value within 5 minutes. By then, NorikvVizdDown or NorikvVizdMissing is firing.
groups:
  - name: norikv-vizd-pages
    interval: 5s
    rules:
      # The daemon has decided to page, so this rule does not wait. Daemons that share a log raise one alert.
      # The alert keeps itself until a daemon with the page's log answers without it, or none has had it for an hour.
      # A stale daemon does not count, because it may never have read the page.
      - alert: NorikvVizdPage
        expr: >-
          max by (job, cluster, incident, page, severity) (norikv_vizd_page_info)
          or max by (job, cluster, incident, page, severity) (ALERTS{alertname="NorikvVizdPage"})
          and on (job, page) last_over_time(norikv_vizd_page_info[1h])
          unless on (job, page) (
            last_over_time(norikv_vizd_page_info[1h])
            and on (job, log) (norikv_vizd_pages_open unless on (job, instance) norikv_vizd_stale == 1)
          )
        annotations:
          title: &title '{{ with printf "last_over_time(norikv_vizd_page_info{page=%q}[1h])" $labels.page | query }}{{ first . | label "title" }}{{ end }}'
          description: '{{ with printf "last_over_time(norikv_vizd_page_info{page=%q}[1h])" $labels.page | query }}{{ first . | label "description" }}{{ end }}'
          cause: '{{ with printf "last_over_time(norikv_vizd_page_info{page=%q}[1h])" $labels.page | query }}{{ first . | label "cause" }}{{ end }}'
          nodes: '{{ with printf "last_over_time(norikv_vizd_page_info{page=%q}[1h])" $labels.page | query }}{{ first . | label "nodes" }}{{ end }}'
          link: '{{ with printf "last_over_time(norikv_vizd_page_info{page=%q}[1h])" $labels.page | query }}{{ first . | label "link" }}{{ end }}'
          summary: *title
          runbook: docs/howto/alerts.md#norikvvizdpage

  - name: norikv-vizd
    rules:
      - alert: NorikvVizdDown
        expr: up{job="norikv-vizd"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: norikv-vizd on {{ $labels.instance }} has not answered a scrape for a minute
          description: Dashboards receive no events. Nodes buffer their events, and drop those that do not fit.
          runbook: docs/howto/alerts.md#norikvvizddown

      # A target that leaves the service discovery has no series `up`.
      - alert: NorikvVizdMissing
        expr: absent(up{job="norikv-vizd"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Prometheus has had no target in the job norikv-vizd for a minute
          description: No other alert of norikv-vizd can fire. The daemon has left the service discovery, or the job has another name.
          runbook: docs/howto/alerts.md#norikvvizdmissing

      - alert: NorikvVizdWrongTarget
        expr: up{job="norikv-vizd"} == 1 unless on (job, instance) norikv_vizd_build_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} answers scrapes without the metrics of norikv-vizd"
          description: No alert about the cluster can fire for this target. It may be Prometheus itself, which also uses port 9090.
          runbook: docs/howto/alerts.md#norikvvizdwrongtarget

      - alert: NorikvVizdTickLate
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(norikv_vizd_tick_lateness_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 1 of 100 ticks on {{ $labels.instance }} is {{ $value | humanizeDuration }} late or more
          description: Dashboards receive events with this delay. The machine is too busy, or the daemon's load is too high for one core.
          runbook: docs/howto/alerts.md#norikvvizdticklate

      - alert: NorikvVizdTickFails
        expr: >-
          increase(norikv_vizd_tick_failures_total[10m]) > 0
          or last_over_time(norikv_vizd_tick_failures_total[5m]) > 0
          and on (job, instance) time() - last_over_time(process_start_time_seconds[5m]) < 600
        labels: {severity: critical}
        annotations:
          summary: A tick on {{ $labels.instance }} has raised an exception
          description: The events of this tick are not stored. The daemon has logged the cause. This is a bug in the daemon.
          runbook: docs/howto/alerts.md#norikvvizdtickfails

      - alert: NorikvVizdInboxFilling
        expr: last_over_time(norikv_vizd_inbox_events[5m]) / last_over_time(norikv_vizd_inbox_limit_events[5m]) > 0.5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The inbox on {{ $labels.instance }} is {{ $value | humanizePercentage }} full
          description: The disk or Redis stores more slowly than the nodes publish. When the inbox is full, the daemon stops reading, and the buffers of the nodes fill.
          runbook: docs/howto/alerts.md#norikvvizdinboxfilling

      # increase() does not see the first value of a new series, such as the loss during an outage of the daemon.
      # A series is new if the daemon has just started, or if the scrape of 10 minutes ago succeeded without it.
      - alert: NorikvVizdEventsLost
        expr: >-
          sum by (job, instance, node) (
            (last_over_time(norikv_vizd_events_lost_total[5m]) > 0 unless norikv_vizd_events_lost_total offset 10m)
            and on (job, instance) (
              time() - last_over_time(process_start_time_seconds[5m]) < 900 or process_start_time_seconds offset 10m
            )
            or increase(norikv_vizd_events_lost_total[10m])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} has lost {{ $value | humanize }} events within 10 minutes
          description: These events are missing from dashboards and findings. /api/coverage reports the time ranges.
          runbook: docs/howto/alerts.md#norikvvizdeventslost

      # Nodes move between daemons that share a log, so the first part adds them up. Two scrapes can both count a node that
      # moves; min_over_time leaves that out. The second part is for a single daemon, whose log can change at a restart.
      - alert: NorikvVizdPublisherMissing
        expr: >-
          sum by (job, log) (
            last_over_time(norikv_vizd_log_info[5m])
            * on (job, instance) group_left () last_over_time(norikv_vizd_publishers{state="connected"}[5m])
          ) < max_over_time(sum by (job, log) (
            norikv_vizd_log_info * on (job, instance) group_left () min_over_time(norikv_vizd_publishers{state="connected"}[2m])
          )[1h:1m])
          and count by (job, log) (last_over_time(norikv_vizd_log_info[1h])) > 1
          or last_over_time(norikv_vizd_publishers{state="connected"}[5m])
          < max_over_time(norikv_vizd_publishers{state="connected"}[1h])
          unless on (job, instance) (
            last_over_time(norikv_vizd_log_info[1h])
            and on (job, log) count by (job, log) (last_over_time(norikv_vizd_log_info[1h])) > 1
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Only {{ $value }} nodes publish to {{ or $labels.instance "the daemons of a shared log" }}, fewer than within the last hour
          description: A node is down, cannot reach the daemon, or was removed from the cluster. The alert ends by itself after an hour.
          runbook: docs/howto/alerts.md#norikvvizdpublishermissing

      - alert: NorikvVizdRefusalsSurge
        expr: sum by (job, instance, reason) (rate(norikv_vizd_refusals_total[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value | humanize }} requests a second: {{ $labels.reason }}"
          description: A client uses a wrong token, address or program, or attempts unauthorised access.
          runbook: docs/howto/alerts.md#norikvvizdrefusalssurge

      - alert: NorikvVizdClientsCut
        expr: increase(norikv_vizd_client_closes_total{code="4008"}[10m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} dashboards of {{ $labels.instance }} were disconnected within 10 minutes"
          description: They read nothing, or sent nothing, for a minute. Their network is too slow, or a proxy does not forward the data.
          runbook: docs/howto/alerts.md#norikvvizdclientscut

      - alert: NorikvVizdMemoryNearBound
        expr: >-
          last_over_time(process_resident_memory_bytes{job="norikv-vizd"}[5m])
          > last_over_time(norikv_vizd_log_limit_bytes[5m]) + 384 * 1024 * 1024
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: norikv-vizd on {{ $labels.instance }} uses {{ $value | humanize1024 }}B of memory
          description: This exceeds --buffer-mb by more than 384 MiB; the recommended memory limit is 512 MiB above it. There are many clients or nodes, or the daemon has a bug.
          runbook: docs/howto/alerts.md#norikvvizdmemorynearbound

      - alert: NorikvVizdStoresNothing
        expr: last_over_time(norikv_vizd_log_stalled_seconds[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: norikv-vizd on {{ $labels.instance }} has stored nothing for {{ $value | humanizeDuration }}
          description: The state of the cluster is not known, and no new incident can raise an alert. Nodes have to buffer their events. /health reports the reason.
          runbook: docs/howto/alerts.md#norikvvizdstoresnothing

      # The daemon tries again within a minute, or within 10 minutes if the receiver has sent Retry-After.
      # Another daemon with the same log can take over, so its messages count too.
      - alert: NorikvVizdNotificationsFail
        expr: >-
          sum by (job, instance, line, service, receiver) (increase(norikv_vizd_notifications_total{result="failed"}[3m])) > 0
          unless on (job, instance, line) increase(norikv_vizd_notifications_total{result="sent"}[3m]) > 0
          unless on (job, instance, line) (
            increase(norikv_vizd_notifications_total{result="failed"}[3m])
            * on (job, instance) group_left (log) topk by (job, instance) (1, last_over_time(norikv_vizd_log_info[11m]))
            and on (job, log, line, service) increase(norikv_vizd_notifications_total{result="sent"}[3m])
            * on (job, instance) group_left (log) topk by (job, instance) (1, last_over_time(norikv_vizd_log_info[11m])) > 0
          )
          or sum by (job, instance, line, service, receiver) (increase(norikv_vizd_notifications_total{result="failed"}[11m])) > 0
          unless on (job, instance, line) increase(norikv_vizd_notifications_total{result="sent"}[11m]) > 0
          unless on (job, instance, line) (
            increase(norikv_vizd_notifications_total{result="failed"}[11m])
            * on (job, instance) group_left (log) topk by (job, instance) (1, last_over_time(norikv_vizd_log_info[11m]))
            and on (job, log, line, service) increase(norikv_vizd_notifications_total{result="sent"}[11m])
            * on (job, instance) group_left (log) topk by (job, instance) (1, last_over_time(norikv_vizd_log_info[11m])) > 0
          )
        for: 4m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't send to {{ with $labels.receiver }}{{ . }} in {{ end }}line {{ $labels.line }} of --notify-file ({{ $labels.service }})"
          description: This receiver has not got a message about an incident. Look at the cluster now. The log output of the daemon has the reason.
          runbook: docs/howto/alerts.md#norikvvizdnotificationsfail

      - alert: NorikvVizdHeartbeatMissing
        expr: >-
          sum by (job, instance) (increase(norikv_vizd_heartbeats_total{result!="sent"}[3m])) > 0
          unless on (job, instance) increase(norikv_vizd_heartbeats_total{result="sent"}[3m]) > 0
        for: 4m
        labels: {severity: warning}
        annotations:
          summary: The heartbeats of {{ $labels.instance }} do not reach --heartbeat-url
          description: The requests fail, or the daemon withholds them because it can't store, judge or notify. Its log output has the reason.
          runbook: docs/howto/alerts.md#norikvvizdheartbeatmissing

      # The second part is for errors before the first scrape, such as a damaged entry.
      - alert: NorikvVizdArchiveFails
        expr: >-
          increase(norikv_vizd_archive_errors_total[10m]) > 0
          or last_over_time(norikv_vizd_archive_errors_total[5m]) > 0
          and on (job, instance) time() - last_over_time(process_start_time_seconds[5m]) < 600
        labels: {severity: warning}
        annotations:
          summary: The archive of {{ $labels.instance }} could not write, read or delete a file
          description: The events of an incident may be lost when the log deletes them. /api/stats has the last error.
          runbook: docs/howto/alerts.md#norikvvizdarchivefails

      - alert: NorikvVizdCertificateExpires
        expr: >-
          last_over_time(norikv_vizd_certificate_remaining_seconds[5m])
          <= last_over_time(norikv_vizd_certificate_warning_seconds[5m])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.option }} on {{ $labels.instance }} has {{ $value | humanizeDuration }} left
          description: From its expiry on, new connections that verify it fail.
          runbook: docs/howto/alerts.md#norikvvizdcertificateexpires

      - alert: NorikvVizdLogAhead
        expr: last_over_time(norikv_vizd_log_ahead_seconds[5m]) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The time of the log on {{ $labels.instance }} is {{ $value | humanizeDuration }} ahead of the clock
          description: The clock has gone back. The times of events and incidents differ from it by this much. Verdicts and notifications keep working.
          runbook: docs/howto/alerts.md#norikvvizdlogahead

      - alert: NorikvVizdLogShortened
        expr: last_over_time(norikv_vizd_log_shortened[5m]) == 1
        for: 10m
        labels: {severity: info}
        annotations:
          summary: The log on {{ $labels.instance }} is shorter than --buffer-minutes
          description: It is limited by --buffer-mb, or by the free disk space for --data-dir. Increase that limit to keep more history.
          runbook: docs/howto/alerts.md#norikvvizdlogshortened
