package conformance

import "reparto/internal/lab/conformance/script"

// calls is a handler of a story, or a block in it.
type calls = []script.Action

func step(name string) script.Action { return script.Action{Do: "step", Name: name} }

// repeated is a step that is no decision.
func repeated(name string) script.Action {
	return script.Action{Do: "step", Name: name, Decision: new(false)}
}

func sleep(name string) script.Action { return script.Action{Do: "sleep", Name: name, AfterMs: 1000} }

func setStatus(value string) script.Action {
	return script.Action{Do: "checkpoint", Name: "status", Value: value}
}

// orElse makes a call, and if that fails, the others.
func orElse(call script.Action, others ...script.Action) script.Action {
	return script.Action{Do: "try", Calls: calls{call}, Else: others}
}

// collect is orElse, and keeps the error for raise.
func collect(call script.Action, others ...script.Action) script.Action {
	try := orElse(call, others...)
	try.Collect = true
	return try
}

// raise ends the handler if it has collected an error.
func raise(what string) script.Action {
	return script.Action{Do: "raise", Value: what, Message: "some have failed"}
}

// saga ships after a charge, or else makes the other calls.
func saga(charge script.Action, otherwise ...script.Action) calls {
	try := collect(charge, otherwise...)
	try.Then = calls{step("ship")}
	return calls{try}
}

// onStatus makes a saga look at the response in its error.
func onStatus(status int, handler calls) calls {
	handler[0].Status = status
	return handler
}

// payout pays Ann and Bob, each through the first of two banks that works, and makes the last calls at the end.
func payout(last ...script.Action) calls {
	return append(calls{
		orElse(step("ann/1"), collect(step("ann/2"))),
		orElse(step("bob/1"), collect(step("bob/2"))),
	}, last...)
}

// mailing mails four people and collects the errors, each of which has its own text.
func mailing(mailTo func(name string) script.Action, end script.Action) (handler calls) {
	for _, name := range []string{"ada", "bo", "cy", "di"} {
		mail := mailTo(name)
		mail.Message = "no answer for " + name
		handler = append(handler, collect(mail))
	}
	return append(handler, end)
}
