package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/api/dryrun"
)

// refuseDryRun refuses a parsed form that asks for a dry run, which no action has.
func refuseDryRun(r *http.Request) error {
	for _, name := range []string{dryrun.InHead(r), dryrun.InFields(r.PostForm)} {
		if name != "" {
			return badField(name, "asks for a dry run, which this form lacks; remove it to make the change")
		}
	}
	return nil
}

// checkSelection refuses the conditions that a change of many tasks would drop. The form must be parsed.
func (rq request) checkSelection(f *filter) error {
	if _, err := url.ParseQuery(rq.r.URL.RawQuery); err != nil {
		return status.Errorf(codes.InvalidArgument, "the address is malformed: %v", err)
	}
	known := append([]string{"do", "page", "counted_at"}, carriedFields...)
	for _, field := range f.parameters() {
		known = append(known, field.name)
		for _, value := range rq.r.Form[field.name] {
			if strings.TrimSpace(value) == "" {
				return badField(field.name, "is empty, and would leave out no task; give a value, or remove it")
			}
			if value != rq.r.Form.Get(field.name) {
				return badField(field.name, "has several values; give one")
			}
		}
	}
	for name := range rq.r.PostForm {
		if !slices.Contains(known, name) {
			return badField(name, "is no field of this form; it has "+strings.Join(known, ", "))
		}
	}
	return rq.checkQuery()
}

func badField(name, problem string) error {
	return status.Errorf(codes.InvalidArgument, "%q %s", short(name, 50), problem)
}
