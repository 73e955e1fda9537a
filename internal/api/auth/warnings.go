package auth

import (
	"fmt"
	"maps"
	"slices"
)

// Warning is a danger in a file that is valid. Both texts are for operators.
type Warning struct{ Principal, Problem, Remedy string }

// Warnings returns those of the file in force, in the order of the principals' names.
//
// An end user's name does not include the issuer, and stored tasks have that name as their owner. So the users of two
// issuers can be kept apart only by two principals. One principal stays valid, since it is right while an
// application moves the same accounts to a new issuer.
func (d *Directory) Warnings() []Warning {
	issuersOf := map[string][]string{}
	for issuer, p := range d.state.Load().anySubject {
		issuersOf[p.Name] = append(issuersOf[p.Name], issuer)
	}
	var all []Warning
	for _, name := range slices.Sorted(maps.Keys(issuersOf)) {
		issuers := issuersOf[name]
		if len(issuers) < 2 {
			continue
		}
		slices.Sort(issuers)
		all = append(all, Warning{
			Principal: name,
			Problem: fmt.Sprintf("the principal %q accepts any subject of the issuers %.200q: "+
				"users with equal subjects are one owner, and can read and cancel each other's tasks", name, issuers),
			Remedy: fmt.Sprintf("unless equal subjects are the same person, give each issuer its own principal in the "+
				"auth file. Stored tasks stay with the users of the issuer that keeps the name %q", name),
		})
	}
	return all
}

func (d *Directory) logWarnings() {
	for _, w := range d.Warnings() {
		d.opt.Log.Warn(w.Problem, "file", d.path, "remedy", w.Remedy)
	}
}
