package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/limitform"
	"reparto/internal/core/task"
)

// limitLabels are the keys of the words for limitform.Fields.
var limitLabels = map[string]string{
	"max-running": "MaxRunning", "rate": "Rate", "burst": "Burst", "key-max-running": "KeyMaxRunning", "key-rate": "KeyRate",
	"key-burst": "KeyBurst", "key-weight": "KeyWeights", "on-limit": "OnLimit", "admit": "Admit",
	"key-max-running-for": "KeyMaxRunningFor", "key-rate-for": "KeyRateFor", "key-burst-for": "KeyBurstFor",
	"scope": "LimitsScope", "key-order": "KeyOrder", "key-debounce": "KeyDebounce", "key-debounce-max": "KeyDebounceMax",
	"balance": "Balance", "max-wait": "MaxWait",
	"default-max-attempts": "DefaultMaxAttempts", "default-attempt-timeout": "DefaultAttemptTimeout", "default-retention": "DefaultRetention",
}

// limitGroups are the parts of the form, with the keys of their words and the names of their fields.
var limitGroups = []struct {
	word   string
	fields []string
}{
	{"FunctionLimits", []string{"max-running", "rate", "burst"}},
	{"KeyLimits", []string{"key-max-running", "key-rate", "key-burst"}},
	{"AtALimit", []string{"on-limit", "admit", "scope"}},
	{"OrderOfKeys", []string{"key-order", "key-debounce", "key-debounce-max"}},
	{"Balancing", []string{"balance", "max-wait"}},
	{"TaskDefaults", []string{"default-max-attempts", "default-attempt-timeout", "default-retention"}},
	{"LimitsForKeys", []string{"key-max-running-for", "key-rate-for", "key-burst-for", "key-weight"}},
}

type limitGroup struct {
	Title  string
	Fields []limitField
}

// limitField is a field of the form.
type limitField struct {
	// Key is the name that the manual and the command line use.
	Name, Key, Label, Value string
	Choices                 []string
	Lines                   bool
}

// limitsData is the data of the template "limits".
type limitsData struct {
	Name, Function, KeysTitle string
	PerBalancer               string // the note that each of several balancers applies the limits
	InFile, ReadOnly, Lined   bool
	Shown                     string // the limitsVersion
	Groups                    []limitGroup
	Keys                      []keyRow
}

type keyRow struct {
	Key, Owner string
	Limited    bool
	Numbers    []string
}

func limitsPath(name string) string { return "/console/limits?name=" + url.QueryEscape(name) }

// limits shows the limits and the keys of a function. The page is not live, because a reload
// would discard the input in its form.
func (p *page) limits() (any, error) {
	name := p.r.FormValue("name")
	resp, err := p.api.admin.GetFunctionLimits(p.r.Context(), &pb.GetFunctionLimitsRequest{Function: name})
	if err != nil {
		return nil, err
	}
	keys, err := p.api.admin.ListKeys(p.r.Context(), &pb.ListKeysRequest{Function: name, Cluster: p.wholeCluster()})
	if err != nil {
		return nil, err
	}
	p.covers(keys.Coverage)
	p.Title += ": " + name
	d := &limitsData{
		Name: name, Function: functionPath(name), InFile: resp.InFile, ReadOnly: resp.InFile || !p.May.Administer,
		KeysTitle: fmt.Sprintf(p.T["BusiestKeys"], len(keys.Keys), p.number(keys.Total)),
	}
	l := limitform.FromWire(resp.Limits)
	if d.Lined = l.Lined(); !l.WithoutBalancing().IsZero() && !l.ClusterWide() {
		d.PerBalancer = p.perBalancer()
	}
	d.Groups, d.Shown = p.limitGroups(&l), limitsVersion(resp.GetLimits())
	for _, k := range keys.Keys {
		numbers := []string{p.number(k.Queued), p.number(k.Running), p.number(int64(k.Weight)), p.span(k.OldestAge)}
		if d.Lined {
			numbers = append(numbers, p.number(k.Behind))
		}
		d.Keys = append(d.Keys, keyRow{cmp.Or(clean(k.Key), "–"), cmp.Or(clean(k.Owner), "–"), k.Limited, numbers})
	}
	return d, nil
}

