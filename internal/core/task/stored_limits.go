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
//
// The first setting also has a copy of the later fields, which no reader uses. So each change of the limits changes
// the first body, and two concurrent swaps meet at that setting even if the second one does not exist.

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
	second := laterLimits{Admit: laterAdmit}
	second.Limits.takeLater(l)
	firstBody, err := json.Marshal(l)
	if err != nil {
		return nil, err
	}
	secondBody, err := json.Marshal(second)
	if err != nil {
		return nil, err
	}
	return []Change{
		{Setting: &Setting{Kind: LimitedFunction, Name: function, Body: firstBody}, Unset: l.IsZero()},
		{Setting: &Setting{Kind: LimitedFunction, Name: function + laterSuffix, Body: secondBody}, Unset: second.Limits.IsZero()},
	}, nil
}

// LimitSettings selects the settings with the limits of a function.
func LimitSettings(function string) SettingRange {
	return SettingRange{Kind: LimitedFunction, Names: []string{function, function + laterSuffix}}
}

// Replacing returns the change that stores the limits of a function, unless its LimitSettings differ from stored.
func (l *FunctionLimits) Replacing(function string, stored []Setting) (Change, error) {
	changes, err := l.Changes(function)
	if err != nil {
		return Change{}, err
	}
	var swaps [2]Swap
	for i, c := range changes {
		swaps[i] = Swap{Kind: LimitedFunction, Name: c.Setting.Name}
		for _, s := range stored {
			if s.Name == c.Setting.Name {
				swaps[i].From = s.Body
			}
		}
		if !c.Unset {
			swaps[i].To = c.Setting.Body
		}
	}
	if len(swaps[0].From) == 0 { // a swap needs a body, so it creates the first setting also for zero limits
		swaps[0].To = changes[0].Setting.Body
	}
	return Change{Swap: &swaps[0], PairedSwap: &swaps[1]}, nil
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
