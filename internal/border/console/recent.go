package console

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/mail"
)

// recentTopic asks a balancer for its recent numbers.
var recentTopic = mail.ReleasedTopic[recentQuestion, recent]("console.recent", mail.JSON)

// recentQuestion selects the points of a function, or of all for "".
type recentQuestion struct {
	Function string
	Range    timeRange
}

// recent is what pages show of a balancer beside the responses of calls. It travels as JSON.
type recent struct {
	// Points has the values of each step of the range, the latest first; nil where they are unknown.
	Points           [][]float64
	Slots, FreeSlots int
	Tallies          map[string]tally `json:",omitempty"` // see history.tallies

	balancer string
}

func (c *Console) ownRecent(q recentQuestion) recent {
	r, step := recent{Tallies: c.history.tallies()}, timeRanges[q.Range].step
	for _, p := range c.history.points(q.Function, q.Range) {
		i := int((p.age + step - sampleTime/2) / step) // only the growing period has the place 0
		r.Points = append(r.Points, make([][]float64, max(0, i+1-len(r.Points)))...)
		r.Points[i] = p.values[:]
	}
	if c.o.Slots != nil {
		r.Slots, r.FreeSlots = c.o.Slots()
	}
	return r
}

func (c *Console) answerRecent(_ context.Context, q recentQuestion) (recent, error) {
	if q.Range < 0 || int(q.Range) >= len(timeRanges) {
		return recent{}, fmt.Errorf("this balancer has no range %d", q.Range)
	}
	return c.ownRecent(q), nil
}

// recents returns the recent numbers of the balancers that the page covers, this one first, and the
// names of those that have not sent them.
func (p *page) recents(q recentQuestion, covered *pb.Coverage) (all []recent, lacking []string) {
	all = []recent{p.c.ownRecent(q)}
	if all[0].balancer = covered.GetNode(); len(covered.GetNodes()) < 2 || p.c.o.Others == nil {
		return all, nil
	}
	for _, reply := range recentTopic.AskOthers(p.r.Context(), p.c.o.Others, q) {
		r := reply.Answer
		r.balancer = mail.NameWithAddress(reply.Balancer, reply.Address)
		if !slices.Contains(covered.GetNodes(), r.balancer) { // no other balancer has its name
			r.balancer = reply.Balancer
		}
		switch {
		case !slices.Contains(covered.GetNodes(), r.balancer): // the page names it already
		case reply.Err != nil:
			lacking = append(lacking, r.balancer)
		default:
			all = append(all, r)
		}
	}
	p.Scope.say(p.T["ChartsLack"], lacking)
	return all, lacking
}

// sumOfPoints adds up the histories of balancers, oldest first. Of durations, the longest counts.
func sumOfPoints(all []recent, of timeRange) (sum []point) {
	step := timeRanges[of].step
	for i := int(timeRanges[of].whole / step); i >= 0; i-- {
		p, known := point{age: time.Duration(i) * step}, false
		for _, r := range all {
			if i >= len(r.Points) || len(r.Points[i]) < int(quantities) {
				continue
			}
			for q := range quantities {
				if known = true; q == waitSeconds || q == runSeconds {
					p.values[q] = max(p.values[q], r.Points[i][q])
				} else {
					p.values[q] += r.Points[i][q]
				}
			}
		}
		if known {
			sum = append(sum, p)
		}
	}
	return sum
}
