package conformance

import (
	"slices"

	"reparto/internal/lab/conformance/script"
)

// replayRows are ordinary handlers with the effects that docs/guides/workflows.md gives them.
var replayRows = slices.Concat(sagaRows, fallbackRows, collectedRows, stuckRows, pollerRows, deployRows, checkpointRows)

var sagaRows = []Row{
	story{handler: calls{step("reserve"), step("charge"), step("ship")}, acts: []act{
		{busy: "charge", ran: "reserve charge", ends: fails},
		{ran: "charge ship", ends: succeeds},
	}}.row("not-handled", "A failure after which nothing has begun is repeated."),

	story{handler: saga(step("charge"), step("release"), sleep("nap")), acts: []act{
		{declined: "charge", ran: "charge release", ends: suspends},
		{ends: succeeds},
	}}.row("saga-waits", "A saga that has released its stock does not charge after a wait."),

	story{handler: saga(step("charge"), step("release"), raise("first")), acts: []act{
		{declined: "charge", busy: "release", ran: "charge release", ends: fails},
		{ran: "release", ends: fails},
	}}.row("saga-undo-fails", "If the release fails, a retry repeats only that. The decline then ends the task."),

	story{handler: saga(step("charge"), step("release"), raise("wrap")), acts: []act{
		{declined: "charge", ran: "charge release", ends: fails},
		{ends: fails},
		{repeat: "*", ran: "charge ship", ends: succeeds},
	}}.row("saga-raises", "If it raises an error that wraps the decline, only an operator repeats the charge."),

	story{policy: script.RetryAll, handler: saga(step("charge"), step("release"), raise("bug")), acts: []act{
		{declined: "charge", ran: "charge release", ends: retries},
		{ends: retries},
		{ends: retries},
		{ends: retries},
		{deploy: saga(step("charge"), step("release"), step("mail")), ran: "mail", ends: succeeds},
	}}.row("saga-has-a-bug", "A bug after the release repeats nothing, however often a policy for all errors retries."),
}

var fallbackRows = []Row{
	story{handler: payout(raise("last")), acts: []act{
		{busy: "ann/1 bob/1 bob/2", ran: "ann/1 ann/2 bob/1 bob/2", ends: fails},
		{busy: "bob/2", ran: "bob/2", ends: fails},
		{ran: "bob/2", ends: succeeds},
	}}.row("fallback-loop", "A loop has paid Ann through a second bank, and fails for Bob. Retries pay only Bob."),

	story{policy: script.RetryBusy, handler: payout(raise("first")), acts: []act{
		{busy: "ann/1 ann/2 bob/1", ran: "ann/1 ann/2 bob/1 bob/2", ends: retries},
		{ends: retries},
		{repeat: "ann/2", ran: "ann/2", ends: succeeds},
	}}.row("fallback-collected", "If the loop has gone on to Bob, both of Ann's failures stay. An operator can name one."),

	story{handler: calls{collect(step("charge"), step("invoice")), raise("quote")}, acts: []act{
		{busy: "charge", ran: "charge invoice", ends: fails},
		{ends: fails},
	}}.row("fallback-quotes", "An error that quotes a handled failure does not repeat it."),

	story{handler: payout(step("report"), raise("retry")), acts: []act{
		{busy: "ann/1 bob/1 bob/2", ran: "ann/1 ann/2 bob/1 bob/2 report", ends: retries},
		{ends: retries},
	}}.row("fallback-retries", "Nor does the handler's own `Retry`."),

	story{handler: calls{collect(step("charge"), step("invoice")), raise("snooze")}, acts: []act{
		{busy: "charge", ran: "charge invoice", ends: snoozes},
		{ends: snoozes},
	}}.row("fallback-snoozes", "Nor does a snooze."),
}

var collectedRows = []Row{
	mendedByOneRetry("", raise("group"), fails).row("collected-group",
		"A handler collects the errors of steps that are no decisions, and raises a group. One retry repeats them all."),
	mendedByOneRetry("", raise("first"), fails).row("collected-first", "The same holds if it raises the first."),
	mendedByOneRetry("", raise("retry"), retries).row("collected-retry", "So it does after its own `Retry`."),
	mendedByOneRetry("", raise("fail"), fails).row("collected-fail", "So it does after its own `Fail`."),
	mendedByOneRetry(script.RetryBusy, raise("busy"), retries).row("collected-policy",
		"So it does after a new error that its retry policy takes."),
	mendedByOneRetry("", raise("bug"), fails).row("collected-other", "So it does after any other error."),

	story{handler: append(calls{orElse(step("optional"))}, mailing(repeated, raise("quote"))...), acts: []act{
		{busy: "optional bo", ran: "optional ada bo cy di", ends: fails},
		{ran: "bo", ends: succeeds},
	}}.row("collected-beside-kept", "The failure of a decision before them stays."),

	story{handler: mailing(step, raise("bug")), acts: []act{
		{busy: "bo di", ran: "ada bo cy di", ends: fails},
		{ran: "di", ends: fails},
		{repeat: "*", ran: "bo", ends: succeeds},
	}}.row("collected-kept", "Of decisions, a retry repeats only what was not handled. An operator repeats the rest."),
}

