# Alerts that need an operator. Each description says what to do. docs/reference/metrics.md
# explains the metrics. To test the alerts: promtool test rules alerts_test.yml
# docs/reference/problems.md names the alert of each problem; make appendix reads them from here.
groups:
  - name: reparto
    rules:
      - alert: RepartoBalancerDown
        expr: up{job="reparto"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The balancer {{ $labels.instance }} can't be asked
          description: It has ended, or its HTTP port can't be reached. Look at its log and at systemctl status; clients and workers dial again by themselves once it is back.

      - alert: RepartoStoreDown
        expr: reparto_store_up == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The store of {{ $labels.instance }} takes no new tasks
          description: The log says why, most often a full disk, or a database that does not answer. Submitted tasks go on, and on a nearly full disk durable ones too. It goes on by itself when the store works again; docs/operate/storage.md has each failure of a disk, docs/operate/cluster.md each one of a database.

      - alert: RepartoStalled
        expr: reparto_stalls > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Tasks wait for {{ $labels.instance }} itself ({{ $labels.kind }})"
          description: reparto doctor and the console's Problems say why, and what to do.

      # The problems that have no alert of their own. Failed tasks have RepartoTasksFail, since one needs nobody at night.
      - alert: RepartoProblem
        expr: reparto_problems{severity="severe", area!~"pools|stalled|notifications|outbox", kind!~"store_fails|link_fails|tasks_failed"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has had the problem {{ $labels.kind }} for five minutes"
          description: reparto doctor and the console's Problems say where, and what to do. docs/reference/problems.md lists the kinds.

      - alert: RepartoStoreDamaged
        expr: reparto_store_damage_total > 0
        labels: {severity: critical}
        annotations:
          summary: Stored data of {{ $labels.instance }} is damaged
          description: The log names the file or the task, in lines of level error. What is not damaged is still served. Examine the disk, and restore a backup if what is lost matters, as docs/operate/storage.md says. It fires until the balancer is restarted.

      - alert: RepartoStoreSlow
        # Prometheus stores either the native histogram or the classic buckets.
        expr: >-
          (histogram_quantile(0.99, sum by (instance) (rate(reparto_store_seconds{operation="write"}[5m])))
          or histogram_quantile(0.99, sum by (instance, le) (rate(reparto_store_seconds_bucket{operation="write"}[5m])))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The store of {{ $labels.instance }} takes {{ $value | humanizeDuration }} to write
          description: Enqueue waits for it. Look at what else uses the disk under --store, or the database.

      - alert: RepartoTasksAdopted
        expr: sum by (instance) (increase(reparto_adoptions_total{reason="silent"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has adopted the durable tasks of another balancer"
          description: The other balancer died, hung, or did not reach the database. A line "tasks adopted …" in the log of {{ $labels.instance }} names it. Look at its log, and check with reparto nodes that it runs again.

      - alert: RepartoDatabaseConnectionsBusy
        expr: rate(reparto_store_connection_wait_seconds_total[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Calls at {{ $labels.instance }} wait for a connection to the database
          description: On average {{ $value | humanize }} calls wait at a time. Raise --pg-connections, and max_connections of PostgreSQL if necessary, or find out with pg_stat_activity why queries are slow.

      - alert: RepartoLinkDown
        expr: reparto_link_up == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't use its link, and exchanges no tasks with other balancers"
          description: It runs its tasks only at its own workers. reparto nodes and the log say why. Repair RabbitMQ or PostgreSQL, or the way to it; the balancer connects again by itself. docs/operate/link.md has each failure.

      - alert: RepartoOldestTaskTooOld
        expr: reparto_oldest_queued_seconds > 300
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A task for {{ $labels.function }} has waited for {{ $value | humanizeDuration }}
          description: Too few workers for it, none, or it is paused or limited. reparto functions tells which, reparto explain ID what a task waits for.

      - alert: RepartoQueueGrowing
        expr: reparto_queued_tasks > 1000 and deriv(reparto_queued_tasks[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The queue of {{ $labels.function }} grows and has {{ $value }} tasks
          description: Clients bring more than workers do. Start more workers or give them more slots; at --max-function-queued-tasks new tasks are refused.

      - alert: RepartoNoWorkers
        expr: sum by (instance) (reparto_queued_tasks) > 0 and on (instance) reparto_workers == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} tasks wait at {{ $labels.instance }} and no worker is connected"
          description: Workers have ended, or can't reach it. Look at their logs, and examine the way from their machine by reparto doctor --balancer ADDRESS.

      - alert: RepartoNobodyTakesTasks
        expr: reparto_queued_tasks > 0 and reparto_running_tasks == 0 and increase(reparto_attempts_total[5m]) == 0 unless reparto_limited_tasks == reparto_queued_tasks
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks for {{ $labels.function }} wait and none runs"
          description: No connected worker offers this function, or it is paused. reparto functions shows which.

      - alert: RepartoWorkersLost
        expr: sum by (instance, function) (increase(reparto_attempts_lost_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Workers were lost while they ran tasks for {{ $labels.function }}
          description: About {{ $value | humanize }} attempts within ten minutes; their tasks run again, up to --max-lost times. Lines "worker left" in the balancer's log name the workers, the reason and how many tasks each held. Look for workers that were killed (memory), and for a proxy that was restarted.

      - alert: RepartoWorkersSilent
        expr: sum by (instance, reason) (increase(reparto_worker_sessions_ended_total{reason=~"silent|not_reading"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Workers of {{ $labels.instance }} stopped answering ({{ $labels.reason }})
          description: About {{ $value | humanize }} sessions within ten minutes sent no heartbeat for three intervals, or did not read. The worker hangs, its machine is overloaded, or something on the way drops what it carries. Lines "worker left" in the balancer's log name them; examine the way by reparto doctor --idle 90s.

      - alert: RepartoNoFreeSlots
        expr: reparto_slots > 0 and reparto_free_slots == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: All slots at {{ $labels.instance }} have been in use for a quarter of an hour
          description: Start more workers, or look for handlers that hang (reparto top shows what runs, and for how long in reparto workers --output json).

      # A child whose parent answers for it does not count.
      - alert: RepartoTasksFail
        expr: >-
          sum by (instance, function) (rate(reparto_tasks_unhandled_total[10m]))
          / sum by (instance, function) (rate(reparto_tasks_finished_total[10m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the tasks for {{ $labels.function }} fail or run out of time"
          description: reparto list --state failed shows enqueued ones with what the workers said; the workers' logs have all. Queue them again with reparto retry once it is mended.

      - alert: RepartoRefusals
        expr: sum by (instance, reason) (rate(reparto_tasks_refused_total[5m])) > 1 or sum by (instance, reason) (rate(reparto_calls_refused_total{code=~"ResourceExhausted|Unauthenticated|PermissionDenied"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value | humanize }} a second: {{ $labels.reason }}"
          description: The log has lines "refused" with principal and remote. QUEUE_FULL asks for workers, RATE_LIMIT and its like for a limit or a word with the client, UNAUTHENTICATED for a token.

      - alert: RepartoScheduleBlocked
        expr: time() - max by (schedule) (reparto_schedule_next_timestamp_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: The schedule {{ $labels.schedule }} is over five minutes late
          description: reparto schedule get shows the reason, such as a full queue or a limit of the function.

      - alert: RepartoDraining
        expr: reparto_draining == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been stopping for ten minutes"
          description: Tasks run longer than --drain-timeout should let them, or it was set that long. A second SIGTERM ends it at once; durable tasks are kept.

      - alert: RepartoMetricsIncomplete
        expr: sum by (instance) (increase(promhttp_metric_handler_errors_total{job="reparto"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Some metrics of {{ $labels.instance }} can't be served
          description: The others are. The log has lines "metrics are incomplete" with the series. It is a bug of the balancer; please report it.

  # A problem outlasts its cause by up to a minute, or by the time that its calls have waited. So these alerts wait
  # for two minutes or more, and a burst of errors or a deploy raises none.
  - name: reparto-pools
    rules:
      - alert: RepartoOverloaded
        expr: reparto_pool_problems{kind="overloaded"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Calls of {{ $labels.function }} start too late for their callers
          description: Add workers, or set max-wait so that late calls end early and the others succeed. reparto doctor prints the command with a suitable value.

      - alert: RepartoTooManySlots
        expr: reparto_pool_problems{kind="too_many_slots"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Calls of {{ $labels.function }} time out inside workers that have too many slots
          description: Set each worker's slots to what it really runs at once, or keep the calls at the balancer with max-running and max-wait. reparto doctor prints the command.

      - alert: RepartoCallsReachMaxWait
        expr: reparto_pool_problems{kind="max_wait"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Calls of {{ $labels.function }} reach its max-wait, and end unstarted
          description: Add workers, or raise the limit that the calls wait for. Also look for long tasks that hold the slots.

      - alert: RepartoCallsUnserved
        expr: reparto_pool_problems{kind="unserved"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Calls of {{ $labels.function }} are lost without reaching a worker
          description: The function is paused, or no connected worker offers it. reparto doctor says which.

      - alert: RepartoCallsTimeOut
        expr: reparto_pool_problems{kind="timeouts"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Over a fifth of the calls of {{ $labels.function }} time out
          description: Look for slow or stuck workers with reparto workers --function NAME. If there are none, add workers, or give the calls a longer timeout.

      - alert: RepartoCallsRefused
        expr: reparto_pool_problems{kind="refusing"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A limit refuses most calls of {{ $labels.function }}
          description: reparto doctor names the limit. Send fewer calls, add workers, or raise the limit.

      - alert: RepartoServerDenies
        expr: reparto_pool_problems{kind="denied"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The servers of {{ $labels.function }} answer every request with 401 or 403
          description: Check the key that the servers expect, and the --forward-token-file of their workers.

      - alert: RepartoOneServerDenies
        expr: reparto_pool_problems{kind="server_denies"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A server of {{ $labels.function }} denies the callers that the others accept
          description: reparto doctor names its worker. Give that server the same key as the others, or drain it.

      - alert: RepartoServerErrors
        expr: reparto_pool_problems{kind="server_errors"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A server of {{ $labels.function }} answers over a fifth of its requests with a 5xx
          description: reparto doctor names its worker if the other servers do better. See the server's log.

      - alert: RepartoFunctionFailing
        expr: reparto_pool_problems{kind="function_failing"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Tasks of {{ $labels.function }} keep failing, and no worker succeeds
          description: reparto doctor prints the last error. Check the latest deploy of the handler, the services that it uses, and the payloads.

      # One alert, also if several balancers see the worker fail.
      - alert: RepartoWorkerFailing
        expr: max by (job, worker_id, function) (reparto_worker_failing) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The worker {{ $labels.worker_id }} fails the tasks of {{ $labels.function }}, while others succeed
          description: reparto workers shows its last error. Repair or stop it, for example with reparto drain WORKER.

  - name: reparto-outbox
    rules:
      - alert: RepartoOutboxLate
        expr: max by (job) (reparto_outbox_oldest_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Committed tasks have waited in the outbox for over a minute
          description: The relay's log says why, such as an unreachable balancer, a refused token or a full queue. Nothing is lost.

      - alert: RepartoOutboxRefused
        expr: max by (job) (reparto_outbox_refused_rows) > 0
        labels: {severity: warning}
        annotations:
          summary: The balancer has refused {{ $value }} tasks of the outbox
          description: They don't run. outbox status shows why; then use outbox retry or outbox discard.

      - alert: RepartoOutboxDown
        expr: max by (job) (up{job="reparto-outbox"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No relay can read the outbox
          description: The relays or their database are down. Committed tasks wait, and don't run.
