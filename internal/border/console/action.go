package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// action makes the change that a form asks for. It shows nothing itself.
type action struct {
	request
	locale
	api       *clients
	subject   subject
	sightings *sightings
}

// outcome is the page that follows a form, with its notice.
type outcome struct {
	next   string
	notice notice
}

// done returns to the subject's page, with a notice that names the subject.
func (a *action) done(word string) outcome {
	return outcome{a.subject.page, notice{Text: fmt.Sprintf(a.T[word], a.subject.name)}}
}

// Errors for a form whose subject is not what its page showed.
var (
	errOutdated = status.Error(codes.Aborted, "the subject has changed since its page was shown")
	errGone     = status.Error(codes.NotFound, "the subject is gone since its page was shown")
)

// changeTime limits a change. A browser that disconnects does not end it: the second click of a double click does
// that, and then waits for the outcome of the first.
const changeTime = formTime + 2*bulkTime

// action serves a form. It calls do only if the subject is as the form's page showed it, and only once for the copies
// of a form. If do fails after a part of the change, the notice of its outcome says what was done.
func (c *Console) action(path string, about func(*action) subject, do func(*action) (outcome, error)) {
	c.routes.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), changeTime)
		defer cancel()
		r = r.WithContext(ctx)
		p, err := c.open(r)
		if status.Code(err) == codes.Unauthenticated {
			c.logForm(p, err)
			signInAgain(w, p)
			return
		}
		if err == nil {
			err = readForm(w, r)
		}
		a := &action{request: p.request, locale: p.locale, api: p.api, sightings: &c.sightings}
		var result outcome
		if err == nil {
			a.subject = about(a)
			result, err = c.once(a, identifyForm(r, p.Caller.GetName()), do)
		}
		c.logForm(p, err)
		c.answerForm(w, p, a.subject, result, err)
	})
}

func readForm(w http.ResponseWriter, r *http.Request) error {
	err := r.ParseForm()
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // as in stream: a change may take long
	if err != nil {
		return err
	}
	return refuseDryRun(r)
}

// once makes the change of a form, or returns the outcome that a copy of the form has had. A program that sends no
// ticket and no version gets neither check.
func (c *Console) once(a *action, id formID, do func(*action) (outcome, error)) (outcome, error) {
	release, err := c.turns.take(a.r.Context(), a.subject.word+cmp.Or(a.subject.name, string(id[:])))
	if err != nil {
		return outcome{}, status.FromContextError(err).Err()
	}
	defer release()
	if earlier, ok := c.receipts.find(id); ok {
		return earlier, nil
	}
	change := func() (outcome, error) { return a.changeIfAsShown(do) }
	if a.r.PostFormValue("ticket") == "" {
		return change()
	}
	var result outcome
	if c.o.Sessions == nil {
		result, err = change()
	} else {
		result, err = sharedReceipts{c.o.Sessions}.once(a.r.Context(), id, change)
	}
	if err == nil {
		c.receipts.add(id, result)
	}
	return result, err
}

func (a *action) changeIfAsShown(do func(*action) (outcome, error)) (outcome, error) {
	if err := a.checkShown(); err != nil {
		return outcome{}, err
	}
	result, err := do(a)
	if status.Code(err) == codes.FailedPrecondition && errors.Is(a.checkShown(), errOutdated) {
		return result, errOutdated // a call from elsewhere came between the comparison and the change
	}
	return result, err
}

// checkShown compares the subject with what the form's page showed.
func (a *action) checkShown() error {
	shown := a.r.PostFormValue("shown")
	if shown == "" || a.subject.version == nil {
		return nil
	}
	version, err := a.subject.version()
	switch {
	case status.Code(err) == codes.NotFound:
		return errGone
	case err == nil && version != shown:
		return errOutdated
	}
	return err
}

func (c *Console) answerForm(w http.ResponseWriter, p *page, s subject, result outcome, err error) {
	var wrong *fieldError
	switch {
	case err == nil:
		redirectWith(w, p.r, result.next, result.notice)
	case errors.Is(err, errOutdated):
		c.answerConflict(w, p, s, "Outdated", s.page)
	case errors.Is(err, errGone):
		c.answerConflict(w, p, s, "Gone", s.list)
	case errors.As(err, &wrong):
		rejected := &rejectedForm{subject: s.name, typed: p.r.PostForm, fieldError: wrong}
		if wrong.field == "" {
			rejected.notice = notice{Text: clean(wrong.problem), Warns: true}
		}
		c.showAgain(w, p.r, back(p.r, s.page), rejected)
	default:
		p.Notice = result.notice
		p.fail(w, err)
	}
}

// signInAgain answers a form whose session has ended. After the sign-in, the user is back at the page of the form.
// Anybody may send such a form, so it is not read.
func signInAgain(w http.ResponseWriter, p *page) {
	from := inConsole(mountOf(p.r).pathOf(p.r.Referer()), root)
	p.Path, p.Title, p.Data = "/console/signin?back="+url.QueryEscape(from), p.T["SignIn"], signInData{Back: from}
	p.Notice = notice{Text: p.T["SessionEnded"], Warns: true}
	p.write(w, http.StatusUnauthorized, "signin")
}

func (c *Console) logForm(p *page, err error) {
	c.o.Log.Info("console: "+short(strings.TrimPrefix(p.r.URL.Path, "/console/"), 200), "form", logged(p.r.PostForm),
		"principal", p.Caller.GetName(), "remote", p.r.RemoteAddr, "code", status.Code(err).String(),
		"member", p.Caller.GetMember())
}

// logged returns the fields of a form for the log: without payloads, answers and versions, and of metadata only the
// size.
func logged(form url.Values) string {
	form = maps.Clone(form)
	delete(form, "payload")
	delete(form, "answer")
	delete(form, "options") // they may have the metadata of a callback
	maps.DeleteFunc(form, func(name string, _ []string) bool {
		return slices.Contains(carriedFields, name) || strings.HasPrefix(name, originalPrefix)
	})
	if pairs, ok := form["metadata"]; ok {
		form.Set("metadata", fmt.Sprintf("%d bytes", len(strings.Join(pairs, ""))))
	}
	return short(form.Encode(), 500)
}

// back returns the page of the Console that a form names, or another one.
func back(r *http.Request, other string) string { return inConsole(r.FormValue("back"), other) }

// inConsole returns to if that is a page of the Console, and else other.
func inConsole(to, other string) string {
	u, err := url.Parse(to)
	if err != nil || !strings.HasPrefix(to, "/console/") {
		return other
	}
	// Browsers read a backslash as a slash, so "/console/../\host" would lead to "//host".
	if strings.Contains(u.Path, `\`) || slices.Contains(strings.Split(u.Path+"/"+u.Fragment, "/"), "..") {
		return other
	}
	return to
}
