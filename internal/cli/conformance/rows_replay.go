package conformance

import (
	"slices"

	"reparto/internal/cli/conformance/script"
)

// replayRows are ordinary handlers with the effects that docs/reference/passes.md gives them.
var replayRows = slices.Concat(sagaRows, fallbackRows, collectedRows, pollerRows, deployRows, checkpointRows)

var sagaRows = []Row{
	story{handler: calls{step("reserve"), decision("charge"), step("ship")}, acts: []act{
		{busy: "charge", ran: "reserve charge", ends: fails},
		{ran: "charge ship", ends: succeeds},
	}}.row("not-handled", "A failure after which nothing has begun is repeated, also that of a decision."),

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
		{ran: "charge ship", ends: succeeds},
	}}.row("saga-raises", "If it raises an error that wraps the decline, a retry charges again."),

	story{handler: saga(decision("charge"), step("release"), raise("wrap")), acts: []act{
		{declined: "charge", ran: "charge release", ends: fails},
		{ends: fails},
		{repeat: "*", ran: "charge ship", ends: succeeds},
	}}.row("saga-decides", "If the charge is a decision, only an operator repeats it."),

	story{policy: script.RetryAll, handler: saga(step("charge"), step("release"), raise("bug")), acts: []act{
		{declined: "charge", ran: "charge release", ends: retries},
		{ends: retries},
		{ends: retries},
		{ends: retries},
		{deploy: saga(step("charge"), step("release"), step("mail")), ran: "mail", ends: succeeds},
	}}.row("saga-has-a-bug", "A bug after the release repeats nothing, however often a policy for all errors retries."),
}

var fallbackRows = []Row{
	story{handler: payout(step, raise("last")), acts: []act{
		{busy: "ann/1 bob/1 bob/2", ran: "ann/1 ann/2 bob/1 bob/2", ends: fails},
		{busy: "bob/2", ran: "bob/2", ends: fails},
		{ran: "bob/2", ends: succeeds},
	}}.row("fallback-loop", "A loop has paid Ann through a second bank, and fails for Bob. Retries pay only Bob."),

	story{policy: script.RetryBusy, handler: payout(step, raise("first")), acts: []act{
		{busy: "ann/1 ann/2 bob/1", ran: "ann/1 ann/2 bob/1 bob/2", ends: retries},
		{ran: "ann/2", ends: succeeds},
	}}.row("fallback-collected", "The same holds if the loop goes on, and raises the first error at its end."),

	story{handler: payout(step, raise("quote")), acts: []act{
		{busy: "ann/1 ann/2 bob/1", ran: "ann/1 ann/2 bob/1 bob/2", ends: fails},
		{ends: fails},
		{repeat: "ann/2", ran: "ann/2", ends: succeeds},
	}}.row("fallback-alike", "An error that quotes one of several equal texts repeats none. An operator can name one."),

	story{handler: payout(decision, step("report"), raise("retry")), acts: []act{
		{busy: "ann/1 bob/1 bob/2", ran: "ann/1 ann/2 bob/1 bob/2 report", ends: retries},
		{ran: "bob/2", ends: succeeds},
	}}.row("fallback-decides", "The handler's own `Retry` leaves out the steps that are decisions."),

	story{handler: calls{collect(step("charge"), step("invoice")), raise("snooze")}, acts: []act{
		{busy: "charge", ran: "charge invoice", ends: snoozes, warns: "charge"},
		{ran: "charge", ends: succeeds},
	}}.row("fallback-snoozes", "A snooze repeats a handled step, and the worker warns with its name."),

	story{handler: calls{collect(decision("charge"), step("invoice")), raise("snooze")}, acts: []act{
		{busy: "charge", ran: "charge invoice", ends: snoozes},
		{ends: snoozes},
	}}.row("decision-snoozes", "A snooze does not repeat a decision."),
}

var collectedRows = []Row{
	mendedByOneRetry("", raise("group"), fails).row("collected-group",
		"A handler collects errors. If it raises them as a group, one retry repeats them all."),
	mendedByOneRetry("", raise("first"), fails).row("collected-first",
		"If it raises the first, one retry is enough too: the others are repeated as they escape."),
	mendedByOneRetry("", raise("retry"), retries).row("collected-retry", "Its own `Retry` repeats them all."),
	mendedByOneRetry("", raise("fail"), fails).row("collected-fail", "So does a retry after its own `Fail`."),
	mendedByOneRetry(script.RetryBusy, raise("busy"), retries).row("collected-policy",
		"So does a new error that its retry policy names."),

	story{policy: script.RetryBusy, handler: mailing(raise("last")), acts: []act{
		{busy: "ada bo cy", ran: "ada bo cy di", ends: retries},
		{busy: "ada", ran: "cy bo ada", ends: retries},
		{ran: "ada", ends: succeeds},
	}}.row("collected-last", "If it raises the last, an attempt fails only with an error that is fresh."),

	story{handler: append(calls{orElse(step("optional"))}, mailing(raise("quote"))...), acts: []act{
		{busy: "optional bo", ran: "optional ada bo cy di", ends: fails},
		{ran: "bo", ends: succeeds},
	}}.row("collected-quote", "An error that quotes a failure in full repeats that, and no other."),

	story{handler: mailing(raise("bug")), acts: []act{
		{busy: "bo di", ran: "ada bo cy di", ends: fails},
		{ran: "di", ends: fails},
		{repeat: "*", ran: "bo", ends: succeeds},
	}}.row("collected-other", "Any other error repeats only what was not handled. An operator repeats the rest."),

	story{
		policy:  script.RetryBusy,
		handler: calls{{Do: "all", Calls: calls{step("a"), step("b"), step("c")}}, step("report"), raise("first")},
		acts: []act{
			{busy: "a c", ran: "a b c report", parallel: true, ends: retries},
			{ran: "a c", parallel: true, ends: succeeds},
		},
	}.row("collected-parallel", "Of parallel steps, one retry repeats all that have failed."),
}

func mendedByOneRetry(policy string, end script.Action, first ending) story {
	return story{policy: policy, handler: mailing(end), acts: []act{
		{busy: "ada bo cy", ran: "ada bo cy di", ends: first},
		{ran: "ada bo cy", ends: succeeds},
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
