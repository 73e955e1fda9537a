package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Store returns s with measured durations.
func (m *Metrics) Store(s dispatch.Store) dispatch.Store {
	return &timedStore{s, m.changes, m.store.WithLabelValues("load"), m.store.WithLabelValues("write"), m.store.WithLabelValues("get"), m.store.WithLabelValues("list")}
}

// StoreDamaged counts damage to stored data. It may be called concurrently.
func (m *Metrics) StoreDamaged() { m.damage.Inc() }

type timedStore struct {
	dispatch.Store
	changes                prometheus.Observer
	load, write, get, list prometheus.Observer
}

func since(start time.Time, in prometheus.Observer) { in.Observe(time.Since(start).Seconds()) }

// Load and the methods below implement dispatch.Store.
func (s *timedStore) Load(ctx context.Context, p task.Page) ([]task.Record, string, error) {
	defer since(time.Now(), s.load)
	return s.Store.Load(ctx, p)
}

func (s *timedStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	defer since(time.Now(), s.write)
	if len(changes) > 0 { // else it only tests the store
		s.changes.Observe(float64(len(changes)))
	}
	return s.Store.Write(ctx, changes)
}

func (s *timedStore) Get(ctx context.Context, id string) (*task.Record, error) {
	defer since(time.Now(), s.get)
	return s.Store.Get(ctx, id)
}

func (s *timedStore) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	defer since(time.Now(), s.get)
	return s.Store.GetMany(ctx, ids)
}

func (s *timedStore) List(ctx context.Context, q task.Query) ([]task.Record, string, error) {
	defer since(time.Now(), s.list)
	return s.Store.List(ctx, q)
}

func (s *timedStore) Forgettable(ctx context.Context, at time.Time, p task.Page) ([]task.Record, string, error) {
	defer since(time.Now(), s.list)
	return s.Store.Forgettable(ctx, at, p)
}
