package postgres

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres/pgarray"
	"reparto/internal/store/postgres/pgcold"
	"reparto/internal/store/postgres/pginspect"
	"reparto/internal/store/postgres/pgnotes"
)

const (
	conflictNew   = "the store has another task of this ID"
	conflictLater = "another balancer has changed or deleted the task"
)

// maxTransaction limits the payloads and results of a transaction, in bytes. The server
// accepts less than 1 GiB in an array.
const maxTransaction = 64 << 20

// Write stores all changes in one transaction, and returns once it is committed. If the
// server refuses the data of a change, the others are stored without it, in several
// transactions. The verdict on a change of a task that another balancer has revived or
// deleted is Conflict.
//
// If a task has finished, a change to an unfinished state moves it to the journal of this
// balancer.
func (s *Store) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	select {
	case s.writing <- struct{}{}:
		defer func() { <-s.writing }()
	case <-ctx.Done():
		return nil, s.explain(ctx, "write", ctx.Err())
	}
	f := fold(changes)
	if err := s.write(ctx, f.entries, sync.OnceValue(func() bool { return pginspect.Probe(ctx, s.writes) == nil })); err != nil {
		return nil, s.explain(ctx, "write", err)
	}
	return f.verdicts(changes), nil
}

// write stores the entries, and sets the verdicts of those that the server refuses. works
// reports whether the server stores an ordinary task.
func (s *Store) write(ctx context.Context, entries []*entry, works func() bool) error {
	if len(entries) < 2 || bytesOf(entries) <= maxTransaction {
		err := s.writeFenced(ctx, entries)
		if len(entries) == 1 && !refuses(err) && mayRefuse(err) && works() { // a general fault may have just ended
			err = s.writeFenced(ctx, entries)
		}
		if len(entries) == 0 || !refuses(err) && !(mayRefuse(err) && works()) {
			return err
		}
		if len(entries) == 1 {
			entries[0].verdict = task.Verdict{Code: task.Refused, Reason: err.Error()}
			return nil
		}
	}
	half := len(entries) / 2
	if err := s.write(ctx, entries[:half], works); err != nil {
		return err
	}
	return s.write(ctx, entries[half:], works)
}

func bytesOf(entries []*entry) (n int) {
	for _, e := range entries {
		n += len(e.payload) + task.NoteBytes(e.change.Notes)
		if e.change.Record != nil {
			n += len(e.change.Record.Outcome.Result)
		}
		if e.change.Callback != nil {
			n += len(e.change.Callback.Payload)
		}
	}
	return n
}

// writeFenced stores the entries in one transaction, unless another balancer has adopted a
// journal of this one.
func (s *Store) writeFenced(ctx context.Context, entries []*entry) error {
	conn, err := s.writes.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	if s.unsure {
		if err := s.renew(ctx, conn); err != nil {
			_ = conn.Conn().Close(ctx) // it may have failed too
			return err
		}
	}
	err = s.transact(ctx, conn, entries, false)
	if isCode(err, fenced) { // perhaps only by an earlier renewal that arrived late
		if err = s.renew(ctx, conn); err == nil {
			err = s.transact(ctx, conn, entries, false)
		}
	}
	if isCode(err, duplicateKey) { // a new task has the ID of another; find out which
		err = s.transact(ctx, conn, entries, true)
	}
	if s.unsure = err != nil && !refuses(err) && !mayRefuse(err) && err != task.ErrFenced; s.unsure {
		_ = conn.Conn().Close(ctx) // it may have failed too
	}
	return err
}

