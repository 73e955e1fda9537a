package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
)

// Unfinished tasks are indexed either by their state or by their phase. A phase is a state, except that warm tasks
// which are queued have that of the running ones. So their assignment changes no indexed value, and with room in the
// page it writes no index entry. The tables get these indexes only when they lose those by state; see olderIndexes.

// phase is the indexed expression. 3 is task.Running.
const phase = "coalesce(phase, 3)"

var phaseIndexes = []index{
	{"task_by_phase", `reparto.task (` + phase + `, function COLLATE "C", (id || ''))`},
	{"task_by_phase_enqueued",
		`reparto.task ((` + phase + ` + 0), function COLLATE "POSIX", (enqueued + 0), id COLLATE "POSIX")`},
}

const (
	// beginPhases leaves room in each page for a second version of all its rows, since one Write may assign them all.
	beginPhases = "ALTER TABLE reparto.task ENABLE TRIGGER correct_phase, SET (fillfactor = 45)"
	setPhased   = "UPDATE reparto.meta SET phased = true"
)

var phaseColumn = derived{
	set:   "phase = reparto.phase_of(state, wake)",
	wrong: "phase IS DISTINCT FROM reparto.phase_of(state, wake)",
}

// addPhases indexes the tasks by their phases, beside the writes, unless that is done.
func addPhases(ctx context.Context, conn *pgx.Conn) error {
	if t, err := readTables(ctx, conn); err != nil || t.phased {
		return err
	}
	if err := alter(ctx, conn, "reparto.task", beginPhases); err != nil {
		return err
	}
	if err := phaseColumn.fill(ctx, conn); err != nil {
		return err
	}
	for _, x := range phaseIndexes {
		if err := createIndex(ctx, conn, x); err != nil {
			return err
		}
	}
	_, err := conn.Exec(ctx, setPhased)
	return err
}

// addPhasesAtOnce returns the statements for tables that their transaction has just created.
func addPhasesAtOnce() string {
	all := []string{beginPhases, setPhased}
	for _, x := range phaseIndexes {
		all = append(all, "CREATE INDEX "+x.name+" ON "+x.on)
	}
	return strings.Join(all, ";") + ";"
}

// updates are the statements for later changes of unfinished tasks.
type updates struct{ tasks, newest, marked string }

var (
	updatesWithoutPhase = updates{updateTasks, updateNewest, updateMarked}
	updatesWithPhase    = updates{
		tasks:  `UPDATE reparto.task t SET phase = reparto.phase_of(u.state, t.wake), ` + assignTasks,
		newest: `UPDATE reparto.task t SET phase = reparto.phase_of(u.state, t.wake), ` + assignNewest,
		marked: `UPDATE reparto.task t SET phase = reparto.phase_of(u.state, u.wake), ` + assignMarked,
	}
)

// stateIndex says how to find the unfinished tasks of a state.
type stateIndex struct {
	first string // the first expression of the indexes; each of its values is a section
	// sifts means that the queued and the running tasks in their common section must be told apart.
	sifts bool
}

// stateIndex returns the index for a search for the tasks of all these states.
func (s *Store) stateIndex(wanted task.States) stateIndex {
	if !s.phased.Load() {
		return stateIndex{first: "state"}
	}
	return stateIndex{first: phase, sifts: wanted.Has(task.Queued) != wanted.Has(task.Running)}
}

// sections returns those that must be read for a state.
func (x stateIndex) sections(state task.State) []task.State {
	if x.sifts && state == task.Queued {
		return []task.State{task.Queued, task.Running}
	}
	return []task.State{state}
}

// condition selects the tasks of a state in a section, or in all if that is task.None. suffix chooses the index.
func (x stateIndex) condition(state, section task.State, suffix string) string {
	if !x.sifts {
		return fmt.Sprintf("%s%s = %d", x.first, suffix, state)
	}
	values := fmt.Sprintf("= %d", cmp.Or(section, state))
	if section == task.None && state == task.Queued {
		values = fmt.Sprintf("IN (%d, %d)", task.Queued, task.Running)
	}
	return fmt.Sprintf("%s%s %s AND state - 0 = %d", x.first, suffix, values, state) // no index has "state - 0"
}
