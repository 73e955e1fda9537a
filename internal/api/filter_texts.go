package api

import (
	"fmt"
	"strings"

	"reparto/internal/core/task"
)

// selectGroup adds TaskFilter.error_group to a query.
func selectGroup(q *task.Query, text string) error {
	group, ok := task.ParseMessageGroup(text)
	if !ok {
		const problem = "has %.64q as error_group; take the value from a link on the console's page of failures"
		return Invalid("filter", fmt.Sprintf(problem, text))
	}
	q.Conditions = append(q.Conditions, func(r *task.Record) bool {
		return task.RetryableStates.Has(r.State) && group.Has(whyNot(r).GetMessage()) // as a listing shows it
	})
	return nil
}

// ignoreCase replaces the fields of a query that TaskFilter.ignore_case names by conditions, so that no store looks
// them up in an index.
func ignoreCase(q *task.Query) {
	if q.SelectsByFailure() {
		q.Among = task.RetryableStates
	}
	equals := func(a, b string) bool { return a == b }
	for _, field := range []struct {
		wanted  *string
		of      func(*task.Record) string
		matches func(value, wanted string) bool
	}{
		{&q.Prefix, func(r *task.Record) string { return r.ID }, strings.HasPrefix},
		{&q.Function, func(r *task.Record) string { return r.Function }, equals},
		{&q.Key, func(r *task.Record) string { return r.Key }, equals},
		{&q.Reason, (*task.Record).Reason, equals},
		{&q.ErrorType, (*task.Record).ErrorType, equals},
		{&q.ErrorMessage, (*task.Record).ErrorMessage, strings.Contains},
	} {
		wanted := foldCase(*field.wanted)
		if wanted == "" {
			continue
		}
		*field.wanted = ""
		matches := func(r *task.Record) bool { return field.matches(foldCase(field.of(r)), wanted) }
		q.Conditions = append(q.Conditions, matches)
	}
}

// foldCase gives all cases of a text one form. Some letters have two lower cases, such as σ and ς.
func foldCase(s string) string { return strings.ToLower(strings.ToUpper(s)) }
