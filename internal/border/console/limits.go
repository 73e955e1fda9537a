package console

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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

// limitField is a field of the form.
type limitField struct {
	Name, Label, Value string
	Choices            []string
	Lines              bool
}

// limitsData is the data of the template "limits".
type limitsData struct {
	Name, Function, KeysTitle string
	PerBalancer               string // the note that each of several balancers applies the limits
	InFile, ReadOnly, Lined   bool
	Fields                    []limitField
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
	for _, f := range limitform.Fields {
		if f.Name == "scope" { // keep-latest needs a choice, so none is preselected
			f.Choices = append([]string{""}, f.Choices...)
		}
		d.Fields = append(d.Fields, limitField{f.Name, p.T[limitLabels[f.Name]], f.Get(&l), f.Choices, f.Lines})
	}
	for _, k := range keys.Keys {
		numbers := []string{p.number(k.Queued), p.number(k.Running), p.number(int64(k.Weight)), p.span(k.OldestAge)}
		if d.Lined {
			numbers = append(numbers, p.number(k.Behind))
		}
		d.Keys = append(d.Keys, keyRow{cmp.Or(clean(k.Key), "–"), cmp.Or(clean(k.Owner), "–"), k.Limited, numbers})
	}
	return d, nil
}

// perBalancer returns the note for limits without the scope of the cluster; empty with one balancer.
func (p *page) perBalancer() string {
	resp, _ := p.api.admin.ListNodes(p.r.Context(), &pb.ListNodesRequest{}) // the limits are right without the note
	if n := len(slices.DeleteFunc(resp.GetNodes(), func(n *pb.Node) bool { return n.GetName() == "" })); n > 1 {
		return fmt.Sprintf(p.T["LimitsPerBalancer"], n)
	}
	return ""
}

func (a *action) setLimits() (next string, err error) {
	name, l := a.r.PostFormValue("function"), limitform.FromWire(nil)
	for _, f := range limitform.Fields {
		err = cmp.Or(err, f.Set(&l, strings.TrimSpace(a.r.PostFormValue(f.Name))))
	}
	if err = cmp.Or(err, l.Check()); err != nil {
		return "", status.Error(codes.InvalidArgument, err.Error())
	}
	limits := limitform.ToRequest(&l)
	if l.OnLimit == task.KeepLatest && a.r.PostFormValue("scope") == "balancer" {
		limits.Scope = pb.Scope_SCOPE_BALANCER
	}
	_, err = a.api.admin.SetFunctionLimits(a.r.Context(), &pb.SetFunctionLimitsRequest{Function: name, Limits: limits})
	return limitsPath(name) + "&notice=HasSetLimits", err
}
