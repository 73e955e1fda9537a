package console

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// originalPrefix begins the name of a hidden field with the value that a form's page showed in another field.
const originalPrefix = "shown-"

// draftOf returns the free text of an answer or a signal.
func draftOf(form url.Values) string { return cmp.Or(form.Get("answer"), form.Get("payload")) }

// answerConflict answers a form whose subject has changed or is gone. word is the key of the notice. The next page
// keeps what the user has typed, and shows a free text even if its form is no longer there.
func (c *Console) answerConflict(w http.ResponseWriter, p *page, s subject, word, next string) {
	n := notice{Text: fmt.Sprintf(p.T[word], s.describe(p.locale)), Warns: true}
	draft := draftOf(p.r.PostForm)
	keepsFields := s.hasFields && next == s.page
	if draft == "" && !keepsFields {
		redirectWith(w, p.r, next, n)
		return
	}
	if keepsFields {
		n.Text += " " + p.T["InputIsKept"]
	}
	rejected := &rejectedForm{
		subject: s.name, typed: p.r.PostForm, fieldError: &fieldError{}, notice: n, isOutdated: true,
	}
	c.showAgain(w, p.r, next, rejected)
}

// Draft returns the free text of a form whose subject has changed, or "".
func (d *pageData) Draft() string {
	if d.rejected == nil || !d.rejected.isOutdated {
		return ""
	}
	return strings.ReplaceAll(draftOf(d.rejected.typed), "\r\n", "\n")
}

// merge returns a field of an outdated form, whose stored value is present by now. A field that the user has not edited
// gets that value, so that sending the form again undoes no change of another operator unnoticed.
func (r *rejectedForm) merge(lc locale, name, present string) formField {
	typed := r.typed.Get(name)
	if !r.typed.Has(originalPrefix + name) {
		return formField{Value: typed}
	}
	original := r.typed.Get(originalPrefix + name)
	switch {
	case sameText(typed, original), sameText(typed, present):
		return formField{Value: present}
	case sameText(original, present):
		return formField{Value: typed}
	}
	return formField{Value: typed, Conflict: fmt.Sprintf(lc.T["StoredMeanwhile"], cmp.Or(short(present, 200), "–"))}
}

// sameText ignores the white space that browsers and users add to a field.
func sameText(a, b string) bool {
	return strings.Join(strings.Fields(a), " ") == strings.Join(strings.Fields(b), " ")
}
