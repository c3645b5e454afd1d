# Tests of the alerts: `promtool test rules tests/docs/alerts_test.yml`.
rule_files: [../../docs/alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    name: a healthy daemon raises no alert
    input_series:
      - {series: 'up{job="norikv-vizd", instance="a"}', values: 1x240}
      - {series: 'norikv_vizd_build_info{job="norikv-vizd", instance="a"}', values: 1x240}
      - {series: 'norikv_vizd_tick_lateness_seconds_bucket{job="norikv-vizd", instance="a", le="0.001"}', values: 0+300x240}
      - {series: 'norikv_vizd_tick_lateness_seconds_bucket{job="norikv-vizd", instance="a", le="+Inf"}', values: 0+300x240}
      - {series: 'norikv_vizd_tick_failures_total{job="norikv-vizd", instance="a"}', values: 0x240}
      - {series: 'norikv_vizd_inbox_events{job="norikv-vizd", instance="a"}', values: 500x240}
      - {series: 'norikv_vizd_inbox_limit_events{job="norikv-vizd", instance="a"}', values: 100000x240}
      - {series: 'norikv_vizd_events_lost_total{job="norikv-vizd", instance="a", node="one"}', values: 3x240}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="a", state="connected"}', values: 5x240}
      - {series: 'norikv_vizd_findings_open{job="norikv-vizd", instance="a", rule="slow-fsync", severity="warning"}', values: 2x240}
      - {series: 'norikv_vizd_incident_info{job="norikv-vizd", instance="a", id="fsync-slow.node-4.9", severity="warning", title="The disk of node 4 is slow."}', values: 1x240}
      - {series: 'norikv_vizd_refusals_total{job="norikv-vizd", instance="a", reason="host"}', values: 0+2x240}
      - {series: 'norikv_vizd_client_closes_total{job="norikv-vizd", instance="a", code="4008"}', values: 0x100 2x140}
      - {series: 'norikv_vizd_client_closes_total{job="norikv-vizd", instance="a", code="1001"}', values: 0+10x240}
      - {series: 'process_resident_memory_bytes{job="norikv-vizd", instance="a"}', values: 700000000x240}
      - {series: 'norikv_vizd_log_limit_bytes{job="norikv-vizd", instance="a"}', values: 536870912x240}
      - {series: 'norikv_vizd_log_shortened{job="norikv-vizd", instance="a"}', values: 0x240}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="1", service="Slack", result="failed"}', values: 2x240}
      - {series: 'norikv_vizd_archive_errors_total{job="norikv-vizd", instance="a"}', values: 2x240}
      - {series: 'norikv_vizd_heartbeats_total{job="norikv-vizd", instance="a", result="sent"}', values: 0+0.2x240}
      - {series: 'norikv_vizd_heartbeats_total{job="norikv-vizd", instance="a", result="failed"}', values: 0+0.05x240}
      - {series: 'norikv_vizd_log_ahead_seconds{job="norikv-vizd", instance="a"}', values: 2x240}
      - {series: 'norikv_vizd_shards_at_risk{job="norikv-vizd", instance="a"}', values: 0x238 6x1}
    alert_rule_test:
      - {eval_time: 1h, alertname: NorikvVizdLogAhead, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdHeartbeatMissing, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdMissing, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdNotificationsFail, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdArchiveFails, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdDown, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdTickLate, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdTickFails, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdInboxFilling, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdEventsLost, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdPublisherMissing, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdPage, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdRefusalsSurge, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdClientsCut, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdMemoryNearBound, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdLogShortened, exp_alerts: []}
      - {eval_time: 1h, alertname: NorikvVizdStoresNothing, exp_alerts: []}

  - interval: 15s
    name: each problem raises its own alert
    input_series:
      - {series: 'up{job="norikv-vizd", instance="a"}', values: 1x20 0x100}
      - {series: 'norikv_vizd_build_info{job="norikv-vizd", instance="a"}', values: 1x20 stale}
      - {series: 'norikv_vizd_tick_lateness_seconds_bucket{job="norikv-vizd", instance="a", le="0.25"}', values: 0+200x120}
      - {series: 'norikv_vizd_tick_lateness_seconds_bucket{job="norikv-vizd", instance="a", le="0.5"}', values: 0+300x120}
      - {series: 'norikv_vizd_tick_lateness_seconds_bucket{job="norikv-vizd", instance="a", le="+Inf"}', values: 0+300x120}
      - {series: 'norikv_vizd_tick_failures_total{job="norikv-vizd", instance="a"}', values: 0x20 1x100}
      - {series: 'norikv_vizd_inbox_events{job="norikv-vizd", instance="a"}', values: 500x20 75000x100}
      - {series: 'norikv_vizd_inbox_limit_events{job="norikv-vizd", instance="a"}', values: 100000x120}
      - {series: 'norikv_vizd_events_lost_total{job="norikv-vizd", instance="a", node="one"}', values: 0x20 40x100}
      - {series: 'norikv_vizd_events_lost_total{job="norikv-vizd", instance="a", node="two"}', values: 0x120}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="a", state="connected"}', values: 5x20 4x100}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="a", incident="node-dead.node-2.77", page="1f", severity="critical", title="Node 2 died."}', values: _x20 1x100}
      - {series: 'norikv_vizd_refusals_total{job="norikv-vizd", instance="a", reason="host"}', values: 0x20 0+60x100}
      - {series: 'norikv_vizd_client_closes_total{job="norikv-vizd", instance="a", code="4008"}', values: 0x20 20x100}
      - {series: 'process_resident_memory_bytes{job="norikv-vizd", instance="a"}', values: 700000000x20 960000000x100}
      - {series: 'norikv_vizd_log_limit_bytes{job="norikv-vizd", instance="a"}', values: 536870912x120}
      - {series: 'norikv_vizd_log_stalled_seconds{job="norikv-vizd", instance="a"}', values: 0x20 30+15x100}
      - {series: 'norikv_vizd_log_shortened{job="norikv-vizd", instance="a"}', values: 0x20 1x100}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="1", service="Slack", result="failed"}', values: 0x20 1+1x100}
      - {series: 'norikv_vizd_archive_errors_total{job="norikv-vizd", instance="a"}', values: 0x20 1x100}
      - {series: 'norikv_vizd_heartbeats_total{job="norikv-vizd", instance="a", result="withheld"}', values: 0x20 1+0.25x100}
      - {series: 'norikv_vizd_log_ahead_seconds{job="norikv-vizd", instance="a"}', values: 0x20 7200x100}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="NorikvVizdDown"}', value: 1}
          - {labels: '{alertname="NorikvVizdTickLate"}', value: 1}
          - {labels: '{alertname="NorikvVizdTickFails"}', value: 1}
          - {labels: '{alertname="NorikvVizdInboxFilling"}', value: 1}
          - {labels: '{alertname="NorikvVizdEventsLost"}', value: 1}
          - {labels: '{alertname="NorikvVizdPublisherMissing"}', value: 1}
          - {labels: '{alertname="NorikvVizdPage"}', value: 1}
          - {labels: '{alertname="NorikvVizdRefusalsSurge"}', value: 1}
          - {labels: '{alertname="NorikvVizdClientsCut"}', value: 1}
          - {labels: '{alertname="NorikvVizdMemoryNearBound"}', value: 1}
          - {labels: '{alertname="NorikvVizdStoresNothing"}', value: 1}
          - {labels: '{alertname="NorikvVizdNotificationsFail"}', value: 1}
          - {labels: '{alertname="NorikvVizdHeartbeatMissing"}', value: 1}
          - {labels: '{alertname="NorikvVizdArchiveFails"}', value: 1}
          - {labels: '{alertname="NorikvVizdLogAhead"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertname="NorikvVizdLogShortened", alertstate="firing"})'
        eval_time: 16m
        exp_samples: [{labels: '{alertname="NorikvVizdLogShortened"}', value: 1}]

  - interval: 1m
    name: the first value of a counter counts only if the series is new
    input_series:
      - {series: 'up{job="norikv-vizd", instance="running"}', values: 1x47}
      - {series: 'norikv_vizd_build_info{job="norikv-vizd", instance="running"}', values: 1x47}
      # The daemon is down from minute 6 to 16.
      - {series: 'process_start_time_seconds{job="norikv-vizd", instance="restarted"}', values: 0x5 stale _x10 1010x30}
      - {series: 'norikv_vizd_events_lost_total{job="norikv-vizd", instance="restarted", node="one"}', values: 0x5 stale _x10 900x30}
      - {series: 'norikv_vizd_tick_failures_total{job="norikv-vizd", instance="restarted"}', values: 0x5 stale _x10 1x30}
      # A node moves to a daemon that has run for a day.
      - {series: 'process_start_time_seconds{job="norikv-vizd", instance="running"}', values: -86400x47}
      - {series: 'norikv_vizd_events_lost_total{job="norikv-vizd", instance="running", node="one"}', values: _x17 900x30}
      # The loss is old. The scrapes of minutes 8 and 9 have failed.
      - {series: 'process_start_time_seconds{job="norikv-vizd", instance="missed"}', values: -86400x7 stale _ -86400x37}
      - {series: 'norikv_vizd_events_lost_total{job="norikv-vizd", instance="missed", node="one"}', values: 900x7 stale _ 900x37}
      - {series: 'norikv_vizd_tick_failures_total{job="norikv-vizd", instance="missed"}', values: 1x7 stale _ 1x37}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 4m, exp_samples: []}
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 18m30s
        exp_samples:
          - {labels: '{alertname="NorikvVizdEventsLost", instance="restarted"}', value: 1}
          - {labels: '{alertname="NorikvVizdEventsLost", instance="running"}', value: 1}
          - {labels: '{alertname="NorikvVizdTickFails", instance="restarted"}', value: 1}
      - {expr: 'count(ALERTS)', eval_time: 28m, exp_samples: []}

  - interval: 15s
    name: the memory alert fires before a process that grows by 32 MiB a minute reaches the recommended limit of 1 GiB
    input_series:
      - {series: 'up{job="norikv-vizd", instance="a"}', values: 1x40}
      - {series: 'norikv_vizd_build_info{job="norikv-vizd", instance="a"}', values: 1x40}
      - {series: 'process_resident_memory_bytes{job="norikv-vizd", instance="a"}', values: 805306368+8388608x32}
      - {series: 'norikv_vizd_log_limit_bytes{job="norikv-vizd", instance="a"}', values: 536870912x32}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples: [{labels: '{alertname="NorikvVizdMemoryNearBound"}', value: 1}]

  - interval: 15s
    name: a page of two daemons is one alert at once, with its text as annotations, also while scrapes fail
    input_series:
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="a", incident="x.1", page="1f", pod="a", severity="critical", cluster="prod-eu", title="Node \"2\" {{ died }}.", description="Start it.", cause="node-dead", nodes="2", link="https://v.example/?incident=x.1"}', values: _x4 1x4 stale}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="b", incident="x.1", page="1f", pod="b", severity="critical", cluster="prod-eu", title="Node \"2\" {{ died }}.", description="Start it.", cause="node-dead", nodes="2", link="https://v.example/?incident=x.1"}', values: _x5 1x3 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="a"}', values: 0x3 1x4 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="b"}', values: 0x4 1x3 stale}
    alert_rule_test:
      - {eval_time: 45s, alertname: NorikvVizdPage, exp_alerts: []}
      - eval_time: 1m
        alertname: NorikvVizdPage
        exp_alerts: &page
          - exp_labels: {job: norikv-vizd, cluster: prod-eu, incident: x.1, page: 1f, severity: critical}
            exp_annotations:
              title: &title Node "2" {{ died }}.
              summary: *title
              description: Start it.
              cause: node-dead
              nodes: "2"
              link: https://v.example/?incident=x.1
              runbook: docs/howto/alerts.md#norikvvizdpage
      - {eval_time: 2m, alertname: NorikvVizdPage, exp_alerts: *page}
      - {eval_time: 1h, alertname: NorikvVizdPage, exp_alerts: *page}
      - {eval_time: 1h3m, alertname: NorikvVizdPage, exp_alerts: []}

  - interval: 15s
    name: each page is an alert until a daemon answers without it, although the other daemon has died
    input_series:
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="a", incident="x.1", page="1f", severity="critical"}', values: 1x8 stale}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="a", incident="x.1", page="2e", severity="critical"}', values: _x4 1x4 stale}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="b", incident="x.1", page="1f", severity="critical"}', values: 1x5 stale}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="b", incident="x.1", page="2e", severity="critical"}', values: _x4 1x1 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="a"}', values: 1x3 2x4 0x10}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="b"}', values: 1x3 2x1 stale}
    promql_expr_test:
      - {expr: 'count by (page) (ALERTS{alertname="NorikvVizdPage", alertstate="firing"})', eval_time: 45s, exp_samples: [{labels: '{page="1f"}', value: 1}]}
      - {expr: 'count by (page) (ALERTS{alertname="NorikvVizdPage", alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{page="1f"}', value: 1}, {labels: '{page="2e"}', value: 1}]}
      - {expr: 'count by (page) (ALERTS{alertname="NorikvVizdPage", alertstate="firing"})', eval_time: 2m15s, exp_samples: []}

  - interval: 15s
    name: only a daemon that has the log of a page, and is not stale, ends its alert within the hour
    input_series:
      # It restarts with a new log.
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="a", log="old", page="memory"}', values: 1x7 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="a", log="old"}', values: 1x7 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="a", log="new"}', values: _x8 0x30}
      # It returns at another address.
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="b", log="disk", page="moved"}', values: 1x7 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="b", log="disk"}', values: 1x7 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="c", log="disk"}', values: _x16 0x22}
      # Redis loses its data, and the daemon keeps the page until minute 6. No further hour follows.
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="d", log="lost", page="redis"}', values: 1x7 stale}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="d", log="empty", page="redis"}', values: _x8 1x15 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="d", log="lost"}', values: 1x7 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="d", log="empty"}', values: _x8 1x15 0x14}
      # It dies, and the other daemon of its log has not reached Redis since before the page.
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="e", log="shared", page="unread"}', values: 1x7 stale}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="f", log="shared"}', values: 0x38}
      - {series: 'norikv_vizd_stale{job="norikv-vizd", instance="f"}', values: 1x38}
    promql_expr_test:
      - expr: &pages 'count by (page) (ALERTS{alertname="NorikvVizdPage", alertstate="firing"})'
        eval_time: 3m
        exp_samples:
          - &memory {labels: '{page="memory"}', value: 1}
          - {labels: '{page="moved"}', value: 1}
          - &redis {labels: '{page="redis"}', value: 1}
          - &unread {labels: '{page="unread"}', value: 1}
      - {expr: *pages, eval_time: 5m, exp_samples: [*memory, *redis, *unread]}
      - {expr: *pages, eval_time: 6m15s, exp_samples: [*memory, *unread]}

  - interval: 15s
    name: the alert about a failing receiver has its name
    input_series:
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="1", service="Slack", receiver="Team chat", result="failed"}', values: 0+1x30}
    alert_rule_test:
      - eval_time: 6m
        alertname: NorikvVizdNotificationsFail
        exp_alerts:
          - exp_labels: {job: norikv-vizd, instance: a, line: "1", service: Slack, receiver: Team chat, severity: critical}
            exp_annotations:
              summary: a can't send to Team chat in line 1 of --notify-file (Slack)
              description: This receiver has not got a message about an incident. Look at the cluster now. The log output of the daemon has the reason.
              runbook: docs/howto/alerts.md#norikvvizdnotificationsfail

  - interval: 15s
    name: a target that leaves the discovery raises an alert
    input_series:
      - {series: 'up{job="norikv-vizd", instance="a"}', values: 1x20 stale}
      - {series: 'norikv_vizd_build_info{job="norikv-vizd", instance="a"}', values: 1x20 stale}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 5m, exp_samples: []}
      - expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})'
        eval_time: 6m15s
        exp_samples: [{labels: '{alertname="NorikvVizdMissing", severity="critical"}', value: 1}]

  - interval: 15s
    name: two failed scrapes at minute 12 resolve no alert
    input_series:
      - {series: 'up{job="norikv-vizd", instance="a"}', values: 1x47 0 0 1x10}
      - {series: 'norikv_vizd_build_info{job="norikv-vizd", instance="a"}', values: 1x47 stale _ 1x10}
      - {series: 'process_start_time_seconds{job="norikv-vizd", instance="a"}', values: _x20 300x27 stale _ 300x10}
      - {series: 'norikv_vizd_tick_failures_total{job="norikv-vizd", instance="a"}', values: _x20 1x27 stale _ 1x10}
      - {series: 'norikv_vizd_archive_errors_total{job="norikv-vizd", instance="a"}', values: _x20 1x27 stale _ 1x10}
      - {series: 'norikv_vizd_events_lost_total{job="norikv-vizd", instance="a", node="one"}', values: _x20 9x27 stale _ 9x10}
      - {series: 'norikv_vizd_inbox_events{job="norikv-vizd", instance="a"}', values: 75000x47 stale _ 75000x10}
      - {series: 'norikv_vizd_inbox_limit_events{job="norikv-vizd", instance="a"}', values: 100000x47 stale _ 100000x10}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="a", state="connected"}', values: 5 4x46 stale _ 4x10}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="a"}', values: 1x47 stale _ 1x10}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="a", incident="x.1", page="1f", severity="critical"}', values: 1x47 stale _ 1x10}
      - {series: 'process_resident_memory_bytes{job="norikv-vizd", instance="a"}', values: 960000000x47 stale _ 960000000x10}
      - {series: 'norikv_vizd_log_limit_bytes{job="norikv-vizd", instance="a"}', values: 536870912x47 stale _ 536870912x10}
      - {series: 'norikv_vizd_log_stalled_seconds{job="norikv-vizd", instance="a"}', values: 30x47 stale _ 30x10}
      - {series: 'norikv_vizd_log_shortened{job="norikv-vizd", instance="a"}', values: 1x47 stale _ 1x10}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 11m45s, exp_samples: &all [{labels: '{}', value: 9}]}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: *all}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 12m15s, exp_samples: *all}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 12m30s, exp_samples: *all}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 13m30s, exp_samples: *all}

  - interval: 15s
    name: failed scrapes and a restart keep the alert of a page, and do not bring back one that has ended
    input_series:
      - {series: 'norikv_vizd_build_info{job="norikv-vizd", instance="a"}', values: 1x11 stale _x27 1x10}
      - {series: 'norikv_vizd_pages_open{job="norikv-vizd", instance="a"}', values: 2x7 1x3 stale _x28 1x3 0x5}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="a", incident="x.1", page="ended", severity="critical"}', values: 1x7 stale}
      - {series: 'norikv_vizd_page_info{job="norikv-vizd", instance="a", incident="x.1", page="1f", severity="critical"}', values: 1x11 stale _x28 1x3 stale}
    promql_expr_test:
      - {expr: 'count by (page) (ALERTS{alertname="NorikvVizdPage", alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{page="1f"}', value: 1}]}
      - {expr: 'count by (page) (ALERTS{alertname="NorikvVizdPage", alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{page="1f"}', value: 1}]}
      - {expr: 'count by (page) (ALERTS{alertname="NorikvVizdPage", alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{page="1f"}', value: 1}]}
      - {expr: 'count by (page) (ALERTS{alertname="NorikvVizdPage", alertstate="firing"})', eval_time: 11m15s, exp_samples: []}

  - interval: 15s
    name: only a receiver that keeps failing raises an alert, until it gets its message
    input_series:
      - {series: 'up{job="norikv-vizd", instance="a"}', values: 1x60}
      - {series: 'norikv_vizd_build_info{job="norikv-vizd", instance="a"}', values: 1x60}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="1", service="Slack", result="failed"}', values: 0x3 1x3 2x3 3x3 4x3 5x3 6x3 7x3 8x28}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="1", service="Slack", result="sent"}', values: 0x35 1x24}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="2", service="ntfy", result="failed"}', values: 0x3 1x56}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="2", service="ntfy", result="sent"}', values: 0x7 1x52}
      # It has asked for a pause of 10 minutes.
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="3", service="Teams", result="failed"}', values: 0x3 1x56}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="3", service="Teams", result="sent"}', values: 0x43 1x16}
    promql_expr_test:
      - expr: 'count by (alertname, line) (count_over_time(ALERTS{alertstate="firing"}[15m]))'
        eval_time: 15m
        exp_samples: [{labels: '{alertname="NorikvVizdNotificationsFail", line="1"}', value: 1}, {labels: '{alertname="NorikvVizdNotificationsFail", line="3"}', value: 1}]
      - {expr: 'count(ALERTS{line="1"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count(ALERTS)', eval_time: 11m15s, exp_samples: []}

  - interval: 15s
    name: a failed message raises no alert if another daemon of the same log sends it
    input_series:
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="a", log="shared"}', values: 1x80}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="a", line="1", service="Slack", result="failed"}', values: 0x8 3x72}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="b", log="shared"}', values: 1x80}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="b", line="1", service="Slack", result="sent"}', values: 0x9 1x71}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="c", log="other"}', values: 1x80}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="c", line="1", service="Slack", result="failed"}', values: 0x8 3x72}
      # Both daemons of this log fail, after one has sent an earlier message.
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="d", log="third"}', values: 1x80}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="d", line="1", service="Slack", result="failed"}', values: 0x8 3+0.3x72}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="e", log="third"}', values: 1x80}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="e", line="1", service="Slack", result="failed"}', values: 0x9 3+0.3x71}
      - {series: 'norikv_vizd_notifications_total{job="norikv-vizd", instance="e", line="1", service="Slack", result="sent"}', values: 0x4 1x76}
    promql_expr_test:
      - expr: 'count by (instance) (count_over_time(ALERTS{alertname="NorikvVizdNotificationsFail", alertstate="firing"}[12m]))'
        eval_time: 12m
        exp_samples: [{labels: '{instance="c"}', value: 1}, {labels: '{instance="d"}', value: 1}, {labels: '{instance="e"}', value: 1}]

  - interval: 1m
    name: a short-lived certificate raises an alert only when its renewal is overdue
    input_series:
      - {series: 'norikv_vizd_certificate_remaining_seconds{job="norikv-vizd", instance="a", option="--tls-cert"}', values: 1000-60x10}
      - {series: 'norikv_vizd_certificate_warning_seconds{job="norikv-vizd", instance="a", option="--tls-cert"}', values: 720x10}
    alert_rule_test:
      - {eval_time: 4m, alertname: NorikvVizdCertificateExpires, exp_alerts: []}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="NorikvVizdCertificateExpires", alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{}', value: 1}]}

  - interval: 1m
    name: a target without the metrics of the daemon raises an alert
    input_series:
      - {series: 'up{job="norikv-vizd", instance="a"}', values: 1x5}
    alert_rule_test:
      - {eval_time: 0m, alertname: NorikvVizdWrongTarget, exp_alerts: []}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="NorikvVizdWrongTarget", alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{}', value: 1}]}

  - interval: 1m
    name: nodes may move between the daemons of a log, but none may be missing afterwards
    input_series:
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="a", state="connected"}', values: 3x6 0x23}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="a", log="moved"}', values: 1x30}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="b", state="connected"}', values: 0x5 3x24}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="b", log="moved"}', values: 1x30}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="c", state="connected"}', values: 3x6 stale}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="c", log="stopped"}', values: 1x6 stale}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="d", state="connected"}', values: 0x5 3x24}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="d", log="stopped"}', values: 1x30}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="e", state="connected"}', values: 3x5 stale}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="e", log="lost"}', values: 1x5 stale}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="f", state="connected"}', values: 0x5 2x24}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="f", log="lost"}', values: 1x30}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="g", state="connected"}', values: 3x5 2x24}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="g", log="old"}', values: 1x5 stale}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="g", log="new"}', values: _x6 1x24}
    promql_expr_test:
      - expr: 'count by (log, instance) (count_over_time(ALERTS{alertname="NorikvVizdPublisherMissing", alertstate="firing"}[20m]))'
        eval_time: 20m
        exp_samples: [{labels: '{log="lost"}', value: 1}, {labels: '{instance="g"}', value: 1}]

  - interval: 1m
    name: while the series of an old and a new log overlap, only a missing node raises an alert
    input_series:
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="a", state="connected"}', values: 3x5 _ 3x13}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="a", log="old-a"}', values: 1x5}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="a", log="new-a"}', values: _x7 1x13}
      - {series: 'norikv_vizd_publishers{job="norikv-vizd", instance="b", state="connected"}', values: 3x5 _ 2x13}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="b", log="old-b"}', values: 1x5}
      - {series: 'norikv_vizd_log_info{job="norikv-vizd", instance="b", log="new-b"}', values: _x7 1x13}
    promql_expr_test:
      - expr: 'count by (log, instance, alertstate) (ALERTS{alertname="NorikvVizdPublisherMissing"})'
        eval_time: 9m
        exp_samples: [{labels: '{instance="b", alertstate="firing"}', value: 1}]
