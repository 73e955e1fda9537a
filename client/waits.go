package client

import (
	"encoding/json"
	"slices"
	"strings"
)

// Waits names what keeps a task from its queue, such as "backoff" or "sleep+children". In JSON it is a list of
// the names. It is a string so that an [Explanation] can be compared with ==.
type Waits string

const waitSeparator = "+"

func waitsOf(names []string) Waits { return Waits(strings.Join(names, waitSeparator)) }

// Names returns the name of each wait.
func (w Waits) Names() []string {
	if w == "" {
		return nil
	}
	return strings.Split(string(w), waitSeparator)
}

// Has reports whether the named wait is among them.
func (w Waits) Has(name string) bool { return slices.Contains(w.Names(), name) }

// MarshalJSON implements [json.Marshaler].
func (w Waits) MarshalJSON() ([]byte, error) { return json.Marshal(w.Names()) }

// UnmarshalJSON implements [json.Unmarshaler].
func (w *Waits) UnmarshalJSON(data []byte) error {
	var names []string
	if err := json.Unmarshal(data, &names); err != nil {
		return err
	}
	*w = waitsOf(names)
	return nil
}
