package dispatch

import (
	"context"
	"crypto/rand"
	"errors"

	"reparto/internal/core/task"
)

// SettingStore keeps settings; a Dispatcher is one.
type SettingStore interface {
	ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error)
	SwapSetting(ctx context.Context, s *task.Swap) error
}

// RandomSetting returns the body of the only setting of a kind. The first caller at any balancer of the store creates it,
// with 32 random bytes.
func RandomSetting(ctx context.Context, store SettingStore, kind task.SettingKind) ([]byte, error) {
	for {
		found, err := store.ReadSettings(ctx, task.SettingRange{Kind: kind, Limit: 1})
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			return found[0].Body, nil
		}
		body := make([]byte, 32)
		rand.Read(body)
		err = store.SwapSetting(ctx, &task.Swap{Kind: kind, Name: "key", To: body})
		if err != nil && !errors.Is(err, ErrChanged) { // else another caller was faster
			return nil, err
		}
	}
}
