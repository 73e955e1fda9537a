rule_files:
  - alerts.yml

evaluation_interval: 15s

tests:
  - name: a balancer that can't be asked
    interval: 15s
    input_series:
      - {series: 'up{job="reparto",instance="a"}', values: '1x4 0x20'}
      - {series: 'up{job="reparto",instance="b"}', values: '1x24'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RepartoBalancerDown}
      - eval_time: 5m
        alertname: RepartoBalancerDown
        exp_alerts:
          - exp_labels: {severity: critical, job: reparto, instance: a}
            exp_annotations:
              summary: The balancer a can't be asked
              description: It has ended, or its HTTP port can't be reached. Look at its log and at systemctl status; clients and workers dial again by themselves once it is back.

  - name: tasks and no workers
    interval: 15s
    input_series:
      - {series: 'reparto_queued_tasks{instance="a",function="sum"}', values: '3x20'}
      - {series: 'reparto_queued_tasks{instance="a",function="_other"}', values: '1x20'}
      - {series: 'reparto_workers{instance="a"}', values: '1x4 0x16'}
      - {series: 'reparto_queued_tasks{instance="b",function="sum"}', values: '3x20'}
      - {series: 'reparto_workers{instance="b"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RepartoNoWorkers}
      - eval_time: 4m
        alertname: RepartoNoWorkers
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: 4 tasks wait at a and no worker is connected
              description: Workers have ended, or can't reach it. Look at their logs, and examine the way from their machine by reparto doctor --balancer ADDRESS.

  - name: a function that nobody offers
    interval: 15s
    input_series:
      - {series: 'reparto_queued_tasks{instance="a",function="x"}', values: '2x60'}
      - {series: 'reparto_running_tasks{instance="a",function="x"}', values: '0x60'}
      - {series: 'reparto_attempts_total{instance="a",function="x"}', values: '0x60'}
      - {series: 'reparto_queued_tasks{instance="a",function="busy"}', values: '2x60'}
      - {series: 'reparto_running_tasks{instance="a",function="busy"}', values: '0x60'}
      - {series: 'reparto_attempts_total{instance="a",function="busy"}', values: '0+10x60'}
      - {series: 'reparto_queued_tasks{instance="a",function="slow"}', values: '2x60'}
      - {series: 'reparto_running_tasks{instance="a",function="slow"}', values: '1x60'}
      - {series: 'reparto_attempts_total{instance="a",function="slow"}', values: '1x60'}
      - {series: 'reparto_queued_tasks{instance="a",function="hourly"}', values: '2x60'}
      - {series: 'reparto_limited_tasks{instance="a",function="hourly"}', values: '2x60'}
      - {series: 'reparto_running_tasks{instance="a",function="hourly"}', values: '0x60'}
      - {series: 'reparto_attempts_total{instance="a",function="hourly"}', values: '1x60'}
    alert_rule_test:
      - eval_time: 12m
        alertname: RepartoNobodyTakesTasks
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: x}
            exp_annotations:
              summary: 2 tasks for x wait and none runs
              description: No connected worker offers this function, or it is paused. reparto functions shows which.

  - name: a queue that grows, and one that is only long
    interval: 15s
    input_series:
      - {series: 'reparto_queued_tasks{instance="a",function="grows"}', values: '0+100x120'}
      - {series: 'reparto_queued_tasks{instance="a",function="long"}', values: '5000x120'}
    alert_rule_test:
      - eval_time: 25m
        alertname: RepartoQueueGrowing
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: grows}
            exp_annotations:
              summary: The queue of grows grows and has 10000 tasks
              description: Clients bring more than workers do. Start more workers or give them more slots; at --max-function-queued-tasks new tasks are refused.

  - name: tasks that fail
    interval: 15s
    input_series:
      - {series: 'reparto_tasks_finished_total{instance="a",function="bad",state="SUCCEEDED"}', values: '0+8x120'}
      - {series: 'reparto_tasks_finished_total{instance="a",function="bad",state="FAILED"}', values: '0+2x120'}
      - {series: 'reparto_tasks_unhandled_total{instance="a",function="bad",state="FAILED"}', values: '0+2x120'}
      - {series: 'reparto_tasks_finished_total{instance="a",function="good",state="SUCCEEDED"}', values: '0+100x120'}
      - {series: 'reparto_tasks_finished_total{instance="a",function="good",state="FAILED"}', values: '0+1x120'}
      - {series: 'reparto_tasks_unhandled_total{instance="a",function="good",state="FAILED"}', values: '0+1x120'}
      - {series: 'reparto_tasks_finished_total{instance="b",function="question",state="EXPIRED"}', values: '0+4x120'}
      - {series: 'reparto_tasks_unhandled_total{instance="b",function="question",state="EXPIRED"}', values: '0x120'}
      - {series: 'reparto_tasks_finished_total{instance="b",function="mixed",state="FAILED"}', values: '0+4x120'}
      - {series: 'reparto_tasks_unhandled_total{instance="b",function="mixed",state="FAILED"}', values: '0+2x120'}
    alert_rule_test:
      - eval_time: 25m
        alertname: RepartoTasksFail
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, function: mixed}
            exp_annotations:
              summary: 50% of the tasks for mixed fail or run out of time
              description: reparto list --state failed shows enqueued ones with what the workers said; the workers' logs have all. Queue them again with reparto retry once it is mended.
          - exp_labels: {severity: warning, instance: a, function: bad}
            exp_annotations:
              summary: 20% of the tasks for bad fail or run out of time
              description: reparto list --state failed shows enqueued ones with what the workers said; the workers' logs have all. Queue them again with reparto retry once it is mended.

  - name: a store that fails, one that is slow, and one that works
    interval: 15s
    input_series:
      - {series: 'reparto_store_up{instance="a"}', values: '1x4 0x60'}
      - {series: 'reparto_store_up{instance="b"}', values: '1x64'}
      - {series: 'reparto_store_damage_total{instance="a"}', values: '0x4 1x60'}
      - {series: 'reparto_store_damage_total{instance="b"}', values: '0x64'}
      - {series: 'reparto_store_seconds_bucket{instance="a",operation="write",le="0.4096"}', values: '0x64'}
      - {series: 'reparto_store_seconds_bucket{instance="a",operation="write",le="1.6384"}', values: '0+10x64'}
      - {series: 'reparto_store_seconds_bucket{instance="a",operation="write",le="+Inf"}', values: '0+10x64'}
      - {series: 'reparto_store_seconds_bucket{instance="b",operation="write",le="0.4096"}', values: '0+10x64'}
      - {series: 'reparto_store_seconds_bucket{instance="b",operation="write",le="+Inf"}', values: '0+10x64'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RepartoStoreDown",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{value: 1}]
      - expr: count(ALERTS{alertname="RepartoStoreDamaged",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{value: 1}]
      - expr: count(ALERTS{alertname="RepartoStoreSlow",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{value: 1}]

  - name: slots, age, refusals and a stop that does not end
    interval: 15s
    input_series:
      - {series: 'reparto_slots{instance="a"}', values: '8x120'}
      - {series: 'reparto_free_slots{instance="a"}', values: '0x120'}
      - {series: 'reparto_slots{instance="b"}', values: '0x120'}
      - {series: 'reparto_free_slots{instance="b"}', values: '0x120'}
      - {series: 'reparto_oldest_queued_seconds{instance="a",function="sum"}', values: '0+15x120'}
      - {series: 'reparto_tasks_refused_total{instance="a",reason="QUEUE_FULL"}', values: '0+100x120'}
      - {series: 'reparto_calls_refused_total{instance="a",code="InvalidArgument",reason="INVALID_ARGUMENT"}', values: '0+100x120'}
      - {series: 'reparto_draining{instance="a"}', values: '1x120'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="RepartoDraining"}', value: 1}
          - {labels: '{alertname="RepartoNoFreeSlots"}', value: 1}
          - {labels: '{alertname="RepartoOldestTaskTooOld"}', value: 1}
          - {labels: '{alertname="RepartoRefusals"}', value: 1}

  - name: workers that are lost, that are silent, and that leave in good order
    interval: 15s
    input_series:
      - {series: 'reparto_attempts_lost_total{instance="a",function="sum"}', values: '0x20 4x100'}
      - {series: 'reparto_attempts_lost_total{instance="b",function="sum"}', values: '4x120'}
      - {series: 'reparto_worker_sessions_ended_total{instance="a",reason="broken"}', values: '0x20 1x100'}
      - {series: 'reparto_worker_sessions_ended_total{instance="a",reason="silent"}', values: '0x20 1x100'}
      - {series: 'reparto_worker_sessions_ended_total{instance="b",reason="left"}', values: '0+1x120'}
      - {series: 'promhttp_metric_handler_errors_total{job="reparto",instance="a",cause="gathering"}', values: '0x20 1x100'}
      - {series: 'promhttp_metric_handler_errors_total{job="reparto",instance="b",cause="gathering"}', values: '0x120'}
    promql_expr_test:
      - expr: count by (alertname, instance, function, reason) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RepartoWorkersLost",instance="a",function="sum"}', value: 1}
          - {labels: '{alertname="RepartoWorkersSilent",instance="a",reason="silent"}', value: 1}
          - {labels: '{alertname="RepartoMetricsIncomplete",instance="a"}', value: 1}
      - expr: count(ALERTS{alertstate="firing"}) # the alerts end by themselves
        eval_time: 20m

  - name: a balancer that died, one that stopped, and one that waits for connections
    interval: 15s
    input_series:
      - {series: 'reparto_adoptions_total{instance="a",reason="silent"}', values: '0x20 1x100'}
      - {series: 'reparto_adoptions_total{instance="a",reason="released"}', values: '0x120'}
      - {series: 'reparto_adoptions_total{instance="b",reason="silent"}', values: '0x120'}
      - {series: 'reparto_adoptions_total{instance="b",reason="released"}', values: '0x20 1x100'}
      - {series: 'reparto_store_connection_wait_seconds_total{instance="a"}', values: '0+1x120'}
      - {series: 'reparto_store_connection_wait_seconds_total{instance="b"}', values: '0+45x120'}
    alert_rule_test:
      - eval_time: 6m
        alertname: RepartoTasksAdopted
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: a has adopted the durable tasks of another balancer
              description: The other balancer died, hung, or did not reach the database. A line "tasks adopted …" in the log of a names it. Look at its log, and check with reparto nodes that it runs again.
      - {eval_time: 25m, alertname: RepartoTasksAdopted}
      - eval_time: 25m
        alertname: RepartoDatabaseConnectionsBusy
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: Calls at b wait for a connection to the database
              description: On average 3 calls wait at a time. Raise --pg-connections, and max_connections of PostgreSQL if necessary, or find out with pg_stat_activity why queries are slow.

  - name: a balancer without RabbitMQ, one whose connection was lost for a moment, and one without a link
    interval: 15s
    input_series:
      - {series: 'reparto_link_up{instance="a"}', values: '1x4 0x40 1x20'}
      - {series: 'reparto_link_up{instance="b"}', values: '1x4 0x8 1x52'}
      - {series: 'up{job="reparto",instance="c"}', values: '1x64'}
    alert_rule_test:
      - {eval_time: 3m, alertname: RepartoLinkDown}
      - eval_time: 5m
        alertname: RepartoLinkDown
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: a can't use its link, and exchanges no tasks with other balancers
              description: It runs its tasks only at its own workers. reparto nodes and the log say why. Repair RabbitMQ or PostgreSQL, or the way to it; the balancer connects again by itself. docs/operate/link.md has each failure.
      - {eval_time: 14m, alertname: RepartoLinkDown}

  - name: a lasting stall, and a short one
    interval: 15s
    input_series:
      - {series: 'reparto_stalls{instance="a",kind="home"}', values: '0x4 1x40'}
      - {series: 'reparto_stalls{instance="b",kind="home"}', values: '0x14 1x4 0x26'}
    alert_rule_test:
      - eval_time: 5m
        alertname: RepartoStalled
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: home}
            exp_annotations:
              summary: Tasks wait for a itself (home)
              description: reparto doctor and the console's Problems say why, and what to do.

  - name: a schedule is blocked
    interval: 1m
    input_series:
      - {series: 'reparto_schedule_next_timestamp_seconds{instance="a",schedule="stuck"}', values: 60x10}
      - {series: 'reparto_schedule_next_timestamp_seconds{instance="a",schedule="fine"}', values: 60x10}
      - {series: 'reparto_schedule_next_timestamp_seconds{instance="b",schedule="fine"}', values: 60+60x10}
    alert_rule_test:
      - {eval_time: 6m, alertname: RepartoScheduleBlocked}
      - eval_time: 7m
        alertname: RepartoScheduleBlocked
        exp_alerts:
          - exp_labels: {severity: warning, schedule: stuck}
            exp_annotations:
              summary: The schedule stuck is over five minutes late
              description: reparto schedule get shows the reason, such as a full queue or a limit of the function.

  - name: each problem of a pool, from the second to the ninth minute
    interval: 1m
    input_series:
      - {series: 'reparto_pool_problems{instance="a",function="chat",kind="overloaded"}', values: 0x1 1x7 0x3}
      - {series: 'reparto_pool_problems{instance="a",function="embed",kind="too_many_slots"}', values: 0x1 1x7 0x3}
      - {series: 'reparto_pool_problems{instance="a",function="search",kind="max_wait"}', values: 0x1 1x7 0x3}
      - {series: 'reparto_pool_problems{instance="a",function="scan",kind="unserved"}', values: 0x1 1x7 0x3}
      - {series: 'reparto_pool_problems{instance="a",function="render",kind="timeouts"}', values: 0x1 1x7 0x3}
      - {series: 'reparto_pool_problems{instance="a",function="charge",kind="function_failing"}', values: 0x1 1x7 0x3}
      - {series: 'reparto_pool_problems{instance="a",function="resize",kind="worker_failing"}', values: 0x1 1x7 0x3}
      - {series: 'reparto_worker_failing{job="reparto",instance="a",worker_id="w3",function="resize"}', values: _ _ 1x7 stale}
      - {series: 'reparto_pool_problems{instance="b",function="resize",kind="worker_failing"}', values: 0x1 1x7 0x3}
      - {series: 'reparto_worker_failing{job="reparto",instance="b",worker_id="w3",function="resize"}', values: _ _ 1x7 stale}
    alert_rule_test:
      - eval_time: 5m
        alertname: RepartoOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: chat, kind: overloaded}
            exp_annotations:
              summary: Calls of chat start too late for their callers
              description: Add workers, or set max-wait so that late calls end early and the others succeed. reparto doctor prints the command with a suitable value.
      - eval_time: 5m
        alertname: RepartoTooManySlots
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: embed, kind: too_many_slots}
            exp_annotations:
              summary: Calls of embed time out inside workers that have too many slots
              description: Set each worker's slots to what it really runs at once, or keep the calls at the balancer with max-running and max-wait. reparto doctor prints the command.
      - eval_time: 8m
        alertname: RepartoCallsReachMaxWait
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: search, kind: max_wait}
            exp_annotations:
              summary: Calls of search reach its max-wait, and end unstarted
              description: Add workers, or raise the limit that the calls wait for. Also look for long tasks that hold the slots.
      - eval_time: 5m
        alertname: RepartoCallsUnserved
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: scan, kind: unserved}
            exp_annotations:
              summary: Calls of scan are lost without reaching a worker
              description: The function is paused, or no connected worker offers it. reparto doctor says which.
      - eval_time: 8m
        alertname: RepartoCallsTimeOut
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: render, kind: timeouts}
            exp_annotations:
              summary: Over a fifth of the calls of render time out
              description: Look for slow or stuck workers with reparto workers --function NAME. If there are none, add workers, or give the calls a longer timeout.
      - eval_time: 5m
        alertname: RepartoFunctionFailing
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: charge, kind: function_failing}
            exp_annotations:
              summary: Tasks of charge keep failing, and no worker succeeds
              description: reparto doctor prints the last error. Check the latest deploy of the handler, the services that it uses, and the payloads.
      - eval_time: 5m
        alertname: RepartoWorkerFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: reparto, worker_id: w3, function: resize}
            exp_annotations:
              summary: The worker w3 fails the tasks of resize, while others succeed
              description: reparto workers shows its last error. Repair or stop it, for example with reparto drain WORKER.
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{}', value: 7}]
      - expr: count(ALERTS) # the alerts end with their problems
        eval_time: 11m

  - name: a healthy pool, bad input and a rolling deploy raise no alert
    interval: 15s
    input_series:
      - {series: 'reparto_pool_problems{instance="a",function="healthy",kind="overloaded"}', values: 0x80}
      - {series: 'reparto_function_calls_total{instance="a",function="healthy",outcome="succeeded"}', values: 0+100x80}
      # The handler rejects most calls. Twice, five payloads in a row make it raise an error.
      - {series: 'reparto_function_calls_total{instance="a",function="input",outcome="rejected"}', values: 0+100x80}
      - {series: 'reparto_pool_problems{instance="a",function="input",kind="function_failing"}', values: 0x3 1x4 0x3 1x4 0x62}
      # Each new worker fails its first tasks, and calls wait for half a minute while one is missing.
      - {series: 'reparto_worker_failing{instance="a",worker_id="w1",function="deployed"}', values: _x4 1x4 stale}
      - {series: 'reparto_worker_failing{instance="a",worker_id="w2",function="deployed"}', values: _x8 1x4 stale}
      - {series: 'reparto_worker_failing{instance="a",worker_id="w3",function="deployed"}', values: _x12 1x4 stale}
      - {series: 'reparto_pool_problems{instance="a",function="deployed",kind="worker_failing"}', values: 0x3 1x12 0x63}
      - {series: 'reparto_pool_problems{instance="a",function="deployed",kind="overloaded"}', values: 0x3 1x2 0 1x2 0 1x2 0x65}
      - {series: 'reparto_pool_problems{instance="a",function="deployed",kind="max_wait"}', values: 0x3 1x12 0x63}
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m

  - name: the outbox is late, has refused rows, and then loses its relays
    interval: 1m
    input_series:
      - {series: 'reparto_outbox_oldest_seconds{job="reparto-outbox",instance="a"}', values: 0 0 30 90 150 210}
      - {series: 'reparto_outbox_refused_rows{job="reparto-outbox",instance="a"}', values: 0 0 0 2 2 2}
      - {series: 'up{job="reparto-outbox",instance="a"}', values: 1x5 0x5}
      - {series: 'up{job="reparto-outbox",instance="b"}', values: 0x11}
    alert_rule_test:
      - {eval_time: 2m, alertname: RepartoOutboxLate}
      - {eval_time: 2m, alertname: RepartoOutboxRefused}
      - {eval_time: 5m, alertname: RepartoOutboxDown}
      - eval_time: 5m
        alertname: RepartoOutboxLate
        exp_alerts:
          - exp_labels: {severity: warning, job: reparto-outbox}
            exp_annotations:
              summary: Committed tasks have waited in the outbox for over a minute
              description: The relay's log says why, such as an unreachable balancer, a refused token or a full queue. Nothing is lost.
      - eval_time: 5m
        alertname: RepartoOutboxRefused
        exp_alerts:
          - exp_labels: {severity: warning, job: reparto-outbox}
            exp_annotations:
              summary: The balancer has refused 2 tasks of the outbox
              description: They don't run. outbox status shows why; then use outbox retry or outbox discard.
      - eval_time: 9m
        alertname: RepartoOutboxDown
        exp_alerts:
          - exp_labels: {severity: critical, job: reparto-outbox}
            exp_annotations:
              summary: No relay can read the outbox
              description: The relays or their database are down. Committed tasks wait, and don't run.

  - name: a limit, a server that denies, and problems with and without an alert of their own
    interval: 1m
    input_series:
      - {series: 'reparto_pool_problems{instance="a",function="search",kind="refusing"}', values: 1x10}
      - {series: 'reparto_pool_problems{instance="a",function="/http/llm",kind="denied"}', values: 1x10}
      - {series: 'reparto_pool_problems{instance="a",function="/http/app",kind="server_denies"}', values: 1x10}
      - {series: 'reparto_pool_problems{instance="a",function="/http/app",kind="server_errors"}', values: 1x10}
      - {series: 'reparto_problems{instance="a",area="pools",kind="denied",severity="severe"}', values: 1x10}
      - {series: 'reparto_problems{instance="a",area="queues",kind="queue_growing",severity="severe"}', values: 1x10}
      - {series: 'reparto_problems{instance="a",area="queues",kind="paused",severity="minor"}', values: 1x10}
      - {series: 'reparto_problems{instance="a",area="queues",kind="no_worker",severity="severe"}', values: 0x4 1x2 0x3}
      - {series: 'reparto_problems{instance="a",area="tasks",kind="tasks_failed",severity="severe"}', values: 1x10}
    alert_rule_test:
      - eval_time: 7m
        alertname: RepartoCallsRefused
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: search, kind: refusing}
            exp_annotations:
              summary: A limit refuses most calls of search
              description: reparto doctor names the limit. Send fewer calls, add workers, or raise the limit.
      - eval_time: 7m
        alertname: RepartoOneServerDenies
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: /http/app, kind: server_denies}
            exp_annotations:
              summary: A server of /http/app denies the callers that the others accept
              description: reparto doctor names its worker. Give that server the same key as the others, or drain it.
      - eval_time: 7m
        alertname: RepartoServerErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: /http/app, kind: server_errors}
            exp_annotations:
              summary: A server of /http/app answers over a fifth of its requests with a 5xx
              description: reparto doctor names its worker if the other servers do better. See the server's log.
      - eval_time: 7m
        alertname: RepartoServerDenies
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, function: /http/llm, kind: denied}
            exp_annotations:
              summary: The servers of /http/llm answer every request with 401 or 403
              description: Check the key that the servers expect, and the --forward-token-file of their workers.
      - eval_time: 7m
        alertname: RepartoProblem
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, area: queues, kind: queue_growing}
            exp_annotations:
              summary: a has had the problem queue_growing for five minutes
              description: reparto doctor and the console's Problems say where, and what to do. docs/reference/problems.md lists the kinds.
