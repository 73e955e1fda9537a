openapi: 3.1.0
info:
  title: Reparto
  version: "1"
  description: >
    Routes for clients without a library. The same port serves every other call by Connect
    and gRPC-Web; docs/guides/http.md describes both. A route refuses with 400 a Reparto- header
    that it does not have, and a query parameter that resembles one of its options. It ignores others.
servers:
  - url: http://localhost:8080
security:
  - {}
  - token: []
paths:
  /v1/functions/{function}:
    post:
      summary: Run a task. The body is its payload, and the response its result.
      description: Headers Reparto-Meta-NAME are the metadata of the task.
      parameters:
        - {name: function, in: path, required: true, schema: {type: string}, description: "A / at the beginning is written as %2F, as is one beside a dot or another /. The names . and .. are written as ~. and ~.."}
        - {name: Idempotency-Key, in: header, schema: {type: string}, description: The ID of the task. A repeated request with it finds the same task.}
        - {name: Prefer, in: header, schema: {type: string}, description: "wait=SECONDS or respond-async make the task durable. Without an outcome by then, the response is 202."}
        - {name: Reparto-Timeout, in: header, schema: {type: string}, description: "The time limit of the task, such as 1m30s or 90."}
        - {name: Reparto-Priority, in: header, schema: {type: integer, minimum: 1, maximum: 5}, description: 1 is urgent.}
        - {name: Reparto-On-Finish, in: header, schema: {type: string}, description: "The function of a task that is enqueued with the outcome; headers Reparto-On-Finish-Meta-NAME are its metadata. Needs Prefer."}
        - {name: Reparto-After, in: header, schema: {type: string}, description: "The IDs of the tasks that must finish first, between commas. Needs Prefer."}
        - {name: Reparto-After-Options, in: header, schema: {type: string}, description: "pipe, always or omit-results, between commas. Needs Prefer."}
        - {name: Reparto-Key, in: header, schema: {type: string, maxLength: 128}, description: "The tenant, user or account that the task is for."}
        - {name: Reparto-Max-Attempts, in: header, schema: {type: integer, minimum: 1, maximum: 100}, description: "How many attempts may fail and ask for another."}
        - {name: Reparto-Attempt-Timeout, in: header, schema: {type: string}, description: "How long one attempt may take."}
        - {name: Reparto-Delay, in: header, schema: {type: string}, description: "The task does not run before this time has passed, such as 1h. Needs Prefer."}
        - {name: Reparto-Run-At, in: header, schema: {type: string}, description: "The task does not run before this time, such as 2027-01-31T18:00:00Z. Needs Prefer."}
        - {name: Reparto-Backoff, in: header, schema: {type: string}, description: "The wait after the first failed attempt. Needs Prefer."}
        - {name: Reparto-Backoff-Multiplier, in: header, schema: {type: number, minimum: 1, maximum: 100}, description: "How many times longer each further wait is. Needs Prefer."}
        - {name: Reparto-Backoff-Max, in: header, schema: {type: string}, description: "The longest wait. Needs Prefer."}
        - {name: Reparto-Backoff-Jitter, in: header, schema: {type: number, minimum: 0, maximum: 1}, description: "The random part of each wait. Needs Prefer."}
        - {name: Reparto-TTL, in: header, schema: {type: string}, description: "How long the task may take in all, from when it may run; instead of Reparto-Timeout. Needs Prefer."}
        - {name: Reparto-Expire-At, in: header, schema: {type: string}, description: "When the task expires; instead of Reparto-TTL. Needs Prefer."}
        - {name: Reparto-Manual, in: header, schema: {type: boolean}, description: "The task goes to no worker, and waits for an answer. Needs Prefer."}
        - {name: Reparto-Unique, in: header, schema: {type: string, maxLength: 128}, description: "While an unfinished task of the same function and key has this value, the answer is that task. Needs Prefer."}
        - {name: Reparto-Unique-Until-Start, in: header, schema: {type: boolean}, description: "The value of Reparto-Unique is free again once the task starts. Needs Prefer."}
        - {name: Reparto-Retention, in: header, schema: {type: string}, description: "How long the outcome is kept. Needs Prefer."}
        - {name: Reparto-Failed-Retention, in: header, schema: {type: string}, description: "How long it is kept if the task fails or expires. Needs Prefer."}
      requestBody:
        content: {"*/*": {schema: {type: string, format: binary}}}
      responses:
        "200": {$ref: "#/components/responses/Result"}
        "202":
          description: The task is stored and has no outcome yet, or the balancer is too busy to send its large result.
          headers: {Location: {schema: {type: string}, description: Where to ask for it.}}
          content: {application/json: {schema: {$ref: "#/components/schemas/TaskState"}}}
        "422": {$ref: "#/components/responses/Failure"}
        "502": {$ref: "#/components/responses/Undelivered"}
        default: {$ref: "#/components/responses/Error"}
  /v1/streams/{function}:
    post:
      summary: Run a task, and get what its handler emits, by server-sent events. The body is its payload.
      description: Headers Reparto-Meta-NAME are the metadata of the task. Nothing is stored, so Prefer and Idempotency-Key are refused.
      parameters:
        - {name: function, in: path, required: true, schema: {type: string}, description: "As for /v1/functions."}
        - {name: Reparto-Timeout, in: header, schema: {type: string}, description: "The time limit of the whole answer, such as 1m30s or 90."}
        - {name: Reparto-Priority, in: header, schema: {type: integer, minimum: 1, maximum: 5}, description: 1 is urgent.}
        - {name: Reparto-Key, in: header, schema: {type: string, maxLength: 128}, description: "The tenant, user or account that the task is for."}
        - {name: Reparto-Max-Attempts, in: header, schema: {type: integer, minimum: 1, maximum: 100}, description: "How many attempts may fail before the first piece."}
        - {name: Reparto-Attempt-Timeout, in: header, schema: {type: string}, description: "How long one attempt may take."}
      requestBody:
        content: {"*/*": {schema: {type: string, format: binary}}}
      responses:
        "200":
          description: |
            The data of an event is one line of JSON. The types are:
            data, for each piece, with text, or with base64 if it is not UTF-8;
            result, the last one, with task_id and with text or base64. In place of a result above --max-payload it has
            result_url, a signed URL of the blob store, with size_bytes and sha256 in hexadecimal;
            end, instead of result, with the reason and message of a failure or an error.
            The answer is whole only if result has come.
          content: {text/event-stream: {schema: {type: string}}}
        "422": {$ref: "#/components/responses/Failure"}
        "502": {$ref: "#/components/responses/Undelivered"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks:
    get:
      summary: List durable tasks.
      parameters:
        - {name: state, in: query, schema: {type: string, enum: [scheduled, queued, running, succeeded, failed, cancelled, expired]}}
        - {name: function, in: query, schema: {type: string}}
        - {name: key, in: query, schema: {type: string}}
        - {name: owner, in: query, schema: {type: string}, description: "The principal that enqueued the task."}
        - {name: worker_id, in: query, schema: {type: string}, description: "The worker of the last attempt."}
        - {name: reason, in: query, schema: {type: string}, description: "The reason of the failure."}
        - {name: error_type, in: query, schema: {type: string}, description: "The type of the handler's error; - for failures without one."}
        - {name: error_message, in: query, schema: {type: string}, description: "Text that the message of the failure contains."}
        - {name: error_group, in: query, schema: {type: string}, description: "A group of messages, from a link on the console's page of failures."}
        - {name: unhandled, in: query, schema: {type: boolean}, description: "Only failed tasks whose failure no parent has handled. false is refused."}
        - {name: ignore_case, in: query, schema: {type: boolean}, description: "Compares function, key, id_prefix, reason, error_type and error_message in any case."}
        - {name: id_prefix, in: query, schema: {type: string}, description: "The beginning of the ID."}
        - {name: after, in: query, schema: {type: string}, description: "Only the dependents of the task with this ID."}
        - {name: waiting, in: query, schema: {type: boolean}, description: "Only tasks that wait for other tasks or for an answer. false is refused."}
        - {name: manual, in: query, schema: {type: boolean}, description: "Only manual tasks. false is refused."}
        - {name: parent, in: query, schema: {type: string}, description: "Only the children of the task with this ID."}
        - {name: parent_id, in: query, schema: {type: string}, description: "The same as parent."}
        - {name: no_parent, in: query, schema: {type: boolean}, description: "Only tasks that are not children. false is refused."}
        - {name: enqueued_from, in: query, schema: {type: string, format: date-time}, description: "Enqueued at this time or later."}
        - {name: enqueued_before, in: query, schema: {type: string, format: date-time}, description: "Enqueued before this time."}
        - {name: changed_before, in: query, schema: {type: string, format: date-time}, description: "In its present state since before this time."}
        - {name: counted_at, in: query, schema: {type: string, format: date-time}, description: "Only the tasks that a dry run at this time has counted."}
        - {name: metadata, in: query, schema: {type: array, items: {type: string}}, description: "KEY=VALUE among the metadata."}
        - {name: order, in: query, schema: {type: string, enum: [id, enqueued, finished], default: id}, description: "The highest or latest comes first. finished lists only finished tasks."}
        - {name: previews, in: query, schema: {type: boolean}, description: "Include payload_preview."}
        - {name: page_size, in: query, schema: {type: integer}}
        - {name: page_token, in: query, schema: {type: string}, description: next_page_token of the previous page.}
      responses:
        "200":
          description: A page. Even an empty one may have a next.
          content:
            application/json:
              schema:
                type: object
                properties:
                  tasks: {type: array, items: {$ref: "#/components/schemas/Task"}}
                  next_page_token: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}:
    parameters: [{$ref: "#/components/parameters/ID"}]
    get:
      summary: Get a durable task.
      parameters:
        - {$ref: "#/components/parameters/Wait"}
        - {name: steps, in: query, schema: {type: boolean}, description: "Include what its handler has saved, and its failed steps."}
      responses:
        "200": {$ref: "#/components/responses/TaskState"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/result:
    parameters: [{$ref: "#/components/parameters/ID"}]
    get:
      summary: Get the result of a durable task, as it is.
      parameters: [{$ref: "#/components/parameters/Wait"}]
      responses:
        "200": {$ref: "#/components/responses/Result"}
        "409": {$ref: "#/components/responses/Error"}
        "422": {$ref: "#/components/responses/Failure"}
        "502": {$ref: "#/components/responses/Undelivered"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/events:
    parameters: [{$ref: "#/components/parameters/ID"}]
    get:
      summary: Follow a durable task, by server-sent events, until it has its outcome.
      parameters:
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: Continues after this event.}
      responses:
        "200":
          description: Events of the type task have a TaskState. An event of the type end says why the stream ends early. With Accept text/event-stream, it also replaces the status of a passing fault.
          content: {text/event-stream: {schema: {type: string}}}
        "204": {description: The client has seen the outcome.}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/output:
    parameters: [{$ref: "#/components/parameters/ID"}]
    get:
      summary: Read the data, log lines and progress of a durable task, by server-sent events.
      parameters:
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: "Continues after this event, whatever the parameter after says."}
        - {name: after, in: query, schema: {type: string}, description: "Only items after this position, such as 1:17."}
        - {name: kind, in: query, schema: {type: array, items: {enum: [data, log, progress]}}, description: "Only these kinds; repeat it, or separate them by commas. Default: all that the caller may see."}
        - {name: follow, in: query, schema: {type: boolean, default: true}, description: Wait for further items until the task has its outcome.}
      responses:
        "200":
          description: |
            The ID of an event is its position, and its data is one line of JSON. The types are:
            data, with text, or with base64 if it is not UTF-8; log, with text; progress, with percent and message;
            restarted_step, with a step that runs again, whose earlier data is void (data names its step in step);
            restarted, with the attempt from which on all earlier data is void; skipped, with the number of missing items;
            task, the last one, with a TaskState; end, which says why the stream ends early.
          content: {text/event-stream: {schema: {type: string}}}
        "204": {description: The client has seen the outcome.}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/cancel:
    parameters: [{$ref: "#/components/parameters/ID"}]
    post:
      summary: Cancel a durable task.
      responses:
        "200": {$ref: "#/components/responses/TaskState"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/answer:
    parameters: [{$ref: "#/components/parameters/ID"}]
    post:
      summary: Give a manual task its outcome.
      description: The first answer wins. A repeat of it succeeds, and another one gets TASK_FINISHED.
      parameters:
        - {name: fail, in: query, schema: {type: string}, description: "The task fails with this reason, such as REJECTED."}
      requestBody:
        description: The result, or with `fail` the message of the failure.
        content:
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        "200": {$ref: "#/components/responses/TaskState"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/signals/{name}:
    parameters: [{$ref: "#/components/parameters/ID"}]
    post:
      summary: Put a signal into the inbox of a task.
      description: The answer comes once the signal is on disk. The task need not wait for it yet.
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}, description: "What the handler asks for, such as message."}
        - {name: Idempotency-Key, in: header, schema: {type: string}, description: The ID of the signal. A repeated request with it sends no second one.}
      requestBody:
        description: The value.
        content:
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        "200":
          description: The signal is stored; with `existed`, it was before.
          content:
            application/json:
              schema: {type: object, properties: {signal_id: {type: string}, existed: {type: boolean}, warning: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/retry:
    parameters: [{$ref: "#/components/parameters/ID"}]
    post:
      summary: Run a failed, cancelled or expired task again.
      description: If tasks were cancelled because of it, the answer has `dependents`, with the counts `retried` and `left`.
      parameters:
        - {name: include_dependents, in: query, schema: {type: boolean}, description: "Also retry the tasks that are cancelled because of this one."}
        - {name: from_name, in: query, schema: {type: string}, description: "The task forgets this step, sleep, receive or child, and all that it has saved after it."}
        - {name: drop_signal, in: query, schema: {type: boolean}, description: "Delete the signal that the receive from_name has taken, so that it takes the next."}
        - {name: repeat_failed, in: query, schema: {type: boolean}, description: "Call all failed steps again, also those whose errors the handler has caught."}
        - {name: repeat_steps, in: query, schema: {type: array, maxItems: 100, items: {type: string}}, description: "Like repeat_failed, for one step. May be repeated."}
      responses:
        "200": {$ref: "#/components/responses/TaskState"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/repair:
    parameters: [{$ref: "#/components/parameters/ID"}]
    post:
      summary: Retry a task with further options.
      description: The answer has `plan`, which says what the retry repeats. The other parameters are those of /retry.
      parameters:
        - {name: dry_run, in: query, schema: {type: boolean}, description: "Only return the plan."}
        - {name: include_dependents, in: query, schema: {type: boolean}}
        - {name: from_name, in: query, schema: {type: string}}
        - {name: drop_signal, in: query, schema: {type: boolean}}
        - {name: repeat_failed, in: query, schema: {type: boolean}}
        - {name: repeat_steps, in: query, schema: {type: array, maxItems: 100, items: {type: string}}}
      responses:
        "200": {$ref: "#/components/responses/TaskState"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/run-now:
    parameters: [{$ref: "#/components/parameters/ID"}]
    post:
      summary: End the delay or the backoff of a task.
      description: A task that does not wait only for its time gets TASK_NOT_SCHEDULED or TASK_WAITING.
      responses:
        "200": {$ref: "#/components/responses/TaskState"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/reschedule:
    parameters: [{$ref: "#/components/parameters/ID"}]
    post:
      summary: Move a task in a delay or a backoff to another time.
      description: Give `delay` or `run_at`. A time that is not before the task's deadline gets TASK_EXPIRES_FIRST.
      parameters:
        - {name: delay, in: query, schema: {type: string}, description: "The time from now to the new time, such as 2h."}
        - {name: run_at, in: query, schema: {type: string, format: date-time}, description: "The new time."}
        - {name: ttl, in: query, schema: {type: string}, description: "The time from the new time to a new deadline. Without it, only a default one moves."}
      responses:
        "200": {$ref: "#/components/responses/TaskState"}
        default: {$ref: "#/components/responses/Error"}
  /v1/tasks/{id}/delete:
    parameters: [{$ref: "#/components/parameters/ID"}]
    post:
      summary: Delete a finished task.
      responses:
        "204": {description: The task is deleted.}
        default: {$ref: "#/components/responses/Error"}
  /v1/openapi.yaml:
    get:
      summary: Get this description.
      security: [{}]
      responses:
        "200": {description: OpenAPI 3.1, content: {application/yaml: {}}}
  /http/{name}/{path}:
    description: >
      The HTTP server of the workers with --forward NAME=URL. It gets the request for URL/PATH, with its query and
      most of its headers. Reparto never repeats the request; docs/guides/http-servers.md has the rules.
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
      - {name: path, in: path, required: true, schema: {type: string}, description: "It may have slashes, and must not have /.. in any encoding."}
      - {name: Reparto-Timeout, in: header, schema: {type: string}, description: "The time limit, until the end of the answer. The default is 1h."}
      - {name: Reparto-Priority, in: header, schema: {type: integer, minimum: 1, maximum: 5}, description: 1 is urgent.}
      - {name: Reparto-Key, in: header, schema: {type: string, maxLength: 128}, description: "The tenant, user or chat that the request is for."}
    get:
      summary: Send a GET to the server.
      responses: {default: {$ref: "#/components/responses/Forwarded"}}
    head:
      summary: Send a HEAD to the server.
      responses: {default: {$ref: "#/components/responses/Forwarded"}}
    post:
      summary: Send a POST to the server.
      requestBody: {$ref: "#/components/requestBodies/Forwarded"}
      responses: {default: {$ref: "#/components/responses/Forwarded"}}
    put:
      summary: Send a PUT to the server.
      requestBody: {$ref: "#/components/requestBodies/Forwarded"}
      responses: {default: {$ref: "#/components/responses/Forwarded"}}
    patch:
      summary: Send a PATCH to the server.
      requestBody: {$ref: "#/components/requestBodies/Forwarded"}
      responses: {default: {$ref: "#/components/responses/Forwarded"}}
    delete:
      summary: Send a DELETE to the server.
      responses: {default: {$ref: "#/components/responses/Forwarded"}}
    options:
      summary: Send an OPTIONS to the server, unless it is a browser's preflight.
      responses: {default: {$ref: "#/components/responses/Forwarded"}}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: "Only if the balancer runs with --auth."}
  parameters:
    ID: {name: id, in: path, required: true, schema: {type: string}, description: "The IDs . and .. are written as ~. and ~.."}
    Wait: {name: wait, in: query, schema: {type: string}, description: "How long to wait for the outcome, such as 25s; at most 10m."}
  requestBodies:
    Forwarded: {content: {"*/*": {}}}
  responses:
    Forwarded:
      description: >
        The server's answer. If that breaks off, the connection or the stream is aborted. An error of the balancer
        is a Problem, which repeats its message and its reason as error.message and error.code.
      content: {"*/*": {}}
    Result:
      description: >
        The result of the task, with a blob store of any size. If the blob store fails midway, or the result is
        damaged there, the response ends before its Content-Length.
      headers: {Reparto-Task-Id: {schema: {type: string}}}
      content: {text/plain: {schema: {type: string}}, application/octet-stream: {schema: {type: string, format: binary}}}
    TaskState:
      description: The task in its current state.
      content: {application/json: {schema: {$ref: "#/components/schemas/TaskState"}}}
    Failure:
      description: The task failed, according to its worker.
      content: {application/json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Undelivered:
      description: The task has succeeded, but its result can't be read from the blob store.
      content: {application/json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Error:
      description: The balancer has no verdict of a worker. Retry-After says whether another try may help.
      headers: {Retry-After: {schema: {type: integer}}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Problem"}}}
  schemas:
    Problem:
      type: object
      required: [reason, message]
      properties:
        code: {type: string, description: "One of Connect's codes; absent if the task failed."}
        reason: {type: string, description: "For programs, such as QUEUE_FULL; see proto/reparto/v1/reason.proto."}
        error_type: {type: string, description: "Of a failed task: the type of the handler's error, such as KeyError."}
        step: {type: string, description: "Of a failed task: the handler's step whose error this is."}
        message: {type: string, description: For people.}
        task_id: {type: string}
        result_url: {type: string, description: "With 502: where to get the result later, unless it is missing."}
    TaskState:
      type: object
      required: [done, task]
      properties:
        done: {type: boolean, description: The task has its outcome.}
        warning: {type: string, description: Names the query parameters that a POST has ignored.}
        text: {type: string, description: The result, if it is text.}
        result_url: {type: string, description: "The path of the result, if that is too large for this answer."}
        task: {$ref: "#/components/schemas/Task"}
    Task:
      type: object
      description: reparto.v1.Task in proto/reparto/v1/task.proto, in JSON. Bytes are in base64.
      properties:
        task_id: {type: string}
        function: {type: string}
        state: {type: string, examples: [TASK_STATE_SUCCEEDED]}
        result: {type: string, contentEncoding: base64}
        failure: {type: object, properties: {reason: {type: string}, message: {type: string}, error_type: {type: string}, step: {type: string}}}
        attempt: {type: integer, description: The number of the last attempt.}
        start_time: {type: string, format: date-time, description: When that began.}
        progress: {type: object, properties: {percent: {type: number}, message: {type: string}}}
        payload_preview: {type: string, contentEncoding: base64, description: The first 128 bytes of the payload.}
        manual: {type: boolean}
        unique: {type: string}
        unique_until_start: {type: boolean}
        parent_id: {type: string, description: The task whose handler has started this one.}
        child_name: {type: string}
        detached: {type: boolean}
        has_saves: {type: boolean, description: "Its handler has saved a step, slept or started a child."}
        children:
          type: array
          description: How many children are in each state. Listings have none.
          items: {type: object, properties: {state: {type: string}, tasks: {type: integer}}}
        steps:
          type: array
          description: Oldest first.
          items:
            type: object
            properties:
              name: {type: string}
              kind: {type: string, enum: [STEP_KIND_STEP, STEP_KIND_CHECKPOINT, STEP_KIND_SLEEP]}
              attempt: {type: integer}
              start_time: {type: string, format: date-time}
              end_time: {type: string, format: date-time}
              value: {type: string, contentEncoding: base64, description: Needs the right payloads.}
              value_bytes: {type: string, format: int64}
        failed_steps:
          type: array
          description: The steps whose errors its handler has caught, oldest first.
          items:
            type: object
            properties:
              name: {type: string}
              error_type: {type: string}
              message: {type: string}
              tries: {type: integer}
              fail_time: {type: string, format: date-time}
              attempt: {type: integer}
              kept: {type: boolean, description: "Later attempts get the same error, and don't call the step."}
        no_retry:
          type: string
          description: Why no attempt followed the last one, if the task has failed or expired.
          enum: [NO_RETRY_NOT_REQUESTED, NO_RETRY_ATTEMPTS_USED, NO_RETRY_TIME_TO_LIVE, NO_RETRY_WORKERS_LOST]
        attempts:
          type: array
          description: The last 100, oldest first. Listings have none.
          items:
            type: object
            properties:
              attempt: {type: integer}
              worker_id: {type: string}
              answered_by: {type: string, description: The principal that has answered a manual task.}
              failure:
                type: object
                properties:
                  reason: {type: string}
                  message: {type: string}
                  error_type: {type: string}
                  stack: {type: string, description: "Where the handler failed. Only from GET /v1/tasks/{id}, and not for end users."}
