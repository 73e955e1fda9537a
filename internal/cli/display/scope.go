package display

import (
	"fmt"

	"reparto/client/admin"
)

// ScopeNotes returns a sentence for each way in which a view is incomplete.
func ScopeNotes(of admin.Coverage) (notes []string) {
	add := func(format string, balancers []string) {
		if len(balancers) > 0 {
			notes = append(notes, fmt.Sprintf(format, NameList(balancers)))
		}
	}
	if of.CutOff {
		add("Balancer %s has lost the store: others may have continued the tasks that it still counts.", []string{of.Node})
	}
	if len(of.Unasked) > 0 {
		notes = append(notes, fmt.Sprintf("This is balancer %s alone; --cluster adds %s.", Clean(of.Node), NameList(of.Unasked)))
	}
	add("The numbers of these balancers are missing, because they did not answer: %s.", of.Silent)
	add("The numbers of these balancers are missing, because they are too old for this view: %s.", of.Outdated)
	add("The numbers of these balancers are missing, because they share no store with this one: %s.", of.Linked)
	return notes
}
