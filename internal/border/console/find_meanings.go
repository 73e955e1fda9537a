package console

import (
	"regexp"
	"slices"
	"strings"

	pb "reparto/gen/reparto/v1"
)

// meaning is a field of a filter that the text of a search may be for. These are the fields whose case a filter can
// ignore.
type meaning struct {
	word        string
	isOfFailure bool
	field       func(*filter) *string
	// spelling returns the part of a task that a text has matched in any case.
	spelling func(t *pb.Task, text string) string
}

var meanings = []meaning{
	{"IDBegins", false, func(f *filter) *string { return &f.ID },
		func(t *pb.Task, text string) string { return t.GetTaskId()[:min(len(text), len(t.GetTaskId()))] }},
	{"Function", false, func(f *filter) *string { return &f.Function },
		func(t *pb.Task, _ string) string { return t.GetFunction() }},
	{"Key", false, func(f *filter) *string { return &f.Key },
		func(t *pb.Task, _ string) string { return t.GetKey() }},
	{"ErrorType", true, func(f *filter) *string { return &f.ErrorType },
		func(t *pb.Task, _ string) string { return errorTypeOf(t.GetFailure()) }},
	{"Reason", true, func(f *filter) *string { return &f.Reason },
		func(t *pb.Task, _ string) string { return t.GetFailure().GetReason() }},
	{"ErrorMessage", true, func(f *filter) *string { return &f.ErrorMessage }, spellingInMessage},
}

func spellingInMessage(t *pb.Task, text string) string {
	message := t.GetFailure().GetMessage()
	if strings.Contains(message, text) {
		return text
	}
	anyCase, err := regexp.Compile("(?i)" + regexp.QuoteMeta(text))
	if err != nil {
		return ""
	}
	return anyCase.FindString(message)
}

// exactLists returns the list for each spelling that the tasks have of the texts of a filter that ignores case. Only
// such a list can offer to change all tasks that match.
func exactLists(f *filter, tasks []*pb.Task) (lists []link) {
	for _, t := range tasks {
		exact := *f
		exact.IgnoreCase = ""
		var texts []string
		for _, m := range meanings {
			if text := m.field(&exact); *text != "" {
				*text = m.spelling(t, *text)
				texts = append(texts, short(*text, 128))
			}
		}
		list := link{Name: strings.Join(texts, ", "), Path: exact.path()}
		isWhole := len(texts) > 0 && !slices.Contains(texts, "")
		if isWhole && !slices.Contains(lists, list) {
			lists = append(lists, list)
		}
	}
	return lists
}
