package auth

import "testing"

func TestFile_TypedForms_AreRead(t *testing.T) {
	p := open(t, "\uFEFFprincipals:\r\n  - name: a\r\n    administer: Yes\r\n    monitor: off\r\n"+
		"    limits: {burst: 010, queued_bytes: 10 MiB, tasks_per_second: 30/min}\r\n").Principal("a")
	if want := (Limits{Burst: 10, QueuedBytes: 10 << 20, TasksPerSecond: 0.5}); !p.Administers() || p.Limits != want {
		t.Fatalf("administers: %v; limits: %+v", p.Administers(), p.Limits)
	}
}
