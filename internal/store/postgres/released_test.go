package postgres

import (
	"crypto/sha256"
	"fmt"
	"testing"
)

// releasedSteps has a line for each step that a release has: the oldest version that can use
// the tables afterwards, and the SHA-256 of the SQL. Add lines, and never change one.
var releasedSteps = []string{
	"1 2a987636ac1291129e5972bfb85d1684ad3b2e274b4d797bdab44a149b878cb7",
	"1 59c9f9e1228bace65d3e78ab22b1c78e8f4691db53550e000a7fe47bdec1d370",
	"1 d55f99a51059fbdb325f2a3f62f57414800de882153e80195e9cd0d0c525f90b",
	"1 fd6ea953a4d503a5f4f09314eb82ded024d8c9734d9ede330c799ff5d4b22653",
	"1 b5d3b7c363a3e1e40f2936017932cad4fcc6f302ea92b5e47a37ebe5176d3177",
	"1 8b7533d2fc6400af5a42469e353551141a73c95bfd102e4e540d51c3ad87b936",
	"1 e38336c8ed3df679d03cc7704879c39bd7101641a7771f5a790b3e6fe6e81535",
	"1 9e40afe1781b19c145634817ad7bf153965067792ae46ed3c2d9ba75a6216694",
	"1 87900323a8c33628d33f60e58de646181e5e159e806618d530717bbe4cc7a441",
	"1 3d9fe2ba01bb767ee6c5b57ef09682b09377062edf699468c0a1baa518b308f6",
	"11 bdfb731a1c1239ea18a4d79400cb8f834c57761398e937db129e408fa113ca48",
}

// releasedMeta is the SHA-256 of the SQL that comes before the first step.
const releasedMeta = "12bee5c481d2b6fa52ced62fe545fe95f64d8e5cd3365f017a873d6eaf683b2b"

// Databases that have taken a step never take it again, so a change would reach only new ones.
func TestSteps_Released_NeverChange(t *testing.T) {
	if len(steps) < len(releasedSteps) {
		t.Fatalf("there are %d steps, and %d were released", len(steps), len(releasedSteps))
	}
	for i, want := range releasedSteps {
		if got := fmt.Sprintf("%d %x", steps[i].readsFrom, sha256.Sum256([]byte(steps[i].sql))); got != want {
			t.Errorf("step %d is %q, and was released as %q: undo the change, and add a step", i+1, got, want)
		}
	}
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(meta))); got != releasedMeta {
		t.Errorf("meta has the sum %s, and was released with %s: undo the change, and add a step", got, releasedMeta)
	}
}
