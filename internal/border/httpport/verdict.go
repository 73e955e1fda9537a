package httpport

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"reparto/internal/text/parse"
)

// verdict is what a query parameter says about the outcome of a task. Its negative is its opposite.
type verdict int

const (
	rejects   verdict = -1
	noVerdict verdict = 0
	approves  verdict = 1
)

// These words are compared exactly, since names such as approver or failure_url may be those of a webhook.
var (
	approvals = strings.Fields(`approve approved approval accept accepted allow allowed grant granted
		confirm confirmed ok yes success succeed succeeded`)
	rejections = strings.Fields(`reject rejected rejection decline declined deny denied refuse refused
		disapprove disapproved no fail fails failed failure error`)
	cancellations = strings.Fields(`abort aborted cancel canceled cancelled`)
)

// refuseContradiction refuses a query with a verdict against the outcome that it gives. The first answer is final.
func refuseContradiction(query url.Values) error {
	outcome, effect := approves, "succeed"
	if query.Has("fail") {
		outcome, effect = rejects, "fail"
	}
	for name, values := range query {
		contradicts := func(value string) bool { return verdictOf(name, value) == -outcome }
		if name != "fail" && slices.ContainsFunc(values, contradicts) {
			problem := "looks like a verdict against the outcome: the task would " + effect
			return badParameter(fmt.Sprintf("%.100q", name), problem+answerNames.instead)
		}
	}
	return nil
}

func verdictOf(name, value string) verdict {
	name = strings.TrimLeft(strings.TrimPrefix(strings.ToLower(name), "is"), "-_")
	value = strings.ToLower(value)
	switch name {
	case "status", "state", "action", "do": // 0 and 1 may be codes here
		return verdictOfWord(value)
	case "verdict", "decision", "outcome":
		return verdictOfValue(value)
	}
	named := verdictOfWord(name)
	if named == approves && verdictOfValue(value) == rejects {
		return rejects
	}
	if on, unclear := parse.Bool(value); on || unclear != nil {
		return named
	}
	if slices.Contains(cancellations, name) { // what was not cancelled may still have failed
		return noVerdict
	}
	return -named
}

// verdictOfValue also reads truth values, and negations such as not_approved.
func verdictOfValue(value string) verdict {
	value = strings.Trim(value, "\"' \t\r\n")
	if on, unclear := parse.Bool(value); on {
		return approves
	} else if unclear == nil {
		return rejects
	}
	for _, negation := range []string{"not", "un"} {
		if word, negated := strings.CutPrefix(value, negation); negated {
			return -verdictOfWord(strings.TrimLeft(word, "-_ "))
		}
	}
	return verdictOfWord(value)
}

func verdictOfWord(word string) verdict {
	switch {
	case slices.Contains(approvals, word):
		return approves
	case slices.Contains(rejections, word), slices.Contains(cancellations, word):
		return rejects
	}
	return noVerdict
}
