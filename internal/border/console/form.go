package console

import (
	"context"
	"fmt"
	"html/template"
	"net/http"
	"net/url"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
)

// carriedFields are the names of the fields that Shown adds to a form.
var carriedFields = []string{"ticket", "shown", "back"}

// Shown returns the hidden fields of every form that changes something: the ticket of this page, the version of the
// form's subject as the page shows it, and the address of the page. See Console.action.
//
// The form also needs autocomplete="off". After Back, a browser would otherwise restore old values by their places,
// beside the new version.
func (d *pageData) Shown(version string) template.HTML {
	const fields = `<input type="hidden" name="ticket" value="%s"><input type="hidden" name="shown" value="%s">` +
		`<input type="hidden" name="back" value="%s">`
	escape := template.HTMLEscapeString
	return template.HTML(fmt.Sprintf(fields, d.ticket, escape(version), escape(d.Path)))
}

// fieldError is a wrong value in a field that users fill in. Without a field, it concerns the form as a whole.
type fieldError struct{ field, problem string }

func (e *fieldError) Error() string { return e.field + ": " + e.problem }

// GRPCStatus gives the error its code in the log.
func (e *fieldError) GRPCStatus() *status.Status { return status.New(codes.InvalidArgument, e.problem) }

// atField returns err as the error of a field, or nil.
func atField(field string, err error) error {
	if err == nil {
		return nil
	}
	return &fieldError{field, status.Convert(err).Message()}
}

// atFieldOf returns a refusal of the balancer as the error of the field that its reason concerns. It returns other
// errors as they are.
func atFieldOf(fields map[reason.Reason]string, err error) error {
	if field, ok := fields[reasonOf(err)]; ok {
		return atField(field, err)
	}
	return err
}

// reasonOf returns the reason of a refusal; empty if it has none.
func reasonOf(err error) reason.Reason {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return reason.Reason(info.GetReason())
		}
	}
	return ""
}

// rejectedForm is a form with a wrong value or an outdated subject, which its page shows again.
type rejectedForm struct {
	subject string // its name
	typed   url.Values
	*fieldError
	notice     notice // empty: the usual one for a wrong value
	isOutdated bool
}

func (r *rejectedForm) status() int {
	if r.isOutdated {
		return http.StatusConflict
	}
	return http.StatusBadRequest
}

type rejectedKey struct{}

// showAgain answers a form with a page that has what the user typed. path must be valid.
func (c *Console) showAgain(w http.ResponseWriter, r *http.Request, path string, rejected *rejectedForm) {
	get := r.Clone(context.WithValue(r.Context(), rejectedKey{}, rejected))
	get.Method, get.Form, get.PostForm, get.Body = http.MethodGet, nil, nil, http.NoBody
	get.URL, _ = url.Parse(path)
	c.routes.ServeHTTP(w, get)
}

// rejectedOf returns the form that a request shows again, or nil.
func rejectedOf(r *http.Request) *rejectedForm {
	rejected, _ := r.Context().Value(rejectedKey{}).(*rejectedForm)
	return rejected
}

// formField is a field of a form in a template. The template "wrong" shows its Problem, and its Conflict with the
// change of another operator.
type formField struct{ Value, Problem, Conflict string }

// Field returns a field of the form about the subject with this name. Unless that form was rejected, it has value.
func (d *pageData) Field(subject, name, value string) formField {
	if d.rejected == nil || d.rejected.subject != subject || !d.rejected.typed.Has(name) {
		return formField{Value: value}
	}
	if d.rejected.isOutdated {
		return d.rejected.merge(d.locale, name, value)
	}
	f := formField{Value: d.rejected.typed.Get(name)}
	if d.rejected.field == name {
		f.Problem = clean(d.rejected.problem)
	}
	return f
}

// Marks returns the attributes of a field with a wrong value.
func (f formField) Marks() template.HTMLAttr {
	if f.Problem == "" {
		return ""
	}
	return ` aria-invalid="true" aria-errormessage="wrong" autofocus`
}
