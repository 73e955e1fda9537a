package link

import (
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
)

func stepsToWire(steps []task.Step) (list []*linkpb.Step) {
	for i := range steps {
		s := &steps[i]
		list = append(list, &linkpb.Step{Name: s.Name, Kind: uint32(s.Kind), Value: s.Value})
	}
	return list
}

func stepsFromWire(list []*linkpb.Step) (steps []task.Step) {
	for _, w := range list {
		steps = append(steps, task.Step{Name: w.Name, Kind: task.StepKind(w.Kind), Value: w.Value})
	}
	return steps
}

func waitsToWire(waits []task.Suspend) (list []*linkpb.Suspend) {
	for _, w := range waits {
		list = append(list, &linkpb.Suspend{Children: w.Children, Any: w.Any, SleepName: w.SleepName, SleepUs: w.Sleep.Microseconds()})
	}
	return list
}

func waitsFromWire(list []*linkpb.Suspend) (waits []task.Suspend) {
	for _, w := range list {
		waits = append(waits, task.Suspend{Children: w.Children, Any: w.Any, SleepName: w.SleepName, Sleep: time.Duration(w.SleepUs) * time.Microsecond})
	}
	return waits
}

// waitBytes returns about what waits add to a result. Its overhead keeps the entries of a message within
// the limits of package entries.
func waitBytes(waits []*linkpb.Suspend) (n int) {
	const overhead = 16
	for _, w := range waits {
		n += overhead + len(w.SleepName)
		for _, name := range w.Children {
			n += overhead + len(name)
		}
	}
	return n
}
