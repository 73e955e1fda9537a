package home

import (
	"time"

	"reparto/internal/core/task"
)

// The types of this file travel between balancers of different versions, and gob matches their
// fields by name. Add fields, but never rename or retype one. Each mirrors the type of its name in
// package task or dispatch, which may therefore change freely.

type wireTask struct {
	ID, Owner, Key, Function, Fingerprint                      string
	OwnID, FreshID, FailFast, TakesBlob, AtMostOnce, HasOutput bool
	BlobIsBody                                                 bool
	ForeignCounted                                             uint8
	HasSaves, Paged, ForeignRepeat                             bool
	Foreign, ForeignInputs                                     int32
	Payload                                                    []byte
	Blob                                                       *wireBlob
	Metadata                                                   map[string]string
	Deadline                                                   time.Time
	AttemptTimeout                                             time.Duration
	MaxAttempts, Priority, UploadResultAbove                   int
	Durable                                                    *wireDurable
}

type wireBlob struct {
	Key    string
	Size   int64
	SHA256 [32]byte
}

type wireDurable struct {
	RunAt                             time.Time
	Delayed, FixedDeadline, Submitted bool
	DefaultRetention                  bool
	FailedRetentionIsMinimum          bool
	Manual, DefaultTTL                bool
	Backoff                           wireBackoff
	TTL, Retention, FailedRetention   time.Duration
	OnFinish                          *wireCallback
	After                             *wireAfter
	Parent                            *wireParent
	Unknown                           string
	Unique                            string
	UniqueUntilStart, OutlivesCaller  bool
	RetriedAt                         int64
}

type wireBackoff struct {
	Initial, Maximum   time.Duration
	Multiplier, Jitter float64
}

type wireCallback struct {
	Function, TaskID string
	Metadata         map[string]string
	MaxAttempts      int
	TTL              time.Duration
}

type wireAfter struct {
	IDs                       []string
	Count, Open, Bytes        int
	Always, Pipe, OmitResults bool
	Cause                     *wireCause
}

type wireParent struct {
	ID, Name                      string
	Enqueued                      time.Time
	Depth                         int
	Detached, CleanUp, OmitResult bool
	Digest                        uint64
	Life                          int32 // it needs the feature begin-again
	PlaceSince                    int64
}

type wireCause struct {
	TaskID, Reason, Message string
	State                   task.State // its numbers are stored, so they never change
}

type wireSwap struct {
	Kind     task.SettingKind // likewise
	Name     string
	From, To []byte
	Announce bool
}

type wireQueueFull struct {
	Limit string
	Max   int
	Own   bool
}

type wireLimit struct {
	Reason, Message string
	RetryAfter      time.Duration
}

type wireStepError struct{ Reason, Message string }

type wireRefused struct{ Reason string }

type wireEarlierRefused struct{ TaskID string }

func wireTaskOf(t *task.Task) wireTask {
	w := wireTask{
		ID: t.ID, Owner: t.Owner, Key: t.Key, Function: t.Function, Fingerprint: string(t.Fingerprint),
		OwnID: t.OwnID, FreshID: t.FreshID, FailFast: t.FailFast, TakesBlob: t.TakesBlob, AtMostOnce: t.AtMostOnce, HasOutput: t.HasOutput,
		BlobIsBody: t.BlobIsBody, UploadResultAbove: t.UploadResultAbove,
		HasSaves: t.HasSaves, Foreign: t.Foreign, ForeignInputs: t.ForeignInputs, Payload: t.Payload, Metadata: t.Metadata, Deadline: t.Deadline,
		AttemptTimeout: t.AttemptTimeout, MaxAttempts: t.MaxAttempts, Priority: t.Priority, Durable: wireDurableOf(t.Durable),
		Paged: t.Paged, ForeignRepeat: t.ForeignRepeat, ForeignCounted: t.ForeignCounted,
	}
	if b := t.Blob; b != nil {
		w.Blob = &wireBlob{Key: b.Key, Size: b.Size, SHA256: b.SHA256}
	}
	return w
}

func (w *wireTask) task() task.Task {
	t := task.Task{
		ID: w.ID, Owner: w.Owner, Key: w.Key, Function: w.Function, Fingerprint: task.Fingerprint(w.Fingerprint),
		OwnID: w.OwnID, FreshID: w.FreshID, FailFast: w.FailFast, TakesBlob: w.TakesBlob, AtMostOnce: w.AtMostOnce, HasOutput: w.HasOutput,
		BlobIsBody: w.BlobIsBody, UploadResultAbove: w.UploadResultAbove,
		HasSaves: w.HasSaves, Foreign: w.Foreign, ForeignInputs: w.ForeignInputs, Payload: w.Payload, Metadata: w.Metadata, Deadline: w.Deadline,
		AttemptTimeout: w.AttemptTimeout, MaxAttempts: w.MaxAttempts, Priority: w.Priority, Durable: w.Durable.durable(),
		Paged: w.Paged, ForeignRepeat: w.ForeignRepeat, ForeignCounted: w.ForeignCounted,
	}
	if b := w.Blob; b != nil {
		t.Blob = &task.Blob{Key: b.Key, Size: b.Size, SHA256: b.SHA256}
	}
	return t
}