func (lc locale) limitGroups(l *task.FunctionLimits) []limitGroup {
	groups := make([]limitGroup, len(limitGroups))
	for i, g := range limitGroups {
		groups[i].Title = lc.T[g.word]
		for _, f := range limitform.Fields {
			if !slices.Contains(g.fields, f.Name) {
				continue
			}
			if f.Name == "scope" { // keep-latest needs a choice, so none is preselected
				f.Choices = append([]string{""}, f.Choices...)
			}
			field := limitField{f.Name, f.Key(), lc.T[limitLabels[f.Name]], f.Get(l), f.Choices, f.Lines}
			if field.Value == "" && len(f.Choices) > 0 { // as the browser will send it
				field.Value = f.Choices[0]
			}
			groups[i].Fields = append(groups[i].Fields, field)
		}
	}
	return groups
}

// perBalancer returns the note for limits without the scope of the cluster; empty with one balancer.
func (p *page) perBalancer() string {
	resp, _ := p.api.admin.ListNodes(p.r.Context(), &pb.ListNodesRequest{}) // the limits are right without the note
	if n := len(slices.DeleteFunc(resp.GetNodes(), func(n *pb.Node) bool { return n.GetName() == "" })); n > 1 {
		return fmt.Sprintf(p.T["LimitsPerBalancer"], n)
	}
	return ""
}

func (a *action) setLimits() (outcome, error) {
	l, err := a.typedLimits()
	if err != nil {
		return outcome{}, err
	}
	limits := limitform.ToRequest(&l)
	if limits != nil && a.namesScope() && l.Scope == task.ScopeBalancer {
		limits.Scope = pb.Scope_SCOPE_BALANCER
	}
	req := &pb.SetFunctionLimitsRequest{Function: a.subject.name, Limits: limits}
	_, err = a.api.admin.SetFunctionLimits(a.r.Context(), req)
	if reasonOf(err) == reason.Limits {
		return outcome{}, limitError(a.refusedField(&l, err), err)
	}
	if err != nil {
		return outcome{}, err
	}
	return a.done("HasSetLimits"), nil
}

func (rq request) namesScope() bool { return strings.TrimSpace(rq.r.PostFormValue("scope")) != "" }

// typedLimits reads the form. If the limits are invalid as a whole, the error is that of the field with which it has
// appeared.
func (a *action) typedLimits() (task.FunctionLimits, error) {
	l := limitform.FromWire(nil)
	var cause string
	var invalid error
	for _, f := range limitform.Fields {
		if err := f.Set(&l, strings.TrimSpace(a.r.PostFormValue(f.Name))); err != nil {
			return l, atField(f.Name, err)
		}
		err := limitform.Check(a.subject.name, &l)
		if fmt.Sprint(err) != fmt.Sprint(invalid) {
			cause, invalid = f.Name, err
		}
	}
	switch {
	case task.CheckFunction(a.subject.name) != nil: // that is no field, so the balancer's refusal gets its own page
		return l, nil
	case invalid != nil:
		return l, limitError(cause, invalid)
	case a.namesScope():
		return l, limitError("scope", limitform.CheckGivenScope(&l))
	}
	return l, nil
}

// refusedField returns the field that the balancer has refused although typedLimits accepts it, or "". Only the balancer
// knows its longest retention, and whether it is in a cluster. It checks them in that order.
func (a *action) refusedField(l *task.FunctionLimits, refusal error) string {
	missingScope := limitform.CheckMissingScope(l)
	switch {
	case missingScope != nil && strings.HasSuffix(status.Convert(refusal).Message(), problemOf(missingScope)):
		return "scope"
	case l.Defaults.Retention > 0:
		return limitform.DefaultPrefix + "retention"
	}
	return ""
}

// problemOf returns the text of an error without the name of a request's field.
func problemOf(err error) string {
	if invalid, ok := errors.AsType[*task.InvalidError](err); ok {
		return invalid.Problem
	}
	return status.Convert(err).Message()
}

// limitError is atField for an error about limits, which names them as the contract does.
func limitError(field string, err error) error {
	if err == nil {
		return nil
	}
	return &fieldError{field, limitform.WithKeys(problemOf(err))}
}
