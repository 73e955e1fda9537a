package console

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"time"

	"reparto/internal/border/console/session"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

const (
	// receiptStoreTime is how long a form waits for each call of the store. Then it goes on without its receipt.
	receiptStoreTime = time.Second
	// originalTime is how long a copy of a form waits for the original, whose balancer may have died. Then the copy
	// meets the version of its subject.
	originalTime, originalPause = 10 * time.Second, 25 * time.Millisecond
	// receiptAge is how long a receipt stays in the store at least.
	receiptAge = 10 * time.Minute
	// sweptReceipts is how many other receipts a form looks at, to delete the old ones.
	sweptReceipts = 4
)

// sharedReceipts lets the copies of a form find each other at the balancers of one store, since a proxy may send the
// two clicks of a double click to two balancers. It keeps settings of the kind task.ConsoleReceipt.
type sharedReceipts struct{ store session.Store }

// storedReceipt is the body of a setting. Balancers of other releases read it, so only add fields.
type storedReceipt struct {
	Time time.Time `json:"time"`
	// Next is the page that follows the form; empty while the change goes on.
	Next  string `json:"next,omitzero"`
	Text  string `json:"text,omitzero"`
	Warns bool   `json:"warns,omitzero"`
}

func encodeReceipt(o outcome) []byte {
	r := storedReceipt{time.Now(), o.next, short(o.notice.Text, maxNotice), o.notice.Warns}
	body, _ := json.Marshal(r) // its fields are always valid
	return body
}

// once calls change, unless another balancer has the same form. Then it waits for the outcome of that one.
func (s sharedReceipts) once(ctx context.Context, id formID, change func() (outcome, error)) (outcome, error) {
	name, claim := hex.EncodeToString(id[:]), encodeReceipt(outcome{})
	err := s.swap(ctx, name, nil, claim)
	for start := time.Now(); errors.Is(err, dispatch.ErrChanged) && time.Since(start) < originalTime; {
		found, unread := s.read(ctx, name, 1)
		if unread == nil && (len(found) == 0 || found[0].Name != name) { // the original has failed
			err = s.swap(ctx, name, nil, claim)
			continue
		}
		var original storedReceipt
		if unread != nil || json.Unmarshal(found[0].Body, &original) != nil {
			break
		}
		if original.Next != "" {
			return outcome{original.Next, notice{original.Text, original.Warns}}, nil
		}
		loop.Sleep(ctx, originalPause)
	}
	result, failure := change()
	if err != nil {
		return result, failure
	}
	var receipt []byte
	if failure == nil {
		receipt = encodeReceipt(result)
	}
	if s.swap(ctx, name, claim, receipt) == nil { // else a copy waits for originalTime
		s.sweep(ctx, name)
	}
	return result, failure
}

// sweep deletes the old ones among the receipts that follow a name. Names are random, so all get their turn.
func (s sharedReceipts) sweep(ctx context.Context, name string) {
	others, _ := s.read(ctx, name, 1+sweptReceipts) // after an error, a later form deletes them
	for _, other := range others {
		var r storedReceipt
		if json.Unmarshal(other.Body, &r) != nil || time.Since(r.Time) > receiptAge {
			_ = s.swap(ctx, other.Name, other.Body, nil)
		}
	}
}

func (s sharedReceipts) swap(ctx context.Context, name string, from, to []byte) error {
	ctx, cancel := context.WithTimeout(ctx, receiptStoreTime)
	defer cancel()
	return s.store.SwapSetting(ctx, &task.Swap{Kind: task.ConsoleReceipt, Name: name, From: from, To: to})
}

func (s sharedReceipts) read(ctx context.Context, from string, limit int) ([]task.Setting, error) {
	ctx, cancel := context.WithTimeout(ctx, receiptStoreTime)
	defer cancel()
	return s.store.ReadSettings(ctx, task.SettingRange{Kind: task.ConsoleReceipt, From: from, Limit: limit})
}