// renew gives the journals of this Store new epochs, after a Write has failed. That one may
// still be on its way to the server: either it has ended when renew returns, or the fence
// stops it.
func (s *Store) renew(ctx context.Context, conn *pgxpool.Conn) error {
	ids, _, err := s.journals()
	if err != nil {
		return err
	}
	epochs := map[uint32]uint32{}
	var b pgx.Batch
	b.Queue("SELECT count(pg_advisory_xact_lock($1, j)) FROM unnest($2::int[]) j", lockJournal, ids)
	b.Queue("UPDATE reparto.journal SET epoch = epoch + 1 WHERE id = ANY($1) AND holder = $2 RETURNING id, epoch", ids, s.holder).Query(func(rows pgx.Rows) error {
		var id, epoch uint32
		_, err := pgx.ForEachRow(rows, []any{&id, &epoch}, func() error {
			epochs[id] = epoch
			return nil
		})
		return err
	})
	if s.upgraded.Load() {
		b.Queue(pgcold.KeepCounted, ids, s.holder)
	}
	if err := conn.SendBatch(ctx, &b).Close(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, epoch := range epochs {
		s.held[id] = epoch
	}
	if len(epochs) < len(ids) {
		s.fenced = true
		return task.ErrFenced
	}
	return nil
}

// transact stores the entries in one transaction and one round trip. It fails if the ID of
// a new task is in use, unless conflicts is set; that takes longer.
func (s *Store) transact(ctx context.Context, conn *pgxpool.Conn, entries []*entry, conflicts bool) error {
	t := &transaction{s: s, sortedTasks: &s.sorted}
	defer t.reset()
	var err error
	if t.journals, t.epochs, err = s.journals(); err != nil {
		return err
	}
	if err := t.sort(entries); err != nil {
		return err
	}
	for _, e := range entries {
		t.counts.Add(e.id, &e.change, conflicts || e.change.Swap != nil)
	}
	t.begin()
	t.notes.Queue(&t.batch, t.journals)
	t.queueDeletions()
	notes := s.notesOf(false, &t.fresh, &t.moved, &t.ended, &t.revived, &t.changedOutcomes)
	notes.QueueUnfold(&t.batch)
	t.queueSettings()
	t.queueSwaps()
	t.queueSwappedMarks()
	t.queueNew(conflicts)
	missing := t.queueKnown()
	t.queueUnsure(&t.revived, &t.changedOutcomes)
	notes.QueueChanges(&t.batch)
	t.queueCallbacks(entries)
	t.counts.QueueAfter(&t.batch, t.journals)
	if len(entries) == 0 { // find out whether the server is read-only
		t.batch.Queue("UPDATE reparto.journal SET beat = beat WHERE id = ANY($1)", t.journals)
	}
	if err := conn.SendBatch(ctx, &t.batch).Close(); err != nil {
		return err
	}
	if !*missing {
		return nil
	}
	// Some tasks are not where the caller expects them, since an earlier Write took effect
	// although it returned an error.
	t.batch = pgx.Batch{}
	t.counts.Repeat()
	t.begin()
	notes = s.notesOf(true, &t.moved, &t.ended)
	notes.QueueUnfold(&t.batch)
	t.queueUnsure(&t.moved, &t.ended)
	notes.QueueChanges(&t.batch)
	t.queueCallbacks(entries)
	t.counts.QueueAfter(&t.batch, t.journals)
	return conn.SendBatch(ctx, &t.batch).Close()
}

// transaction collects the statements for some entries.
type transaction struct {
	s        *Store
	batch    pgx.Batch
	journals []int32
	epochs   []int64
	counts   pgcold.Counts
	notes    pgnotes.Alone

	deleted, unfinished []string
	unfinishedSeqs      []int64
	finished            []string // to delete if they are in finishedStates
	finishedStates      []int16
	settings            []*task.Change
	swaps               []*entry
	*sortedTasks
}

// sort adds the entries to the columns.
func (t *transaction) sort(entries []*entry) error {
	for _, e := range entries {
		e.verdict = task.Verdict{} // of an attempt that was rolled back
		if e.change.Swap != nil {
			t.swaps = append(t.swaps, e)
			continue
		}
		switch e.forget {
		case always:
			t.deleted = append(t.deleted, e.id)
		case unfinished:
			t.unfinished, t.unfinishedSeqs = append(t.unfinished, e.id), append(t.unfinishedSeqs, int64(e.seq))
			if t.s.upgraded.Load() {
				t.counts.AddUnknown(e.id)
			}
		}
		for _, state := range e.forgetIn {
			t.finished, t.finishedStates = append(t.finished, e.id), append(t.finishedStates, int16(state))
		}
		c := &e.change
		if c.Setting != nil {
			t.settings = append(t.settings, c)
		}
		if (c.NotesOf != "" || c.New && c.Record.HasNotes()) && !t.s.HasNotes() {
			e.verdict = noNotes
			continue
		}
		if c.NotesOf != "" {
			t.notes.Add(c)
		}
		if c.Record == nil {
			continue
		}
		journal, held := t.journalOf(c)
		if !held {
			return task.ErrFenced
		}
		state := c.Record.State
		switch ends := state.Terminal(); {
		case c.New && ends:
			t.fresh.add(e, journal, task.None)
			t.bornFinished.add(e, journal, state)
		case c.New:
			t.fresh.add(e, journal, state)
		case c.Was.Terminal() && ends:
			t.changedOutcomes.add(e, journal, state)
		case c.Was.Terminal():
			t.revived.add(e, journal, state)
		case ends:
			t.ended.add(e, journal, state)
		default:
			t.moved.add(e, journal, state)
		}
	}
	return nil
}

// journalOf returns the journal of a record. New and revived tasks belong to this balancer,
// whatever journal they had elsewhere.
func (t *transaction) journalOf(c *task.Change) (id int32, held bool) {
	id = int32(c.Record.Journal.ID)
	for _, j := range t.journals {
		if j == id {
			return id, true
		}
	}
	return int32(t.s.own), id == 0 || c.New || c.Was.Terminal()
}

func (t *transaction) begin() {
	t.batch.Queue("SELECT reparto.fence($1, $2)", t.journals, t.epochs)
	t.counts.QueueBefore(&t.batch, t.journals)
}

func (t *transaction) queueDeletions() {
	if len(t.deleted) > 0 {
		t.queueSparingCold(deleteTasks, pgcold.IsWarm, []any{t.deleted})
		t.batch.Queue(deleteOutcomes, t.deleted)
	}
	if len(t.finished) > 0 {
		t.batch.Queue(deleteInState, t.finished, t.finishedStates)
	}
	if len(t.unfinished) > 0 {
		t.queueSparingCold(deleteUnfinished, pgcold.IsWarmOrOfSeq, []any{t.unfinished, t.journals}, t.unfinishedSeqs)
	}
	if t.s.upgraded.Load() {
		pgnotes.QueueDeletion(&t.batch, slices.Concat(t.deleted, t.unfinished))
	}
}

func (t *transaction) queueSettings() {
	for _, c := range t.settings {
		if c.Unset {
			t.batch.Queue(deleteSetting, int16(c.Setting.Kind), []byte(c.Setting.Name))
		} else {
			t.batch.Queue(setSetting, int16(c.Setting.Kind), []byte(c.Setting.Name), append([]byte{}, c.Setting.Body...))
		}
	}
	if len(t.settings) > 0 {
		t.batch.Queue(notify, t.s.notification(settingsChanged))
	}
}

// queueNew stores new tasks. With conflicts, it sets the verdicts of those whose ID is in
// use by an unfinished task, instead of failing.
func (t *transaction) queueNew(conflicts bool) {
	c := &t.fresh
	if len(c.entries) == 0 {
		return
	}
	conflict := func(e *entry) { e.verdict = task.Verdict{Code: task.Conflict, Reason: conflictNew} }
	args := []any{&c.ids, &c.journals, &c.functions, &c.owners, &c.states, &c.records, &c.messages, &c.payloads, &c.metadata}
	insert := insertTasks
	if t.s.upgraded.Load() {
		insert, args = insertTasks3, append(args, &c.enqueued)
	}
	if c.marks.Used {
		insert, args = pgcold.Insert, c.marks.Args(args...)
	}
	if conflicts {
		t.batch.Queue(insert+skipKnown, args...).Query(eachOf(c, nil, conflict))
	} else {
		t.batch.Queue(insert, args...)
	}
	var used []string
	recent := map[time.Time]*pgarray.Array{} // by the day on which an outcome of now is forgotten
	now := time.Now()
	for _, e := range c.entries {
		switch r := &e.change.Record.Task; {
		case mayBeUsed(r, now):
			used = append(used, e.id)
		case r.OwnID && r.Durable != nil:
			usual, failed := forgetDay(now, r.Durable.Retention), forgetDay(now, r.Durable.KeptFor(task.Failed, t.s.o.FailedRetention))
			for _, day := range slices.Compact([]time.Time{usual, failed}) {
				if recent[day] == nil {
					recent[day] = &pgarray.Array{}
				}
				recent[day].AddString(e.id)
			}
		}
	}
	if len(used) > 0 {
		t.batch.Queue(takeBack, used).Query(eachOf(c, conflict, nil))
	}
	for day, ids := range recent {
		t.batch.Queue(takeBackRecent(day, now), ids).Query(eachOf(c, conflict, nil))
	}
	if c := &t.bornFinished; len(c.entries) > 0 {
		t.queueFinish(c, true)
	}
}

func forgetDay(now time.Time, retention time.Duration) time.Time {
	return now.Add(min(retention, partitionDays*24*time.Hour)).Truncate(24 * time.Hour)
}

// queueFinish moves tasks to the outcomes; see finishTasks.
func (t *transaction) queueFinish(c *columns, born bool) *pgx.QueuedQuery {
	if t.s.upgraded.Load() {
		return t.batch.Queue(finishTasks3, &c.ids, &c.journals, &c.states, &c.forgetAt, &c.records, &c.messages, &c.results, born, &c.finished)
	}
	return t.batch.Queue(finishTasks, &c.ids, &c.journals, &c.states, &c.forgetAt, &c.records, &c.messages, &c.results, born)
}

// newest is the age up to which an ID counts as just made.
const newest = 5 * time.Minute

// mayBeUsed reports whether a task that finished at any time may have the ID of a new one.
// Looking for it in all partitions takes as long as storing the new one, so IDs that a
// balancer or a client has just made are left out. But a client that got no answer may have
// repeated the call at another balancer, where the task has finished since.
func mayBeUsed(t *task.Task, now time.Time) bool {
	if t.OwnID && !t.FreshID {
		return true
	}
	id, err := uuid.Parse(t.ID)
	if err != nil || id.Version() != 7 {
		return true
	}
	seconds, nanos := id.Time().UnixTime()
	return now.Sub(time.Unix(seconds, nanos)).Abs() > newest
}

// queueKnown stores later changes of unfinished tasks. missing is set if a task is not
// there.
func (t *transaction) queueKnown() (missing *bool) {
	missing = new(bool)
	check := func(c *columns) func(pgconn.CommandTag) error {
		return func(tag pgconn.CommandTag) error {
			*missing = *missing || tag.RowsAffected() < int64(len(c.entries))
			return nil
		}
	}
	if c := &t.moved; len(c.entries) > 0 {
		t.queueUpdate(c, "").Exec(check(c))
	}
	if c := &t.ended; len(c.entries) > 0 {
		t.queueFinish(c, false).Exec(check(c))
	}
	return missing
}

// queueUnsure stores later changes of tasks that may be unfinished or finished in the
// database.
func (t *transaction) queueUnsure(moved, ended *columns) {
	conflicts := func(e *entry) { e.verdict = task.Verdict{Code: task.Conflict, Reason: conflictLater} }
	if c := moved; len(c.entries) > 0 {
		t.batch.Queue(reviveTasks, &c.ids, &c.journals, &c.was, &c.states, &c.records, &c.messages)
		t.queueUpdate(c, " RETURNING t.id").Query(eachOf(c, nil, conflicts))
	}
	if c := ended; len(c.entries) > 0 {
		t.queueFinish(c, false)
		t.batch.Queue(updateOutcomes, &c.ids, &c.journals, &c.was, &c.states, &c.forgetAt, &c.records, &c.messages, &c.results).Query(eachOf(c, nil, conflicts))
	}
}

// eachOf returns a function that reads the IDs that a statement returns. It calls returned
// for these tasks and absent for the others; both may be nil.
func eachOf(c *columns, returned, absent func(*entry)) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		ids := map[string]bool{}
		var id string
		if _, err := pgx.ForEachRow(rows, []any{&id}, func() error { ids[id] = true; return nil }); err != nil {
			return err
		}
		for _, e := range c.entries {
			if f := absent; f != nil && !ids[e.id] {
				f(e)
			}
			if f := returned; f != nil && ids[e.id] {
				f(e)
			}
		}
		return nil
	}
}
