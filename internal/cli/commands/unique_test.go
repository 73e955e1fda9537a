package commands

import (
	"crypto/sha256"
	"fmt"
	"testing"
)

func TestEnqueue_Unique_PrintsTheFirstID(t *testing.T) {
	t.Parallel()
	b := startBalancer(t, nil)
	b.want(t, 0, `a\n`, "enqueue", "--id", "a", "--unique", "acme", "--unique-until-start", "export", "1")
	b.want(t, 0, `a\n.*existed already.*`, "enqueue", "--unique", "acme", "export", "acme")
	b.want(t, 0, `.*\nunique +acme\nunique until +start\n.*`, "get", "a")
}

func TestEnqueue_UniqueValuesUnderKeepFirst_TakeTurnsUntilTheLimitIsRemoved(t *testing.T) {
	t.Parallel()
	b := startBalancer(t, nil)
	b.want(t, 0, `.*`, "functions", "limits", "export", "--on-limit", "keep-first")
	for _, value := range []string{"a", "b", "c"} {
		b.want(t, 0, value+`\n`, "enqueue", "--id", value, "--unique", value, "export", "1")
	}
	b.want(t, 0, `b\n.*existed already.*`, "enqueue", "--unique", "b", "export", "2")
	b.want(t, 0, `a\n.*existed already.*`, "enqueue", "export", "3")
	b.want(t, 0, `.*\nstate +SCHEDULED.*`, "get", "c")
	b.want(t, 0, `.*`, "functions", "limits", "export", "--on-limit", "wait")
	b.want(t, 0, `.*\nstate +QUEUED.*`, "get", "c")
}

func TestEnqueue_HashedKeysAfterKeepFirstIsRemoved_StayUnique(t *testing.T) {
	t.Parallel()
	b := startBalancer(t, nil)
	enqueue := func(id, payload, want string) { // as Go's Job.Unique does
		sum := sha256.Sum256([]byte(`"acme"` + payload))
		b.want(t, 0, want+`\n.*`, "enqueue", "--id", id, "--key", fmt.Sprintf("acme#%x", sum[:16]), "export", payload)
	}
	b.want(t, 0, `.*`, "functions", "limits", "export", "--on-limit", "keep-first")
	enqueue("a", "1", "a")
	b.want(t, 0, `.*`, "functions", "limits", "export", "--on-limit", "wait")
	enqueue("b", "1", "a")
	enqueue("c", "2", "c")
	b.want(t, 0, `.*\nkey +acme\n.*`, "get", "c")
}
