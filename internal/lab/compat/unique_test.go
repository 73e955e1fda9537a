//go:build unix

package compat

import pb "reparto/gen/reparto/v1"

// addUnique adds tasks that hold unique values.
func (f *filler) addUnique() {
	for _, name := range []string{"unique", "unique-until-start"} {
		task := f.detailed(name)
		task.Unique, task.UniqueUntilStart = "año", name != "unique"
		f.add(shop, task)
	}
}

func (b *balancer) wantDuplicatesToBeDropped(tasks []*pb.Task) {
	b.t.Helper()
	for _, original := range tasks {
		if original.Unique == "" {
			continue
		}
		answer := b.enqueue(shop, &pb.EnqueueTask{Function: original.Function, Key: original.Key, Unique: original.Unique})
		if answer.TaskId != original.TaskId {
			b.t.Errorf("the duplicate of %s gets %v", original.TaskId, answer)
		}
	}
}
