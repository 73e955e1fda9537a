package dispatch

import (
	"context"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/wire/loop"
)

// slowReads is a store that reads 20 rows a second, and like PostgreSQL cancels a read after 15 s.
type slowReads struct{ *memory.Store }

func readRows(ctx context.Context, rows int) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	loop.Sleep(ctx, time.Duration(rows)*time.Second/20)
	return ctx.Err()
}

// paced returns the result of a read after the time that its rows take.
func paced[V any](ctx context.Context, rows int, found V, err error) (none V, _ error) {
	if late := readRows(ctx, rows); late != nil {
		return none, late
	}
	return found, err
}

func (s slowReads) Load(ctx context.Context, p task.Page) ([]task.Record, string, error) {
	page, next, err := s.Store.Load(ctx, p)
	page, err = paced(ctx, len(page), page, err)
	return page, next, err
}

func (s slowReads) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	found, err := s.Store.GetMany(ctx, ids)
	return paced(ctx, len(ids), found, err)
}

func (s slowReads) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	found, err := s.Store.Notes(ctx, q)
	return paced(ctx, len(q.TaskIDs), found, err)
}

func (s slowReads) Dependents(ctx context.Context, q task.EdgeQuery) ([]task.Edge, error) {
	found, err := s.Store.Dependents(ctx, q)
	return paced(ctx, len(found), found, err)
}

func (s slowReads) Originals(ctx context.Context, hashes []string) (map[string]task.Original, error) {
	found, err := s.Store.Originals(ctx, hashes)
	return paced(ctx, len(hashes), found, err)
}

func (s slowReads) ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error) {
	found, err := s.Store.ReadSettings(ctx, r)
	return paced(ctx, max(len(found), len(r.Names)), found, err)
}

func (s slowReads) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	found, err := s.Store.ReadCold(ctx, q)
	return paced(ctx, q.Tasks(), found, err)
}

// fillStore enqueues n tasks through a dispatcher of its own. adjust may be nil.
func fillStore(t *testing.T, o Options, n int, adjust func(i int, t *task.Task)) (ids []string) {
	t.Helper()
	d := open(t, o)
	defer d.Close()
	batch := make([]Enqueuing, n)
	for i := range batch {
		ids = append(ids, backlogID(i))
		batch[i].Task = durableTask(ids[i], "x")
		if adjust != nil {
			adjust(i, &batch[i].Task)
		}
	}
	d.Enqueue(t.Context(), batch)
	for i := range batch {
		if batch[i].Err != nil {
			t.Fatal(batch[i].Err)
		}
	}
	return ids
}

// afterRepeats returns the result of the first call that succeeds. The first one must fail.
func afterRepeats[V any](t *testing.T, call func() (V, error)) (v V) {
	t.Helper()
	var err error
	for tries := 1; tries <= 4; tries++ {
		if v, err = call(); err != nil {
			continue
		}
		if tries == 1 {
			t.Error("the store was fast enough at once")
		}
		return v
	}
	t.Fatal("the repeats fail too:", err)
	return v
}

func TestOpen_StoreCancelsLargePages_LoadsAllTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory.New()
		fillStore(t, Options{Store: m}, 1000, nil)
		d := openOn(t, slowReads{m})
		defer d.Close()
		if n := d.Info().Queued; n != 1000 {
			t.Errorf("%d tasks are queued, want 1000", n)
		}
	})
}

func TestAdopt_PagesTimeOut_ARepeatAddsAllTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory.New()
		d := openOn(t, slowReads{m})
		defer d.Close()
		fillStore(t, Options{Store: m}, 1000, nil)
		if n := afterRepeats(t, func() (int, error) { return d.Adopt(t.Context(), 0) }); n != 1000 {
			t.Errorf("%d tasks were adopted, want 1000", n)
		}
	})
}

