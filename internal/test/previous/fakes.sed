# .ci/previous edits the last release's tests with this script, so that their fake balancers announce the name that
# today's SDKs need. Empty it at a release: that release's fakes take the name from the SDK.

# Go
/Features/ s/\[\]string\{/&"0.12", /
/Features/! s/&pb\.(Ack|ClientLimits)\{/&Features: []string{"0.12"}, /
# Today's fake acknowledges results, unless a test does that itself.
/^func \(b \*balancer\) acceptKeeping/,/^}/ s/k := b\.awaitRegistration\(t\)/&; k.withholdsAcks.Store(true)/

# Python
s/SubmitStreamResponse\(limits=\{/&"features": ["0.12"], /
s/ServerInfo\(features=\[/&"0.12", /

# TypeScript
s/yield \{ (ack|limits): \{/& features: ["0.12"],/
s/features: \["cluster-views"/&, "0.12"/

# The upgrade step for Go's KeepFailures, without which the helpers of many other tests would not compile.
/worker\.Options\{|Run\{/ s/KeepFailures: ([a-z.]+)/RepeatFailures: !\1/
s/(run|options)\.KeepFailures = /\1.RepeatFailures = !/

# The upgrade step for a poller in Python's test_replay.py, which would snooze for ever.
s/(ctx\.step\("poll", effects\.of\("poll", 1\))\)/\1, decision=False)/

# The upgrade step for TypeScript's agent tests, which kill workers and would wait for the claim window each time.
s/"--claim-window=2m", (`--reconnect-window=\$\{window\}`)/`--claim-window=${window}`, \1/
/^test\("all scenarios, with kill -9/,/^}/ s/"--reconnect-window=1ms"/&, "--claim-window=1ms"/

# The upgrade step for a step in changing-code.test.ts, whose handler passes its error on after another step.
/^function failsOnce\(error: Error\): Part/,/^}/ s/^    \}\);$/    }, { decision: false });/

# Two private names of the Python SDK that have moved.
s/watch\.heard_at/watch.has_response/
s/setattr\(following, "SILENCE"/setattr(stream_calls, "SILENCE"/
