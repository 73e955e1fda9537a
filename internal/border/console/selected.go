package console

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
)

// selection counts what has become of the tasks whose boxes were checked.
type selection struct {
	changed            []string
	finished, outdated int64
	refusals           []refusal
}

// refusal counts the tasks that the balancer has refused for one reason, and has the message for the first.
type refusal struct {
	why         reason.Reason
	tasks       int64
	id, message string
}

func (s *selection) refuse(id string, err error) {
	for i := range s.refusals {
		if s.refusals[i].why == reasonOf(err) {
			s.refusals[i].tasks++
			return
		}
	}
	s.refusals = append(s.refusals, refusal{reasonOf(err), 1, id, status.Convert(err).Message()})
}

func (s *selection) notice(lc locale, do string) notice {
	sentences := []string{fmt.Sprintf(lc.T[noticeOf[do]], lc.number(int64(len(s.changed))))}
	if s.finished > 0 {
		sentences = append(sentences, fmt.Sprintf(lc.T["HadFinished"], lc.number(s.finished)))
	}
	if s.outdated > 0 {
		sentences = append(sentences, fmt.Sprintf(lc.T["HadChanged"], lc.number(s.outdated)))
	}
	for _, r := range s.refusals {
		sentences = append(sentences, fmt.Sprintf(lc.T["WereRefused"], lc.number(r.tasks), r.id, r.message))
	}
	n := notice{Text: strings.Join(sentences, " "), Warns: len(sentences) > 1}
	if len(s.changed) > 0 { // last, since a long notice is cut
		n.Text += " " + fmt.Sprintf(lc.T["ChangedTasks"], strings.Join(s.changed, ", "))
	}
	return n
}

// changeSelected cancels or retries the tasks whose boxes are checked, unless they have changed since their list was
// shown.
func (a *action) changeSelected() (outcome, error) {
	do, ids := a.r.PostFormValue("do"), a.r.PostForm["task"]
	if do != "retry" && do != "cancel" {
		return outcome{}, status.Errorf(codes.InvalidArgument, "nothing is called %q", short(do, 20))
	}
	if len(ids) > tasksPerPage {
		const tooMany = "%d tasks are selected; a page has %d"
		return outcome{}, status.Errorf(codes.InvalidArgument, tooMany, len(ids), tasksPerPage)
	}
	if len(ids) == 0 {
		return outcome{a.subject.page, notice{Text: a.T["NoTaskSelected"], Warns: true}}, nil
	}
	var s selection
	for _, id := range ids {
		if err := a.changeListed(id, do, &s); err != nil {
			return outcome{notice: s.notice(a.locale, do)}, err
		}
	}
	return outcome{a.subject.page, s.notice(a.locale, do)}, nil
}

// changeListed changes one of the selected tasks, and counts it. It returns the errors that would also stop the others.
func (a *action) changeListed(id, do string, s *selection) error {
	t, err := a.api.basicTask(id)
	shown := a.r.PostFormValue("shown-" + id)
	if err == nil && shown != "" && shown != taskVersion(t) {
		err = errOutdated
	}
	tooLate := do == "cancel" && t.GetFinishTime() != nil
	if err == nil && !tooLate {
		err = a.changeOne(id, do)
		tooLate = errors.Is(err, errOutdated)
	}
	switch {
	case tooLate:
		s.finished++
	case err == nil:
		s.changed = append(s.changed, id)
	case errors.Is(err, errOutdated), status.Code(err) == codes.NotFound:
		s.outdated++
	case status.Code(err) == codes.FailedPrecondition:
		s.refuse(id, err)
	default:
		return err
	}
	return nil
}