func wireDurableOf(d *task.Durable) *wireDurable {
	if d == nil {
		return nil
	}
	w := &wireDurable{
		RunAt: d.RunAt, Delayed: d.Delayed, FixedDeadline: d.FixedDeadline, Submitted: d.Submitted, Manual: d.Manual,
		TTL: d.TTL, DefaultTTL: d.DefaultTTL, Retention: d.Retention, FailedRetention: d.FailedRetention, Unknown: d.Unknown,
		DefaultRetention: d.DefaultRetention, FailedRetentionIsMinimum: d.FailedRetentionIsMinimum, RetriedAt: d.RetriedAt,
		Unique: d.Unique, UniqueUntilStart: d.UniqueUntilStart,
		Backoff: wireBackoff{Initial: d.Backoff.Initial, Maximum: d.Backoff.Maximum, Multiplier: d.Backoff.Multiplier, Jitter: d.Backoff.Jitter},
	}
	w.OutlivesCaller = d.OutlivesCaller
	if c := d.OnFinish; c != nil {
		w.OnFinish = &wireCallback{Function: c.Function, TaskID: c.TaskID, Metadata: c.Metadata, MaxAttempts: c.MaxAttempts, TTL: c.TTL}
	}
	if d.Run != nil {
		p := &d.Run.Parent
		w.Parent = &wireParent{
			ID: p.ID, Name: p.Name, Enqueued: p.Enqueued, Depth: p.Depth, Digest: p.Digest, Life: p.Life,
			Detached: p.Detached, CleanUp: p.CleanUp, OmitResult: p.OmitResult, PlaceSince: d.Run.Place.Since,
		}
	}
	if a := d.After; a != nil {
		w.After = &wireAfter{IDs: a.IDs, Count: a.Count, Open: a.Open, Bytes: a.Bytes, Always: a.Always, Pipe: a.Pipe, OmitResults: a.OmitResults}
		if c := a.Cause; c != nil {
			w.After.Cause = &wireCause{TaskID: c.TaskID, Reason: c.Reason, Message: c.Message, State: c.State}
		}
	}
	return w
}

func (w *wireDurable) durable() *task.Durable {
	if w == nil {
		return nil
	}
	d := &task.Durable{
		RunAt: w.RunAt, Delayed: w.Delayed, FixedDeadline: w.FixedDeadline, Submitted: w.Submitted, Manual: w.Manual,
		TTL: w.TTL, DefaultTTL: w.DefaultTTL, Retention: w.Retention, FailedRetention: w.FailedRetention, Unknown: w.Unknown,
		DefaultRetention: w.DefaultRetention, FailedRetentionIsMinimum: w.FailedRetentionIsMinimum, RetriedAt: w.RetriedAt,
		Unique: w.Unique, UniqueUntilStart: w.UniqueUntilStart,
		Backoff: task.Backoff{Initial: w.Backoff.Initial, Maximum: w.Backoff.Maximum, Multiplier: w.Backoff.Multiplier, Jitter: w.Backoff.Jitter},
	}
	d.OutlivesCaller = w.OutlivesCaller
	if c := w.OnFinish; c != nil {
		d.OnFinish = &task.Callback{Function: c.Function, TaskID: c.TaskID, Metadata: c.Metadata, MaxAttempts: c.MaxAttempts, TTL: c.TTL}
	}
	if p := w.Parent; p != nil {
		d.Run = &task.Run{Place: task.RunPlace{Since: p.PlaceSince}, Parent: task.Parent{
			ID: p.ID, Name: p.Name, Enqueued: p.Enqueued, Depth: p.Depth, Digest: p.Digest, Life: p.Life,
			Detached: p.Detached, CleanUp: p.CleanUp, OmitResult: p.OmitResult,
		}}
	}
	if a := w.After; a != nil {
		d.After = &task.After{IDs: a.IDs, Count: a.Count, Open: a.Open, Bytes: a.Bytes, Always: a.Always, Pipe: a.Pipe, OmitResults: a.OmitResults}
		if c := a.Cause; c != nil {
			d.After.Cause = &task.Cause{TaskID: c.TaskID, Reason: c.Reason, Message: c.Message, State: c.State}
		}
	}
	return d
}

func wireSwapOf(s *task.Swap) *wireSwap {
	if s == nil {
		return nil
	}
	return &wireSwap{Kind: s.Kind, Name: s.Name, From: s.From, To: s.To, Announce: s.Announce}
}

func (w *wireSwap) swap() *task.Swap {
	if w == nil {
		return nil
	}
	return &task.Swap{Kind: w.Kind, Name: w.Name, From: w.From, To: w.To, Announce: w.Announce}
}

type wireKeyInUse struct {
	Unique bool
	TaskID string
	State  task.State
}
