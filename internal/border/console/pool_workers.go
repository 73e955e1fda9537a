package console

import (
	"fmt"
	"net/url"
	"time"

	pb "reparto/gen/reparto/v1"
)

// figuresTable is the data of the template "workerFigures". Its rows are the workers of one function, or the functions
// of one worker.
type figuresTable struct {
	// Title names the table, and Subject its first column.
	Title, Subject string
	Rows           []figuresRow
	// WithSlots is set for the workers of a function. The functions of a worker share its slots.
	WithSlots bool
	Notes     []string
}

// figuresRow compares one worker with the others of one function.
type figuresRow struct {
	// Key is unique within a page. At names the balancer, if the page shows several.
	Key, Name, Path, At string
	// Concern says why the row stands out, and Class is its style; both are empty if it does not.
	Concern, Class      string
	Draining, Paused    bool
	Busy, BusyBar       string
	StuckBar            string
	Share, ShareBar     string
	Errors, Run, RunBar string
	LastError           recentError
}

// poolTable returns the workers of a function.
func (lc locale) poolTable(pool *pb.GetPoolResponse) figuresTable {
	table := figuresTable{Title: lc.T["Workers"], Subject: lc.T["Worker"], WithSlots: true}
	var scale figuresScale
	for _, w := range pool.GetWorkers() {
		scale.include(w.GetRecent()...)
	}
	for _, w := range pool.GetWorkers() {
		for _, figures := range w.GetRecent() { // it has one
			row := lc.figuresRow(figures, scale)
			row.Key = w.GetWorkerId() + "/" + url.QueryEscape(w.GetNode())
			row.Name, row.Path, row.Draining = w.GetWorkerId(), workerPath(w), w.GetDraining()
			row.Paused = w.GetPaused()
			row.At = lc.atOneOf(pool.GetCoverage(), w.GetNode())
			busy, slots := int64(w.GetSlots()-w.GetFreeSlots()-w.GetHeldSlots()), int64(w.GetSlots())
			row.Busy = lc.number(max(busy, 0)) + " / " + lc.number(slots)
			row.BusyBar, row.StuckBar = bar(0, float64(busy), float64(slots)), bar(0, float64(w.GetStuckSlots()), float64(slots))
			table.Rows = append(table.Rows, row)
		}
	}
	if shown := int64(len(table.Rows)); shown < pool.GetTotalWorkers() {
		table.Notes = append(table.Notes, fmt.Sprintf(lc.T["WorstWorkers"], lc.number(shown), lc.number(pool.GetTotalWorkers())))
	}
	table.Notes = append(table.Notes, lc.T["FiguresMean"])
	if len(pool.GetCoverage().GetNodes()) > 1 {
		table.Notes = append(table.Notes, lc.T["FiguresOfBalancer"])
	}
	return table
}

// workerTable returns the functions of a worker that have had tasks or trouble.
func (lc locale) workerTable(w *pb.Worker) figuresTable {
	table := figuresTable{Title: lc.T["RecentTasks"], Subject: lc.T["Function"], Notes: []string{lc.T["FiguresMean"]}}
	for _, figures := range w.GetRecent() {
		row := lc.figuresRow(figures, figuresScale{share: 1}) // the run times of different functions have no common scale
		row.Key, row.Name, row.Path = figures.GetFunction(), figures.GetFunction(), functionPath(figures.GetFunction())
		table.Rows = append(table.Rows, row)
	}
	return table
}

// figuresScale has the values for which the bars of a table are full. With 0 there is no bar.
type figuresScale struct {
	share float64
	run   time.Duration
}

func (s *figuresScale) include(all ...*pb.WorkerFigures) {
	for _, w := range all {
		s.share, s.run = max(s.share, w.GetShare()), max(s.run, w.GetRunTime().AsDuration())
	}
}

// figuresRow fills in the columns that both tables have.
func (lc locale) figuresRow(w *pb.WorkerFigures, scale figuresScale) figuresRow {
	row := figuresRow{
		Share: lc.percent(w.GetShare()), ShareBar: bar(0, w.GetShare(), scale.share),
		Errors: fmt.Sprintf(lc.T["SoManyOf"], lc.number(w.GetErrors()), lc.number(w.GetTasks())),
		Run:    lc.span(w.GetRunTime()), RunBar: bar(0, w.GetRunTime().AsDuration().Seconds(), scale.run.Seconds()),
		LastError: lc.recentError(w.GetLastError()),
	}
	row.Concern, row.Class = lc.concern(w)
	return row
}

// concern returns the tag of a worker that stands out, and the style of its row.
func (lc locale) concern(w *pb.WorkerFigures) (tag, class string) {
	switch w.GetConcern() {
	case pb.Concern_CONCERN_FAILING:
		return lc.T["WorkerFailing"], "erring"
	case pb.Concern_CONCERN_STUCK:
		return lc.T["IsStuck"], "stuck"
	case pb.Concern_CONCERN_ERRORS:
		return lc.T["ManyErrors"], "erring"
	case pb.Concern_CONCERN_SLOW:
		return fmt.Sprintf(lc.T["TimesSlower"], lc.decimal(w.GetTimesMedian())), "slow"
	default:
		return "", ""
	}
}
