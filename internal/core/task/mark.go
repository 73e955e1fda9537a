package task

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// A mark is a setting that a balancer writes beside its tasks, for a fact that must outlast a task.
// There may be many, so stores neither announce their changes nor return them among all settings:
// they are read by range. Their bodies are JSON.
const (
	// OrphanMark is the kind of an Orphan.
	OrphanMark SettingKind = 100
	// StartMark is the kind of a Start.
	StartMark SettingKind = 101
	// BlobMark is the kind of a UsedBlob.
	BlobMark SettingKind = 104
	// RosterMark is the kind of the one setting that lists the functions that have had workers. Package detect defines
	// its body.
	RosterMark SettingKind = 105

	// LastMark is the highest kind of a mark, and OrphanMark the lowest.
	LastMark = RosterMark
)

// IsMark reports whether settings of this kind are marks.
func (k SettingKind) IsMark() bool {
	return k == OrphanMark || k == StartMark || k >= EndMark && k <= LastMark
}

func newMark(kind SettingKind, name string, body any) *Setting {
	encoded, _ := json.Marshal(body) // it has only strings and numbers
	return &Setting{Kind: kind, Name: name, Body: encoded}
}

// Orphan is an attempt that the balancer has ended, and whose handler may still run.
type Orphan struct {
	TaskID    string `json:"task"`
	Function  string `json:"function"`
	Owner     string `json:"owner,omitempty"`
	Key       string `json:"key,omitempty"`
	Journal   uint32 `json:"journal,omitempty"`
	Token     uint64 `json:"token"`
	WorkerID  string `json:"worker"`
	Principal string `json:"principal,omitempty"` // of the worker
	Reason    string `json:"reason"`
	Ended     int64  `json:"ended"` // see ListTime
	// Running says that the attempt is one of a submitted task, and ends only with its balancer.
	Running bool `json:"running,omitempty"`
}

// Mark returns the stored form.
func (o *Orphan) Mark() *Setting {
	return newMark(OrphanMark, fmt.Sprintf("%s%x %s", OrphanPrefix(o.TaskID), o.Token, o.WorkerID), o)
}

// Orphans returns the contents of marks of the kind OrphanMark, except for damaged ones.
func Orphans(marks []Setting) (all []Orphan) {
	for i := range marks {
		if o := (Orphan{}); json.Unmarshal(marks[i].Body, &o) == nil {
			all = append(all, o)
		}
	}
	return all
}

// OrphanPrefix returns what the names of the marks of a task's orphans begin with.
func OrphanPrefix(taskID string) string { return taskID + " " }

// Start is the newest task of a key that has started under KeepLatest.
type Start struct {
	TaskID string `json:"task"`
	Since  int64  `json:"since"` // when it became the newest; see ListTime
	Seq    uint64 `json:"seq"`
}

// StartOf returns the mark for the start of a task.
func StartOf(t *Task, since time.Time, seq uint64) *Setting {
	return newMark(StartMark, StartName(t), Start{t.ID, ListTime(since), seq})
}

// StartName returns the name of the Start of a task's key.
func StartName(t *Task) string { return t.Function + "\n" + t.Key + "\n" + t.Owner }

// ParseStart returns the content of a mark. A damaged one outdates no task.
func ParseStart(mark *Setting) (s Start, function string) {
	_ = json.Unmarshal(mark.Body, &s)
	function, _, _ = strings.Cut(mark.Name, "\n")
	return s, function
}

// Outdates reports whether the task that has started is newer than another of its key.
func (s Start) Outdates(r *Record) bool {
	enqueued := ListTime(r.Enqueued)
	return s.TaskID != r.ID && (s.Since > enqueued || s.Since == enqueued && s.Seq > r.Seq)
}