func mendedByOneRetry(policy string, end script.Action, first ending) story {
	return story{policy: policy, handler: mailing(repeated, end), acts: []act{
		{busy: "ada bo cy", ran: "ada bo cy di", ends: first},
		{ran: "ada bo cy", ends: succeeds},
	}}
}

// stuckRows have the kinds of handler that a kept failure stops.
var stuckRows = []Row{
	freedByDeploy("flaky b", func(flaky script.Action) calls {
		return calls{collect(flaky), collect(step("b")), raise("fail")}
	}).row("stuck-loop", "A loop collects errors. The log names the kept failure, and `decision: false` frees it."),

	freedByDeploy("flaky alert", func(flaky script.Action) calls {
		return calls{collect(flaky, step("alert")), raise("first")}
	}).row("stuck-alert", "The same holds for an alert before the error is raised."),

	freedByDeploy("flaky other report", func(flaky script.Action) calls {
		return calls{{Do: "all", Calls: calls{flaky, step("other")}}, step("report"), raise("first")}
	}).row("stuck-parallel", "The same holds for parallel branches."),

	story{handler: snoozing(step("flaky")), acts: []act{
		{busy: "flaky", ran: "flaky", writes: "status=waiting", ends: snoozes, warns: "flaky"},
		{ends: snoozes},
		{deploy: snoozing(repeated("flaky")), ran: "flaky", ends: succeeds},
	}}.row("stuck-poller", "The same holds for a poller that notes its status and snoozes."),
}

func snoozing(poll script.Action) calls {
	return calls{collect(poll, setStatus("waiting")), raise("snooze")}
}

// freedByDeploy is a handler around the step "flaky", which fails once, and which a deploy then marks as no decision.
func freedByDeploy(ran string, around func(flaky script.Action) calls) story {
	handler := around(step("flaky"))
	return story{handler: handler, acts: []act{
		{busy: "flaky", ran: ran, parallel: handler[0].Do == "all", ends: fails, warns: "flaky"},
		{ends: fails},
		{deploy: around(repeated("flaky")), ran: "flaky", ends: succeeds},
	}}
}

var pollerRows = []Row{
	story{handler: calls{collect(step("poll"), raise("snooze")), step("fetch")}, acts: []act{
		{busy: "poll", ran: "poll", ends: snoozes},
		{busy: "poll", ran: "poll", ends: snoozes},
		{ran: "poll fetch", ends: succeeds},
	}}.row("poller-snoozes", "A handler that snoozes after a failed step calls it once in each attempt."),

	story{
		handler: calls{orElse(step("poll"), sleep("nap/1"), orElse(step("poll"), sleep("nap/2"), step("poll")))},
		acts: []act{
			{busy: "poll", ran: "poll", ends: suspends},
			{busy: "poll", ran: "poll", ends: suspends},
			{ran: "poll", ends: succeeds},
		},
	}.row("poller-sleeps", "A loop that sleeps after a failed step calls it once after each sleep."),

	story{handler: calls{{Do: "step", Name: "poll", Attempts: 2, BackoffMs: 1}}, acts: []act{
		{busy: "poll", ran: "poll poll", ends: fails},
		{busy: "poll", ran: "poll poll", ends: fails},
		{ran: "poll", ends: succeeds},
	}}.row("poller-tries", "A step that is repeated has all its tries again."),
}

var deployRows = []Row{
	deployed("count", step("count"), step("invoice"), sleep("nap")).row("deploy-adds",
		"A deploy during a wait adds a step after a handled failure. The failed step does not run."),
	deployed("", sleep("nap")).row("deploy-removes", "Nor does it run if the deploy removes the step after it."),
	deployed("remind", step("remind"), sleep("nap")).row("deploy-replaces", "Nor if the deploy replaces that step."),

	story{handler: onStatus(402, saga(step("charge"), step("release"), sleep("nap"))), acts: []act{
		{declined: "charge", ran: "charge release", ends: suspends},
		{deploy: onStatus(402, saga(step("charge"), step("release"), sleep("nap"))), ends: succeeds},
	}}.row("copy-has-status", "In a new process, the copy of an error has its class and `response.status`."),
}

// deployed is a saga that has sent an invoice and waits, when a deploy changes that branch.
func deployed(ran string, branch ...script.Action) story {
	return story{handler: saga(step("charge"), step("invoice"), sleep("nap")), acts: []act{
		{declined: "charge", ran: "charge invoice", ends: suspends},
		{deploy: saga(step("charge"), branch...), ran: ran, ends: succeeds},
	}}
}

var checkpointRows = []Row{
	story{
		handler: calls{
			setStatus("new"), step("charge"), setStatus("paid"), sleep("nap/1"),
			step("pack"), sleep("nap/2"), setStatus("sent"),
		},
		acts: []act{
			{ran: "charge", writes: "status=new status=paid", ends: suspends},
			{ran: "pack", ends: suspends},
			{writes: "status=sent", ends: succeeds},
		},
	}.row("checkpoints-held", "A replay writes no checkpoint again, so a status never goes backwards."),

	story{handler: calls{{Do: "count", Name: "total"}, step("charge"), sleep("nap")}, acts: []act{
		{ran: "charge", writes: "total=1", ends: suspends},
		{writes: "total=2", warns: "total", ends: succeeds},
	}}.row("counts-twice", "If a replay changes a checkpoint that it has read, the worker warns with its name."),
}
