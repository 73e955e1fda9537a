//go:build unix

package compat

import pb "reparto/gen/reparto/v1"

// addUnique adds tasks that hold unique values. A balancer before 0.7.0 stores them as ordinary ones.
func (f *filler) addUnique() {
	for _, name := range []string{"unique", "unique-until-start"} {
		task := f.detailed(name)
		task.Unique, task.UniqueUntilStart = "año", name != "unique"
		f.add(shop, task)
	}
}

func (b *balancer) wantDuplicatesToBeDropped(tasks []*pb.Task) {
	b.t.Helper()
	for _, holder := range tasks {
		if holder.Unique == "" {
			continue
		}
		answer := b.enqueue(shop, &pb.EnqueueTask{Function: holder.Function, Key: holder.Key, Unique: holder.Unique})
		if answer.TaskId != holder.TaskId {
			b.t.Errorf("the duplicate of %s gets %v", holder.TaskId, answer)
		}
	}
}