func TestMarks_ReadsTimeOut_ARepeatReturnsAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory.New()
		var changes []task.Change
		var names []string
		for i := range 1000 {
			names = append(names, fmt.Sprint("f\n", i, "\n"))
			changes = append(changes, task.Change{Setting: &task.Setting{Kind: task.StartMark, Name: names[i]}})
		}
		if _, err := m.Write(t.Context(), changes); err != nil {
			t.Fatal(err)
		}
		first, second := openOn(t, slowReads{m}), openOn(t, slowReads{m})
		defer first.Close()
		defer second.Close()
		paged := afterRepeats(t, func() (n int, err error) {
			err = marks{first}.each(t.Context(), task.StartMark, func(page []task.Setting) error { n += len(page); return nil })
			return n, err
		})
		named := afterRepeats(t, func() ([]task.Setting, error) { return marks{second}.readStarts(t.Context(), names...) })
		if paged != 1000 || len(named) != 1000 {
			t.Errorf("%d marks in pages and %d by their names, want 1000", paged, len(named))
		}
	})
}

func TestLookups_ReadsTimeOut_ARepeatReturnsWhatOneReadWould(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := memory.New(), t.Context()
		ids := fillStore(t, Options{Store: m}, 300, func(i int, tk *task.Task) {
			if i > 0 {
				*tk = dependent(tk.ID, backlogID(0))
			}
		})
		notes, edges := task.DependencyNotes(ids...), task.EdgeQuery{Dependencies: ids[:1], Limit: 290}
		notes.FromEach = make([]string, len(ids))
		notes.FromEach[200] = notes.Before // it selects none
		type reader interface {
			GetMany(context.Context, []string) ([]task.Record, error)
			Notes(context.Context, task.NoteQuery) (map[string][]task.Note, error)
			Dependents(context.Context, task.EdgeQuery) ([]task.Edge, error)
			Originals(context.Context, []string) (map[string]task.Original, error)
		}
		slow := newLookups(&Options{Store: slowReads{m}, StoreLimit: 5 * time.Second})
		for name, c := range map[string]struct {
			read func(reader) (any, error)
			want int
		}{
			"tasks":     {func(r reader) (any, error) { return r.GetMany(ctx, ids) }, 300},
			"notes":     {func(r reader) (any, error) { return r.Notes(ctx, notes) }, 298},
			"edges":     {func(r reader) (any, error) { return r.Dependents(ctx, edges) }, 290},
			"originals": {func(r reader) (any, error) { return r.Originals(ctx, ids) }, 0},
		} {
			want, err := c.read(m)
			got := afterRepeats(t, func() (any, error) { return c.read(slow) })
			if n := reflect.ValueOf(got).Len(); err != nil || n != c.want || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: found %d, want the %d of a single read (%v)", name, n, c.want, err)
			}
		}
	})
}

func TestBacklog_PagesTimeOut_AllColdTasksExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory.New()
		o := Options{Store: m, Cold: m, Contents: m, Balance: balance.Options{Window: 2000, MaxWarmTasks: 8000}}
		fillStore(t, o, 3000, func(_ int, tk *task.Task) { tk.Deadline = time.Now().Add(3 * time.Minute) })
		o.Cold = slowReads{m}
		d := open(t, o)
		defer d.Close()
		if d.Info().Cold == 0 {
			t.Fatal("no task is cold")
		}
		for minutes := 0; minutes < 20 && d.Info().Queued > 0; minutes++ {
			time.Sleep(time.Minute)
		}
		if n, timedOut := d.Info().Queued, d.cold.size.Get() < maxLookup; n != 0 || !timedOut {
			t.Errorf("%d tasks have not expired; a read has timed out: %t", n, timedOut)
		}
	})
}

// slowCounts is a store that takes 12 s to count its cold tasks.
type slowCounts struct{ *memory.Store }

func (s slowCounts) Shelves(ctx context.Context) ([]task.ShelfCount, error) {
	counts, err := s.Store.Shelves(ctx)
	return paced(ctx, 240, counts, err)
}

func TestAdopt_CountTimesOut_ARepeatHasMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory.New()
		d := open(t, Options{Store: m, Cold: slowCounts{m}})
		defer d.Close()
		afterRepeats(t, func() (int, error) { return d.Adopt(t.Context(), 0) })
	})
}
