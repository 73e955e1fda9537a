package task

import (
	"encoding/json"
	"errors"
	"strings"
)

// The limits of a function are stored as two settings of the kind LimitedFunction, because
// the second release ignores the fields that it does not know, and drops them when it sets limits.
// The first setting has the function's name and the fields of that release. The second has the
// later fields, under a name that no function can have, so the second release never replaces it. It
// finds its body invalid, logs that as an error, and applies the first setting.

// LimitedFunction is the kind of the settings with the limits of functions. Body is JSON.
const LimitedFunction SettingKind = 8

// laterSuffix follows the name of the function in that of the second setting.
const laterSuffix = " (scope, order, debounce, limits by pattern)"

// laterLimits is the body of the second setting.
type laterLimits struct {
	// Admit is laterAdmit.
	Admit  Admit          `json:"admit"`
	Limits FunctionLimits `json:"limits"`
}

// laterAdmit is a value that no version accepts.
const laterAdmit Admit = -1

// takeLater copies the fields of the second setting.
func (l *FunctionLimits) takeLater(from *FunctionLimits) {
	l.Scope, l.KeyOrder, l.KeyDebounce, l.KeyDebounceMax = from.Scope, from.KeyOrder, from.KeyDebounce, from.KeyDebounceMax
	l.KeyMaxRunningFor, l.KeyRateFor, l.Defaults = from.KeyMaxRunningFor, from.KeyRateFor, from.Defaults
	l.Balance, l.MaxWait = from.Balance, from.MaxWait
}

// Changes returns the changes that store the limits of a function, or that remove zero limits.
func (l *FunctionLimits) Changes(function string) ([]Change, error) {
	first, second := *l, laterLimits{Admit: laterAdmit}
	first.takeLater(&FunctionLimits{})
	second.Limits.takeLater(l)
	firstBody, err := json.Marshal(first)
	if err != nil {
		return nil, err
	}
	secondBody, err := json.Marshal(second)
	if err != nil {
		return nil, err
	}
	return []Change{
		{Setting: &Setting{Kind: LimitedFunction, Name: function, Body: firstBody}, Unset: first.IsZero()},
		{Setting: &Setting{Kind: LimitedFunction, Name: function + laterSuffix, Body: secondBody}, Unset: second.Limits.IsZero()},
	}, nil
}

// StoredLimits returns the limits among all settings of a store, by function. invalid has the
// functions whose limits can't be used.
func StoredLimits(settings []Setting) (all map[string]FunctionLimits, invalid map[string]error) {
	all, invalid = map[string]FunctionLimits{}, map[string]error{}
	for _, s := range settings {
		if s.Kind != LimitedFunction {
			continue
		}
		function, isSecond := strings.CutSuffix(s.Name, laterSuffix)
		l, read := all[function], laterLimits{}
		var err error
		if isSecond {
			err = json.Unmarshal(s.Body, &read)
			l.takeLater(&read.Limits)
		} else {
			err = json.Unmarshal(s.Body, &read.Limits)
			read.Limits.takeLater(&l)
			l = read.Limits
		}
		if l.Lined() && l.OnLimit == KeepLatest { // the second release has set it, without seeing the lines
			l.OnLimit = Wait
		}
		if err = errors.Join(err, l.Check()); err != nil {
			invalid[function] = err
		}
		all[function] = l
	}
	for function := range invalid {
		delete(all, function)
	}
	return all, invalid
}
